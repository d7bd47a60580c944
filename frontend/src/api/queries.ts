import { keepPreviousData, useQuery } from '@tanstack/react-query';
import type { UseQueryResult } from '@tanstack/react-query';
import { useConnection, useApp } from './context';
import { useDeskClusters } from './desk';
import type { DeskCluster } from './desk';
import type { ApiError } from './errors';
import type { paths } from './schema';
import type {
  Answer,
  FailoverSpec,
  Item,
  MetricsTopic,
  SchedulePreview,
  SchedulePreviewSpec,
  Task,
  VM,
} from './types';

interface Options {
  /** Replaces {ref} in the path. */
  ref?: string;
  query?: Record<string, string | number | boolean>;
  /**
   * The interval for fetching data whose changes cause no events. It may depend on the last answer.
   */
  every?: number | ((last: unknown) => number);
  enabled?: boolean;
  /** The kind of object in events about this data, if it is not the first word of the path. */
  noun?: string;
  /** When this value changes, the data is fetched again. Until then the old data is shown. */
  after?: string | undefined;
}

/** The key of a query. It begins with the kind of object, by which events refer to the data. */
function keyOf(cluster: string, path: string, o: Options): (string | object)[] {
  const [first = path, ...rest] = path.split('/').slice(1);
  const noun = o.noun ?? first;
  const more = rest.map((word) => (word === '{ref}' ? (o.ref ?? '') : word));
  return [
    'c',
    cluster,
    noun,
    ...more,
    ...(o.query ? [o.query] : []),
    ...(o.after ? [o.after] : []),
  ];
}

function again({ every }: Options) {
  if (every === undefined) return {};
  if (typeof every === 'number') return { refetchInterval: every };
  return { refetchInterval: (q: { state: { data: unknown } }) => every(q.state.data) };
}

function useRead<P extends keyof paths>(
  path: P,
  o: Options = {},
): UseQueryResult<Answer<P>, ApiError> {
  const connection = useConnection();
  return useQuery<Answer<P>, ApiError, Answer<P>>({
    queryKey: keyOf(connection.id, path, o),
    queryFn: ({ signal }) => {
      const at = o.ref === undefined ? path : path.replace('{ref}', encodeURIComponent(o.ref));
      return connection.request<Answer<P>>(at, { signal, ...(o.query ? { query: o.query } : {}) });
    },
    enabled: o.enabled ?? true,
    ...again(o),
    ...(o.after === undefined ? {} : { placeholderData: keepPreviousData }),
  });
}

function useItems<P extends keyof paths>(
  path: P,
  o: Options = {},
): UseQueryResult<Item<P>[], ApiError> {
  const connection = useConnection();
  return useQuery<{ items: Item<P>[] }, ApiError, Item<P>[]>({
    queryKey: keyOf(connection.id, path, o),
    queryFn: ({ signal }) =>
      connection.request(path, { signal, ...(o.query ? { query: o.query } : {}) }),
    select: (list) => list.items,
    enabled: o.enabled ?? true,
    ...again(o),
  });
}

// Changes of the record cause events, but new reports of the nodes do not. So usage and progress
// are also fetched at this interval.
const SLOW = 15_000;
const FAST = 3_000;
/** The interval for data from other systems, such as backup targets. */
const RARELY = 300_000;

export const useMeta = () => useRead('/meta');
export const useSession = (enabled: boolean) => useRead('/session', { enabled, every: 60_000 });
export const useUsers = () => useItems('/users');
export const useCluster = () => useRead('/cluster', { every: SLOW });
export const useNodes = () => useItems('/nodes', { every: SLOW });
export const useNode = (ref: string) => useRead('/nodes/{ref}', { ref, every: SLOW });
export const useDisks = () => useItems('/disks', { every: SLOW });
export const usePool = () => useRead('/pool', { every: SLOW });
export const useVolumes = () => useItems('/volumes', { every: SLOW });
export const useVolume = (ref: string) => useRead('/volumes/{ref}', { ref, every: FAST });
export const useImages = () => useItems('/images', { every: SLOW });
export const useUploads = (enabled: boolean) => useItems('/uploads', { every: FAST, enabled });
export const useVMs = () => useItems('/vms', { query: { stale: true }, every: SLOW });
/**
 * The answer also comes without a majority. Then each machine that should run is marked as stalled.
 */
export const useVM = (ref: string) =>
  useRead('/vms/{ref}', { ref, query: { stale: true }, every: SLOW });
/** The clusters that this one is paired with. */
export const usePeers = () => useItems('/peers', { every: SLOW });
/** Copies of machines of other clusters. */
export const useReplicas = () => useItems('/replicas', { every: SLOW });
/** The groups of this cluster and its peers. The machines of a group fail over together. */
export const useGroups = () => useItems('/dr/groups', { every: SLOW });
/** All failovers, the newest first. */
export const useFailovers = () => useItems('/dr/failovers', { every: SLOW });
export const useFailover = (ref: string) => useRead('/dr/failovers/{ref}', { ref, every: FAST });
export const useFailoverReport = (ref: string) =>
  useRead('/dr/failovers/{ref}/report', { ref, every: SLOW });
/** The snapshots from which machines can continue here after a failover. */
export const useFailoverChoices = (ref: string) =>
  useRead('/dr/choices/{ref}', { ref, every: SLOW });
/** The checks before a failover to this cluster. */
export const useChecks = (ref: string, kind: FailoverSpec['kind']) =>
  useRead('/dr/checks/{ref}', { ref, query: { kind }, every: SLOW });
