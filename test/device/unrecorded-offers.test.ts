/**
 * The law: a vote counts once, whichever of a page and a worker makes it, sends it or learns of the rules, and whenever their storage is full.
 * test/browsers/device-workers.test.ts has a real storage.
 */

import { beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { openDevice } from '../../src/sdk/device/device.ts';
import type { DeviceStorage } from '../../src/sdk/device/ports/storage.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { browserContexts, browserStorages } from './browser-storages.ts';
import { type Cards, editCard, fields, type Line, noNetwork, RuledWorld, soon, vote } from './ruled-world.ts';

const world = new RuledWorld();

const credentials = { name: 'ann', password: 'a long password' };
const signedIn: typeof openDevice = (urls, options) => openDevice(urls, { ...options, credentials } as never);

const untilWaitingForPage = (cards: Cards) => expect.poll(() => cards.sync.reason, soon).toContain('a page');

async function voteTenAndDelete(cards: Cards): Promise<void> {
  await editCard(cards, ({ votes = 0 }) => ({ votes: votes + 10 }));
  await cards.remove((await cards.get('a'))!);
}

beforeAll(() => world.client.signUp(credentials.name, credentials.password));

async function browserOf(name: string) {
  const { evict, whileFull, ...storages } = browserStorages();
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
  const ofAnn = (storage: DeviceStorage) => world.person(name, { isNew: true, open: signedIn, storage });
  const ann = { page: await ofAnn(storages.page), worker: await ofAnn(storages.worker) };
  return { ann, earlierPage, evict, page, syncWhileFull, whileFull, worker };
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
    await untilWaitingForPage(cards);
    await cards.put({ _id: 'b' });
    expect([cards.sync.unsent, await remote.get('a')]).toMatchObject([2, { votes: 0 }]);
    await page.shown();
    await cards.synced();
  });
  await shows({ votes: 1 });
  expect(await remote.get('b')).toBeDefined();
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
  const browser = await browserOf(name);
  await browser.page.sync();
  await browser.page.edit(vote);
  await browser.syncWhileFull(browser.page);
  await shows({ votes: 1 });
  await world.configure(name, { fields });
  await browser.ann.page.sync();
  await shows({ votes: 1 });
});

it('a vote counts once that a full page of 0.5.0 has sent before its person signs in at a worker', async () => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
  await remote.setAccess({ members: { names: ['ann'] } });
  const { ann, earlierPage, syncWhileFull } = await browserOf(name);
  await earlierPage.sync();
  await earlierPage.edit(vote);
  await syncWhileFull(earlierPage);
  await shows({ votes: 1 });
  await world.configure(name, { fields });
  await ann.worker.tab(undefined, untilWaitingForPage);
  await ann.page.shown();
  await ann.worker.sync();
  await world.node.databases.get(name).conflictsSettled();
  await shows({ votes: 1 });
});

describe.each(['anonymous', 'signed in'])('a worker that is %s, and finds the edits of 0.5.0', (login) => {
  it.each([
    ['a default', true],
    ['a pulled document', false],
  ])('keeps the votes in the deletion of %s', async (_, isSeeded) => {
    const { name, remote, shows } = await world.emptyBoard({ strategy: 'multi-leader', ...(isSeeded && { fields }) });
    await remote.setAccess({ members: { names: ['ann'] } });
    const browser = await browserOf(name);
    const { earlierPage } = browser;
    const { page, worker } = login === 'anonymous' ? browser : browser.ann;
    const seed = (cards: Cards) => cards.seed([{ _id: 'a', votes: 3 }]);
    const other = await world.person(name);
    await other.tab(undefined, (cards) => seed(cards).then(() => cards.synced()));
    await (isSeeded ? earlierPage.tab(noNetwork, seed) : earlierPage.sync());
    await earlierPage.tab(noNetwork, voteTenAndDelete);
    await world.configure(name, { fields });
    await other.sync();
    await other.edit(vote);
    await other.sync();

    await worker.tab(undefined, async (cards) => {
      await untilWaitingForPage(cards);
      expect(cards.sync.unsent).toBe(1);
    });
    await page.sync();
    await shows({ votes: 14 });
  });
});

