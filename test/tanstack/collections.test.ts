/**
 * `tercet/tanstack` with the real TanStack DB, at a node of this process. The law: after any history, a collection equals its
 * databases, a join and a count equal a plain computation, and every acknowledged vote counts once.
 */

import {
  BasicIndex,
  type Collection,
  count,
  createCollection,
  createLiveQueryCollection,
  createTransaction,
  eq,
} from '@tanstack/db';
import { beforeAll, describe, expect, expectTypeOf, it, onTestFinished } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { ConflictError, type Database, type TercetClient } from '../../src/sdk/client/client.ts';
import { storeTransaction, tercetCollectionOptions } from '../../src/sdk/tanstack/tanstack.ts';
import { gate, newcomer, PeopleWorld, tokenFor } from '../device/people-world.ts';
import { blocksOf } from '../end-to-end/pages/examples.ts';
import { sizeOfRun } from '../runner/cases.ts';

type Card = { type: 'card'; title: string; votes: number; labels: string[]; isDone: boolean };
type Comment = { type: 'comment'; card: string };
type Item = Card | Comment;
type Opener = Pick<TercetClient, 'shared'> & { database<Body extends object>(name: string): Calls<Body> };
type Calls<Body extends object> = Pick<Database<Body>, 'live' | 'remove' | 'update'>;

const world = new PeopleWorld([undefined]);
beforeAll(() =>
  world.template('board', {
    replication: { strategy: 'multi-leader', fields: { votes: 'counter', labels: 'set', '*': 'latest' } },
    validate_doc_update: "function (doc) { if (doc.title === 'rude') throw { forbidden: 'Be kind.' }; }",
  }),
);

const card = (_id: string, fields: Partial<Card> = {}) => ({
  _id,
  type: 'card' as const,
  title: _id,
  votes: 0,
  labels: [] as string[],
  isDone: false,
  ...fields,
});
const listOf = async <Each>(all: AsyncIterable<Each>) => {
  const list: Each[] = [];
  for await (const each of all) list.push(each);
  return list;
};
const keysOf = (collection: { keys(): Iterable<string> }) => expect.poll(() => [...collection.keys()].sort());
const set = (fields: object) => (draft: object) => void Object.assign(draft, fields);
const vote = (draft: { votes: number }) => set({ votes: draft.votes + 1 })(draft);
const seeds = Array.from({ length: sizeOfRun(1, 8) }, (_, at) => at + 1);

async function started<Made extends Pick<Collection, 'cleanup' | 'preload'>>(collection: Made): Promise<Made> {
  onTestFinished(() => collection.cleanup());
  await collection.preload();
  return collection;
}

const boardsOf = (tercet: Opener) => ({
  tercet,
  template: 'board',
  open: (name: string) => tercet.database<Item>(name),
});
const openCardsOf = (source: Calls<Item>) =>
  createCollection(tercetCollectionOptions(source, { selector: { type: 'card', isDone: false } }));

/** A board of another person with the card `a`, and a guest who has joined it. */
async function scene(kind: 'client' | 'device') {
  const subject = newcomer();
  const { host, name } = await world.hosted('board', subject);
  const board = host.database<Item>(name);
  await board.put(card('a'));
  const phone = kind === 'device' ? await world.phone(subject) : undefined;
  const tercet: Opener = phone?.device ?? world.client(subject);
  const sent = async () => phone?.device.database(name).synced();
  await sent();
  return { board, name, phone, sent, subject, tercet, database: tercet.database<Item>(name) };
}

/** The database, with live results that wait while the test holds them. */
function holdable(database: Calls<Item>) {
  let held = Promise.resolve();
  const source: Calls<Item> = {
    ...('updateAll' in database && { updateAll: database.updateAll }),
    update: (...given) => database.update(...given),
    remove: (...given) => database.remove(...given),
    async *live(query: object, call?: object) {
      for await (const documents of database.live(query, call)) yield await held.then(() => documents as never);
    },
  };
  function hold() {
    const { open, passed } = gate();
    held = passed;
    return open;
  }
  return { source, hold };
}

