/** The law: an online device never answers "not there" for a document that its first sync is about to bring, and no device waits without end. */

import { setImmediate } from 'node:timers/promises';
import { createCollection } from '@tanstack/db';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { type DeviceOptions, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { heldDraftOf } from '../../src/sdk/react/held-draft.ts';
import { tercetCollectionOptions } from '../../src/sdk/tanstack/tanstack.ts';
import { collect } from '../client/scene.ts';
import { LoneNode } from './lone-node.ts';
import { gate } from './people-world.ts';
import type { Note } from './world.ts';

const never = () => new Promise<never>(() => {});

function deviceWith(options: DeviceOptions) {
  const device = openDevice('http://localhost', { storage: memoryStorage(), ...options });
  onTestFinished(() => device.close());
  return device;
}

async function nodeWith(documents: readonly (Note & { _id: string })[]) {
  const world = await LoneNode.withNotes({ strategy: 'multi-leader', resolver: 'merge' });
  const remote = world.client.database<Note>('notes');
  await remote.bulk(documents);
  return { world, remote };
}

/** Only the timers of the test move, so a call that waited for one would hang. */
function holdTimers() {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
}

it('gives each call by id the document that the first sync brings', async () => {
  const { world, remote } = await nodeWith(['get', 'update', 'patch', 'draft'].map((_id) => ({ _id, n: 4 })));
  await remote.attach(await remote.put({ _id: 'file' }), 'a.txt', new Blob(['content']));
  const notes = deviceWith({ fetch: world.fetch }).database<Note>('notes');
  const draft = notes.draft('draft');
  expect(notes.sync.isLoading).toBe(true);
  const answers = await Promise.all([
    notes.get('get'),
    notes.update('update', (now) => now ?? { n: 10 }),
    notes.patch('patch', { increment: { n: 1 } }).then(() => notes.get('patch')),
    draft.ready.then(() => draft.value),
    notes.attachment('file', 'a.txt').then((content) => content?.text()),
    notes.get('missing'),
    notes.ready().then(() => notes.sync.isLoading),
  ]);
  expect(answers).toMatchObject([{ n: 4 }, { n: 4 }, { n: 5 }, { n: 4 }, 'content', undefined, false]);
});

it.for([[[]], [['a']]])('marks the results of a live query until it has the documents %j', async ([ids]) => {
  const { world } = await nodeWith(ids!.map((_id) => ({ _id })));
  const { open, passed } = gate();
  const notes = deviceWith({ fetch: (url, init) => passed.then(() => world.fetch(url, init)) }).database('notes');
  const results = notes.live({}, { includeLoading: true })[Symbol.asyncIterator]();
  expect((await results.next()).value).toHaveProperty('isLoading', true);
  open();
  const { value } = await results.next();
  expect([value.length, value.isLoading]).toEqual([ids!.length, undefined]);
});

it('lets a collection load until the first sync has ended', async () => {
  const { world } = await nodeWith([{ _id: 'a' }]);
  const notes = createCollection(tercetCollectionOptions(deviceWith({ fetch: world.fetch }).database('notes')));
  onTestFinished(() => notes.cleanup());
  await notes.preload();
  expect([...notes.keys()]).toEqual(['a']);
});

it('lets a collection go on with the rows that it has when the node hangs', async () => {
  holdTimers();
  const database = deviceWith({ fetch: never }).database('notes');
  await database.put({ _id: 'own' });
  const notes = createCollection(tercetCollectionOptions(database));
  onTestFinished(() => notes.cleanup());
  const preloading = notes.preload();
  await vi.advanceTimersByTimeAsync(4_000);
  expect([notes.status, [...notes.keys()]]).toEqual(['loading', ['own']]);
  await vi.advanceTimersByTimeAsync(1_000);
  await preloading;
});

it('keeps the order of the updates that wait', async () => {
  const { world } = await nodeWith([{ _id: 'a', text: '' }]);
  const notes = deviceWith({ fetch: world.fetch }).database<Note>('notes');
  await Promise.all([...'abc'].map((letter) => notes.update('a', (now) => ({ text: now!.text + letter }))));
  expect(await notes.get('a')).toMatchObject({ text: 'abc' });
});

it('waits for the documents of a wider selector, and not in the view that has them all', async () => {
  const { world } = await nodeWith([1, 2].map((n) => ({ _id: `n${n}`, n })));
  const device = deviceWith({ fetch: world.fetch });
  const narrow = device.database<Note>('notes', { selector: { n: 1 } });
  expect(await narrow.get('n2')).toBeUndefined();
  const wide = device.database<Note>('notes');
  expect([narrow.sync.isLoading, wide.sync.isLoading]).toEqual([false, true]);
  expect(await wide.get('n2')).toMatchObject({ n: 2 });
});

it('does not call a wider selector filled that is first opened offline', async () => {
  const { world } = await nodeWith([1, 2].map((n) => ({ _id: `n${n}`, n })));
  let isOnline = true;
  const device = deviceWith({
    fetch: (...call) => (isOnline ? world.fetch(...call) : Promise.reject(new Error('offline'))),
  });
  const narrow = device.database<Note>('notes', { selector: { n: 1 } });
  await narrow.synced();
  isOnline = false;
  const wide = device.database<Note>('notes');
  await expect.poll(() => wide.sync.state).toBe('offline');
  expect([narrow.sync.isFilled, wide.sync.isFilled, wide.sync.isLoading]).toEqual([true, false, false]);
  isOnline = true;
  await wide.synced();
  expect(wide.sync.isFilled).toBe(true);
});

it.for([1, 2, 3])('answers by id as the node would, in a first sync that never ends (seed %i)', async (seed) => {
  const random = new SeededRandom(seed);
  const { world, remote } = await nodeWith([...'abcd'].map((_id) => ({ _id })));
  await remote.remove((await remote.get('d'))!);
  const notes = deviceWith({ fetch: withEndlessFeed(world.fetch) }).database<Note>('notes');
  const check = async (id: string) => expect((await notes.get(id))?._rev, id).toBe((await remote.get(id))?._rev);
  for (let round = 0; round < 5; round++) await Promise.all([1, 2].map(() => check(random.pick([...'abcdxy']))));
  expect(notes.sync.isLoading).toBe(true);
  expect((await collect(notes.changes())).filter(({ id }) => id > 'd')).toEqual([]);
});

/** Each pull gives the documents that it has asked for by id, and then only long checkpoints. */
function withEndlessFeed(send: typeof fetch): typeof fetch {
  return async (url, init) => {
    const answer = await send(url, init);
    if (!String(url).includes('/_sync')) return answer;
    const lines = (await answer.text()).trim().split('\n');
    const { ids } = JSON.parse(init!.body as string);
    const checkpoint = JSON.stringify({ position: JSON.parse(lines.at(-1)!).position }).padEnd(400_000);
    const queue = lines.slice(0, 1 + ids.length);
    const body = new ReadableStream({
      async pull(stream) {
        await setImmediate();
        init!.signal?.throwIfAborted();
        stream.enqueue(new TextEncoder().encode(`${queue.shift() ?? checkpoint}\n`));
      },
    });
    return new Response(body, answer);
  };
}

it.for([
  ['offline', () => Promise.reject(new TypeError('no network'))],
  ['signed-out', async () => Response.json({ error: 'unauthorized', reason: 'who?' }, { status: 401 })],
  ['denied', async () => Response.json({ error: 'not_found', reason: 'no database' }, { status: 404 })],
] as const)('does not wait while it is %s', async ([state, fetch]) => {
  holdTimers();
  const notes = deviceWith({ fetch }).database<Note>('notes');
  expect(await notes.get('a')).toBeUndefined();
  expect(notes.sync).toMatchObject({ state, isLoading: false });
  expect(await notes.update('a', () => ({ n: 1 }))).toMatchObject({ n: 1 });
});

it('waits for no database with a new random name, but for one that another device may have made', async () => {
  holdTimers();
  const device = deviceWith({ fetch: never, user: 'ann' });
  expect(await device.database(device.newDatabase('list')).get('a')).toBeUndefined();
  expect(device.database(device.newDatabase('list', 'main')).sync.isLoading).toBe(true);
});

it('waits for a node that hangs only once, and then goes on as offline', async () => {
  holdTimers();
  const notes = deviceWith({ fetch: never }).database<Note>('notes');
  const ended = vi.fn();
  void notes.get('a').then(ended);
  const hurried = [1, 2].map((n) => notes.update('b', () => ({ n }), { deadlineMs: 100 }));
  await vi.advanceTimersByTimeAsync(4_000);
  expect(await Promise.all(hurried)).toMatchObject([{ n: 1 }, { n: 2 }]);
  expect(ended).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(ended).toHaveBeenCalledWith(undefined);
  for (const id of 'cde') expect(await notes.get(id)).toBeUndefined();
  await expect(notes.patch('c', { set: { n: 1 } })).rejects.toMatchObject({ status: 404 });
});

it('ends a wait at its signal, and saves a draft meanwhile', async () => {
  holdTimers();
  const notes = deviceWith({ fetch: never }).database<Note>('notes');
  const stop = new AbortController();
  const stopped = notes.get('a', { signal: stop.signal });
  const draft = notes.draft('typed');
  draft.change({ text: 'kept' });
  await draft.flush();
  expect(await notes.get('typed')).toMatchObject({ text: 'kept' });
  stop.abort(new Error('stopped'));
  await expect(stopped).rejects.toThrow('stopped');
});

it.for(['device', 'database'])('rejects the calls that wait when the %s closes, and keeps a put', async (closed) => {
  const storage = memoryStorage();
  const device = deviceWith({ fetch: never, storage });
  const notes = device.database<Note>('notes');
  const collection = createCollection(tercetCollectionOptions(notes));
  collection.startSyncImmediate();
  onTestFinished(() => collection.cleanup());
  const waiting = Promise.allSettled([
    notes.get('a'),
    notes.update('a', (now) => now && { text: 'changed' }),
    notes.patch('a', { set: { n: 1 } }),
    notes.attachment('a', 'a.txt'),
    notes.draft('a').ready,
    notes.ready(),
  ]);
  notes.draft('never awaited');
  const ofHook = heldDraftOf(notes, 'a');
  const updating = notes.update('updated', () => ({ n: 1 })).catch((error) => error);
  await setImmediate();
  void notes.put({ _id: 'own' });
  await (closed === 'device' ? device : notes).close();
  expect(await waiting).toMatchObject(Array(6).fill({ reason: { error: 'closed', writeOutcome: 'did_not_happen' } }));
  expect(await updating).toMatchObject(closed === 'device' ? { n: 1 } : { error: 'closed' });
  await expect.poll(() => ofHook.state).toMatchObject({ isLoading: false, error: { error: 'closed' } });
  const reopened = deviceWith({ fetch: never, storage }).database('notes');
  const ids = (await reopened.unsentEdits()).map(({ _id }) => _id);
  expect(ids.sort()).toEqual(closed === 'device' ? ['own', 'updated'] : ['own']);
});

/** Gives no pages until `open` is called. */
function heldStorage(storage = memoryStorage()) {
  const { open, passed } = gate();
  const held: typeof storage = { ...storage, pages: (...call) => passed.then(() => storage.pages(...call)) };
  return { open, storage: held };
}

it.for(['device', 'database'])(
  'rejects the same calls when the %s closes while reading its storage',
  async (closed) => {
    const { open, storage } = heldStorage();
    const device = deviceWith({ fetch: never, storage });
    const notes = device.database<Note>('notes');
    const waiting = Promise.allSettled([
      notes.get('a'),
      notes.update('a', (now) => now && { text: 'changed' }),
      notes.patch('a', { set: { n: 1 } }),
      notes.attachment('a', 'a.txt'),
      notes.seed([{ _id: 'default' }]),
      notes.ready(),
    ]);
    const updating = notes.update('updated', () => ({ n: 1 })).catch((error) => error);
    const results = collect(notes.live({}, { includeLoading: true }));
    await setImmediate();
    await (closed === 'device' ? device : notes).close();
    open();
    expect(await waiting).toMatchObject(Array(6).fill({ reason: { error: 'closed', writeOutcome: 'did_not_happen' } }));
    expect(await updating).toMatchObject(closed === 'device' ? { n: 1 } : { error: 'closed' });
    expect((await results).map(({ isLoading }) => isLoading)).toEqual([true]);
    expect(notes.sync.isLoading).toBe(false);
  },
);

it.for(['device', 'database'])('answers what its storage knows when the %s closes while reading it', async (closed) => {
  const { world } = await nodeWith([{ _id: 'a' }]);
  const kept = memoryStorage();
  const earlier = deviceWith({ fetch: world.fetch, storage: kept });
  await earlier.database('notes').ready();
  await earlier.database('unsynced').put({ _id: 'own' });
  const local = earlier.newDatabase('list');
  await earlier.close();
  const { open, storage } = heldStorage(kept);
  const device = deviceWith({ fetch: never, storage });
  const databases = ['notes', 'unsynced', local].map((name) => device.database(name));
  const [notes, unsynced, ofNobody] = databases;
  const answers = Promise.all([notes!.get('a'), notes!.get('missing'), unsynced!.get('own'), ofNobody!.get('missing')]);
  await Promise.all((closed === 'device' ? [device] : databases).map((each) => each.close()));
  open();
  expect(await answers).toMatchObject([{ _id: 'a' }, undefined, { _id: 'own' }, undefined]);
});

it.for(['device', 'database'])('answers as offline when the %s closes just after the call', async (closed) => {
  const device = deviceWith({ fetch: () => Promise.reject(new TypeError('no network')) });
  const notes = device.database<Note>('notes');
  await notes.ready();
  const [answer] = await Promise.all([notes.get('a'), (closed === 'device' ? device : notes).close()]);
  expect(answer).toBeUndefined();
});

it('goes on as offline with a call that is made on a closed device', async () => {
  const device = deviceWith({ fetch: never });
  const notes = device.database<Note>('notes');
  await device.close();
  expect(await notes.update('a', () => ({ n: 1 }))).toMatchObject({ n: 1 });
});
