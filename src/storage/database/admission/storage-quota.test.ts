/** The law of a database's size, tried with random writes against a model that knows only what the user has. */

import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import {
  collectBatches,
  documentEdit,
  openTestDatabases,
  replicatedRevision,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { databaseKeyRange } from '../../store/keys.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { AttachmentEdit, EditOutcome, WriteUserContext } from '../model.ts';

const size = 200_000;
const hourMs = 3_600_000;
/** The model lets the records of a document or attachment take so much, and those of the database ten times as much. */
const recordBytes = 1_000;
const author: WriteUserContext = { name: 'anna', roles: [], isAdmin: false };

async function openSized() {
  const time = { ms: 0 };
  const store = createMemoryStore();
  const clock = { now: () => time.ms, monotonic: () => time.ms, after: () => () => {} };
  const databases = await openTestDatabases(store, clock);
  databases.limitSizes({ bytesMax: () => size, indexBytes: async () => 0 });
  const database = await databases.create('home');
  const storedBytes = async () => {
    const entries = await collectBatches(store.scan(databaseKeyRange(databases.numberOf('home'))));
    return entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  };
  return { database, store, storedBytes, time };
}

async function* pieces(content: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < content.length; at += 16_384) yield content.subarray(at, at + 16_384);
}

const errorOf = (outcome?: EditOutcome) => (outcome?.kind === 'failed' ? outcome.error.code : undefined);
const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0);

const upload = fc.record({
  text: fc.nat(30_000),
  idLength: fc.constantFrom(5, 5_000),
  nameLength: fc.constantFrom(5, 1_000),
  files: fc.oneof(fc.array(fc.nat(90_000), { maxLength: 3 }), fc.array(fc.nat(9), { maxLength: 60 })),
  /** An abandoned request has stored its contents, and then fails for another reason. */
  isAbandoned: fc.constantFrom(false, false, false, true),
});
type Upload = typeof upload extends fc.Arbitrary<infer Value> ? Value : never;

const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ together: fc.array(upload, { minLength: 1, maxLength: 3 }) }) },
  { weight: 4, arbitrary: fc.record({ deletes: fc.nat() }) },
  { weight: 1, arbitrary: fc.constant({ waitsMs: 2 * hourMs }) },
);

/** What a document has at least in the store, and at most. */
function boundsOf({ files, idLength, nameLength, text }: Upload) {
  const least = text + idLength + sum(files) + files.length * nameLength;
  return { least, most: least + 3 * idLength + (1 + files.length) * recordBytes };
}

