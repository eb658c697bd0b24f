/** A form's save stores what it says, whatever became of the save before it, and even if the device has no history that tells. */

import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { revisionsLimit } from '../../src/sdk/device/core/document-entry.ts';
import type { DeviceDatabase, Settings } from '../../src/sdk/device/device.ts';
import { casesOfRun, sizeOfRun } from '../runner/cases.ts';
import { LoneNode } from './lone-node.ts';

const first = { title: 'A', votes: 1, isArchived: false, theirs: 0 };
type Card = typeof first;

const ways: Settings[] = [{}, { strategy: 'multi-leader', resolver: 'merge' }, { fields: { votes: 'counter' } }];
const fates = [
  'taken',
  'taken beside a refused deletion',
  'refused',
  'dismissed',
  'retried',
  'retried twice',
  'retried after it was taken back',
  'continued elsewhere',
  'discarded',
  'lost',
] as const;
const sequels = casesOfRun(['is left alone', 'leaves the selector'] as string[], ['outgrows its history']);
const [edited, takenBack] = [
  { title: 'B', votes: 2 },
  { title: 'A', votes: 1 },
];

async function openForm(settings: Settings) {
  const world = await LoneNode.withNotes(settings);
  const remote = world.client.database<Card>('notes');
  await remote.put({ _id: 'a', ...first });
  const selector: object = { isArchived: false };
  const { hold, notes } = world.phone('notes', { selector });
  const cards = notes as unknown as DeviceDatabase<Card>;
  const seen = (await cards.get('a'))!;
  async function refuse(work: () => Promise<unknown>) {
    await world.validateBy("throw { forbidden: 'locked' };");
    await work();
    await expect.poll(() => cards.sync.refused, { interval: 2 }).toHaveLength(1);
    await cards.synced();
    await world.validateBy('');
    return cards.sync.refused[0]!;
  }
  const save = (fields = edited) => cards.save(seen, fields);
  const firstSaves: Record<(typeof fates)[number], () => Promise<unknown>> = {
    taken: save,
    'taken beside a refused deletion': () => refuse(() => cards.remove(seen)).then(() => save()),
    refused: () => refuse(save),
    dismissed: async () => cards.dismiss(await refuse(save)),
    retried: async () => cards.retry(await refuse(save)),
    'retried twice': async () => {
      const refused = await refuse(save);
      await cards.retry(await refuse(() => cards.retry(refused)));
    },
    'retried after it was taken back': async () => {
      const refused = await refuse(save);
      const again = await refuse(() => cards.retry(refused));
      await save(takenBack);
      await cards.retry(again);
    },
    'continued elsewhere': async () => {
      const saving = world.validateBy("throw { forbidden: 'locked' };").then(() => save());
      await refuse(() => saving);
      await cards.save(await saving, { theirs: -1 });
    },
    async lost() {
      await save().then(() => cards.sent());
      // A device sends its own lost leaves again, but not those of others.
      const { _rev } = (await remote.update('a', (now) => ({ ...now!, theirs: -1 })))!;
      await expect.poll(() => cards.get('a'), { interval: 2 }).toMatchObject({ _rev });
      await hold(async () => {
        await world.client.deleteDatabase('notes');
        await world.client.createDatabase('notes', settings);
        await remote.put({ _id: 'a', ...first });
      });
      await expect.poll(() => cards.sync.refused, { interval: 2 }).toMatchObject([{ error: 'lost' }]);
      await cards.dismiss(cards.sync.refused[0]!);
    },
    discarded: () => hold(() => Promise.all([save(), cards.discard('a')])),
  };
  async function goOn(sequel: string) {
    if (sequel === 'is left alone') return;
    const isArchived = sequel === 'leaves the selector';
    const card = (await remote.get('a'))!;
    let { _rev } = card;
    await hold(async () => {
      for (let theirs = isArchived ? 1 : revisionsLimit + 10; theirs > 0; theirs--)
        _rev = (await remote.put({ ...card, _rev, isArchived, theirs })).rev;
    });
    await expect.poll(async () => (await cards.get('a'))?._rev, { interval: 2 }).toBe(isArchived ? undefined : _rev);
  }
  return { cards, firstSaves, goOn, hold, save, world };
}

describe.for(ways)('under %j', (settings) => {
  describe.for(fates)('after a save that was %s', (fate) => {
    describe.for(sequels)('a form whose document %s', (sequel) => {
      it.for([edited, takenBack])('stores %j', async (fields) => {
        const { cards, firstSaves, goOn, save, world } = await openForm(settings);
        await firstSaves[fate]();
        await cards.synced();
        await goOn(sequel);
        await save(fields);
        await cards.synced();
        const sides = await world.sidesOf<Card>('a');
        expect(sides).toContainEqual(expect.objectContaining(fields));
      });
    });
  });

  it.for(Array.from({ length: sizeOfRun(20, 200) }, (_, at) => 80 + at))(
    'stores the last save of story %i',
    async (seed) => {
      const { cards, goOn, hold, save, world } = await openForm(settings);
      const [random, story] = [new SeededRandom(seed), [] as unknown[]];
      async function saveAny() {
        const fields = random.pick([edited, edited, takenBack, takenBack, { title: 'C', votes: 3 }]);
        story.push(fields);
        await save(fields);
        return fields;
      }
      const acts = {
        save: saveAny,
        saveTwice: () => hold(() => saveAny().then(saveAny)),
        saveAndEdit: () =>
          hold(() => saveAny().then(() => cards.update('a', (now) => ({ ...now!, theirs: story.length })))),
        discard: () => hold(() => saveAny().then(() => cards.discard('a'))),
        lock: () => world.validateBy("throw { forbidden: 'locked' };"),
        unlock: () => world.validateBy(''),
        retry: () => Promise.all(cards.sync.refused.map((each) => cards.retry(each))),
        dismiss: () => Promise.all(cards.sync.refused.map((each) => cards.dismiss(each))),
      };
      await acts.lock();
      for (let step = 0; step < 10; step++) {
        const [name, act] = random.pick(Object.entries(acts));
        story.push(name);
        await act();
        await cards.synced();
      }
      await acts.unlock();
      // The other side of a conflict would keep the document in the selector.
      const hasConflict = (await world.sidesOf('a')).length > 1;
      if (!hasConflict && random.chance(0.5)) await goOn('leaves the selector');
      const last = await saveAny();
      await cards.synced();
      expect(await world.sidesOf<Card>('a'), JSON.stringify(story)).toContainEqual(expect.objectContaining(last));
    },
  );
});
