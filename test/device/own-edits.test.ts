/**
 * The laws of a person's own edits, by seeded stories of real devices and the client at one node:
 *
 * 1. A person's saves never conflict with each other, and each field has what he last gave it.
 * 2. A newer write of a contested field replaces its writer's older value, and no other value.
 * 3. A save that changes nothing changes the result of no other write.
 * 4. After `remove`, no side that the caller's replica knew is left, or comes back.
 * 5. The undo of a deletion has its attachments, or fails visibly.
 * 6. A save takes back no change that it was not meant to: of another read, or from before a deletion.
 */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { openNode } from '../../src/node.ts';
import { connect, type Database } from '../../src/sdk/client/client.ts';
import type { DatabaseOptions, DeviceDatabase, Settings } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { isLong, sizeOfRun } from '../runner/cases.ts';
import { LoneNode } from './lone-node.ts';

interface Card {
  title?: string;
  text?: string;
  meta?: { mine?: string; theirs?: number };
  votes?: number;
  labels?: string[];
  at?: string;
  place?: string;
  a?: number;
  b?: number;
}

type Cards = Pick<Database<Card>, 'attachment' | 'bulk' | 'conflicts' | 'get' | 'put' | 'remove' | 'update'>;

const lone = new LoneNode();
beforeAll(async () => {
  lone.node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterAll(() => lone.node.close());

const fields = { votes: 'counter', labels: 'set', place: 'latest' } as const;
const ways = {
  keep: { strategy: 'single-leader' },
  siblings: { strategy: 'leaderless' },
  merge: { strategy: 'multi-leader', resolver: 'merge' },
  text: { strategy: 'multi-leader', resolver: 'text' },
  'leaderless merge': { strategy: 'leaderless', resolver: 'merge' },
  'last-write-wins': { strategy: 'multi-leader', resolver: 'last-write-wins' },
  'single-leader last-write-wins': { strategy: 'single-leader', resolver: 'last-write-wins' },
  'leaderless last-write-wins': { strategy: 'leaderless', resolver: 'last-write-wins' },
  fields: { strategy: 'multi-leader', fields },
  'single-leader fields': { strategy: 'single-leader', fields },
} satisfies Record<string, Settings>;
type Way = keyof typeof ways;
const allWays = Object.keys(ways) as Way[];
const mergingWays = allWays.filter((way) => /merge|text|fields/.test(way));
const seeds = isLong ? Array.from({ length: 5 }, () => Math.floor(Math.random() * 1e9)) : [1];
/** The long run takes all of the ways that a law holds for. */
const chosen = (all: readonly Way[], ...usual: Way[]) => (isLong ? all : usual);
const soon = <Value>(read: () => Value, message = '') => expect.poll(read, { interval: 5, message });
let databases = 0;

/** The card `a` at the node and on the phones of Ann and Ben. Requests and news of a phone wait until it syncs. */
async function scene(way: Way, first: Card, options?: DatabaseOptions<Card>) {
  const name = `cards${++databases}`;
  await lone.client.createDatabase(name, ways[way]);
  const remote = lone.client.database<Card>(name);
  await remote.put({ _id: 'a', ...first });
  const phone = () => {
    const { line, notes } = lone.phone(name, options as never);
    const cards = notes as DeviceDatabase<Card>;
    let [gate, open] = [Promise.resolve(), () => {}];
    line.fetch = (url, init) =>
      (/_sync|_bulk_docs/.test(url) ? gate : Promise.resolve()).then(() => lone.fetch(url, init));
    line.news = () => gate;
    async function sync() {
      open();
      await soon(async () => {
        const [here, there] = [await cards.get('a', { conflicts: true }), await remote.get('a', { conflicts: true })];
        return (
          cards.sync.state === 'synced' && `${here?._rev} ${here?._conflicts}` === `${there?._rev} ${there?._conflicts}`
        );
      }).toBe(true);
      gate = new Promise((resolve) => {
        open = resolve;
      });
    }
    return { cards, sync };
  };
  const [ann, ben] = [phone(), phone()];
  async function meet() {
    for (const { sync } of [ann, ben, ann]) await sync();
  }
  /** Reads as another program, because `remove` minds what its own program has read. */
  async function sides(): Promise<Card[]> {
    const other = connect('http://localhost', { fetch: lone.fetch }).database<Card>(name);
    const winner = await other.get('a', { conflicts: true });
    const revisions = winner ? [winner._rev, ...(winner._conflicts ?? [])] : [];
    return Promise.all(revisions.map(async (rev) => (await other.get('a', { rev }))!));
  }
  await meet();
  return { ann, ben, meet, name, remote, sides };
}

const set = (cards: Cards, changed: Card) => cards.update('a', (now) => ({ ...now, ...changed }));
const read = async (cards: Cards) => (await cards.get('a'))!;
const refuseDeletions = {
  _id: '_design/rules',
  validate_doc_update: 'function (doc) { if (doc._deleted) throw { forbidden: "Cards stay." }; }',
};

describe('saves of one person', () => {
  it.for(chosen(allWays, 'keep', 'text', 'fields'))(
    'leave what he last gave each field, and all that others did, under %s',
    async (way) => {
      const [isMerged, isCounted] = [mergingWays.includes(way), way.includes('fields')];
      for (const seed of seeds) {
        const random = new SeededRandom(seed + allWays.indexOf(way));
        const model = { title: 'Buy', text: 'tea\n', meta: { mine: '', theirs: 0 }, votes: 0, labels: ['old'] };
        const { ann, ben, meet, sides } = await scene(way, model);
        const seen = await read(ann.cards);
        const saving: Promise<unknown>[] = [];
        let [own, theirs, typed] = [0, 0, 'tea\n'];
        for (let step = 0; step < 24; step++) {
          const word = 'Buy milk'.slice(0, random.between(2, 5));
          const save = (changed: Card) => saving.push(ann.cards.save(seen, changed));
          const action = random.pick(['title', 'title', 'meta', 'text', 'vote', 'update', 'sync', 'ben', 'ben']);
          if (action === 'title') save({ title: word });
          if (action === 'meta') save({ meta: { ...seen.meta, mine: word } });
          if (action === 'text') typed = `tea\n${word}`;
          if (action === 'text') save({ text: typed });
          if (action === 'vote') own = random.pick([0, 1, 1]);
          if (action === 'vote') save({ votes: seen.votes! + own, labels: own ? ['old', 'ann'] : ['old'] });
          if (action === 'title') model.title = word;
          if (action === 'meta') model.meta.mine = word;
          if (!['update', 'sync', 'ben'].includes(action)) continue;
          await Promise.all(saving);
          if (action === 'update') {
            await set(ann.cards, { title: `draft ${step}` });
            save({ title: `final ${step}` });
            model.title = `final ${step}`;
          } else if (action === 'sync' || !isMerged) await meet();
          if (action !== 'ben') continue;
          theirs += 1;
          await ben.cards.update('a', (now) => ({
            ...now,
            meta: { ...now!.meta, theirs },
            ...(isCounted && { votes: now!.votes! + 1, labels: [...now!.labels!, `ben ${theirs}`] }),
          }));
          await ben.sync();
          if (!isMerged || random.chance(0.5)) await ann.sync();
        }
        await Promise.all(saving);
        await meet();
        const votes = own + (isCounted ? theirs : 0);
        await soon(sides, `seed ${seed}`).toMatchObject([
          { title: model.title, text: typed, meta: { ...model.meta, theirs }, votes },
        ]);
        expect((await sides())[0]!.labels).toHaveLength(1 + votes);
      }
    },
  );

  it.for(chosen(['keep', ...mergingWays], 'fields'))(
    'stay one side against a real edit of the field, under %s',
    async (way) => {
      const { ann, ben, meet, sides } = await scene(way, { title: '', votes: 0 });
      const seen = await read(ann.cards);
      await set(ben.cards, { b: 1 });
      await meet();
      await ann.cards.save(seen, { title: 'B', votes: 1 });
      await meet();
      for (const title of ['T', 'Te', 'Tea']) await set(ben.cards, { title });
      await meet();
      for (const title of ['Bu', 'Buy', 'Buy milk']) {
        await ann.cards.save(seen, { title, votes: 1 });
        await meet();
      }
      expect((await sides()).map(({ b, title, votes }) => `${title} ${votes} ${b}`).sort()).toEqual([
        'Buy milk 1 1',
        'Tea 1 1',
      ]);
    },
  );

  it('do not replace a value that has the change of somebody else in it', async () => {
    const { ann, ben, meet, sides } = await scene('merge', { labels: [] });
    const seen = await read(ann.cards);
    await set(ben.cards, { labels: ['ben'] });
    await meet();
    await set(ann.cards, { labels: ['ben', 'ann'] });
    await ann.cards.save(seen, { labels: ['late'] });
    await meet();
    expect((await sides()).map(({ labels }) => String(labels)).sort()).toEqual(['ben,ann', 'late']);
  });

  it('count a vote once when a later field clashes', async () => {
    const { ann, ben, meet, sides } = await scene('fields', { title: '', votes: 0 });
    const seen = await read(ann.cards);
    await set(ben.cards, { title: 'Ben', votes: 1 });
    await meet();
    await ann.cards.save(seen, { votes: 1 });
    await ann.cards.save(seen, { title: 'Ann', votes: 1 });
    await meet();
    expect((await sides()).map(({ title, votes }) => `${title} ${votes}`).sort()).toEqual(['Ann 2', 'Ben 2']);
  });

  it('are the later write of a field with the rule `latest`', async () => {
    const { ann, ben, meet, sides } = await scene('fields', { place: 'todo' });
    const seen = await read(ann.cards);
    await set(ben.cards, { place: 'doing' });
    await meet();
    await ann.cards.save(seen, { place: 'done' });
    expect(await ann.cards.get('a', { conflicts: true })).toEqual({
      _id: 'a',
      _rev: expect.any(String),
      place: 'done',
    });
    await meet();
    expect(await sides()).toMatchObject([{ place: 'done' }]);
  });

  it('add the differences of a draft to the votes of others', async () => {
    const { ann, ben, meet, sides } = await scene('fields', { votes: 0 });
    const draft = ann.cards.draft('a');
    await draft.ready;
    for (let round = 0; round < 3; round++) {
      await ben.cards.update('a', (now) => ({ votes: now!.votes! + 10 }));
      await ben.sync();
      for (let vote = 0; vote < 3; vote++) {
        draft.change({ votes: draft.value!.votes! + 1 });
        await (vote === 1 ? ann.sync() : draft.flush());
      }
    }
    await draft.close();
    await meet();
    expect(await sides()).toMatchObject([{ votes: 39 }]);
  });

  it('keep their order under an asynchronous schema, and leave a refused one behind', async () => {
    let release = () => {};
    const slow = new Promise<void>((resolve) => {
      release = resolve;
    });
    const schema = {
      '~standard': {
        version: 1,
        vendor: 'test',
        validate: async (value: Card) => {
          if (value.title === 'B') await slow;
          else queueMicrotask(release);
          return { value };
        },
      },
    };
    const { ann, name, sides } = await scene('keep', { title: '' }, { schema } as never);
    const refuse = 'function (doc) { if (doc.at) throw { forbidden: "No." }; }';
    await lone.post(`/${name}`, { _id: '_design/rules', validate_doc_update: refuse });
    const seen = await read(ann.cards);
    await Promise.all(['B', 'Bu'].map((title) => ann.cards.save(seen, { title })));
    for (const changed of [{}, { at: 'now' }, { a: 1 }]) {
      await ann.cards.save(seen, changed);
      await ann.sync();
    }
    expect(await sides()).toEqual([{ _id: 'a', _rev: expect.any(String), title: 'Bu', a: 1 }]);
  });
});

describe('saves from one revision', () => {
  const card = { title: 'Buy', votes: 3, labels: ['old'], place: 'todo' };
  const holders = {
    'two reads': async (cards: Cards) => [await read(cards), await read(cards)].map((each) => () => each),
    'one object': (cards: Cards) => read(cards).then((seen) => [() => seen, () => seen]),
    'fresh copies': (cards: Cards) => read(cards).then((seen) => [0, 1].map(() => () => structuredClone(seen))),
  };

  it.for(Object.entries(holders))('keep the vote of a row beside a dialog, which hold %s', async ([kind, hold]) => {
    const { ann, sides } = await scene('fields', card);
    const [row, dialog] = (await hold(ann.cards)) as [() => never, () => never];
    await ann.cards.save(row(), { labels: ['old', 'row'] });
    for (const _ of 'twice') await ann.cards.save(dialog(), { labels: ['old', 'dialog'] });
    await ann.cards.save(row(), { votes: 4, place: 'done' });
    await ann.sync();
    // The dialog names the labels and the place as it has read them. That takes back the saves of the same read.
    const [labels, place] = kind === 'two reads' ? [['old', 'row'], 'done'] : [['old'], 'todo'];
    for (const title of ['Buy', 'Buy m', 'Buy milk', 'Buy']) {
      const saved = await ann.cards.save(dialog(), { ...card, title });
      expect({ ...saved, labels: saved.labels!.toSorted() }).toMatchObject({ title, votes: 4, labels, place });
    }
    await ann.cards.save(dialog(), { votes: 4 });
    await ann.sync();
    expect(await sides()).toMatchObject([{ title: 'Buy', votes: kind === 'two reads' ? 5 : 4 }]);
  });

  it('take back what is typed back beside a new time, also inside an object', async () => {
    const { ann } = await scene('fields', { ...card, meta: { mine: '' } });
    const seen = await read(ann.cards);
    await ann.cards.save(seen, { meta: { mine: '', theirs: 1 } });
    await ann.cards.save(seen, { title: 'Buy m', meta: { mine: 'm' }, at: '1' });
    const saved = await ann.cards.save(seen, { title: 'Buy', meta: { mine: '' }, at: '2' });
    expect([saved.title, saved.meta, saved.at]).toEqual(['Buy', { mine: '' }, '2']);
  });

  it.for(['a copy', 'the object'])('store a change that %s has already', async (holder) => {
    const { ann, remote, sides } = await scene('fields', card);
    let state = await read(ann.cards);
    for (const key of 'abcde') {
      state = Object.assign(holder === 'a copy' ? { ...state } : state, { title: key, votes: state.votes! + 1 });
      await ann.cards.save(state, { title: state.title!, votes: state.votes! });
      await remote.update('a', (now) => ({ ...now, b: (now!.b ?? 0) + 1 }));
      await ann.sync();
    }
    expect(await sides()).toMatchObject([{ title: 'e', votes: 8, b: 5 }]);
  });

  it('keep such a change as a side when the device has lost the revision', async () => {
    const { ann, remote, sides } = await scene('keep', card);
    const seen = await read(ann.cards);
    for (const b of [1, 2, 3, 4]) await set(remote, { b }).then(ann.sync);
    await ann.cards.save(seen, card);
    await ann.cards.save({ ...seen }, { votes: 3 });
    expect(ann.cards.sync.unsent).toBe(0);
    const other = await read(ann.cards);
    for (const b of [5, 6, 7, 8]) await set(remote, { b }).then(ann.sync);
    await ann.cards.save({ ...other, title: 'new' }, { title: 'new' });
    await ann.sync();
    expect((await sides()).map(({ title }) => title)).toEqual(['Buy', 'new']);
  });

  it('replace a refused one that they correct, unless it has another edit in it', async () => {
    const { ann, name, sides } = await scene('fields', card);
    const refuse = 'function (doc) { if (!doc.title) throw { forbidden: "No." }; }';
    await lone.post(`/${name}`, { _id: '_design/rules', validate_doc_update: refuse });
    const seen = await read(ann.cards);
    const type = (title: string) => ann.cards.save(seen, { title, votes: 4 }).then(ann.sync);
    await type('');
    expect(ann.cards.sync.refused).toHaveLength(1);
    await type('n');
    expect([ann.cards.sync.refused, await sides()]).toMatchObject([[], [{ title: 'n', votes: 4 }]]);
    await set(ann.cards, { a: 1 });
    await type('');
    await type('m');
    expect(ann.cards.sync.refused).toMatchObject([{ document: { a: 1 } }]);
  });

  it.for(['save', 'draft'])('merge a `%s` of a document that has left the selector', async (call) => {
    const { name, remote, sides } = await scene('fields', card);
    const cards = lone.phone(name, { selector: { place: 'todo' } } as never).notes as DeviceDatabase<Card>;
    await cards.synced();
    const [seen, draft] = [await read(cards), cards.draft('a')];
    await draft.ready;
    await set(remote, { place: 'done' });
    await soon(() => draft.value).toBeUndefined();
    if (call === 'save') await cards.save(seen, { votes: 4 });
    else draft.change({ votes: 4 });
    await draft.close();
    await cards.sent();
    await soon(sides).toMatchObject([{ ...card, votes: 4, place: 'done' }]);
  });
});

describe('a field that two people write at every meeting', () => {
  it.for(chosen(mergingWays, 'merge'))('leaves two sides under %s', async (way) => {
    const { ann, ben, meet, name, sides } = await scene(way, { a: 0, b: 0, at: '', votes: 0 });
    if (way === 'merge') await lone.post(`/${name}`, refuseDeletions);
    for (let round = 1; round <= sizeOfRun(4, 10); round++) {
      for (const [{ cards }, own] of [
        [ann, 'a'],
        [ben, 'b'],
      ] as const) {
        const now = await read(cards);
        const changed = {
          [own]: round,
          at: `${own}${round}`,
          ...(way.includes('fields') && { votes: now.votes! + 1 }),
        };
        await (round % 2 ? cards.put({ ...now, ...changed }) : cards.save(now, changed));
      }
      await meet();
      const both = `${round} ${round} ${way.includes('fields') ? 2 * round : 0}`;
      await soon(async () => (await sides()).map(({ a, at, b, votes }) => `${at} ${a} ${b} ${votes}`).sort()).toEqual([
        `a${round} ${both}`,
        `b${round} ${both}`,
      ]);
      await meet();
    }
    expect([ann.cards.sync.refused, ben.cards.sync.refused]).toEqual([[], []]);
  });

  it('loses no value but by a write of its author, or of somebody who was shown it', async () => {
    for (const seed of seeds) {
      const random = new SeededRandom(seed);
      const { ann, ben, meet, sides } = await scene('merge', { at: 'at', title: 'title' });
      const standing = new Set(['at', 'title']);
      for (let round = 0; round < sizeOfRun(6, 20); round++) {
        for (const [at, { cards }] of [ann, ben].entries()) {
          const shown = await read(cards);
          for (const field of (['at', 'title'] as const).filter(() => random.chance(0.6))) {
            for (const value of standing)
              if (value === shown[field] || value.startsWith(`${field} ${at}`)) standing.delete(value);
            shown[field] = `${field} ${at} ${round}`;
            standing.add(shown[field]);
          }
          await set(cards, shown);
        }
        await meet();
        expect(
          (await sides()).flatMap(({ at, title }) => [at, title]),
          `seed ${seed}`,
        ).toEqual(expect.arrayContaining([...standing]));
      }
    }
  });

  it("can be resolved in CouchDB's way by the person whose side has lost", async () => {
    const { ann, ben, meet, sides } = await scene('merge', { at: '' });
    await Promise.all([set(ann.cards, { at: 'ann' }), set(ben.cards, { at: 'ben' })]);
    await meet();
    const { _conflicts, ...winner } = (await ann.cards.get('a', { conflicts: true }))!;
    const { cards } = winner.at === 'ann' ? ben : ann;
    await cards.put({ ...winner, at: 'both' });
    await cards.remove({ _id: 'a', _rev: _conflicts![0]! });
    await meet();
    expect(await sides()).toMatchObject([{ at: 'both' }]);
  });
});

describe('a save that changes nothing', () => {
  const saves: Record<string, (cards: DeviceDatabase<Card>) => Promise<unknown>> = {
    update: (cards) => set(cards, {}),
    save: async (cards) => cards.save(await read(cards), { a: (await read(cards)).a! }),
    async draft(cards) {
      const draft = cards.draft('a');
      await draft.ready;
      draft.change({ a: draft.value!.a! });
      await draft.close();
    },
    put: async (cards) => cards.put(await read(cards)),
    bulk: async (cards) => cards.bulk([await read(cards)]),
  };

  it.for(chosen(allWays, 'keep', 'last-write-wins'))(
    'of a device wins against no edit and no deletion under %s',
    async (way) => {
      const { ben, name, remote, sides } = await scene(way, { a: 0 });
      // Without a rule, the new revision that `put` promises is a side like any other.
      const calls = Object.values(saves).slice(0, /keep|siblings/.test(way) ? 3 : undefined);
      for (const [at, save] of calls.entries()) {
        await set(remote, { a: at + 1 });
        if (at === 4 && way.includes('wins')) await lone.post(`/${name}/_compact`);
        await save(ben.cards);
        await save(ben.cards);
        await ben.sync();
        await soon(sides).toMatchObject([{ a: at + 1 }]);
        await ben.sync();
      }
      await remote.remove(await read(remote));
      for (const save of calls) await save(ben.cards);
      await ben.sync();
      await soon(sides).toEqual([]);
    },
  );

  it.for(
    chosen(
      allWays.filter((way) => way.includes('wins')),
      'leaderless last-write-wins',
    ),
  )('at a node keeps the time of its parent under %s', async (way) => {
    const { name, remote, sides } = await scene(way, { a: 0 });
    const before = await read(remote);
    expect((await remote.put(before)).rev).not.toBe(before._rev);
    // An edit that claims to be older than its parent counts as made just after it.
    const docs = [{ _id: 'a', _revisions: { start: 2, ids: ['edit', before._rev.slice(2)] }, a: 1 }];
    await lone.post(`/${name}/_bulk_docs`, { new_edits: false, device: { ages: { '2-edit a': 30_000 } }, docs });
    await soon(sides).toMatchObject([{ a: 1 }]);
  });

  it('writes no revision through `update` of the client, which still sees a change in place', async () => {
    const { remote } = await scene('keep', { a: 0, b: 0 });
    const { _rev } = await read(remote);
    expect(await remote.update('a', () => ({ b: 0, a: 0 }))).toMatchObject({ _rev });
    await remote.update('a', (now) => Object.assign(now!, { a: 1 }));
    expect(await read(remote)).toMatchObject({ a: 1 });
  });

  it("leaves a document deleted when the device knows of somebody else's deletion", async () => {
    const { ben, remote, sides } = await scene('merge', { a: 0 });
    const seen = await read(ben.cards);
    await remote.remove(seen);
    await ben.sync();
    await ben.cards.save(seen, { a: 0 });
    await ben.sync();
    expect(await sides()).toEqual([]);
  });
});

describe('`remove`', () => {
  /** Under `last-write-wins`, only revisions without a time stay in conflict. */
  async function contested(way: Way) {
    const made = await scene(way, { title: '', text: 'tea' });
    const ids = (digest: string, first: string) => [digest.repeat(32), first.slice(2)];
    const { _rev } = await read(made.remote);
    const docs = [...'123'].map((title) => ({
      _id: 'a',
      _revisions: { start: 2, ids: ids(title, _rev) },
      title,
      text: 'tea',
    }));
    await lone.post(`/${made.name}/_bulk_docs`, { new_edits: false, docs });
    await made.meet();
    expect(await made.sides()).toHaveLength(3);
    return made;
  }

  describe.each(['device', 'client'] as const)('of the %s', (caller) => {
    it.for(chosen(allWays, 'siblings', 'single-leader last-write-wins'))(
      'deletes a loser alone, and else all sides, under %s',
      async (way) => {
        const { name, sides } = await contested(way);
        // A program that has not read the sides.
        const device = lone.phone(name).notes as DeviceDatabase<Card>;
        const cards =
          caller === 'device' ? device : connect('http://localhost', { fetch: lone.fetch }).database<Card>(name);
        const meet = () => device.synced();
        await meet();
        const losers = async () => (await sides()).slice(1).map((side) => Reflect.get(side, '_rev') as string);
        await cards.remove({ _id: 'a', _rev: (await losers())[0]! });
        await meet();
        expect(await sides()).toHaveLength(2);
        const [loser] = await losers();
        await expect(cards.remove({ _id: 'a', _rev: loser!, title: 'an old winner' } as never)).rejects.toMatchObject({
          status: 409,
        });
        await cards.remove(await read(cards));
        expect(await cards.get('a')).toBeUndefined();
        await cards.remove({ _id: 'a', _rev: loser! });
        await meet();
        expect(await sides()).toEqual([]);
      },
    );

    it('deletes only the winner for a program that has read the sides and prefers another', async () => {
      const { ann, meet, remote, sides } = await contested('keep');
      const cards = caller === 'device' ? ann.cards : remote;
      const [first, second] = (await collect(cards.conflicts()))[0]!.sides;
      await cards.remove(first!.document);
      await cards.remove({ _id: 'a', _rev: second!.rev });
      await meet();
      expect(await sides()).toMatchObject([{ title: '1' }]);
    });

    const withConflicts = async (cards: Cards) => (await cards.get('a', { conflicts: true }))!;
    const resolvers: Record<string, (cards: Cards) => Promise<object>> = {
      'it with `_conflicts`': withConflicts,
      'its revision': async (cards) => ({ _id: 'a', _rev: (await withConflicts(cards))._rev }),
      'a copy of it': async (cards) => ({ ...(await collect(cards.conflicts()))[0]!.sides[0]!.document }),
      async 'a document from before the comparison'(cards) {
        const winner = await read(cards);
        await cards.get('a', { rev: (await withConflicts(cards))._conflicts![0]! });
        return winner;
      },
      ...(caller === 'client' && {
        async 'its revision from a list'(cards) {
          const [winner] = await collect<{ _rev: string }>(
            (cards as Database<Card>).find({ conflicts: true } as never),
          );
          return { _id: 'a', _rev: winner!._rev };
        },
        async 'its revision from a list of all documents'(cards) {
          const [winner] = await collect((cards as Database<Card>).all({ conflicts: true } as never));
          return { _id: 'a', _rev: winner!._rev };
        },
        async 'its revision from a live query without ids'(cards) {
          const query = { conflicts: true, fields: ['_rev', '_conflicts'] } as never;
          for await (const [winner] of (cards as Database<Card>).live(query) as AsyncIterable<{ _rev: string }[]>)
            return { _id: 'a', _rev: winner!._rev };
          return expect.unreachable();
        },
      }),
    };

    it.for(Object.keys(resolvers))('deletes the winner alone for a resolver that names %s', async (naming) => {
      const { ann, meet, remote, sides } = await contested('keep');
      const cards = caller === 'device' ? ann.cards : remote;
      await cards.remove((await resolvers[naming]!(cards)) as never);
      if (caller === 'device') await meet();
      expect(await sides()).toHaveLength(2);
      await cards.remove(await read(cards));
      await meet();
      expect(await sides()).toEqual([]);
    });

    it('deletes all sides after a list with `conflicts` that has not shown the document', async () => {
      const { name, sides } = await contested('keep');
      const device = lone.phone(name).notes as DeviceDatabase<Card>;
      const cards =
        caller === 'device' ? device : connect('http://localhost', { fetch: lone.fetch }).database<Card>(name);
      await device.synced();
      await collect(cards.find({ selector: { _id: 'another' }, conflicts: true } as never));
      await cards.remove({ ...(await read(cards)) });
      await device.synced();
      expect(await sides()).toEqual([]);
    });

    it('deletes no side when a validation function refuses', async () => {
      const { ann, meet, name, remote, sides } = await contested('keep');
      await lone.post(`/${name}`, refuseDeletions);
      if (caller === 'device') await ann.cards.remove(await read(ann.cards));
      else await expect(remote.remove(await read(remote))).rejects.toMatchObject({ status: 403 });
      await meet();
      expect(await sides()).toHaveLength(3);
    });
  });

  it.for(chosen(mergingWays, 'merge'))('stays when others have merged the sides meanwhile, under %s', async (way) => {
    const { ann, ben, meet, name, sides } = await scene(way, { at: '', text: 'tea\n\nham' });
    // Nodes then merge nothing.
    if (way === 'merge') await lone.post(`/${name}`, { _id: '_design/rules', validate_doc_update: 'function () {}' });
    await set(ben.cards, { b: 1, at: 'ben', text: 'tea\n\nham roll' });
    await ben.sync();
    await set(ann.cards, { a: 1, at: 'ann', text: 'hot tea\n\nham' });
    await meet();
    await ann.cards.remove(await read(ann.cards));
    const [conflict] = await collect(ben.cards.conflicts());
    await ben.cards.put(conflict!.sides[1]!.document);
    await ben.sync();
    await ann.sync();
    await soon(sides).toEqual([]);
  });

  it.for(chosen(allWays, 'keep'))('needs one request, and finds its result again, under %s', async (way) => {
    const { name, sides } = await contested(way);
    const methods: unknown[] = [];
    const counted: typeof fetch = (url, init) => {
      methods.push(init?.method);
      return lone.fetch(url, init);
    };
    const cards = connect('http://localhost', { fetch: counted }).database<Card>(name);
    const [winner] = await sides();
    const remove = () => cards.remove(winner as never, { idempotencyKey: 'once' });
    expect(await remove()).toEqual(await remove());
    expect([methods, await sides()]).toEqual([['DELETE', 'DELETE'], []]);
  });

  it('deletes all sides at a node of an earlier release, where a plain DELETE takes one', async () => {
    const { name, remote, sides } = await contested('keep');
    await lone.fetch(`/${name}/a?rev=${(await read(remote))._rev}`, { method: 'DELETE' });
    expect(await sides()).toHaveLength(2);
    const old: typeof fetch = (url, init) => lone.fetch(String(url).replace('sides=', 'unknown='), init);
    await connect('http://localhost', { fetch: old })
      .database(name)
      .remove(await read(remote));
    expect(await sides()).toEqual([]);
  });
});

describe('the undo of a deletion', () => {
  const image = { _attachments: { image: { content_type: 'image/png', data: btoa('pixels') } } } as Card;
  const imageOf = async (cards: Cards) => (await cards.attachment('a', 'image'))?.text();

  it.for(chosen(allWays, 'single-leader fields'))(
    'brings back an attachment that the device never fetched, under %s',
    async (way) => {
      const { ann, remote, sides } = await scene(way, { votes: 3, ...image });
      const undos = [
        (seen: Card) => ann.cards.save(seen as never, {}),
        (seen: Card) => ann.cards.put({ ...seen, _id: 'a', _rev: undefined }),
        (seen: Card) => remote.put({ ...seen, _id: 'a', _rev: undefined }),
        (seen: Card) => remote.bulk([{ ...seen, _rev: undefined }]),
        (seen: Card) => remote.update('a', () => seen),
      ];
      for (const [at, undo] of undos.entries()) {
        const seen = await read(ann.cards);
        const { rev } = await (at % 2 ? remote : ann.cards).remove(seen);
        await ann.sync();
        await undo(seen);
        await ann.sync();
        // A replicator sends only contents that are newer than the tombstone.
        const _attachments = { image: { revpos: Number.parseInt(rev, 10) + 1 } };
        expect([await imageOf(remote), await sides()]).toMatchObject(['pixels', [{ votes: 3, _attachments }]]);
      }
      expect(await imageOf(ann.cards)).toBe('pixels');
    },
  );

  it.for(['undo', 'save', 'draft'])('by `%s` goes on from the last version that the device had', async (call) => {
    const { ann, remote, sides } = await scene('fields', { title: 'Buy', votes: 3, place: 'todo', ...image });
    const [seen, draft] = [await read(ann.cards), ann.cards.draft('a')];
    await draft.ready;
    await set(remote, { title: 'Ben', votes: 10, place: 'done' });
    await ann.sync();
    await (call === 'undo' ? ann.cards : remote).remove(await read(remote));
    await ann.sync();
    if (call === 'draft') draft.change({ title: 'Ann', votes: 11 });
    else await ann.cards.save(seen, call === 'save' ? { title: 'Ann', votes: 4 } : {});
    await draft.close();
    await ann.sync();
    const changed = call === 'undo' ? { title: 'Ben', votes: 10 } : { title: 'Ann', votes: 11 };
    expect([await imageOf(remote), await sides()]).toMatchObject(['pixels', [{ ...changed, place: 'done' }]]);
  });

  it.for(['a purge', 'its own deletion'])('is not made by a draft after %s', async (end) => {
    const { name, remote, sides } = await scene('keep', { title: 'secret' });
    const cards = lone.phone(name).notes as DeviceDatabase<Card>;
    await cards.synced();
    const draft = cards.draft('a');
    await draft.ready;
    const { rev } = await (end === 'a purge' ? remote : cards).remove(await read(remote));
    await soon(() => draft.value).toBeUndefined();
    if (end === 'a purge') await lone.post(`/${name}/_purge`, { a: [rev] });
    await soon(() => Reflect.get(draft, 'isErased')).toBe(end === 'a purge');
    draft.change({ a: 1 });
    await draft.close();
    await cards.sent();
    expect(await sides()).toEqual([{ _id: 'a', _rev: expect.any(String), a: 1 }]);
  });

  it('counts the votes once when two people make it', async () => {
    const { ann, ben, meet, remote, sides } = await scene('fields', { votes: 3 });
    const seen = await read(remote);
    await remote.remove(seen);
    await meet();
    for (const { cards } of [ann, ann, ben]) await cards.save(seen, {});
    await meet();
    expect(new Set((await sides()).map(({ votes }) => votes))).toEqual(new Set([3]));
  });

  it.for(['keep', 'fields'] as const)(
    'fails visibly without its content, and takes none of another document, under %s',
    async (way) => {
      const { ann, name, remote, sides } = await scene(way, image);
      const seen = await read(ann.cards);
      const { rev } = await remote.remove(seen);
      const putAs = (_id: string) => remote.put({ ...seen, _id, _rev: undefined });
      await expect(putAs('b')).rejects.toMatchObject({ error: 'missing_stub' });
      await lone.post(`/${name}/_compact`);
      await soon(() => lone.fetch(`/${name}/a?rev=${seen._rev}`).then(({ status }) => status)).toBe(404);
      await expect(putAs('a')).rejects.toMatchObject({ error: 'missing_stub' });
      await ann.sync();
      await ann.cards.save(seen, {});
      await ann.sync();
      expect([ann.cards.sync.refused, await sides()]).toMatchObject([[{ error: 'missing_stub' }], []]);
      await lone.post(`/${name}/_purge`, { a: [rev] });
      await expect(putAs('a')).rejects.toMatchObject({ error: 'missing_stub' });
      const other = lone.phone(name).notes;
      await other.synced();
      await expect(other.save(seen, {})).rejects.toMatchObject({ error: 'not_found' });
    },
  );
});

it('an update that brings the same file again is written, because that repairs a lost content', async () => {
  const file = { _attachments: { note: { content_type: 'text/plain', data: btoa('tea') } } } as Card;
  const { cards } = (await scene('keep', file)).ann;
  expect((await cards.update('a', (card) => ({ ...card })))?._rev).toMatch(/^1-/);
  expect((await cards.update('a', (card) => ({ ...card, ...file })))?._rev).toMatch(/^2-/);
});
