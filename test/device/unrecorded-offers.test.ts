/**
 * The law: a vote counts once, whichever of a page and a worker makes it, sends it or learns of the rules, and whenever their storage is full.
 * test/browsers/device-workers.test.ts has a real storage.
 */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { openDevice } from '../../src/sdk/device/device.ts';
import type { DeviceStorage } from '../../src/sdk/device/ports/storage.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { browserContexts, browserStorages } from './browser-storages.ts';
import { type Cards, editCard, fields, type Line, noNetwork, RuledWorld, soon, vote } from './ruled-world.ts';

const world = new RuledWorld();

async function browserOf(name: string) {
  const { whileFull, ...storages } = browserStorages();
  const open = (storage: DeviceStorage) => world.person(name, { isNew: true, storage });
  const [page, worker] = [await open(storages.page), await open(storages.worker)];

  /** Runs until the device has sent what it may send. */
  function syncWhileFull(person: typeof page, takesRemovals?: boolean): Promise<void> {
    let [pulls, isSent] = [0, false];
    const line: Line = async (url, send) => {
      const response = await send();
      if (url.endsWith('/_sync')) pulls += 1;
      isSent ||= url.endsWith('/_bulk_docs');
      return response;
    };
    const isOver = ({ sync }: Cards) => isSent || pulls > 1 || sync.state === 'synced';
    return whileFull(
      () => person.tab(line, (cards) => expect.poll(() => isOver(cards), soon).toBe(true)),
      takesRemovals,
    );
  }
  /** It knows only its note. */
  const earlierPage = await open({ ...storages.page, spaces: undefined as never });
  return { earlierPage, page, syncWhileFull, whileFull, worker };
}

it.each(browserContexts.flatMap((sender) => browserContexts.map((learner) => [sender, learner] as const)))(
  'a vote counts once that a full %s has sent, when a %s learns of the rules',
  async (sender, learner) => {
    const { name, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
    const browser = await browserOf(name);
    await browser[learner].sync();
    await browser[learner].edit(vote);
    await browser.syncWhileFull(browser[sender]);
    await shows({ votes: 1 });
    await world.configure(name, { fields });
    await browser[learner].sync();
    await shows({ votes: 1 });
  },
);

it.each(browserContexts)('a %s makes the edits again that nobody has sent', async (context) => {
  const { name, shows } = await world.board({ strategy: 'multi-leader', fields }, { votes: 0 });
  const browser = await browserOf(name);
  await browser[context].edit(vote);
  const rev = await browser[context].tab(noNetwork, async (cards) => (await cards.get('a'))?._rev);
  await browser[context].sync();
  await shows({ votes: 1 });
  const sent = await world.fetch(`/${name}/a?open_revs=["${rev}"]`, { headers: { accept: 'application/json' } });
  expect(await sent.json()).toEqual([{ missing: rev }]);
});

it('a worker leaves to a page the edits of 0.5.0 that were made without the rules, and says so', async () => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
  const { earlierPage, page, worker } = await browserOf(name);
  await earlierPage.sync();
  await earlierPage.edit(vote);
  await world.configure(name, { fields });
  await worker.tab(undefined, async (cards) => {
    await expect.poll(() => cards.sync.reason, soon).toContain('a page');
    await cards.put({ _id: 'b' });
    await expect.poll(() => cards.sync.unsent, soon).toBe(1);
  });
  expect([await remote.get('a'), await remote.get('b')]).toMatchObject([{ votes: 0 }, { _id: 'b' }]);
  await page.sync();
  await shows({ votes: 1 });
});

it('a worker that was full at its start needs no page', async () => {
  const { name, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
  const { earlierPage, whileFull, worker } = await browserOf(name);
  await earlierPage.sync();
  await worker.tab(noNetwork, async (cards) => {
    await whileFull(() => cards.get('a'));
    await editCard(cards, vote);
  });
  await world.configure(name, { fields });
  await worker.sync();
  await shows({ votes: 1 });
});

it('a vote counts once that a full device has sent before its person signs in', async () => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
  await remote.setAccess({ members: { names: ['ann'] } });
  const credentials = { name: 'ann', password: 'a long password' };
  await world.client.signUp(credentials.name, credentials.password);
  const browser = await browserOf(name);
  await browser.page.sync();
  await browser.page.edit(vote);
  await browser.syncWhileFull(browser.page);
  await shows({ votes: 1 });
  await world.configure(name, { fields });
  const open: typeof openDevice = (urls, options) => openDevice(urls, { ...options, credentials } as never);
  await world.person(name, { open, storage: browser.page.storage });
  await shows({ votes: 1 });
});

it('a vote counts once that a full page of 0.5.0 has sent, if a page opens before a worker learns of the rules', async () => {
  async function votesAfter({ opensPage }: { readonly opensPage: boolean }) {
    const { name, remote } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
    const { earlierPage, page, syncWhileFull, worker } = await browserOf(name);
    await worker.sync();
    await earlierPage.edit(vote);
    await syncWhileFull(earlierPage);
    if (opensPage) await page.shown();
    await world.configure(name, { fields });
    await worker.sync();
    await world.node.databases.get(name).conflictsSettled();
    return (await remote.get('a'))?.votes;
  }
  expect(await votesAfter({ opensPage: true })).toBe(1);
  const withoutPage = await votesAfter({ opensPage: false });
  knownDefect(() => expect(withoutPage).toBe(1));
});

it('each vote counts once in random stories, also on a device that an earlier release has filled', async () => {
  for (let seed = 0; seed < sizeOfRun(20, 300); seed += 1) {
    const random = new SeededRandom(seed);
    const { name, remote } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
    const { earlierPage, page, syncWhileFull, worker } = await browserOf(name);
    const any = () => random.pick([page, worker]);
    const first = random.pick([earlierPage, page, worker]);
    await first.sync();
    const voters = [first, any(), any()];
    for (const person of voters) {
      await person.edit(vote);
      if (random.chance(0.5)) await syncWhileFull(person === earlierPage ? person : any(), random.chance(0.7));
    }
    await world.configure(name, { fields });
    // A worker may leave edits to a page.
    await any().tab(undefined, (cards) =>
      expect.poll(() => cards.sync.state === 'synced' || cards.sync.reason, soon).toBeTruthy(),
    );
    await page.sync();
    await world.node.databases.get(name).conflictsSettled();
    expect((await remote.get('a'))?.votes, `seed ${seed}`).toBe(voters.length);
  }
});
