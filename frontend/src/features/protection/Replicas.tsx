import { IconArrowsExchange, IconCopy, IconCopyPlus, IconTrash } from '@tabler/icons-react';
import { useQueryClient } from '@tanstack/react-query';
import { Link, useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { useTranslation } from 'react-i18next';
import { useConnection } from '../../api/context';
import { useReplicas, useRights } from '../../api/queries';
import type { Replica } from '../../api/types';
import { useFormat } from '../../i18n/format';
import { ActionDialog } from '../../components/ActionDialog';
import { Ago } from '../../components/Ago';
import { command } from '../../components/command';
import { said } from '../../components/useRun';
import { Mark } from '../../ui/Mark';
import { Listing } from './Listing';
import type { Choice } from './Listing';
import { RestoreDialog } from './RestoreDialog';
import { refOf } from './replicas';
import classes from './protection.module.css';

type Open = { do: 'restore' | 'delete'; replica: Replica } | undefined;

/** The list of copies of machines of other clusters. */
export function Replicas() {
  const { t } = useTranslation();
  const format = useFormat();
  const replicas = useReplicas();
  const { administer } = useRights();
  const [open, setOpen] = useState<Open>();
  const close = () => setOpen(undefined);
  const { id: cluster } = useConnection();
  const navigate = useNavigate();
  const choices = (replica: Replica): Choice[] => {
    const disabled = replica.snapshots.length === 0;
    const failover = {
      label: t('failover.wizard'),
      icon: <IconArrowsExchange size={16} />,
      act: () =>
        void navigate({
          to: '/c/$cluster/failover/new',
          params: { cluster },
          search: { of: replica.id },
        }),
      disabled,
    };
    return [
      {
        label: t('protection.restore.action'),
        icon: <IconCopyPlus size={16} />,
        act: () => setOpen({ do: 'restore', replica }),
        disabled,
      },
      ...(replica.running ? [] : [failover]),
      {
        label: t('action.delete'),
        icon: <IconTrash size={16} />,
        act: () => setOpen({ do: 'delete', replica }),
        danger: true,
      },
    ];
  };
  return (
    <>
      <Listing
        title={t('protection.replica.title')}
        query={replicas}
        mark="replica"
        name={(r) => r.name}
        id={(r) => r.id}
        columns={[
          { title: t('protection.replica.name'), cell: (r) => r.name },
          { title: t('protection.replica.from'), cell: (r) => r.peer_name || '–', wide: true },
          {
            title: t('protection.replica.size'),
            cell: (r) => format.bytes(r.size_bytes),
            wide: true,
          },
          { title: t('protection.replica.newest'), cell: (r) => <Newest replica={r} /> },
          {
            title: t('protection.replica.count'),
            cell: (r) => format.count(r.snapshots.length),
            wide: true,
          },
        ]}
        menu={
          administer
            ? { label: ({ name }) => t('protection.replica.actions', { name }), choices }
            : undefined
        }
        empty={{
          icon: <IconCopy size={26} />,
          title: t('protection.replica.empty.title'),
          text: t('protection.replica.empty.text'),
        }}
      />
      {open?.do === 'restore' && <RestoreDialog replica={open.replica} onClose={close} />}
      {open?.do === 'delete' && <Delete replica={open.replica} onClose={close} />}
    </>
  );
}

function Newest({ replica }: { replica: Replica }) {
  const { t } = useTranslation();
  const { id: cluster } = useConnection();
  if (replica.running) {
    return (
      <Link to="/c/$cluster/vms/$vm" params={{ cluster, vm: replica.id }} className={classes.link}>
        <Mark tone="info" icon={<IconArrowsExchange size={15} />} state="taken">
          {t('protection.replica.taken')}
        </Mark>
      </Link>
    );
  }
  if (replica.newest === undefined) return t('protection.replica.arriving');
  return <Ago at={replica.newest} />;
}

function Delete({ replica, onClose }: { replica: Replica; onClose: () => void }) {
  const { t } = useTranslation();
  const connection = useConnection();
  const queries = useQueryClient();
  const { name } = replica;
  const peer = replica.peer_name || t('protection.replica.unknown');
  return (
    <ActionDialog
      title={t('protection.replica.delete.title', { name })}
      onClose={onClose}
      danger
      typed={name}
      confirm={t('action.delete')}
      command={command('replica', 'delete', refOf(replica))}
      onConfirm={async () => {
        await connection.call(`/replicas/${replica.id}`, { method: 'DELETE' });
        await queries.invalidateQueries({ queryKey: ['c', connection.id, 'replicas'] });
        said(t('protection.replica.delete.done', { name }));
      }}
    >
      <p className={classes.text}>
        {t('protection.replica.delete.text', { name, peer })}{' '}
        {replica.running && t('protection.replica.delete.running', { name })}
      </p>
    </ActionDialog>
  );
}
