import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { expect, onTestFinished, test, vi } from 'vitest';
import { documentEdit, openTestDatabase } from '../../../test/support/memory-database.ts';
import { openLevelDbStore } from '../store/leveldb-store.ts';

const ids = (from: number, count: number) => Array.from({ length: count }, (_, at) => from + at);

test('a database that grows does not ask LevelDB for new ids, and still finds its documents', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-known-'));
  const store = await openLevelDbStore(directory, { createdBy: '0.0.0' });
  onTestFinished(async () => {
    await store.close();
    await rm(directory, { recursive: true });
  });
  const database = await openTestDatabase(store);
  const create = (some: readonly number[]) => database.edit(some.map((id) => documentEdit(`${id}`, {})));
  const reads = vi.spyOn(ClassicLevel.prototype, 'getSync');
  onTestFinished(() => reads.mockRestore());
  let count = 0;
  do {
    reads.mockClear();
    await create(ids(count, 500));
    count += 500;
  } while (reads.mock.calls.length >= 500);
  expect(reads.mock.calls.length).toBeLessThan(10);
  expect(new Set((await create(ids(0, count))).map(({ kind }) => kind))).toEqual(new Set(['failed']));
});
