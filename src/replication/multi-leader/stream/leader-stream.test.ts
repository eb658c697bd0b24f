/** Both ends of a stream over real replicas. The simulation covers the order of events; these tests cover what travels. */

import { randomBytes } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  documentEdit,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../../storage/store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/store/memory-store.ts';
import { PeerInbox } from '../../peers/inbox.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { concatMessageBuffers } from '../../peers/peer-frames.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { MultiLeaderStrategy } from '../multi-leader-strategy.ts';
import { readMultiLeaderStreamCheckpoint } from './checkpoints.ts';
import { MultiLeaderReplicationStream, type MultiLeaderStreamContext } from './leader-stream.ts';
import { MultiLeaderReplicaRegistry } from './replica-registry.ts';
import { MultiLeaderStreamServer } from './stream-server.ts';

const { streamBatch, streamContent, streamUpdates, streamRevisions } = peerMessageRegistry;
const quickClock: Clock = { ...systemClock, after: (ms, work) => systemClock.after(ms / 100, work) };

let store: MemoryStore;
let there: Databases;
let here: Databases;
let inbox: PeerInbox;
let source: MultiLeaderStreamServer;
let stream: MultiLeaderReplicationStream | undefined;
let asked: number[];
let refused: string[];
let defects: unknown[];
let beforeAnswer: (kind: number) => Promise<unknown> | undefined;

beforeEach(async () => {
  [asked, refused, defects, beforeAnswer] = [[], [], [], () => undefined];
  here = await openTestDatabases(undefined, undefined, undefined, 'n2');
  await startSource(createMemoryStore());
});

afterEach(() => {
  stream?.close();
  source.close();
  expect(defects).toEqual([]);
});

async function startSource(disk: MemoryStore): Promise<void> {
  store = disk;
  there = await openTestDatabases(store);
  inbox = new PeerInbox('n1');
  source?.close();
  const copied = new MultiLeaderReplicaRegistry(there);
  source = new MultiLeaderStreamServer({
    copied,
    inbox,
    clock: systemClock,
    random: systemRandom,
    isCurrent: () => true,
    hasRegion: () => false,
  });
}

const transport: MultiLeaderStreamContext['transport'] = {
  linkState: () => ({ kind: 'up', sinceMs: 0 }),
  reportMalformed: (error) => expect.unreachable(error.message),
  request: async (_peer, kind, bytes) => {
    asked.push(kind);
    await beforeAnswer(kind);
    return Promise.resolve(inbox.onRequest('n2', kind, concatMessageBuffers(bytes))).catch((error: unknown) => {
      throw error instanceof PeerRequestRefusal
        ? new PeerRequestError('refused', 'not_delivered', error.message)
        : error;
    });
  },
};

/** The way to a node of release 0.3.0, which does not know the `ids` of a batch. */
const withoutIds: MultiLeaderStreamContext['transport'] = {
  ...transport,
  request: (peer, kind, bytes, options) => {
    const request = { ...JSON.parse(Buffer.from(concatMessageBuffers(bytes)).toString()), ids: undefined };
    return transport.request(peer, kind, Buffer.from(JSON.stringify(request)), options);
  },
};

function startStream(heardElsewhere = ['n2'], way = transport): void {
  stream?.close();
  stream = new MultiLeaderReplicationStream({
    peer: 'n1',
    copied: new MultiLeaderReplicaRegistry(here),
    clock: quickClock,
    transport: way,
    checkpointIdOf: () => 'link',
    heardElsewhere: () => heardElsewhere,
    onRefused: (_replica, { id }) => refused.push(id),
    onDefect: (error) => defects.push(error),
  });
}

function create(databases: Databases, name: string, identity = name): Promise<Database> {
  const replication = { strategy: 'multi-leader', reference: 1, identity } as const;
  return databases.create(name, { incarnation: systemRandom.hex(8), replication });
}

const createBoth = (name: string) => Promise.all([create(there, name), create(here, name)]);
const until = (check: () => void) => vi.waitFor(check, { timeout: 10_000, interval: 5 });
const countOf = ({ kind }: { readonly kind: number }) => asked.filter((each) => each === kind).length;

