/** The law, by seeded stories: calls of one device on one document do not conflict, however they overlap, and each has its effect. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { DeviceDatabase, Doc, Settings } from '../../src/sdk/device/device.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { LoneNode } from './lone-node.ts';

type Card = { n: number; title?: string } & Partial<Record<`by${number}`, true>>;

const ways: Settings[] = [{}, { strategy: 'multi-leader', resolver: 'merge' }, { fields: { n: 'counter' } }];

async function openCards(settings: Settings) {
  const world = await LoneNode.withNotes(settings);
  const [cards, remote] = [world.phone('notes').notes as DeviceDatabase<Card>, world.client.database<Card>('notes')];
  await cards.synced();
  async function read(id: string): Promise<Doc<Card>> {
    await remote.put({ _id: id, n: 0, title: 'A' });
    await expect.poll(() => cards.get(id), { interval: 2 }).toBeDefined();
    return (await cards.get(id))!;
  }
  return { cards, read, remote, world };
}

it.for(ways)('takes any mix of calls, under %j', async (settings) => {
  const { cards, read, remote, world } = await openCards(settings);
  for (let seed = 0; seed < sizeOfRun(20, 60); seed++) {
    const [random, id] = [new SeededRandom(seed), `card${seed}`];
    let seen = await read(id);
    const draft = cards.draft(id);
    await draft.ready;
    const model: Card = { n: 0 };
    const files = new Map<string, string>();
    /** All calls write the title, and each also a field of its own. */
    function changeOf(step: number): Partial<Card> {
      model[`by${step}`] = true;
      return { title: random.pick(['A', 'B', 'C']), [`by${step}`]: true } as Partial<Card>;
    }
    const calls: Record<string, (step: number) => Promise<unknown>> = {
      attach(step) {
        const name = random.pick(['x', 'y', 'z']);
        files.set(name, String(step).repeat(random.pick([1, 100_000])));
        return cards.attach(seen, name, new Blob([files.get(name)!]));
      },
      update(step) {
        const change = changeOf(step);
        model.n += 1;
        return cards.update(id, async (now) => ({ ...now, ...change, n: now!.n + 1 }));
      },
      patch(step) {
        model.n += 1;
        return cards.patch(id, { set: changeOf(step), increment: { n: 1 } });
      },
      save: (step) => cards.save(seen, changeOf(step)),
      draft(step) {
        draft.change(changeOf(step));
        return draft.flush();
      },
    };
    const running: Promise<unknown>[] = [];
    for (let step = 0; step < 10; step++) {
      running.push(random.pick(Object.values(calls))(step));
      if (random.chance(0.3)) await Promise.all(random.sample(running, 1));
      if (random.chance(0.15)) await Promise.all([...running, cards.sent()]);
      if (random.chance(0.2)) seen = (await cards.get(id))!;
    }
    await Promise.all([...running, draft.close()]);
    await cards.sent();
    expect(await world.sidesOf(id), `seed ${seed}`).toMatchObject([model]);
    for (const [name, text] of files)
      expect((await (await remote.attachment(id, name))?.text()) === text, `seed ${seed}: ${name}`).toBe(true);
  }
});

it.for(ways)('takes calls that each would create the document, under %j', async (settings) => {
  const { cards, world } = await openCards(settings);
  const draft = cards.draft('a');
  await draft.ready;
  const created = cards.update('a', (now) => ({ ...now, n: 1, title: 'A' }));
  draft.change({ title: 'C' });
  await Promise.all([created, ...['x', 'y'].map((name) => cards.attach({ id: 'a' } as never, name, new Blob([name])))]);
  await draft.close();
  await cards.save({ _id: 'a' } as never, { title: 'B' });
  await cards.sent();
  expect(await world.sidesOf('a')).toMatchObject([{ n: 1, title: 'B', _attachments: { x: {}, y: {} } }]);
});

it('attaches to a save that the draft has taken back', async () => {
  const { cards, read } = await openCards({});
  await read('a');
  const draft = cards.draft('a');
  await draft.ready;
  const type = (title: string) => Promise.resolve(draft.change({ title })).then(draft.flush);
  const seen = await type('B').then(() => cards.get('a'));
  await Promise.all([type('A'), cards.attach(seen!, 'x', new Blob(['x']))]);
  await draft.close();
  expect(await cards.get('a')).toMatchObject({ title: 'A', _attachments: { x: {} } });
});

it("refuses a `put` of an old revision, and an `attach` from before somebody else's edit", async () => {
  const { cards, read, remote } = await openCards({});
  const seen = await read('a');
  await cards.attach(seen, 'x', new Blob(['x']));
  await expect(cards.put(seen)).rejects.toMatchObject({ status: 409 });
  await cards.sent();
  await remote.update('a', (now) => ({ ...now!, title: 'B' }));
  await expect.poll(() => cards.get('a')).toMatchObject({ title: 'B' });
  await cards.patch('a', { increment: { n: 1 } });
  await expect(cards.attach(seen, 'y', new Blob(['y']))).rejects.toMatchObject({ status: 409 });
});
