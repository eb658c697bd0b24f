import { expect, it, vi } from 'vitest';
import {
  openLeaderlessDatabase,
  openTestDatabase,
  openTestDatabases,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { createMemoryStore, type MemoryStore } from '../../store/memory-store.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { Database } from '../database.ts';
import type { IndexerChangesFeed } from './index-feed.ts';

async function contents(feed: IndexerChangesFeed): Promise<Readonly<Record<string, string | undefined>>> {
  const found: Record<string, string | undefined> = {};
  for await (const { document, id } of feed.changes) found[id] = document && Buffer.from(document.body).toString();
  return found;
}

it.each([1, 100])(
  'shows a document as it was when a feed with %i further changes began, although it changed since',
  async (changes) => {
    const database = await openTestDatabase();
    const first = await writeDocument(database, 'a', { n: 1 });
    let other: RevisionId | undefined;
    for (let n = 0; n < changes; n++) other = await writeDocument(database, 'b', {}, other);
    const feed = database.feed.indexFeed(undefined);
    await writeDocument(database, 'a', { n: 2 }, first);
    expect(await contents(feed)).toEqual({ a: '{"n":1}', b: '{}' });
    expect(await contents(database.feed.indexFeed(feed.end))).toEqual({ a: '{"n":2}' });
    expect(database.feed.hasAll(feed.end)).toBe(false);
    expect(database.feed.hasAll(database.feed.indexFeed(feed.end).end)).toBe(true);
  },
);

it('has a document that an uncounted commit has moved behind the end of the feed', async () => {
  const database = await openTestDatabase();
  const first = await writeDocument(database, 'a', { n: 1 });
  vi.spyOn(database, 'place', 'get').mockReturnValue(1);
  await writeDocument(database, 'a', { n: 2 }, first);
  const feed = database.feed.indexFeed(undefined);
  expect([feed.end.place, await contents(feed)]).toEqual([1, { a: '{"n":2}' }]);
});

it('names documents that were purged since', async () => {
  const database = await openTestDatabase();
  const revision = await writeDocument(database, 'a', {});
  await writeDocument(database, 'b', {});
  const { end } = database.feed.indexFeed(undefined);
  await database.purge(new Map([['a', [revision]]]));
  expect(database.feed.hasAll(end)).toBe(false);
  expect(await contents(database.feed.indexFeed(end))).toEqual({ a: undefined });
});

it('begins anew for an index that is ahead of what the disk kept', async () => {
  const store = createMemoryStore();
  const opened = async (on: MemoryStore): Promise<Database> => {
    const databases = await openTestDatabases(on);
    return databases.has('notes') ? databases.get('notes') : databases.create('notes');
  };
  const database = await opened(store);
  await writeDocument(database, 'a', {});
  const operations: StoreOperation[] = [];
  for await (const entries of store.scan({ from: new Uint8Array(), to: Uint8Array.of(0xff) }))
    for (const { key, value } of entries) operations.push({ kind: 'put', key, value });
  const forgetful = createMemoryStore();
  await forgetful.commit(operations);
  await writeDocument(database, 'lost', {});
  const { end } = database.feed.indexFeed(undefined);

  const back = await opened(forgetful);
  for (const id of ['x', 'y', 'z']) await writeDocument(back, id, {});
  const feed = back.feed.indexFeed(end);
  expect(feed.isAnew).toBe(true);
  expect(Object.keys(await contents(feed))).toEqual(['a', 'x', 'y', 'z']);
});

it('begins anew for an index that did not see a deletion before it was forgotten', async () => {
  const database = await openLeaderlessDatabase();
  const first = await writeDocument(database, 'a', {});
  await writeDocument(database, 'b', {});
  const seen = database.feed.indexFeed(undefined).end;
  const [deleted] = await database.edit([
    { id: 'a', base: first, deleted: true, body: Buffer.from('{}'), attachments: [] },
  ]);
  const after = database.feed.indexFeed(undefined).end;
  if (deleted?.kind !== 'written') throw new Error('not deleted');
  expect(await database.leaderless?.forgetTombstones(new Map([['a', [deleted.revision]]]))).toEqual(['a']);
  expect(database.feed.indexFeed(seen).isAnew).toBe(true);
  expect(database.feed.indexFeed(after).isAnew).toBe(false);
});