function untilSaved(name: string, identity = name): Promise<void> {
  const saved = there.get(name).currentSequence();
  return until(() => expect(stream?.progress(identity)).toMatchObject({ saved, pending: 0, lagMs: 0 }));
}

function publicStateOf(database: Database, id: string) {
  return database
    .readOpenRevisions(id, 'all', { path: true })
    .map((leaf) =>
      leaf.kind === 'found' ? { ...leaf.document, body: Buffer.from(leaf.document.body).toString() } : leaf,
    );
}

const sidesOf = (id: string) => ['right', 'left'].map((side) => replicatedRevision(id, 2, [side, 'root'], { side }));

async function attach(database: Database, id: string, content: Buffer): Promise<string> {
  const blob = await database.storeBlob(
    (async function* () {
      yield content;
    })(),
    content.length,
  );
  const file = { kind: 'stored', name: 'file', contentType: 'image/png', blob } as const;
  await database.edit([{ ...documentEdit(id, {}), attachments: [file] }]);
  return blob.blob;
}

test('a purge that removes nothing at the source is passed on, and is not read again after a restart', async () => {
  const [from, to] = await createBoth('notes');
  await writeDocument(from, 'kept', {});
  const revision = await writeDocument(to, 'purged', {});
  startStream();
  await untilSaved('notes');
  await from.insertPurges([{ id: 'purged', revisions: [revision], ancestors: [], timeMs: Date.now() }]);
  await until(() => expect(to.read('purged').kind).toBe('missing'));
  await writeDocument(from, 'later', {});
  await untilSaved('notes');
  startStream();
  await untilSaved('notes');
  expect(countOf(peerMessageRegistry.streamPurges)).toBe(1);
});

test('marks come along with their revisions, whether these are carried or fetched', async () => {
  const [from, to] = await createBoth('notes');
  for (const database of [from, to]) await database.setResolver('merge');
  const [small, large] = [replicatedRevision('small', 2, ['b', 'a']), replicatedRevision('large', 2, ['b', 'a'])];
  const long = JSON.stringify('한'.repeat(80_000));
  startStream([]);
  await from.insert([{ ...small, marks: '[1]' }]);
  await untilSaved('notes');
  await from.insert([{ ...large, marks: long }]);
  await untilSaved('notes');
  expect([to.fieldVersionsOf(small), to.fieldVersionsOf(large) === long]).toEqual(['[1]', true]);
  expect(to.readSynced('small').versions[0]?.marks).toBe('[1]');
});

test('histories, conflicts, merges, deletions, stamps and large documents arrive as they are, unjudged', async () => {
  const [from, to] = await createBoth('notes');
  await writeDocument(to, '_design/rules', { validate_doc_update: 'function () { throw "no" }' });
  await writeDocument(from, '한글', { n: 2 }, await writeDocument(from, '한글', { n: 1 }));
  await from.edit([documentEdit('gone', {}, await writeDocument(from, 'gone', {}), true)]);
  await writeDocument(from, 'large', { text: 'x'.repeat(1_500_000) });
  await writeDocument(from, 'larger', { text: 'y'.repeat(1_600_000) });
  await attach(from, 'empty', Buffer.alloc(0));
  await from.insert([...sidesOf('conflict'), ...sidesOf('merged')]);
  await from.edit([
    { ...documentEdit('merged', {}, '2-right'), sides: sidesOf('merged').map(({ revision }) => revision) },
  ]);
  startStream();
  await untilSaved('notes');
  for (const id of ['한글', 'gone', 'large', 'larger', 'empty', 'conflict', 'merged'])
    expect(publicStateOf(to, id)).toEqual(publicStateOf(from, id));
  expect(to.openConflicts()).toBe(1);
  expect(from.feed.readThrough(to.currentSequence())).toBe(from.place);
});

test.each([
  { heardElsewhere: ['n2'], fetched: 0 },
  { heardElsewhere: ['n1'], fetched: 1 },
])('a small write comes with its news unless it is expected on another way: $heardElsewhere', async (way) => {
  const [from, to] = await createBoth('notes');
  await writeDocument(from, 'first', {});
  startStream(way.heardElsewhere);
  await untilSaved('notes');
  asked = [];
  await writeDocument(from, 'second', { n: 2 });
  await untilSaved('notes');
  expect(readBodyValue(to, 'second')).toEqual({ n: 2 });
  expect([countOf(streamBatch), countOf(streamRevisions)]).toEqual([0, way.fetched]);
});