describe.each(['device', 'client'] as const)('a collection on the %s', (kind) => {
  it.each(seeds)('equals the databases after any history, as do a join and a count: seed %i', async (seed) => {
    const random = new SeededRandom(seed);
    const [subject, host] = [newcomer(), world.client(newcomer())];
    const phone = kind === 'device' ? await world.phone(subject) : undefined;
    const tercet = phone?.device ?? world.client(subject);
    const names = [await host.newDatabase('board'), await host.newDatabase('board'), await host.newDatabase('board')];
    const joined = new Set<string>();
    const cards = await started(
      createCollection(tercetCollectionOptions(boardsOf(tercet), { selector: { type: 'card', isDone: false } })),
    );
    const comments = await started(
      createCollection(tercetCollectionOptions(boardsOf(tercet), { selector: { type: 'comment' } })),
    );
    for (const each of [cards, comments]) each.createIndex((row) => row._database, { indexType: BasicIndex });
    const counts = await started(
      createLiveQueryCollection((q) =>
        q
          .from({ cards })
          .innerJoin({ comments }, ({ cards, comments }) => eq(cards._database, comments._database))
          .where(({ cards, comments }) => eq(cards.$key, comments.card))
          .groupBy(({ comments }) => comments.card)
          .select(({ comments }) => ({ card: comments.card, comments: count(comments._id) })),
      ),
    );
    // TanStack DB empties a query that has had no subscriber for five seconds.
    counts.subscribeChanges(() => {});
    const writes: Promise<unknown>[] = [];
    /** By database, for the card `poll`, which nobody deletes. */
    const votes = new Map(names.map((name) => [name, 0]));
    const voted = (name: string) => votes.set(name, votes.get(name)! + 1);
    const track = (transaction: { when(state: 'settled'): Promise<unknown> }, onStored = () => {}) =>
      writes.push(transaction.when('settled').then(onStored, (error) => expect(error).toBeInstanceOf(ConflictError)));

    async function check(): Promise<void> {
      await Promise.all(writes);
      phone?.goOnline();
      for (const name of joined) await phone?.device.database(name).synced();
      await expect
        .poll(async () => {
          const stored = await Promise.all(
            [...joined].map(async (_database) =>
              (await listOf(host.database<Item>(_database).find({}))).map((each) => ({ ...each, _database })),
            ),
          );
          const byKey = new Map(stored.flat().map((each) => [`${each._database}/${each._id}`, each]));
          const wanted = new Map([...byKey].filter(([, each]) => each.type === 'comment' || !each.isDone));
          const plain = ({
            $collectionId,
            $hasPendingWrites,
            $key,
            $origin,
            $synced,
            ...row
          }: Record<string, unknown>) => [$key, row] as const;
          expect(new Map([...cards.toArray, ...comments.toArray].map((row) => plain({ ...row })))).toEqual(wanted);
          const totals: Record<string, number> = {};
          for (const each of wanted.values())
            if (each.type === 'comment' && wanted.has(each.card)) totals[each.card] = (totals[each.card] ?? 0) + 1;
          expect(Object.fromEntries(counts.toArray.map((row) => [row.card, row.comments]))).toEqual(totals);
          for (const name of joined) expect(byKey.get(`${name}/poll`)).toMatchObject({ votes: votes.get(name) });
          return true;
        })
        .toBe(true);
    }

    async function toggle(name: string): Promise<void> {
      await check();
      if (joined.delete(name)) await host.database(name).setRight(`test:${subject}`, 'none');
      else joined.add(await tercet.join((await host.database(name).invite()).code));
      await check();
    }

    for (const name of names) await host.database<Item>(name).put(card('poll'));
    for (const name of names.slice(1)) await toggle(name);
    for (let step = 1; step <= 80; step++) {
      if (step % 27 === 0) await toggle(random.pick(names));
      if (step % 40 === 30) phone?.goOffline();
      const [_database, id] = [random.pick(names), random.pick(['a', 'b'])];
      const [key, board] = [`${_database}/${id}`, host.database<Card>(_database)];
      const byHost = [
        () => board.update('poll', (now) => now && { ...now, votes: now.votes + 1 }).then(() => voted(_database)),
        () => board.update(id, () => card(id, { title: `t${step}`, isDone: step % 3 === 0 })),
        () => board.update(id, (now) => now && { ...now, _deleted: true }),
      ];
      const own = [
        () => track(cards.update(`${_database}/poll`, vote), () => void voted(_database)),
        () => track(comments.insert({ _database, _id: `c${step}`, type: 'comment', card: key })),
        () => track(cards.has(key) ? cards.delete(key) : cards.insert({ ...card(id), _database })),
        () => cards.has(key) && track(cards.update(key, set({ isDone: true }))),
      ];
      await random.pick(joined.has(_database) ? [...byHost, ...own, ...own] : byHost)();
    }
    await check();
  });

  it('never shows an old value again, passes on only the changed row, and stores none of its own fields', async () => {
    const { board, database, sent } = await scene(kind);
    const { hold, source } = holdable(database);
    await board.put(card('other'));
    const cards = await started(openCardsOf(source));
    await keysOf(cards).toEqual(['a', 'other']);
    const seen: string[] = [];
    cards.subscribeChanges(
      (changes) => {
        for (const { key, type, value } of changes) seen.push(`${key} ${type === 'delete' ? 'gone' : value.votes}`);
      },
      { includeInitialState: true },
    );
    seen.length = 0;

    const release = hold();
    const writes = [1, 2, 3].map(() => cards.update('a', vote));
    writes.push(cards.insert({ ...cards.get('a')!, _id: 'copy' }));
    await expect.poll(async () => (await board.get('a')) as Card).toMatchObject({ votes: 3 });
    await expect
      .poll(() => board.get('copy'))
      .toEqual({ ...card('a'), _id: 'copy', _rev: expect.any(String), votes: 3 });
    release();
    await Promise.all(writes.map((each) => each.when('settled')));
    await cards.update('a', set({ isDone: true })).when('settled');
    await cards.delete('copy').when('settled');
    await cards.insert(card('outside', { isDone: true })).when('settled');
    await sent();

    const historyOf = (key: string) =>
      seen.filter((each) => each.startsWith(key)).filter((each, at, all) => each !== all[at - 1]);
    expect(historyOf('a')).toEqual(['a 1', 'a 2', 'a 3', 'a gone']);
    expect(historyOf('copy')).toEqual(['copy 3', 'copy gone']);
    expect(historyOf('other')).toEqual([]);
    expect([[...cards.keys()], await board.get('copy')]).toEqual([['other'], undefined]);
    expect(await board.get('outside')).toBeDefined();
  });

  it('loses no change of another person that the row did not show yet', async () => {
    const { board, database, sent } = await scene(kind);
    const { hold, source } = holdable(database);
    const cards = await started(openCardsOf(source));
    const release = hold();
    await board.update('a', () => card('a', { votes: 5, labels: ['theirs'] }));
    await expect.poll(() => database.update('a', () => undefined)).toMatchObject({ votes: 5 });
    const writes = [
      cards.update('a', vote),
      cards.update('a', (draft) => void draft.labels.push('first')),
      cards.update('a', set({ labels: ['second'] })),
      cards.update('a', set({ title: 'mine' })),
      cards.update('a', vote),
    ];
    release();
    const outcomes = await Promise.allSettled(writes.map((each) => each.when('settled')));
    await sent();
    const refused = outcomes.filter((each) => each.status === 'rejected' && each.reason instanceof ConflictError);
    const [refusals, votes, labels] = kind === 'device' ? [0, 7, ['second', 'theirs']] : [4, 5, ['theirs']];
    for (const each of [cards.get('a')!, (await board.get('a')) as Card])
      expect([refused.length, each.title, each.votes, each.labels.toSorted()]).toEqual([
        refusals,
        'mine',
        votes,
        labels,
      ]);
  });

  it('takes back a write that fails or that a node refuses', async () => {
    const { board, database, sent } = await scene(kind);
    await board.put(card('done', { isDone: true }));
    await expect.poll(() => database.update('done', () => undefined)).toBeDefined();
    const cards = await started(openCardsOf(database));
    await expect(cards.insert(card('done')).when('settled')).rejects.toThrow('"done" exists');
    await expect(cards.update('a', set({ votes: NaN })).when('settled')).rejects.toThrow('votes');
    const dropping = cards.update('a', set({ _attachments: {} }));
    await expect(dropping.when('settled')).rejects.toThrow('cannot change "_attachments"');
    expect([[...cards.keys()].sort(), cards.get('a')!.votes]).toEqual([['a'], 0]);

    const rude = cards.update('a', set({ title: 'rude', isDone: true }));
    if (kind === 'client') await expect(rude.when('settled')).rejects.toThrow('Be kind.');
    else await rude.when('settled').then(sent);
    await expect.poll(() => cards.get('a')).toMatchObject(card('a'));
  });

  it('stops at its cleanup, and starts again with what has changed', async () => {
    const { board, name, tercet } = await scene(kind);
    let queries = 0;
    const open = (each: string) => {
      const database = tercet.database<Item>(each);
      async function* live(query: object, call?: object) {
        queries += 1;
        yield* database.live(query, call) as AsyncIterable<never>;
        queries -= 1;
      }
      return { ...holdable(database).source, live };
    };
    const items = await started(createCollection(tercetCollectionOptions({ tercet, template: 'board', open })));
    expect([queries, [...items.keys()]]).toEqual([1, [`${name}/a`]]);
    await items.cleanup();
    await expect.poll(() => queries).toBe(0);
    await board.put(card('b'));
    await items.preload();
    await items.delete(`${name}/a`).when('settled');
    await keysOf(items).toEqual([`${name}/b`]);
  });
});

