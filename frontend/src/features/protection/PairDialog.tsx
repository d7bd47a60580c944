import { Button, Group, Loader, Modal, SegmentedControl, TextInput } from '@mantine/core';
import { IconCircleCheck } from '@tabler/icons-react';
import { useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { useTranslation } from 'react-i18next';
import { useConnection } from '../../api/context';
import { useNodes, usePeers } from '../../api/queries';
import type { NewToken, Peer } from '../../api/types';
import { useFormat } from '../../i18n/format';
import { ActionDialog } from '../../components/ActionDialog';
import { command } from '../../components/command';
import { CopyCommand } from '../../components/CopyCommand';
import { said, warned } from '../../components/useRun';
import classes from './protection.module.css';

const HOUR = 3600;

interface Props {
  /** The clusters that are paired with this one already. */
  peers: Peer[];
  onClose: () => void;
}

/** Pairs this cluster with another one, with a token from either of the two. */
export function PairDialog({ peers, onClose }: Props) {
  const { t } = useTranslation();
  const connection = useConnection();
  const queries = useQueryClient();
  const [way, setWay] = useState<'make' | 'enter'>('make');
  const [address, setAddress] = useState('');
  const [secret, setSecret] = useState('');
  const [token, setToken] = useState<NewToken>();
  if (token) return <Given token={token} peers={peers} onClose={onClose} />;
  const make = way === 'make';
  return (
    <ActionDialog
      title={t('protection.pair.action')}
      onClose={onClose}
      stays={make}
      ready={make || (address !== '' && secret !== '')}
      confirm={t(make ? 'protection.pair.make' : 'protection.pair.confirm')}
      command={
        make
          ? command('peer', 'token')
          : command('peer', 'add', address || 'ADDRESS', secret || 'TOKEN')
      }
      onConfirm={async () => {
        if (make) {
          const body = { ttl_seconds: HOUR, uses: 1 };
          setToken(await connection.call('/peers/tokens', { method: 'POST', body }));
          return;
        }
        const body = { address, token: secret };
        const { name, problem } = await connection.call('/peers', { method: 'POST', body });
        await queries.invalidateQueries({ queryKey: ['c', connection.id, 'peers'] });
        said(t('protection.pair.done', { name }));
        if (problem) warned(problem);
      }}
    >
      <SegmentedControl
        fullWidth
        aria-label={t('protection.pair.way')}
        value={way}
        onChange={setWay}
        data={[
          { value: 'make', label: t('protection.pair.make') },
          { value: 'enter', label: t('protection.pair.enter') },
        ]}
      />
      <p className={classes.text}>{t(`protection.pair.${way}Text`)}</p>
      {!make && (
        <>
          <TextInput
            label={t('protection.pair.address')}
            description={t('protection.pair.addressText')}
            name="address"
            value={address}
            onChange={(e) => setAddress(e.currentTarget.value.trim())}
            spellCheck={false}
            autoComplete="off"
          />
          <TextInput
            label={t('protection.pair.token')}
            name="token"
            value={secret}
            onChange={(e) => setSecret(e.currentTarget.value.trim())}
            spellCheck={false}
            autoComplete="off"
          />
        </>
      )}
    </ActionDialog>
  );
}

/** Explains how to use the token at the other cluster, and waits until the clusters are paired. */
function Given({ token, peers, onClose }: Props & { token: NewToken }) {
  const { t } = useTranslation();
  const format = useFormat();
  const nodes = useNodes().data ?? [];
  const [before] = useState(() => new Set(peers.map((p) => p.id)));
  const come = usePeers().data?.find((p) => !before.has(p.id));
  const address = (nodes.find((n) => n.leader) ?? nodes[0])?.address ?? 'ADDRESS';
  return (
    <Modal
      opened
      onClose={onClose}
      title={t('protection.pair.action')}
      size="lg"
      centered
      closeButtonProps={{ 'aria-label': t('action.close') }}
    >
      <div className={classes.given}>
        <p>{t('protection.pair.onPage')}</p>
        <CopyCommand command={address} />
        <CopyCommand command={token.token} />
        <p>{t('protection.pair.orRun')}</p>
        <CopyCommand command={command('peer', 'add', address, token.token)} />
        <p className={classes.text}>
          {t('protection.pair.until', { time: format.clock(token.expires) })}
        </p>
      </div>
      <p className={classes.come} role="status" data-paired={come?.name}>
        {come ? <IconCircleCheck size={18} aria-hidden="true" /> : <Loader size={16} />}
        {come ? t('protection.pair.done', { name: come.name }) : t('protection.pair.waits')}
      </p>
      <Group justify="flex-end">
        <Button onClick={onClose}>{t('action.close')}</Button>
      </Group>
    </Modal>
  );
}
