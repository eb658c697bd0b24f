/** Whichever value the disk loses, the database ends as if it had not, after other replicas gave what only they have. */

import { describe, expect, test } from 'vitest';
import {
  collectBatches,
  collectChanges,
  documentEdit,
  openLeaderlessDatabase,
  openTestDatabases,
  readBodyValue,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import {
  DatabaseKeyBuilder,
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseNumberOfKey,
  storeKeyToString,
} from '../../store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';
import type { ReplicatedRevision } from '../model.ts';
import { readLeafRevisionsWithHistory } from '../reading/full-revisions.ts';

const strategies = ['multi-leader', 'leaderless'] as const;
const everything = { from: Uint8Array.of(0), to: Uint8Array.of(0xff) };
const digests = ['aa', 'bb', 'cc'].map((text) => text.repeat(16));

async function open(strategy: (typeof strategies)[number], store: MemoryStore): Promise<Database> {
  if (strategy === 'leaderless') return openLeaderlessDatabase({ store });
  const databases = await openTestDatabases(store);
  return databases.has('carts') ? databases.get('carts') : databases.create('carts');
}

/** Writes a document with a conflict, one with a history, a deleted one, an attachment, and a local document. */
async function fill(database: Database): Promise<void> {
  const first = await writeDocument(database, 'edited', { n: 1 });
  await writeDocument(database, 'edited', { n: 2 }, first);
  await database.insert([
    replicatedRevision('conflict', 2, [digests[0]!, digests[1]!], { side: 'left' }),
    replicatedRevision('conflict', 2, [digests[2]!, digests[1]!], { side: 'right' }),
  ]);
  const gone = await writeDocument(database, 'gone', {});
  await database.edit([documentEdit('gone', {}, gone, true)]);
  const blob = await database.storeBlob(bytes(), 1_000);
  const photo = { kind: 'stored', name: 'photo', contentType: 'image/png', blob } as const;
  await database.edit([{ ...documentEdit('photo', { of: 'a cat' }), attachments: [photo] }]);
  await database.writeLocal('_local/checkpoint', undefined, Buffer.from('{}'));
}

async function* bytes() {
  yield Buffer.from('the picture of a cat');
}

/** Everything that clients and replicas can read from the database, except sequences. */
async function shown(database: Database) {
  const { rows } = await collectChanges(database.changes({ since: '0', style: 'all_docs' }));
  const { deletedDocumentCount, documentCount, externalBytes, openConflicts } = await database.info();
  const documents = ['edited', 'conflict', 'gone', 'photo'].map((id) => copiesOf(database, id));
  const content = await collectBatches(parts(database.readBlob(attachmentOf(documents.flat()))));
  const { pending } = await collectChanges(database.changes({ since: '0', style: 'main_only', limit: 1 }));
  return {
    counts: [documentCount, deletedDocumentCount, externalBytes, openConflicts],
    documents,
    content,
    pending,
    changes: rows
      .map(({ deleted, id, revisions }) => ({ deleted, id, revisions }))
      .sort((a, b) => (a.id < b.id ? -1 : 1)),
    root: database.leaderless?.tree.sums(0, [0]),
  };
}

async function* parts(content: AsyncIterable<Uint8Array>) {
  for await (const part of content) yield [Buffer.from(part).toString()];
}

function attachmentOf(documents: readonly ReplicatedRevision[]): string {
  const found = documents.flatMap(({ attachments }) => attachments)[0];
  return found?.kind === 'stored' ? found.blob.blob : '';
}

function copiesOf(database: Database, id: string): ReplicatedRevision[] {
  const { keys, store } = database.batchContext;
  return readLeafRevisionsWithHistory({ keys, store, digest: sha256Digest128 }, id, 'all').map(
    ({ stamp: _, ...rest }) => rest,
  );
}

async function keysIn(store: MemoryStore): Promise<Uint8Array[]> {
  const entries = await collectBatches(store.scan(everything, { keysOnly: true }));
  return entries.map(({ key }) => key);
}

async function copyOf(store: MemoryStore): Promise<MemoryStore> {
  const copy = createMemoryStore();
  const entries = await collectBatches(store.scan(everything));
  await copy.commit(entries.map((entry) => ({ kind: 'put', ...entry })));
  return copy;
}

/** Repairs the damage as the node does: see database/repair/document-repair.ts. */
async function repair(database: Database, other: Database): Promise<void> {
  for (let look = 0; look < 3; look++) {
    const { documents, locals } = await database.repairer.look();
    for (const { id } of documents) {
      if (id === 'photo') await database.blobs.store(bytes(), 1_000);
      await database.repairer.mend(id, copiesOf(other, id));
    }
    for (const id of locals) await database.repairer.dropLocal(id);
  }
}

describe.each(strategies)('a %s database', (strategy) => {
  test('is complete again whichever of its values the disk loses', async () => {
    const store = createMemoryStore();
    const healthy = await open(strategy, store);
    await fill(healthy);
    const expected = await shown(healthy);
    const number = databaseNumberOfKey(healthy.batchContext.keys.single(databaseKeyKinds.counters));
    const own = (await keysIn(store)).filter((key) => databaseNumberOfKey(key) === number);
    const kinds = new Set(own.map(databaseKeyKindOf));
    expect(kinds.size).toBeGreaterThan(strategy === 'leaderless' ? 8 : 7);
    const later = await open(strategy, await copyOf(store));
    await writeDocument(later, 'later', { n: 3 });
    const rootLater = later.leaderless?.tree.sums(0, [0]);
    // Repairing the hash tree takes a while, so one value of each kind must be enough.
    const oneOfEach = [...new Map(own.map((key) => [databaseKeyKindOf(key), key])).values()];
    for (const isOpen of [false, true]) {
      const losable = isOpen || strategy === 'leaderless' ? oneOfEach : own;
      for (const key of losable.filter((each) => databaseKeyKindOf(each) !== databaseKeyKinds.settings)) {
        const copy = await copyOf(store);
        let database = isOpen ? await open(strategy, copy) : undefined;
        copy.corrupt(key);
        database ??= await open(strategy, copy);
        await repair(database, healthy);
        expect(copy.damage().keys.map(storeKeyToString)).toEqual([]);
        expect(await shown(database), storeKeyToString(key)).toEqual(expected);
        // New writes build on the recomputed records, also after a restart.
        await writeDocument(database, 'later', { n: 3 });
        const reopened = await open(strategy, copy.crash());
        expect(await reopened.info()).toMatchObject({ documentCount: expected.counts[0]! + 1 });
        expect(reopened.leaderless?.tree.sums(0, [0])).toEqual(rootLater);
      }
    }
  });

  test('keeps answering with an error until a copy is there, and lists and counts the others', async () => {
    const store = createMemoryStore();
    const database = await open(strategy, store);
    await fill(database);
    store.corrupt(database.batchContext.keys.ofText(databaseKeyKinds.head, 'edited'));
    const { documents } = await database.repairer.look();
    expect(documents).toMatchObject([{ id: 'edited', isEntirelyLost: true, isGivenUp: false }]);
    expect(() => database.read('edited')).toThrow(/damaged_data/);
    const arrived = replicatedRevision('edited', 1, [digests[0]!]);
    expect(await database.insert([arrived])).toMatchObject([{ error: { code: 'damaged_data' } }]);
    const rows = await collectBatches(database.allDocuments({ showsLost: true }));
    expect(rows.map(({ error, id }) => [id, error?.code])).toEqual([
      ['conflict', undefined],
      ['edited', 'damaged_data'],
      ['photo', undefined],
    ]);
    const { rows: changes } = await collectChanges(
      database.changes({ since: '0', style: 'main_only', includeDocuments: true }),
    );
    expect(changes.map(({ id }) => id)).toEqual(['conflict', 'gone', 'photo']);
    expect(database.documentCount()).toBe(2);
  });

  test('takes a copy written by somebody, or a purge, where nobody else has the document', async () => {
    const store = createMemoryStore();
    const database = await open(strategy, store);
    const revision = await writeDocument(database, 'one', { n: 1 });
    await writeDocument(database, 'two', { n: 1 });
    for (const id of ['one', 'two']) store.corrupt(database.batchContext.keys.ofText(databaseKeyKinds.head, id));
    await database.repairer.look();
    for (const id of ['one', 'two']) database.repairer.giveUp(id);
    expect(await database.insert([replicatedRevision('one', 1, [digests[0]!], { n: 7 })])).toEqual([]);
    expect(readBodyValue(database, 'one')).toEqual({ n: 7 });
    const { purged } = await database.purge(new Map([['two', [revision]]]));
    expect(purged).toEqual(new Map([['two', [revision]]]));
    expect(database.read('two')).toEqual({ kind: 'missing' });
    expect(store.damage().keys).toEqual([]);
    expect(database.documentCount()).toBe(1);
  });
});

test('leaves that only this replica had are joined where their bytes are readable, and named where not', async () => {
  const store = createMemoryStore();
  const database = await open('multi-leader', store);
  await database.insert([
    replicatedRevision('one', 2, [digests[2]!, digests[1]!], { side: 'winner' }),
    replicatedRevision('one', 2, [digests[0]!, digests[1]!], { side: 'conflict' }),
  ]);
  store.corrupt(database.batchContext.keys.ofText(databaseKeyKinds.head, 'one'));
  const { documents } = await database.repairer.look();
  expect(documents).toMatchObject([{ leaves: [`2-${digests[2]}`, `2-${digests[0]}`] }]);
  const outcome = await database.repairer.mend('one', [replicatedRevision('one', 1, [digests[1]!], { side: 'base' })]);
  expect(outcome).toEqual({ salvaged: [`2-${digests[0]}`], missing: [`2-${digests[2]}`] });
  expect(readBodyValue(database, 'one')).toEqual({ side: 'conflict' });
});

test('a merge of `last-write-wins` is recovered from a damaged head, although its id names an edit', async () => {
  const store = createMemoryStore();
  const database = await open('multi-leader', store);
  await database.setResolver('last-write-wins');
  const editAt = (ms: number) => ({
    ...replicatedRevision('one', 1, [digests[ms]!], { ms }),
    stamp: { ms, counter: 0, node: 'n2' },
  });
  await database.insert([editAt(1), editAt(2)]);
  await database.whenConflictsResolved();
  store.corrupt(database.batchContext.keys.ofText(databaseKeyKinds.head, 'one'));
  await database.repairer.look();
  expect(await database.repairer.mend('one', [])).toMatchObject({ salvaged: [expect.stringMatching(/^2-/)] });
  expect(readBodyValue(database, 'one')).toEqual({ ms: 2 });
});

test('a sequence is never given twice, whatever was purged last', async () => {
  const store = createMemoryStore();
  const database = await open('multi-leader', store);
  const revision = await writeDocument(database, 'one', {});
  await database.purge(new Map([['one', [revision]]]));
  const read = database.currentSequence();
  const copy = store.crash();
  copy.corrupt(
    new DatabaseKeyBuilder(databaseNumberOfKey(database.batchContext.keys.single(databaseKeyKinds.counters))!).single(
      databaseKeyKinds.counters,
    ),
  );
  const reopened = await open('multi-leader', copy);
  await writeDocument(reopened, 'two', {});
  const { rows } = await collectChanges(reopened.changes({ since: read, style: 'main_only' }));
  expect(rows.map(({ id }) => id)).toEqual(['two']);
});