test('what a user stores is counted before it is stored, and what is refused or deleted gives its space back', async () => {
  const seen = { taken: 0, refused: 0, owed: 0 };
  const law = fc.property(fc.array(step, { minLength: 10, maxLength: 30 }), async (steps) => {
    const { database, storedBytes, time } = await openSized();
    const live: { id: string; revision: string; sent: Upload; contents: Map<string, Buffer> }[] = [];
    let [count, tombstoneBytes, removedLately] = [0, 0, 0];

    async function send(sent: Upload): Promise<boolean> {
      const id = `${count++}`.padEnd(sent.idLength, '-');
      const quota = database.admission.openQuotaReservation()!;
      const [attachments, contents] = [[] as AttachmentEdit[], new Map<string, Buffer>()];
      let isWritten = false;
      try {
        for (const [place, length] of sent.files.entries()) {
          const content = Buffer.alloc(length, `${count++} `);
          const blob = await database.storeBlob(pieces(content), size, { quota });
          const name = `${place}`.padEnd(sent.nameLength, '-');
          attachments.push({ kind: 'stored', name, contentType: 'a/b', blob });
          contents.set(blob.blob, content);
        }
        if (sent.isAbandoned) return true;
        const write = { ...documentEdit(id, { text: 'x'.repeat(sent.text) }), attachments, author };
        const [outcome] = await database.edit([write], { quota });
        if (errorOf(outcome) === 'quota_exceeded') return false;
        live.push({ id, revision: writtenRevisionOf(outcome), sent, contents });
        isWritten = true;
        return true;
      } catch (error) {
        if (error instanceof TercetError && error.code === 'quota_exceeded') return false;
        throw error;
      } finally {
        quota.release();
        if (!isWritten) removedLately += sum([...contents.values()].map(({ length }) => length + recordBytes));
      }
    }

    for (const each of steps) {
      if ('waitsMs' in each) {
        // A write that cannot fit waits for a running reclaim, which must not seem to take hours.
        await database.edit([{ ...documentEdit('huge', { text: 'x'.repeat(size) }), author }]);
        time.ms += each.waitsMs;
        removedLately = 0;
      } else if ('deletes' in each) {
        const [gone] = live.splice(each.deletes % (live.length || 1), 1);
        if (gone === undefined) continue;
        writtenRevisionOf((await database.edit([{ ...documentEdit(gone.id, {}, gone.revision, true), author }]))[0]);
        tombstoneBytes += 3 * gone.id.length + recordBytes;
        removedLately += sum(gone.sent.files) + gone.sent.files.length * recordBytes;
      } else {
        const wanted = sum([...live.map(({ sent }) => sent), ...each.together].map((sent) => boundsOf(sent).most));
        // Writes that arrive together may count twice for a moment.
        const again = each.together.length > 1 ? sum(each.together.map((sent) => boundsOf(sent).most)) : 0;
        const isOwed = wanted + again + tombstoneBytes + 10 * recordBytes <= size && removedLately <= size;
        const areTaken = await Promise.all(each.together.map(send));
        if (isOwed) expect(areTaken).not.toContain(false);
        seen[isOwed ? 'owed' : areTaken.includes(false) ? 'refused' : 'taken'] += 1;
      }
      expect(sum(live.map(({ sent }) => boundsOf(sent).least))).toBeLessThanOrEqual(size);
      expect(await storedBytes()).toBeLessThanOrEqual(2 * size + tombstoneBytes + recordBytes);
    }
    for (const [blob, content] of live.flatMap(({ contents }) => [...contents])) {
      const parts: Uint8Array[] = [];
      for await (const part of database.readBlob(blob)) parts.push(part);
      expect(Buffer.concat(parts).equals(content)).toBe(true);
    }
    await database.retire();
  });
  await fc.assert(law, { numRuns: 50, endOnFailure: true });
  expect(Math.min(seen.owed, seen.refused)).toBeGreaterThan(0);
});

test('equal contents that arrive together are stored once', async () => {
  const { database, storedBytes } = await openSized();
  await Promise.all([1, 2, 3, 4].map(() => database.storeBlob(pieces(Buffer.alloc(40_000)), size)));
  expect(await storedBytes()).toBeLessThan(41_000);
});

test('a write gets the space of a refused content that a slow disk is still deleting', async () => {
  const { database, store, storedBytes } = await openSized();
  const refused = database.blobs.arriving(size, database.admission.openQuotaReservation());
  await refused.write(Buffer.alloc(150_000, 'refused'));
  await refused.end();
  const commit = store.commit.bind(store);
  vi.spyOn(store, 'commit').mockImplementationOnce((operations) => sleep(50).then(() => commit(operations)));
  const closing = refused.close();
  const quota = database.admission.openQuotaReservation();
  await database.storeBlob(pieces(Buffer.alloc(150_000, 'next')), size, { quota });
  expect(await storedBytes()).toBeLessThan(size);
  await closing;
});

test('a deletion passes in a database far above its size, unless it brings a history, a second side or inflated field versions', async () => {
  const { database } = await openSized();
  await database.insert([replicatedRevision('a', 1, ['a'], { text: 'x'.repeat(2 * size) })]);
  const deleting = async (...digests: string[]) => {
    const deletion = replicatedRevision('a', digests.length + 1, [...digests, 'a'], {}, true);
    return errorOf((await database.insert([{ ...deletion, author }]))[0]);
  };
  expect(await deleting('d', 'c', 'b')).toBe('quota_exceeded');
  await database.insert([replicatedRevision('tiny', 1, ['a'])]);
  const withVersions = async (length: number) => {
    const deletion = { ...replicatedRevision('tiny', 2, ['b', 'a'], {}, true), marks: 'x'.repeat(length), author };
    return errorOf((await database.insert([deletion]))[0]);
  };
  expect([await withVersions(60_000), await withVersions(500)]).toEqual(['quota_exceeded', undefined]);
  expect(await Promise.all([deleting('b'), deleting('c')])).toEqual([undefined, 'quota_exceeded']);
});