it('a device shows a new board offline, nothing after a sign-out, and then the boards of the next person', async () => {
  const [one, other] = [await scene('client'), await scene('client')];
  let { subject } = one;
  const { device, goOffline, goOnline } = await world.phone(subject, { token: () => tokenFor(subject) });
  const all = await started(createCollection(tercetCollectionOptions(boardsOf(device))));
  const single = await started(openCardsOf(device.database<Item>(one.name)));
  await keysOf(single).toEqual(['a']);
  goOffline();
  const made = device.newDatabase('board');
  await all.insert({ ...card('a'), _database: made }).when('settled');
  expect([...all.keys()].sort()).toEqual([`${made}/a`, `${one.name}/a`].sort());
  expect(() => all.insert({ ...card('a'), _database: 'notes' })).toThrow('"_database" of the template "board"');
  expect(() => single.insert({ type: 'card' } as never)).toThrow('"_id"');

  await device.signOut();
  await keysOf(all).toEqual([]);
  await keysOf(single).toEqual([]);
  goOnline();
  ({ subject } = other);
  await device.signIn();
  await keysOf(all).toEqual([`${other.name}/a`]);

  await device.database(other.name).close();
  await other.board.put(card('b'));
  await keysOf(all).toEqual([`${other.name}/a`, `${other.name}/b`]);
  await device.close();
  await expect.poll(() => [all.status, single.status]).toEqual(['error', 'error']);
  expect(all.utils.error()?.message).toContain('closed');
});

