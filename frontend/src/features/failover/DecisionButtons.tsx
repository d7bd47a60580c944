import { Button, Group } from '@mantine/core';
import { useState } from 'react';
import { useTranslation } from 'react-i18next';
import { useFailover, useRights } from '../../api/queries';
import type { Failover, Peer } from '../../api/types';
import { ActionDialog } from '../../components/ActionDialog';
import { command } from '../../components/command';
import { AtPeer, PeerLink, useDesk } from './PeerLink';
import { comesHere, phaseNow } from './phases';
import { ResolveDialog } from './ResolveDialog';
import { isSilent } from './subjects';
import { SteerButton } from './SteerButton';
import { SwitchDialog } from './SwitchDialog';
import { useOperate } from './useOperate';
import shared from '../../components/components.module.css';
import classes from './failover.module.css';

const known = ['resolve', 'approve', 'commit', 'point', 'undo', 'cancel', 'end'] as const;
type Action = (typeof known)[number];
type Decision = Exclude<Action, 'point' | 'resolve'>;

interface Props {
  failover: Failover;
  /** The other cluster of the failover. */
  peer: Peer | undefined;
}

/**
 * The buttons for the decisions about a failover, such as commit and undo. Only one of the two
 * clusters accepts them.
 */
export function DecisionButtons({ failover, peer }: Props) {
  const { t } = useTranslation();
  const desk = useDesk(peer?.id);
  const rights = useRights();
  if (failover.ended || !rights.administer) return null;
  if (failover.actions.length > 0) return <Buttons failover={failover} peer={peer} />;
  if (comesHere(failover)) return null;
  if (desk !== undefined) {
    return (
      <AtPeer peer={peer?.id}>
        <There id={failover.id} />
      </AtPeer>
    );
  }
  return (
    <div className={classes.there}>
      <p>{t('failover.there.decide', { peer: failover.to })}</p>
      <PeerLink peer={peer} path={`failover/${failover.id}`}>
        {t('failover.there.open', { peer: failover.to })}
      </PeerLink>
    </div>
  );
}

/** The texts of a decision. A cancel has others when the machines are about to return. */
function textOf<A extends Action>(action: A, failover: Failover): A | 'stay' {
  return action === 'cancel' && failover.state === 'returning' ? 'stay' : action;
}

/** The buttons at the other cluster, which accepts the decisions. */
function There({ id }: { id: string }) {
  const there = useFailover(id).data;
  return there ? <Buttons failover={there} peer={undefined} /> : null;
}

function Buttons({ failover, peer }: Props) {
  const { t } = useTranslation();
  const [doing, setDoing] = useState<Action>();
  const close = () => setDoing(undefined);
  const actions = known.filter((a) => failover.actions.includes(a));
  const trial = ['trial', 'tested'].includes(phaseNow(failover));
  // The next necessary decision. There is none while the failover waits for an approval, or
  // continues by itself.
  const first = actions.includes('resolve') ? 'resolve' : trial ? actions[0] : undefined;
  return (
    <Group gap={10} data-actions={actions.join(' ')}>
      {actions.map((a) => (
        <Button key={a} variant={a === first ? 'filled' : 'default'} onClick={() => setDoing(a)}>
          {t(`failover.action.${textOf(a, failover)}.button`)}
        </Button>
      ))}
      {(['pause', 'resume'] as const)
        .filter((a) => failover.actions.includes(a))
        .map((a) => (
          <SteerButton key={a} failover={failover.id} act={a} />
        ))}
      {doing === 'point' && <SwitchDialog failover={failover} onClose={close} />}
      {doing === 'resolve' && <ResolveDialog failover={failover} onClose={close} />}
      {doing && doing !== 'point' && doing !== 'resolve' && (
        <Ask action={doing} failover={failover} peer={peer} onClose={close} />
      )}
    </Group>
  );
}

/** Describes the effects of a decision, and carries it out. */
function Ask({
  action,
  failover,
  peer,
  onClose,
}: Props & { action: Decision; onClose: () => void }) {
  const { t } = useTranslation();
  const operate = useOperate();
  const { id, name, from, to } = failover;
  const text = textOf(action, failover);
  const silent = peer !== undefined && isSilent(peer);
  const words = { name, from, to };
  return (
    <ActionDialog
      title={t(`failover.action.${text}.title`, words)}
      onClose={onClose}
      danger={action === 'undo'}
      confirm={t(`failover.action.${text}.confirm`)}
      command={
        action === 'end' ? command('dr', 'test', name, '--end') : command('dr', action, name)
      }
      {...(action === 'undo' ? { typed: name } : {})}
      onConfirm={() => operate(id, action)}
    >
      <ul className={shared.points}>
        <li>{t(`failover.action.${text}.first`, words)}</li>
        <li>{t(`failover.action.${text}.second`, words)}</li>
        {silent && action === 'undo' && <li>{t('failover.action.undoSilent', words)}</li>}
        {silent && action === 'commit' && <li>{t('failover.action.commitSilent', words)}</li>}
      </ul>
    </ActionDialog>
  );
}
