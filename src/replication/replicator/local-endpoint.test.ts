import { afterEach, beforeEach, expect, test } from 'vitest';
import { openTestDatabases, replicatedRevision } from '../../../test/support/memory-database.ts';
import { noDesignFunctions } from '../../../test/support/no-functions.ts';
import { type RevisionId, revisionDigestOf } from '../../core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../core/document/graph/tree-projection.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { createMemoryStore, type MemoryStore } from '../../storage/store/memory-store.ts';
import { LocalReplicationEndpoint } from './local-endpoint.ts';
import type { AttachmentInTransit, RevisionInTransit } from './replication-endpoint.ts';

const [a, b, c] = ['a', 'b', 'c'].map((letter) => letter.repeat(32)) as [string, string, string];
const { signal } = new AbortController();

let databases: Databases;
let target: Database;
let endpoint: LocalReplicationEndpoint;
let store: MemoryStore;
let elapsedMs: number;
const clock: Clock = { ...systemClock, monotonic: () => systemClock.monotonic() + elapsedMs };

beforeEach(async () => {
  elapsedMs = 0;
  store = createMemoryStore();
  databases = await openTestDatabases(store, clock);
  target = await databases.create('target');
  endpoint = new LocalReplicationEndpoint({
    databases,
    functions: noDesignFunctions,
    name: 'target',
    identity: '',
    selection: {},
    createDatabase: undefined,
  });
});

afterEach(() => databases.close());

async function* bytes(text: string): AsyncIterable<Uint8Array> {
  yield Buffer.from(text);
}

/** An attachment with the content `text`, as a source announces it. */
async function attachment(name: string, text: string, before?: () => Promise<void>): Promise<AttachmentInTransit> {
  const { digest, length } = await (await databases.create(`of-${name}-${text}`)).storeBlob(bytes(text), 1_000);
  const open = async function* () {
    await before?.();
    yield* bytes(text);
  };
  return { name, contentType: 'text/plain', length, digest, revpos: 1, open };
}

function document(ids: readonly string[], attachments: readonly AttachmentInTransit[]): RevisionInTransit {
  const path = { start: ids.length, ids };
  const revision = `${ids.length}-${ids[0]}` as RevisionId;
  return { id: 'x', revision, path, deleted: false, body: Buffer.from('{}'), attachments };
}

async function contentOf(revision: string, name: string): Promise<string> {
  const [leaf] = target.readOpenRevisions('x', [revision]);
  const stub = leaf?.kind === 'found' ? leaf.document.attachments.find((one) => one.name === name) : undefined;
  const parts: Uint8Array[] = [];
  for await (const part of target.readBlob(stub!.blob)) parts.push(part);
  return Buffer.concat(parts).toString();
}

/** Removes a content, as if the disk had lost it. */
async function forget(blob: string): Promise<void> {
  const everything = { from: new Uint8Array(0), to: Uint8Array.of(255) };
  for await (const entries of store.scan(everything)) {
    const lost = entries.filter(({ key }) => Buffer.from(key).includes(Buffer.from(blob, 'hex')));
    await store.commit(lost.map(({ key }) => ({ kind: 'delete', key })));
  }
}

test('an attachment that a leaf has already is not read again', async () => {
  const one = await attachment('one', 'text');
  await endpoint.writeDocuments([document([a], [one])], signal);
  const unread = { ...one, open: () => bytes('text that nobody should ask for') };
  expect(await endpoint.writeDocuments([document([b, a], [unread])], signal)).toMatchObject({ written: 1 });
  expect(await contentOf(`2-${b}`, 'one')).toBe('text');
});

test('an attachment whose leaf is replaced and compacted before the write is read after all', async () => {
  const one = await attachment('one', 'text');
  await endpoint.writeDocuments([document([a], [one])], signal);
  let isReplaced = false;
  const two = await attachment('two', 'more', async () => {
    if (isReplaced) return;
    isReplaced = true;
    await target.insert([replicatedRevision('x', 2, [c, a])]);
    elapsedMs += 4_000_000;
    target.compact();
    while ((await target.info()).compactRunning) await new Promise((resolve) => setTimeout(resolve, 1));
  });
  expect(await endpoint.writeDocuments([document([b, a], [one, two])], signal)).toMatchObject({
    written: 1,
    refused: [],
    failed: [],
  });
  expect(await contentOf(`2-${b}`, 'one')).toBe('text');
});

