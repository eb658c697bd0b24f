/**
 * The law: a vote counts once, whichever of a page and a worker makes it, sends it or learns of the rules, and whenever their storage is full.
 * The storage here has separate notes as IndexedDB has them. test/browsers/device-workers.test.ts has a real one.
 */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { type DeviceStorage, StorageFullError } from '../../src/sdk/device/ports/storage.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { editCard, fields, type Line, noNetwork, RuledWorld, soon, vote } from './ruled-world.ts';

const world = new RuledWorld();
const kinds = ['page', 'worker'] as const;

/** A full storage takes removals, and the notes of a page. */
async function browserOf(name: string) {
  const shared = memoryStorage();
  const disk = { isFull: false };
  const pages: DeviceStorage['pages'] = (range, decide) =>
    shared.pages(range, (found) => {
      const write = decide(found);
      if (disk.isFull && write?.added.length) throw new StorageFullError();
      return write;
    });
  const open = (notes: DeviceStorage['notes']) =>
    world.person(name, { isNew: true, storage: { ...shared, pages, notes, spaces: async () => [] } });
  const [page, worker] = [await open(shared.notes), await open({ ...memoryStorage().notes, load: async () => {} })];

  /** Runs until the device has sent what it may send. */
  async function syncWhileFull(kind: (typeof kinds)[number]): Promise<void> {
    let pulls = 0;
    let isSent = false;
    const line: Line = async (url, send) => {
      const response = await send();
      if (url.endsWith('/_sync')) pulls += 1;
      isSent ||= url.endsWith('/_bulk_docs');
      return response;
    };
    disk.isFull = true;
    await { page, worker }[kind].tab(line, (cards) =>
      expect.poll(() => isSent || pulls > 1 || cards.sync.state === 'synced' || cards.sync.reason, soon).toBeTruthy(),
    );
    disk.isFull = false;
  }
  return { page, shared, syncWhileFull, worker };
}

it.each(kinds.flatMap((sender) => kinds.map((learner) => [sender, learner] as const)))(
  'a vote counts once that a full %s has sent, when a %s learns of the rules',
  async (sender, learner) => {
    const { name, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
    const browser = await browserOf(name);
    await browser[learner].sync();
    await browser[learner].edit(vote);
    await browser.syncWhileFull(sender);
    await shows({ votes: 1 });
    await world.configure(name, { fields });
    await browser[learner].sync();
    await shows({ votes: 1 });
  },
);

it.each(kinds)('a %s makes the edits again that nobody has sent', async (kind) => {
  const { name, shows } = await world.board({ strategy: 'multi-leader', fields }, { votes: 0 });
  const browser = await browserOf(name);
  await browser[kind].edit(vote);
  const rev = await browser[kind].tab(noNetwork, async (cards) => (await cards.get('a'))?._rev);
  await browser[kind].sync();
  await shows({ votes: 1 });
  const sent = await world.fetch(`/${name}/a?open_revs=["${rev}"]`, { headers: { accept: 'application/json' } });
  expect(await sent.json()).toEqual([{ missing: rev }]);
});

it('a vote counts once that a full device has sent before its person signs in', async () => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
  await remote.setAccess({ members: { names: ['ann'] } });
  const credentials = { name: 'ann', password: 'a long password' };
  await world.client.signUp(credentials.name, credentials.password);
  const browser = await browserOf(name);
  await browser.page.sync();
  await browser.page.edit(vote);
  await browser.syncWhileFull('page');
  await shows({ votes: 1 });
  await world.configure(name, { fields });
  const open: typeof openDevice = (urls, options) => openDevice(urls, { ...options, credentials } as never);
  await world.person(name, { open, storage: browser.page.storage });
  await shows({ votes: 1 });
});

it('each vote counts once in random stories, also on a device that an earlier release has filled', async () => {
  for (let seed = 0; seed < sizeOfRun(12, 300); seed += 1) {
    const random = new SeededRandom(seed);
    const { name, remote } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
    const browser = await browserOf(name);
    const any = () => random.pick(kinds);
    await browser[any()].sync();
    const range = { space: `offered [null,"${name}"]`, from: 0, limit: 2, access: 'durable' } as const;
    const isOfEarlierRelease = random.pick([true, false]);
    let votes = 0;
    for (const step of [0, 1, 2]) {
      votes += 1;
      await browser[any()].tab(noNetwork, (cards) => editCard(cards, vote));
      if (step === 0 && isOfEarlierRelease) await browser.shared.pages(range, () => ({ added: [], removed: [0, 1] }));
      if (random.pick([true, false])) await browser.syncWhileFull(any());
    }
    await world.configure(name, { fields });
    await browser[any()].sync();
    expect((await remote.get('a'))?.votes, `seed ${seed}`).toBe(votes);
  }
});
