import { expect, test } from 'vitest';
import { collectBatches, openTestDatabases } from '../../../test/support/memory-database.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import type { Database } from '../../storage/database/database.ts';
import { databaseKeyKinds } from '../../storage/store/keys.ts';
import { createMemoryStore } from '../../storage/store/memory-store.ts';
import { hasLocalDocumentsToMove, moveLocalDocuments } from './move-local-documents.ts';
import { RequestRetrier } from './request-retrier.ts';

const write = (database: Database, name: string, body: object, earlierWrites = 0) =>
  database.replaceLocal({ id: `_local/${name}`, named: `0-${earlierWrites}`, body: Buffer.from(JSON.stringify(body)) });

async function openMove() {
  const store = createMemoryStore();
  const databases = await openTestDatabases(store);
  const [from, replica] = [await databases.create('from'), await databases.create('into')];
  const retrier = new RequestRetrier({ clock: systemClock, mode: 'brief' });
  async function move() {
    const target = { replica, address: undefined, connectionsMax: 2, idleMs: 1_000, retrier };
    await moveLocalDocuments(from, target, new AbortController().signal);
    const moved = await collectBatches(replica.localDocuments({}));
    return Object.fromEntries(moved.map(({ body, id }) => [id, JSON.parse(Buffer.from(body).toString())]));
  }
  return { from, move, replica, store };
}

test('a damaged local document keeps no other one behind', async () => {
  const { from, move, store } = await openMove();
  for (const name of ['a', 'b', 'c']) await write(from, name, { name });
  store.corrupt(from.batchContext.keys.ofText(databaseKeyKinds.local, '_local/b'));
  expect(await move()).toEqual({ '_local/a': { name: 'a' }, '_local/c': { name: 'c' } });
});

test('the version that was written more often stays, and a second move brings nothing back', async () => {
  const { from, move, replica } = await openMove();
  await Promise.all([write(from, 'a', { of: 'from' }, 2), write(replica, 'a', { of: 'into' }, 1)]);
  await Promise.all([write(from, 'b', { of: 'from' }, 1), write(replica, 'b', { of: 'into' }, 2)]);
  expect(await move()).toEqual({ '_local/a': { of: 'from' }, '_local/b': { of: 'into' } });
  await replica.deleteLocal('_local/a', '0-3');
  expect(await move()).toEqual({ '_local/b': { of: 'into' } });
});

test('of two versions that were written equally often, the one with the greater text stays', async () => {
  const { from, move, replica } = await openMove();
  await Promise.all([write(from, 'a', { n: 2 }), write(replica, 'a', { n: 1 })]);
  await Promise.all([write(from, 'b', { n: 1 }), write(replica, 'b', { n: 2 })]);
  expect(await move()).toEqual({ '_local/a': { n: 2 }, '_local/b': { n: 2 } });
});

test('a checkpoint stays behind, and is no reason to keep a replica', async () => {
  const { from, move } = await openMove();
  await write(from, 'checkpoint', { session_id: 'one', source_last_seq: '7' });
  expect(await hasLocalDocumentsToMove(from)).toBe(false);
  await write(from, 'a', { session_id: 'of an app' });
  expect(await hasLocalDocumentsToMove(from)).toBe(true);
  expect(Object.keys(await move())).toEqual(['_local/a']);
});