test('a document whose attachment has not the announced length fails alone', async () => {
  const short = { ...(await attachment('one', 'text')), length: 5 };
  const cut = { ...document([a], [short]), id: 'cut' };
  const report = await endpoint.writeDocuments([cut, document([a], [])], signal);
  expect(report).toMatchObject({ written: 1, refused: [], failed: [{ id: 'cut', revision: `1-${a}` }] });
});

test('a document whose attachment the source has lost fails alone', async () => {
  const source = await databases.create('source');
  const blob = await source.storeBlob(bytes('text'), 1_000);
  const lost = { kind: 'stored', name: 'one', contentType: 'text/plain', blob } as const;
  await source.insert([
    { ...replicatedRevision('lost', 1, [a]), attachments: [lost] },
    replicatedRevision('x', 1, [a]),
  ]);
  await forget(blob.blob);
  const from = new LocalReplicationEndpoint({
    databases,
    functions: noDesignFunctions,
    name: 'source',
    identity: '',
    selection: {},
    createDatabase: undefined,
  });
  const wanted = new Map([
    ['lost', [`1-${a}`]],
    ['x', [`1-${a}`]],
  ]);
  for await (const { documents } of from.fetchDocuments(wanted, signal)) {
    const report = await endpoint.writeDocuments(documents, signal);
    expect(report).toMatchObject({ written: 1, refused: [], failed: [{ id: 'lost' }] });
  }
  expect(target.documentCount()).toBe(1);
});

test('a merged branch whose ancestors no replica has named yet ends once one does', async () => {
  const [d, e, m] = ['d', 'e', 'm'].map((letter) => letter.charCodeAt(0).toString(16).repeat(16)) as [
    string,
    string,
    string,
  ];
  const written = (ids: readonly string[], start = ids.length) => ({
    ...document(ids, []),
    path: { start, ids },
    revision: `${start}-${ids[0]}` as RevisionId,
  });
  const merge = { ...written([e, d, b, a]), parents: [`3-${d}`, `3-${m}`] as RevisionId[] };
  const end = derivedTombstoneIdOf(`3-${m}` as RevisionId, sha256Digest128);
  const ended = (...ids: string[]) => ({ ...written([revisionDigestOf(end), m, ...ids], 4), deleted: true });
  const live = () =>
    target
      .readOpenRevisions('x', 'all')
      .flatMap((leaf) => (leaf.kind === 'found' && !leaf.document.deleted ? [leaf.document.revision] : []));
  for (const arrivals of [
    [merge, ended()],
    [ended(), merge],
  ]) {
    await databases.delete('target');
    target = await databases.create('target');
    // 3-m was made from 2-c.
    await endpoint.writeDocuments([written([c, a]), ...arrivals], signal);
    expect(live()).toEqual([merge.revision, `2-${c}`]);
    const wanted = new Map([['x', [merge.revision, end]]]);
    expect(await endpoint.missingRevisions(wanted)).toEqual(new Map([['x', [end]]]));
    await endpoint.writeDocuments([ended(c, a)], signal);
    expect(live()).toEqual([merge.revision]);
    expect(await endpoint.missingRevisions(wanted)).toEqual(new Map());
  }
});

test('contents outlast a batch that takes hours to arrive, and no longer', async () => {
  const hoursPass = async () => {
    elapsedMs += 7_200_000;
    await target.compactor.request();
  };
  // A content of this size begins when the other one has arrived.
  const slow = { ...(await attachment('slow', 'film', hoursPass)), gzip: { length: 1e9 } as never };
  const attachments = [await attachment('quick', 'photo'), slow];
  expect(await endpoint.writeDocuments([document([a], attachments)], signal)).toMatchObject({ written: 1 });
  expect(await contentOf(`1-${a}`, 'quick')).toBe('photo');
  await endpoint.writeDocuments([document([b, a], [])], signal);
  await hoursPass();
  expect(await target.blobs.totalBytes()).toBe(0);
});

test('equal edits of two databases with `fields` are two revisions, also at one moment and on nodes of one name', async () => {
  const edit = { id: 'card', base: undefined, deleted: false, body: Buffer.from('{"votes":1}'), attachments: [] };
  const outcomes = [];
  const frozen = await openTestDatabases(createMemoryStore(), { ...systemClock, now: () => 1_000 });
  for (const database of [await frozen.create('one'), await frozen.create('other')]) {
    await database.setResolver('merge', { votes: 'counter' });
    outcomes.push(await database.edit([edit]));
  }
  await frozen.close();
  expect(outcomes[0]).not.toEqual(outcomes[1]);
});