test('a full database takes a revision that it has already, as a device sends it to each next node', async () => {
  const { database } = await openSized();
  const large = (id: string) => replicatedRevision(id, 1, ['a'.repeat(32)], { text: 'x'.repeat(size * 0.75) });
  const send = async (id: string) => errorOf((await database.insert([{ ...large(id), author }]))[0]);
  // These revisions come from another node.
  await database.insert([large('first')]);
  expect([await send('first'), await send('second')]).toEqual([undefined, 'quota_exceeded']);
  await database.insert([replicatedRevision('first', 2, ['b'.repeat(32), 'a'.repeat(32)], {}, true)]);
  expect([await send('second'), await send('second'), await send('first')]).toEqual([undefined, undefined, undefined]);
  expect(await send('third')).toBe('quota_exceeded');
});

const dayMs = 24 * hourMs;

test('deleted documents fill a database for 30 days at most, and the refusal names them', async () => {
  const { database, time } = await openSized();
  const addAndDelete = async (id: string) => {
    const [added] = await database.edit([{ ...documentEdit(id, { item: id }), author }]);
    if (added?.kind === 'failed') return added.error.message;
    // PouchDB's tombstones often keep their fields.
    const deletion = documentEdit(id, { item: id }, writtenRevisionOf(added), true);
    return void writtenRevisionOf((await database.edit([{ ...deletion, author }]))[0]);
  };
  let count = 0;
  const fill = async () => {
    const before = count;
    for (;;) {
      const reason = await addAndDelete(`${count++}`.padEnd(4_000, '-'));
      if (reason !== undefined) return { reason, items: count - before };
    }
  };
  const first = await fill();
  expect(first.reason).toMatch(
    /It has \d{6} bytes of deleted documents\. The room .* back after 30 days\. Until then, a larger quota helps\.$/,
  );
  time.ms += 29 * dayMs;
  expect((await fill()).items).toBeLessThan(3);
  for (let month = 0; month < 3; month += 1) {
    time.ms += 30 * dayMs;
    expect(Math.abs((await fill()).items - first.items)).toBeLessThan(3);
  }
  await database.retire();
});

test('an old tombstone does not count with its attachments, unless a live document has the same content', async () => {
  const { database, time } = await openSized();
  const write = async (id: string, fill: string, deleted: boolean) => {
    const blob = await database.storeBlob(pieces(Buffer.alloc(size * 0.6, fill)), size);
    const attachments = [{ kind: 'stored', name: 'photo', contentType: 'a/b', blob } as const];
    writtenRevisionOf((await database.edit([{ ...documentEdit(id, {}, undefined, deleted), attachments }]))[0]);
  };
  const refusal = async (id: string, text: string) => {
    const [outcome] = await database.edit([{ ...documentEdit(id, { text }), author }]);
    return outcome?.kind === 'failed' ? outcome.error.message : undefined;
  };
  const most = 'x'.repeat(size * 0.9);
  expect(await refusal('first', '')).toBeUndefined();
  await write('gone', 'a', true);
  expect(await refusal('text', most)).toMatch(/It has 30\d{3} bytes of deleted documents/);
  time.ms += 30 * dayMs;
  await write('live', 'a', false);
  expect(await refusal('text', most)).toContain('Delete attachments');
  const live = database.allDocumentsByIds(['live'])[0]!.revision;
  await database.edit([documentEdit('live', {}, live, true)]);
  time.ms += 30 * dayMs;
  expect(await refusal('text', most)).toBeUndefined();
  expect(await refusal('huge', most)).toContain('Delete documents');
  await database.retire();
});
