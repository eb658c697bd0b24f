/**
 * The law of repeated saves, by seeded stories against a model: with one `seen`, a field has the value that the last save names.
 *
 * A counter or set takes that value as a difference, so other people's changes stay. There is one exception: a save that names a counter
 * as it was read keeps the count, if it also names a field that the counting save did not.
 */

import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { revisionsLimit } from '../../src/sdk/device/core/document-entry.ts';
import type { DeviceDatabase, Settings } from '../../src/sdk/device/device.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { LoneNode } from './lone-node.ts';

const first = { title: 'A', done: false, votes: 1, labels: ['old'], meta: { a: 0 } as object, theirs: 0 };
type Card = typeof first;
type Fields = Partial<Card>;

const values = {
  title: ['A', 'B', 'C'],
  done: [false, true],
  votes: [1, 1, 2, 3],
  labels: [['old'], [], ['old', 'x'], ['old', 'y']],
  meta: [{ a: 0 }, { a: 1 }, { a: 0, b: 1 }],
};
const counted = { fields: { votes: 'counter', labels: 'set', done: 'latest' } } as const;
const ways: Settings[] = [{}, { strategy: 'multi-leader', resolver: 'merge' }, counted];

async function openCards(settings: Settings) {
  const world = await LoneNode.withNotes(settings);
  const { hold, notes, offline } = world.phone('notes');
  const [cards, remote] = [notes as unknown as DeviceDatabase<Card>, world.client.database<Card>('notes')];
  const arrival = (id: string, rev: string) =>
    expect.poll(() => cards.get(id), { interval: 2 }).toMatchObject({ _rev: rev });
  async function read(id: string) {
    await arrival(id, (await remote.put({ _id: id, ...first })).rev);
    return (await cards.get(id))!;
  }
  return { arrival, cards, hold, offline, read, remote, world };
}

const fieldsOf = ({ done, labels, meta, theirs, title, votes }: Card) => ({
  done,
  labels: labels.toSorted(),
  meta,
  theirs,
  title,
  votes,
});

it.for(ways)('stores the values that the last saves name, under %j', async (settings) => {
  const { arrival, cards, offline, read, remote, world } = await openCards(settings);
  const hasCounter = settings === counted;
  for (let seed = 0; seed < sizeOfRun(20, 60); seed++) {
    const [random, id] = [new SeededRandom(seed), `card${seed}`];
    const seen = await read(id);
    const savesCopies = random.chance(0.3);
    let [named, theirs, namedWithVote] = [first, 0, [] as string[]];
    const story: unknown[] = [];
    const expected = () => fieldsOf({ ...named, theirs, votes: named.votes + (hasCounter ? theirs : 0) });
    async function save() {
      const names = random.sample(Object.keys(values) as (keyof typeof values)[], random.between(1, 4));
      const fields: Fields = Object.fromEntries(names.map((name) => [name, random.pick<unknown>(values[name])]));
      const keepsVote = hasCounter && fields.votes === 1 && names.some((name) => !namedWithVote.includes(name));
      if (fields.votes !== undefined && fields.votes !== 1) namedWithVote = names;
      named = { ...named, ...fields, ...(keepsVote && { votes: named.votes }) };
      story.push(fields);
      const saved = await cards.save(savesCopies ? structuredClone(seen) : seen, fields);
      expect(fieldsOf(saved), `seed ${seed}: ${JSON.stringify(story)}`).toEqual(expected());
    }
    async function editAtNode() {
      await cards.sent();
      story.push('node');
      theirs += 1;
      const edited = await remote.update(id, (now) => ({ ...now!, theirs, votes: now!.votes + Number(hasCounter) }));
      await arrival(id, edited!._rev);
    }
    for (let step = 0; step < 12; step++) await random.pick([save, save, save, editAtNode, () => cards.sent()])();
    if (seed === 0) await offline(() => save().then(save));
    await cards.sent();
    expect((await world.sidesOf<Card>(id)).map(fieldsOf), `seed ${seed}`).toEqual([expected()]);
  }
});

it.for(ways)('unticks beside a new title, under %j', async (settings) => {
  const { cards, read } = await openCards(settings);
  const seen = await read('a');
  await cards.save(seen, { title: 'A', done: true });
  expect(await cards.save(seen, { title: 'B', done: false })).toMatchObject({ title: 'B', done: false });
});

it('counts votes as the manual says', async () => {
  const { cards, read } = await openCards(counted);
  const seen = await read('a');
  const counts: number[] = [];
  for (const fields of [{ votes: 2 }, { votes: 2 }, { votes: 1 }, { votes: 2 }, { title: 'New', votes: 1 }])
    counts.push((await cards.save(seen, fields)).votes);
  expect(counts).toEqual([2, 2, 1, 2, 2]);
});

it("remembers a dialog's saves while many other reads save", async () => {
  const { cards, read } = await openCards(counted);
  const seen = await read('a');
  await cards.save(seen, { done: true, votes: 2 });
  for (let theirs = 1; theirs < 20; theirs++) await cards.save((await cards.get('a'))!, { theirs });
  expect(await cards.save(seen, { done: false, votes: 2 })).toMatchObject({ done: false, votes: 2 });
});

