// Two clusters are paired in their pages. A machine is copied from one to the other, restored
// there, and taken over.
import { expect, test } from '@playwright/test';
import { startBeside, startWitness } from './beside';
import { API, choose, clean, go, logIn, signIn, tokenOf } from './cluster';

test('a machine is copied to a paired cluster, restored and taken over there', async ({
  page: here,
  browser,
}) => {
  const other = startBeside('north');
  const witness = await startWitness();
  const there = await browser.newPage();
  try {
    await here.emulateMedia({ reducedMotion: 'reduce' });
    await choose(here, 'en', 'light');
    await choose(there, 'en', 'dark');
    const api = await signIn(here);
    await logIn(there, other);

    // The token is made there and entered here.
    await go(there, '#/c/here/protection');
    await there.getByRole('button', { name: 'Pair a cluster' }).click();
    const made = there.getByRole('dialog', { name: 'Pair a cluster' });
    await made.getByRole('button', { name: 'Create a token' }).click();
    const line = await made.getByText(/^drystone peer add/).innerText();
    const [address = '', token = ''] = line.split(' ').slice(3);
    await clean(there, 'a token for a cluster');
    await go(here, '#/c/here/protection');
    await here.getByRole('button', { name: 'Pair a cluster' }).click();
    const entered = here.getByRole('dialog', { name: 'Pair a cluster' });
    await entered.getByText('Enter a token', { exact: true }).click();
    await entered.getByLabel('Address of the other cluster').fill(address);
    await entered.getByRole('textbox', { name: 'Token' }).fill(token);
    await clean(here, 'the token of another cluster');
    await entered.getByRole('button', { name: 'Pair', exact: true }).click();
    await expect(here.locator('[data-peer=north] [data-state=answers]')).toBeVisible();
    await clean(here, 'paired clusters');
    await expect(made.getByText(/is paired with this cluster$/)).toBeVisible();
    await made.getByRole('button', { name: 'Close' }).last().click();

    // A token that the witness does not know is refused at its field.
    const peer = here.locator('[data-peer=north]');
    const actOnPeer = async (name: string) => {
      await here.getByRole('button', { name: 'Actions for north' }).click();
      await here.getByRole('menuitem', { name }).click();
    };
    await expect(peer.getByRole('cell', { name: 'None' }).first()).toBeVisible();
    await actOnPeer('Add a witness');
    const add = here.getByRole('dialog', { name: 'Witness for this cluster and north' });
    await add.getByLabel('Address of the witness').fill(witness.address);
    await add.getByRole('textbox', { name: 'Token' }).fill('dry1-wrong');
    await add.getByRole('button', { name: 'Use this witness' }).click();
    await expect(add.getByRole('textbox', { name: 'Token' })).toHaveAttribute(
      'aria-invalid',
      'true',
    );
    await clean(here, 'a witness with a wrong token');
    await add.getByRole('textbox', { name: 'Token' }).fill(witness.token());
    await add.getByRole('button', { name: 'Use this witness' }).click();
    await expect(peer.getByText(witness.address)).toBeVisible();
    await clean(here, 'a witness');
    await actOnPeer('Remove the witness');
    const drop = here.getByRole('dialog', { name: 'Remove the witness for north?' });
    await drop.getByRole('button', { name: 'Remove the witness' }).click();
    await expect(peer.getByText(witness.address)).toHaveCount(0);

    const disks = [{ size_bytes: 2 ** 24 }];
    await api.call('POST', '/vms', { name: 'shop', cpus: 1, memory_bytes: 2 ** 27, disks });
    await go(here, '#/c/here/vms/shop');
    await here.getByRole('button', { name: 'Protect', exact: true }).click();
    const protect = here.getByRole('dialog', { name: 'Protect shop' });
    await protect.getByRole('combobox', { name: 'Copy each snapshot to' }).click();
    await here.getByRole('option', { name: 'north' }).click();
    await clean(here, 'protect a machine');
    await protect.getByRole('button', { name: 'Protect' }).click();
    await api.call('POST', '/vms/shop/snapshots', { name: 'evening' });
    await expect(here.getByRole('radio', { name: /^evening, .*, Copy at north$/ })).toBeVisible();

    // Nothing is loaded again there.
    const copy = there.locator('[data-replica=shop]');
    await expect(copy.locator('time')).toBeVisible();
    await clean(there, 'copies of machines');
    const choice = async (name: string) => {
      await there.getByRole('button', { name: 'Actions for the copy of shop' }).click();
      await there.getByRole('menuitem', { name }).click();
    };
    await choice('Restore as a new machine');
    const restore = there.getByRole('dialog', { name: 'Restore shop as a new machine' });
    await restore.getByLabel('Name of the new machine').fill('shop-test');
    await clean(there, 'restore a copy');
    await restore.getByRole('button', { name: 'Restore' }).click();
    await expect(there.getByRole('heading', { level: 1, name: 'shop-test' })).toBeVisible();

    await go(there, '#/c/here/protection');
    await choice('Rehearse, move or recover');
    await there.locator('[data-choice=planned] input').check();
    await there.locator('[data-step=happened] button[type=submit]').click();
    await expect(there.locator('[data-choice=shop] input')).toBeChecked();

    // A script takes the machine over with the older request.
    const north = new API(there.request, await tokenOf(there), other);
    const copies = await north.json<{ items: { id: string }[] }>('GET', '/replicas');
    await north.call('POST', `/replicas/${copies.items[0]?.id ?? ''}/restore`, { takeover: true });

    await expect(here.getByText('north has taken shop over')).toBeVisible();
    await clean(here, 'a machine that was taken over');
    await here.getByRole('button', { name: 'Let it start here again' }).click();
    const reclaim = here.getByRole('dialog', { name: 'Let shop start here again' });
    await reclaim.getByRole('button', { name: 'Let it start' }).click();
    await expect(here.getByText('north has taken shop over')).toHaveCount(0);

    await api.call('DELETE', '/vms/shop'); // it is copied to north again
    await go(here, '#/c/here/protection');
    await actOnPeer('End the pairing');
    await here.getByRole('dialog').getByRole('button', { name: 'End the pairing' }).click();
    await expect(here.locator('[data-peer=north]')).toHaveCount(0);
  } finally {
    await there.close();
    other.stop();
    witness.stop();
  }
});