test('after a restart of both nodes, only the database that changed is read', async () => {
  const names = Array.from({ length: 300 }, (_, number) => `person-${number}`);
  await Promise.all(names.map(async (name) => writeDocument((await createBoth(name))[0], 'first', {})));
  startStream();
  for (const name of names) await untilSaved(name);
  stream?.close();
  await writeDocument(there.get('person-7'), 'missed', {});
  await startSource(store.crash());
  asked = [];
  startStream();
  for (const name of names) await untilSaved(name);
  expect(stream?.progress('person-7').counts).toMatchObject({ checked: 1, written: 1 });
  expect(countOf(streamBatch)).toBe(1);
  expect(countOf(streamUpdates)).toBeLessThan(5);
});

test('documents of a deleted database do not enter the next one with its name', async () => {
  await writeDocument(await create(there, 'notes', 'former'), 'old', {});
  const to = await create(here, 'notes', 'later');
  await writeDocument((await createBoth('other'))[0], 'a', {});
  startStream();
  await untilSaved('other');
  await there.drop('notes', []);
  await writeDocument(await create(there, 'notes', 'later'), 'new', {});
  await untilSaved('notes', 'later');
  expect([readBodyValue(to, 'old'), readBodyValue(to, 'new')]).toEqual([undefined, {}]);
});

test('an import arrives while the attachment of another database hangs, and that one after its line broke', async () => {
  const [[photos, copy], [notes]] = await Promise.all([createBoth('photos'), createBoth('notes')]);
  const content = randomBytes(5_500_000);
  const blob = await attach(photos, 'cat', content);
  const hanging: ((error: Error) => void)[] = [];
  beforeAnswer = (kind) => (kind === streamContent.kind ? new Promise((_, fail) => hanging.push(fail)) : undefined);
  startStream();
  await until(() => expect(hanging).not.toEqual([]));
  await notes.edit(Array.from({ length: 2_000 }, (_, n) => documentEdit(`note-${n}`, { n })));
  await untilSaved('notes');
  expect(here.get('notes').documentCount()).toBe(2_000);
  expect(stream?.progress('photos')).toMatchObject({ pending: 1, through: undefined });
  beforeAnswer = () => undefined;
  for (const fail of hanging) fail(new PeerRequestError('link_lost', 'unknown', 'n1: link_lost'));
  await untilSaved('photos');
  const chunks: Uint8Array[] = [];
  for await (const chunk of copy.readBlob(blob)) chunks.push(chunk);
  expect(Buffer.concat(chunks).equals(content)).toBe(true);
});

test('documents that the disk of the source damaged are passed over, and the checkpoint counts them', async () => {
  const [from, to] = await createBoth('notes');
  const keys = new DatabaseKeyBuilder(there.numberOf('notes'));
  for (const id of ['damaged', 'sound']) await writeDocument(from, id, {});
  store.corrupt(keys.ofText(databaseKeyKinds.head, 'damaged'));
  store.corrupt(keys.blob(await attach(from, 'photo', Buffer.from('a cat'))));
  for (const _run of [1, 2]) {
    startStream();
    await untilSaved('notes');
    expect(stream?.progress('notes').counts.passedOver).toBe(2);
  }
  expect(new Set(refused)).toEqual(new Set(['damaged', 'photo']));
  expect(readBodyValue(to, 'sound')).toEqual({});
  expect(from.feed.readThrough(to.currentSequence())).toBeUndefined();
});

test('a database whose feed cannot be read shows the error, and stops no other one', async () => {
  const [[broken], [notes]] = await Promise.all([createBoth('broken'), createBoth('notes')]);
  startStream();
  await until(() => expect(stream?.progress('notes').pending).toBe(0));
  const defect = new Error('a defect');
  const feed = vi.spyOn(broken, 'changes').mockImplementation(() => {
    throw defect;
  });
  for (const database of [broken, notes]) await writeDocument(database, 'a', {});
  await untilSaved('notes');
  expect(stream?.progress('broken')).toMatchObject({ pending: 1, error: expect.any(String) });
  feed.mockRestore();
  await untilSaved('broken');
  expect(new Set(defects.splice(0))).toEqual(new Set([defect]));
});