/** Whether a cluster in the desktop app's list answers this computer now. */
export function useAnswers(cluster: string | undefined): boolean {
  const { connections } = useApp();
  return useQuery({
    queryKey: ['desk', 'answers', cluster],
    queryFn: ({ signal }) => connections.get(cluster ?? '').call('/meta', { signal }),
    enabled: cluster !== undefined,
    refetchInterval: FAST,
    gcTime: 0,
  }).isSuccess;
}
/** The schedule of a machine, and the places where its snapshots are copied. */
export const useProtection = (ref: string) =>
  useRead('/vms/{ref}/protection', { ref, every: SLOW });
/** The snapshots of a machine that a paired cluster has. */
export const usePeerCopies = (vm: VM) =>
  useRead('/vms/{ref}/copies', {
    ref: vm.id,
    noun: 'copies',
    every: RARELY,
    enabled: vm.protection?.peer_name !== undefined,
    after: vm.protection?.copied,
  });
export const useBackupTargets = () => useItems('/backup-targets', { every: SLOW });
/** The space used at a backup target. The cluster asks the target for it. */
export const useBackupUsage = (ref: string) =>
  useRead('/backup-targets/{ref}/usage', { ref, noun: 'backups', every: RARELY });
/** Selects backups from the list of all backups. */
export function useAllBackups<T>(
  select: (found: Answer<'/backups'>) => T,
): UseQueryResult<T, ApiError> {
  const connection = useConnection();
  return useQuery<Answer<'/backups'>, ApiError, T>({
    queryKey: ['c', connection.id, 'backups'],
    queryFn: ({ signal }) => connection.call('/backups', { signal }),
    refetchInterval: RARELY,
    select,
  });
}
/** The backups of a machine, at all targets. */
export function useMachineBackups(vm: VM) {
  const targets = useBackupTargets().data ?? [];
  const made = (useTasks().data ?? []).filter(
    (task) => task.kind === 'vm.backup' && task.object === vm.name && task.state === 'done',
  );
  return useRead('/backups', {
    query: { machine: vm.id },
    every: RARELY,
    enabled: targets.length > 0,
    after: `${vm.protection?.backed_up} ${made.length}`,
  });
}
export const useSchedules = () => useItems('/schedules', { every: SLOW });
/** The next times of a schedule with these rules. */
export function useSchedulePreview(
  spec: Omit<SchedulePreviewSpec, '$schema'>,
  enabled: boolean,
): UseQueryResult<SchedulePreview, ApiError> {
  const connection = useConnection();
  return useQuery<SchedulePreview, ApiError>({
    queryKey: ['c', connection.id, 'schedules', 'preview', spec],
    queryFn: ({ signal }) =>
      connection.call('/schedules/preview', { method: 'POST', body: spec, signal }),
    enabled,
    retry: false,
    placeholderData: keepPreviousData,
  });
}
/** The bridges of the nodes. */
export const useBridges = () => useItems('/bridges', { every: SLOW });
/** The devices of the nodes that could be disks of the pool. */
export const useFreeDisks = () => useItems('/disks/free', { every: SLOW });
export const useNetworks = () => useItems('/networks', { every: SLOW });
/** The snapshots of a volume. */
export const useSnapshots = (volume: string | undefined) =>
  useItems('/snapshots', {
    query: { volume: volume ?? '' },
    enabled: volume !== undefined,
    every: SLOW,
  });
/** The snapshots of a whole machine. */
export const useVMSnapshots = (ref: string) =>
  useRead('/vms/{ref}/snapshots', { ref, noun: 'snapshots', every: SLOW });
export const useVMHistory = (ref: string, seconds: number) =>
  useRead('/vms/{ref}/history', { ref, query: { seconds }, every: SLOW });
/**
 * Whether the cluster knows a topic. An older cluster closes the live stream after a request for an
 * unknown topic.
 */
export function useHasTopic(topic: MetricsTopic): boolean {
  return useRead('/metrics/history', { query: { topic, seconds: 1 } }).isSuccess;
}
/** The tasks. While one is running, they are fetched more often, to show its progress. */
export const useTasks = () =>
  useItems('/tasks', {
    every: (last) =>
      (last as { items: Task[] } | undefined)?.items.some((x) => x.state === 'running')
        ? FAST
        : SLOW,
  });
export const useAudit = (limit: number) =>
  useItems('/audit', { query: { limit, newest: true }, every: SLOW });

/** Events, newest first; about is the identifier of their object. */
export const useEvents = (limit: number, about?: string) =>
  useItems('/events', { query: { limit, ...(about === undefined ? {} : { about }) }, every: SLOW });

export interface Rights {
  /** The user may start, stop and use machines. */
  operate: boolean;
  /** The user may create and delete machines, volumes and disks. */
  administer: boolean;
  /** The user may create users and join tokens, and change groups whose failovers need an approval. */
  own: boolean;
}

/** The rights of the user, which decide what the page offers. The server checks them again. */
export function useRights(): Rights {
  const { platform } = useApp();
  const connection = useConnection();
  const session = useSession(connection.origin.token() !== undefined);
  const desk = useDeskCluster(connection.id, platform.kind === 'desktop');
  if (desk?.read_only) return { operate: false, administer: false, own: false };
  switch (session.data?.user.role) {
    case 'owner':
      return { operate: true, administer: true, own: true };
    case 'admin':
      return { operate: true, administer: true, own: false };
    case 'operator':
      return { operate: true, administer: false, own: false };
    case 'viewer':
    case undefined:
      return { operate: false, administer: false, own: false };
  }
}

function useDeskCluster(id: string, enabled: boolean): DeskCluster | undefined {
  return useDeskClusters(enabled).data?.find((c) => c.id === id);
}
