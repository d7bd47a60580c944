import { Button } from '@mantine/core';
import { IconPlus } from '@tabler/icons-react';
import { useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { useTranslation } from 'react-i18next';
import { useConnection, useTopics } from '../../api/context';
import { useCluster, useDisks, useNodes, useRights } from '../../api/queries';
import type { Disk } from '../../api/types';
import { Await } from '../../components/Await';
import { VerdictMark } from '../../components/VerdictMark';
import { Page } from '../../ui/Page';
import { AddNode } from './AddNode';
import { Headline, Room } from './Headline';
import { NodeColumn } from './NodeColumn';
import { PoolPanel } from './PoolPanel';
import { Recent, Running } from './Recent';
import classes from './overview.module.css';

/** The overview of the whole cluster on one screen. */
export function Overview() {
  const { t } = useTranslation();
  const cluster = useCluster();
  const nodes = useNodes();
  const disks = useDisks();
  const rights = useRights();
  const { id } = useConnection();
  const navigate = useNavigate();
  const [adding, setAdding] = useState(false);
  useTopics('cluster', 'nodes', 'disks', 'events');
  return (
    <Page
      title={cluster.data?.name ?? t('nav.overview')}
      mark={cluster.data && <VerdictMark cluster={cluster.data} />}
      actions={
        rights.administer && (
          <>
            {rights.own && (
              <Button
                variant="default"
                leftSection={<IconPlus size={16} />}
                onClick={() => setAdding(true)}
              >
                {t('node.add.title')}
              </Button>
            )}
            <Button
              leftSection={<IconPlus size={16} />}
              onClick={() =>
                void navigate({
                  to: '/c/$cluster/vms',
                  params: { cluster: id },
                  search: { create: true },
                })
              }
            >
              {t('vm.create.title')}
            </Button>
          </>
        )
      }
    >
      <Await query={cluster}>{(c) => <Headline cluster={c} nodes={nodes.data} />}</Await>
      <div className={classes.body}>
        <Await query={nodes}>
          {(list) => (
            <div className={classes.nodes}>
              {list.map((n) => (
                <NodeColumn key={n.id} node={n} disks={disks.data && of(disks.data, n.id)} />
              ))}
              {cluster.data?.hypervisor && <Room spare={cluster.data.spare} />}
            </div>
          )}
        </Await>
        <Recent />
      </div>
      <div className={classes.lower}>
        <PoolPanel />
        <Running />
      </div>
      {adding && <AddNode onClose={() => setAdding(false)} nodes={nodes.data ?? []} />}
    </Page>
  );
}

function of(disks: Disk[], node: string): Disk[] {
  const mine = disks.filter((d) => d.node === node);
  return mine.sort((a, b) => a.path.localeCompare(b.path));
}