test('changes arrive that got the places of those which the disk of the source forgot', async () => {
  const [from, to] = await createBoth('notes');
  await writeDocument(from, 'kept', {});
  const older = createMemoryStore();
  for await (const entries of store.scan({ from: Uint8Array.of(0), to: Uint8Array.of(0xff) }))
    await older.commit(entries.map((entry) => ({ kind: 'put', ...entry })));
  await writeDocument(from, 'forgotten', {});
  startStream();
  await untilSaved('notes');
  stream?.close();
  await startSource(older);
  await writeDocument(there.get('notes'), 'later', {});
  startStream();
  await untilSaved('notes');
  expect(to.documentCount()).toBe(3);
});

test('a revision is not skipped because the node that named it was emptied for a while', async () => {
  const [from, to] = await createBoth('notes');
  await writeDocument(from, 'large', { text: 'x'.repeat(200_000) });
  const ofRegion = store;
  const empty = () => startSource(createMemoryStore()).then(() => create(there, 'notes'));
  const steps = [empty, () => startSource(ofRegion)];
  beforeAnswer = (kind) => {
    if (kind === streamRevisions.kind) return steps.length === 2 ? steps.shift()?.() : undefined;
    return kind === streamBatch.kind && steps.length === 1 ? steps.shift()?.() : undefined;
  };
  startStream();
  await untilSaved('notes');
  expect([steps.length, to.documentCount()]).toEqual([0, 1]);
});

test.each([
  { of: 'a replication over HTTP', more: { replication_id_version: 4, history: [] }, checked: 1 },
  { of: 'another replica', more: {}, checked: 2 },
])('with the checkpoint of $of, $checked of two revisions are compared', async ({ checked, more }) => {
  const [from, to] = await createBoth('notes');
  await writeDocument(from, 'before', {});
  const at = from.currentSequence();
  const stored = { session_id: 'other', source_last_seq: at, source_end_seq: at, doc_write_failures: 0, ...more };
  await to.writeLocal('_local/link', undefined, Buffer.from(JSON.stringify(stored)));
  await writeDocument(from, 'after', {});
  startStream();
  await untilSaved('notes');
  expect(stream?.progress('notes').counts.checked).toBe(checked);
});

describe.each([
  { peer: 'this release', way: transport },
  { peer: 'release 0.3.0', way: withoutIds },
])('a document that the stream from a peer of $peer has skipped', ({ way }) => {
  const untilMissing = (...ids: string[]) =>
    until(() => {
      const { documents = [], unnamed = 0 } = stream?.missingOf('notes')?.missing ?? {};
      expect([documents.map(({ id }) => id).toSorted(), unnamed]).toEqual([ids, 0]);
    });

  test.each([false, true])('is named until it arrives or is purged (restart: %s)', async (restarts) => {
    const [from, to] = await createBoth('notes');
    const keys = new DatabaseKeyBuilder(there.numberOf('notes'));
    const head = keys.ofText(databaseKeyKinds.head, 'damaged');
    for (const id of ['damaged', 'sound']) await writeDocument(from, id, {});
    store.corrupt(keys.blob(await attach(from, 'lost', Buffer.from('a dog'))));
    await attach(from, 'photo', Buffer.from('a cat'));
    const sound = store.get(head)!;
    store.corrupt(head);
    const unreadable = vi.spyOn(from, 'readBlob').mockImplementation(async function* () {});
    startStream(['n2'], way);
    await untilSaved('notes');
    if (restarts) startStream(['n2'], way);
    unreadable.mockRestore();
    await until(() => expect(to.read('photo').kind).toBe('found'));
    await untilMissing('damaged', 'lost');
    await store.commit([{ kind: 'put', key: head, value: sound }]);
    await untilMissing('lost');
    const revisions = publicStateOf(from, 'lost').flatMap((leaf) => ('body' in leaf ? leaf.revision : []));
    await from.insertPurges([{ id: 'lost', revisions, ancestors: [], timeMs: Date.now() }]);
    await untilMissing();
    for (const id of ['damaged', 'photo']) expect(publicStateOf(to, id)).toEqual(publicStateOf(from, id));
    await until(() => expect(readMultiLeaderStreamCheckpoint(to, 'link').passedOver).toBe(0));
    expect(from.feed.readThrough(to.currentSequence())).toBe(from.place);
  });
});

