// The choices before a failover begins. Except for typed text, they are in the page's address. So
// they survive a reload, and the wizard can continue at the other cluster.
import type { FailoverSpec } from '../../api/types';
import { command } from '../../components/command';
import { pointSpec, pointWords } from './points';
import type { Points } from './points';
import { happenings, kindOf } from './subjects';
import type { Happened } from './subjects';

export const steps = ['happened', 'what', 'point', 'checks', 'how', 'confirm'] as const;
export type Step = (typeof steps)[number];

export interface Draft extends Points {
  step?: Step;
  what?: Happened;
  /** The selected group or machine. One machine of a group selects the group. */
  of?: string;
  /** Commit the failover automatically. */
  commit?: true | undefined;
}

const among = <T extends string>(list: readonly T[], x: unknown): T | undefined =>
  list.find((y) => y === x);

function snapshotsOf(list: unknown): Record<string, string> | undefined {
  if (typeof list !== 'object' || list === null) return undefined;
  const named = Object.entries(list).filter((e): e is [string, string] => typeof e[1] === 'string');
  return named.length > 0 ? Object.fromEntries(named) : undefined;
}

/** Reads the choices from the page's address. Invalid ones are ignored. */
export function draftOf(search: Record<string, unknown>): Draft {
  const step = among(steps, search.step);
  const what = among(happenings, search.what);
  const of = typeof search.of === 'number' ? String(search.of) : search.of;
  const { before } = search;
  const snapshots = snapshotsOf(search.snapshots);
  return {
    ...(step && { step }),
    ...(what && { what }),
    ...(typeof of === 'string' && of !== '' && { of }),
    ...(typeof before === 'string' && !Number.isNaN(Date.parse(before)) && { before }),
    ...(snapshots && { snapshots }),
    ...(search.commit === true && { commit: true }),
  };
}

/** The equivalent command. */
export function commandOf(what: Happened, name: string, draft: Draft, reason = ''): string {
  const accept = what === 'unplanned' ? ['--accept', `${name}: ${reason.trim() || 'REASON'}`] : [];
  const points = kindOf(what) === 'planned' ? [] : pointWords(draft).flatMap((p) => ['--point', p]);
  const commit = draft.commit && what !== 'test' && '--commit';
  return command('dr', what === 'home' ? 'failback' : what, name, ...accept, ...points, commit);
}

export function checkCommand(what: Happened, name: string): string {
  return command('dr', 'check', name, what === 'unplanned' && '--unplanned');
}

export function specOf(d: Draft & { what: Happened; of: string }, name: string, reason: string) {
  const kind = kindOf(d.what);
  const spec: FailoverSpec = { ref: d.of, kind, ...(kind !== 'planned' && pointSpec(d)) };
  if (kind === 'unplanned') spec.accept = `${name}: ${reason.trim()}`;
  if (kind !== 'test' && d.commit) spec.commit = true;
  return spec;
}