// The last save may store what was there at first. It is a write all the same, which nobody else has seen.
it.for(ways)('shows the last save beside a value that others have written meanwhile, under %j', async (settings) => {
  const { arrival, cards, offline, read, remote, world } = await openCards(settings);
  for (let seed = 0; seed < sizeOfRun(30, 300); seed++) {
    const [random, id] = [new SeededRandom(seed), `card${seed}`];
    const seen = await read(id);
    const draft = random.chance(0.5) ? cards.draft(id) : undefined;
    await draft?.ready;
    const story: unknown[] = [draft ? 'draft' : 'save'];
    let [title, isUnseen] = [first.title, false];
    async function saveSome() {
      for (let count = random.between(1, 3); count > 0; count--) {
        const fields: Fields = random.pick([{ title: 'A' }, { title: 'B' }, { meta: random.pick(values.meta) }]);
        isUnseen ||= (fields.title ?? title) !== title;
        title = fields.title ?? title;
        story.push(fields);
        draft?.change(fields);
        await (draft ? draft.flush() : cards.save(seed % 3 === 0 ? structuredClone(seen) : seen, fields));
      }
    }
    const editAtNode = () => {
      story.push('node');
      return remote.update(id, (now) => ({ ...now!, title: 'theirs' }));
    };
    if (draft) await offline(() => editAtNode().then(saveSome));
    else {
      await saveSome();
      await cards.sent();
      await arrival(id, (await editAtNode())!._rev);
      isUnseen = false;
      await saveSome();
    }
    await draft?.close();
    await cards.synced();
    const titles = new Set((await world.sidesOf<Card>(id)).map((side) => side.title));
    expect([...titles], `seed ${seed}: ${JSON.stringify(story)}`).toEqual(
      expect.arrayContaining(isUnseen ? [title, 'theirs'] : ['theirs']),
    );
  }
});

it.for([{}, counted])('remembers a save that the history has forgotten, under %j', async (settings) => {
  const { arrival, cards, hold, read, remote } = await openCards(settings);
  const seen = await read('a');
  let { _rev } = await cards.save(seen, { title: 'B', votes: 2 });
  await cards.sent();
  await hold(async () => {
    for (let theirs = 1; theirs <= revisionsLimit + 10; theirs++)
      _rev = (await remote.put({ ...first, _id: 'a', _rev, title: 'B', votes: 2, theirs })).rev;
  });
  await arrival('a', _rev);
  expect(await cards.save(seen, { title: 'A', votes: 2 })).toMatchObject({ title: 'A', votes: 2 });
});

describe.for(['before', 'after'])('a refused vote counts once if its form saves it again %s the retry', (order) => {
  async function openForm() {
    const { arrival, cards, hold, read, remote, world } = await openCards(counted);
    const seen = await read('a');
    const editAtNode = async (fields: Fields) => (await remote.update('a', (now) => ({ ...now!, ...fields })))!._rev;
    async function expectOneVoteAfter(work: () => Promise<unknown>) {
      await hold(() => work().then(() => world.validateBy("throw { forbidden: 'locked' };")));
      await cards.synced();
      await world.validateBy('');
      const steps = [
        () => cards.save(seen, { votes: 2 }),
        () => Promise.all(cards.sync.refused.map((each) => cards.retry(each))),
      ];
      for (const step of order === 'before' ? steps : steps.toReversed()) await step().then(() => cards.synced());
      expect(await remote.get('a')).toMatchObject({ votes: 2 });
    }
    return { arrival, cards, editAtNode, expectOneVoteAfter, seen };
  }

  it('after a later edit has ended its conflict', async () => {
    const { arrival, cards, editAtNode, expectOneVoteAfter, seen } = await openForm();
    await editAtNode({ title: 'B' });
    await arrival('a', await editAtNode({ title: 'C' }));
    await expectOneVoteAfter(async () => {
      await cards.save(seen, { title: 'of the form', votes: 2 });
      await cards.save((await cards.get('a'))!, { title: 'final' });
    });
  });

  it('after the person has chosen the other side', async () => {
    const { arrival, cards, editAtNode, expectOneVoteAfter, seen } = await openForm();
    await editAtNode({ title: 'B' });
    await arrival('a', await editAtNode({ title: 'C' }));
    await expectOneVoteAfter(async () => {
      await cards.save(seen, { title: 'of the form', votes: 2 });
      const { _conflicts } = (await cards.get('a', { conflicts: true }))!;
      await cards.remove({ _id: 'a', _rev: _conflicts![0]! });
    });
  });
});

it('counts the vote of a form once after its document has left the selector, beside an earlier refusal', async () => {
  const world = await LoneNode.withNotes(counted);
  const remote = world.client.database<Card>('notes');
  const validation = "function (card) { if (card.title === 'bad') throw { forbidden: 'bad' }; }";
  await remote.put({ _id: '_design/rules', validate_doc_update: validation } as never);
  await remote.put({ _id: 'a', ...first });
  const selector: object = { done: false };
  const cards = world.phone('notes', { selector }).notes as unknown as DeviceDatabase<Card>;
  await cards.save((await cards.get('a'))!, { title: 'bad' });
  await expect.poll(() => cards.sync.refused).toHaveLength(1);
  await cards.synced();
  const seen = (await cards.get('a'))!;
  await cards.save(seen, { done: true, votes: 2 });
  await expect.poll(() => cards.get('a')).toBeUndefined();
  await cards.save(seen, { done: true, title: 'B', votes: 2 });
  await expect.poll(() => remote.get('a')).toMatchObject({ title: 'B', votes: 2 });
});