describe.each([
  { peer: 'this release', way: transport },
  { peer: 'release 0.3.0', way: withoutIds },
])('single documents from a peer of $peer', ({ way }) => {
  const strategy = () =>
    new MultiLeaderStrategy({
      clock: systemClock,
      transport: way,
      copied: new MultiLeaderReplicaRegistry(here),
      peers: () => ['n1'],
      copyAll: async () => [],
    });
  const copiesOf = (replica: Database, ids: readonly string[]) =>
    strategy().copies(replica, ids, new AbortController().signal);

  test('a roaming client gets the revisions that it names, and no others', async () => {
    const [from, to] = await createBoth('notes');
    await attach(from, 'photo', Buffer.from('a cat'));
    await writeDocument(from, 'other', {});
    const [leaf] = from.readOpenRevisions('photo', 'all');
    const named = leaf?.kind === 'found' ? [leaf.document.revision] : [];
    await strategy().fetchMissing(
      to,
      new Map([
        ['photo', named],
        ['never', ['1-written']],
      ]),
    );
    expect(publicStateOf(to, 'photo')).toEqual(publicStateOf(from, 'photo'));
    expect(to.documentCount()).toBe(1);
  });

  test('the copies for a repair have all leaves, stamps and contents, also behind a full batch', async () => {
    const [from, to] = await createBoth('notes');
    await from.insert([...sidesOf('conflict'), ...sidesOf('merged')]);
    await from.edit(Array.from({ length: 4_500 }, (_, n) => documentEdit(`${n}`.padEnd(900, '-'), {})));
    await from.edit([
      { ...documentEdit('merged', {}, '2-right'), sides: sidesOf('merged').map(({ revision }) => revision) },
    ]);
    await attach(from, 'photo', Buffer.from('a cat'));
    const ids = ['conflict', 'merged', 'photo'];
    const { revisions, silent } = await copiesOf(to, [...ids, 'unknown']);
    expect([[...revisions.keys()], silent]).toEqual([ids, []]);
    expect(countOf(streamBatch)).toBe(way === transport ? 1 : 2);
    await to.insert([...revisions.values()].flat());
    for (const id of ids) expect(publicStateOf(to, id)).toEqual(publicStateOf(from, id));
  });

  test('a peer that does not answer may have a copy, and one with a later database of the name has none', async () => {
    await writeDocument(await create(there, 'notes', 'later'), 'a', {});
    const to = await create(here, 'notes', 'former');
    expect(await copiesOf(to, ['a'])).toMatchObject({ revisions: new Map(), silent: [] });
    beforeAnswer = () => Promise.reject(new PeerRequestError('link_lost', 'unknown', 'n1: link_lost'));
    expect(await copiesOf(to, ['a'])).toMatchObject({ revisions: new Map(), silent: ['n1'] });
    await strategy().fetchMissing(to, new Map([['a', ['1-a']]]));
  });

  test('a crowd of clients is served, with few questions open at a time', async () => {
    const [from, to] = await createBoth('notes');
    const ids = Array.from({ length: 100 }, (_, n) => `note-${n}`);
    const revisions = await Promise.all(ids.map((id) => writeDocument(from, id, {})));
    const held: (() => void)[] = [];
    beforeAnswer = () => new Promise<void>((answer) => held.push(answer));
    const fetcher = strategy();
    const fetches = ids.map((id, at) => fetcher.fetchMissing(to, new Map([[id, [revisions[at]!]]])));
    await until(() => expect(asked).not.toEqual([]));
    expect(asked).toHaveLength(16);
    beforeAnswer = () => undefined;
    for (const answer of held) answer();
    await Promise.all(fetches);
    expect(to.documentCount()).toBe(100);
  });
});