it('an edit that a sign-in brings to a replica with rules waits for the pull that makes it again', async () => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader', fields }, { votes: 3 });
  await remote.setAccess({ members: { names: ['ann'] } });
  const { ann, page } = await browserOf(name);
  await ann.page.sync();
  await world.configure(name, { fields: null });
  await page.sync();
  await page.tab(noNetwork, voteTenAndDelete);
  await world.configure(name, { fields });
  await remote.patch('a', { increment: { votes: 1 } });
  let pulls = 0;
  const refusesPulls: Line = async (url, send) => {
    if (!url.endsWith('/_sync')) return send();
    pulls += 1;
    return Response.json({ error: 'internal_server_error', reason: 'A fault of the test.' }, { status: 500 });
  };
  await ann.page.tab(refusesPulls, async (_, device) => {
    // A device pushes only to a node that has answered.
    await device.request('/');
    await expect.poll(() => pulls, soon).toBeGreaterThan(2);
  });
  await ann.page.sync();
  await shows({ votes: 14 });
});

it('a worker needs no page after the browser has deleted its storage', async () => {
  const { name, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
  const { evict, worker } = await browserOf(name);
  await worker.sync();
  await worker.tab(noNetwork, async (cards) => {
    await editCard(cards, vote);
    evict();
    await editCard(cards, vote);
  });
  await world.configure(name, { fields });
  await worker.sync();
  await shows({ votes: 2 });
});

it.each(['forget', 'evict'])('a worker needs no page after its empty replica has met %s', async (event) => {
  const { name, shows } = await world.emptyBoard({ strategy: 'multi-leader', fields });
  const { evict, worker } = await browserOf(name);
  await worker.tab(noNetwork, async (cards) => {
    await cards.get('a');
    if (event === 'evict') evict();
    else await worker.tab(noNetwork, (other) => other.forget());
    await editCard(cards, vote);
  });
  await worker.sync();
  await shows({ votes: 1 });
});

it.each(['sender', 'next worker'])(
  'a vote that a full worker has sent counts once if the %s rescues it',
  async (rescuer) => {
    const { name, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
    const { evict, whileFull, worker } = await browserOf(name);
    await worker.sync();
    await worker.edit(vote);
    let hasSent = false;
    const losesTheAnswer: Line = async (url, send) => {
      if (hasSent) return noNetwork(url, send);
      hasSent = url.endsWith('/_bulk_docs');
      const response = await send();
      return hasSent ? noNetwork(url, send) : response;
    };
    async function rescue(cards: Cards): Promise<void> {
      await cards.get('a');
      evict();
      await cards.put({ _id: 'b' });
    }
    await whileFull(() =>
      worker.tab(losesTheAnswer, async (cards) => {
        await shows({ votes: 1 });
        if (rescuer === 'sender') await rescue(cards);
      }),
    );
    if (rescuer === 'next worker') await worker.tab(noNetwork, rescue);
    await world.configure(name, { fields });
    await worker.sync();
    await world.node.databases.get(name).conflictsSettled();
    await shows({ votes: 1 });
  },
);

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
    await remote.setAccess({ members: { names: ['ann'] } });
    const { ann, earlierPage, page, syncWhileFull, worker } = await browserOf(name);
    const any = () => random.pick([page, worker]);
    const first = random.pick([earlierPage, page, worker]);
    await first.sync();
    const voters = [first, any(), any()];
    for (const person of voters) {
      await person.edit(vote);
      if (random.chance(0.5)) await syncWhileFull(person === earlierPage ? person : any(), random.chance(0.7));
    }
    await world.configure(name, { fields });
    const last = random.pick([{ page, worker }, ann]);
    // A worker may leave edits to a page.
    await last[random.pick(browserContexts)].tab(undefined, (cards) =>
      expect.poll(() => cards.sync.state === 'synced' || cards.sync.reason, soon).toBeTruthy(),
    );
    await last.page.sync();
    await world.node.databases.get(name).conflictsSettled();
    expect((await remote.get('a'))?.votes, `seed ${seed}`).toBe(voters.length);
  }
});