it('the client empties a collection that has lost its access, names the cause, and begins again', async () => {
  const { board, database, subject } = await scene('client');
  const cards = await started(openCardsOf(database));
  await board.setRight(`test:${subject}`, 'none');
  await expect.poll(() => cards.status).toBe('error');
  expect([cards.size, cards.utils.error()]).toMatchObject([0, { status: 403 }]);
  await world.client(subject).join((await board.invite()).code);
  cards.utils.retry();
  await keysOf(cards).toEqual(['a']);
  expect([cards.status, cards.utils.error()]).toEqual(['ready', undefined]);
});

it('the client refuses more than 1,000 documents, and a device shows them', async () => {
  const { board, database, name, subject } = await scene('client');
  await board.bulk(Array.from({ length: 1_000 }, (_, at) => card(`n${at}`)));
  await expect(started(openCardsOf(database))).rejects.toThrow('1000 documents at most');
  const cards = await started(openCardsOf((await world.phone(subject)).device.database<Item>(name)));
  await expect.poll(() => cards.size).toBe(1_001);
});

it('deletes a row without an error, although somebody deletes it between the read and the write', async () => {
  const { board, database } = await scene('client');
  const overtaken: Calls<Item> = {
    live: (...call) => database.live(...call),
    update: (...call) => database.update(...call),
    remove: (document) => board.remove(document).then(() => database.remove(document)),
  };
  const cards = await started(openCardsOf(overtaken));
  await cards.delete('a').when('settled');
  await keysOf(cards).toEqual([]);
});

it('narrows a union by the selector, and refuses what is no source', () => {
  const tercet = world.client('nobody');
  const one = tercetCollectionOptions(tercet.database<Item>('a'), { selector: { type: 'comment' } });
  const all = tercetCollectionOptions(
    { tercet, template: 'board', open: (name) => tercet.database<Item>(name) },
    { selector: { type: 'card', isDone: false } },
  );
  expectTypeOf<Parameters<typeof one.getKey>[0]['type']>().toEqualTypeOf<'comment'>();
  expectTypeOf<Parameters<typeof all.getKey>[0]['type']>().toEqualTypeOf<'card'>();
  // @ts-expect-error no document has this field
  tercetCollectionOptions(tercet.database<Item>('a'), { selector: { colour: 'red' } });
  // @ts-expect-error a client is no database
  expect(() => tercetCollectionOptions(tercet)).toThrow('needs a database, or { tercet, template, open }');
});

it('runs the examples of the manual that need a shared database', async () => {
  const { board, name, sent, tercet } = await scene('device');
  await board.put(card('milk'));
  await expect.poll(() => tercet.database(name).update('milk', () => undefined)).toBeDefined();
  // The first block is a whole program, which test/end-to-end/pages/ runs.
  const [, ...blocks] = blocksOf('docs/apps/tanstack.md', /^ts$/).map(({ code }) => code);
  const program = blocks.join('').replace(/: string|<Item>/g, '');
  const given = { createCollection, createTransaction, name, storeTransaction, tercet, tercetCollectionOptions };
  const run = new Function(...Object.keys(given), `return (async () => {${program} return [cards, comments] })()`);
  const collections: Collection[] = await run(...Object.values(given));
  await sent();
  expect([await board.get('milk'), await board.get('why')]).toMatchObject([{ votes: 2 }, { card: 'milk' }]);
  for (const collection of collections) await collection.cleanup();
});
