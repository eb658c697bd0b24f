/** What a compaction forgets, when it is due, and the figures that show what it would free. */

import { describe, expect, it } from 'vitest';
import {
  documentEdit,
  openTestDatabase,
  openTestDatabases,
  readBodyValue,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { TestClock } from '../../../../test/support/test-clock.ts';
import { failure } from '../../../core/errors/errors.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';
import { Databases } from '../databases.ts';

async function compacted(database: Database): Promise<void> {
  await expect.poll(async () => (await database.info()).compactRunning).toBe(false);
}

function historyOf(database: Database, id: string): readonly string[] | undefined {
  const outcome = database.read(id, { path: true });
  return outcome.kind === 'found' ? outcome.document.path?.ids : undefined;
}

async function writeAgainAndAgain(database: Database, id: string, times: number): Promise<string[]> {
  const revisions: string[] = [];
  for (let n = 0; n < times; n += 1) revisions.push(await writeDocument(database, id, { n }, revisions.at(-1)));
  return revisions;
}

describe('a compaction', () => {
  it('shortens histories that are longer than the limit by now, also without old bodies', async () => {
    const database = await openTestDatabase();
    const revisions = await writeAgainAndAgain(database, 'a', 5);
    database.compact();
    await compacted(database);
    expect(historyOf(database, 'a')).toHaveLength(5);
    await database.setRevisionsLimit(2);
    database.compact();
    await compacted(database);
    expect(historyOf(database, 'a')).toHaveLength(2);
    expect(readBodyValue(database, 'a')).toEqual({ n: 4 });
    // The oldest known revision is no conflict when it arrives again.
    const difference = database.revisionsDifference(new Map([['a', revisions]]));
    expect(difference.get('a')?.missing).toEqual(revisions.slice(0, 3));
  });

  it('that is asked for while one runs follows it', async () => {
    const database = await openTestDatabase();
    const [first] = await writeAgainAndAgain(database, 'a', 2);
    database.compact();
    const [other] = await writeAgainAndAgain(database, 'b', 2);
    database.compact();
    await compacted(database);
    expect([readBodyValue(database, 'a', first), readBodyValue(database, 'b', other)]).toEqual([undefined, undefined]);
  });

  it('that is asked for while one fails follows it', async () => {
    let isFull = false;
    const store = createMemoryStore({
      sync: async () => {
        if (isFull) throw failure('insufficient_storage');
      },
    });
    const databases = await new Databases({
      store,
      digest: sha256Digest128,
      clock: systemClock,
      random: systemRandom,
      node: 'n1',
      onBackgroundFailure: () => {
        isFull = false;
      },
    }).open();
    const database = await databases.create('test');
    const [first] = await writeAgainAndAgain(database, 'a', 2);
    isFull = true;
    database.compact();
    database.compact();
    await compacted(database);
    expect(readBodyValue(database, 'a', first)).toBeUndefined();
  });

  it('that was asked for is done by a replica that was killed on it, and once', async () => {
    const store = createMemoryStore();
    const database = await openTestDatabase(store);
    const [first] = await writeAgainAndAgain(database, 'a', 2);
    await database.compactAll();
    const killed = store.crash();
    const reopened = (await openTestDatabases(killed)).get('test');
    expect((await reopened.info()).compactRunning).toBe(true);
    await compacted(reopened);
    expect(readBodyValue(reopened, 'a', first)).toBeUndefined();
    const again = (await openTestDatabases(killed.crash())).get('test');
    expect((await again.info()).compactRunning).toBe(false);
  });
});

describe('the sizes of a database', () => {
  it.each([0, 300])('count writes that are in the memtable, while the files have %i bytes', async (storedBytes) => {
    const store = Object.assign(createMemoryStore(), { approximateBytes: async () => storedBytes });
    const database = await openTestDatabase(store);
    const text = 'x'.repeat(10_000);
    await writeDocument(database, 'a', { text: `${text}!` }, await writeDocument(database, 'a', { text }));
    const { activeBytes, fileBytes } = await database.info();
    expect(activeBytes).toBeGreaterThan(0);
    expect(fileBytes - activeBytes).toBe(database.counters.supersededBytes);
  });

  it('tell what a compaction gives back, and count attachments', async () => {
    const clock = new TestClock();
    const database = await openTestDatabase(undefined, clock);
    const content = async function* () {
      yield new Uint8Array(5_000);
    };
    const blob = await database.storeBlob(content(), 10_000);
    expect((await database.info()).externalBytes).toBe(5_000);
    const text = 'x'.repeat(10_000);
    const attachments = [{ kind: 'stored', name: 'file', contentType: 'a/b', blob }] as const;
    const first = writtenRevisionOf((await database.edit([{ ...documentEdit('a', { text }), attachments }]))[0]);
    const before = await database.info();
    expect(before.activeBytes).toBe(before.fileBytes);
    expect(before.externalBytes).toBeGreaterThan(15_000);
    await writeDocument(database, 'a', { text: `${text}!` }, first);
    const after = await database.info();
    expect(after.fileBytes - after.activeBytes).toBeGreaterThan(14_000);
    clock.jump(3_600_000);
    database.compact();
    await compacted(database);
    const { activeBytes, fileBytes } = await database.info();
    expect(activeBytes).toBe(fileBytes);
  });
});
