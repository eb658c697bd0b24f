/** The laws of deleted documents under a quota, in every strategy and under every rule, with documents of random shapes. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  collectBatches,
  documentEdit,
  leaderlessTestConfig,
  openTestDatabases,
  replicatedRevision,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { generationOf, type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { databaseKeyRange } from '../../store/keys.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Database } from '../database.ts';
import type { DatabaseReplicationConfig, WriteUserContext } from '../model.ts';
import { readLeafRevisionsWithHistory } from '../reading/full-revisions.ts';

const dayMs = 86_400_000;
const author: WriteUserContext = { name: 'anna', roles: [], isAdmin: false };

const kinds = [
  ...(['keep', 'last-write-wins'] as const).map((rule) => ({ strategy: 'single-leader', rule }) as const),
  ...(['keep', 'last-write-wins', 'merge', 'text'] as const).map(
    (rule) => ({ strategy: 'multi-leader', rule }) as const,
  ),
  ...(['siblings', 'last-write-wins', 'merge'] as const).map((rule) => ({ strategy: 'leaderless', rule }) as const),
];
type Kind = (typeof kinds)[number];

/** PouchDB brings its own revisions, and a program that sets `_deleted` keeps the fields. */
const ways = ['edit', 'with fields', 'replicated'] as const;

async function openReplica(kind: Kind, size: number, time = { ms: 1_000 * dayMs }) {
  const store = createMemoryStore();
  const clock = { now: () => time.ms, monotonic: () => time.ms, after: () => () => {} };
  const open = async () => {
    const databases = await openTestDatabases(store, clock);
    databases.limitSizes({ bytesMax: () => size, indexBytes: async () => 0 });
    return databases;
  };
  let databases = await open();
  const replication =
    kind.strategy === 'leaderless'
      ? leaderlessTestConfig(kind.rule)
      : ({ strategy: kind.strategy, reference: 1, identity: 'f00' } as DatabaseReplicationConfig);
  const database = () => databases.get('list');
  await databases.create('list', { incarnation: 'f00', replication });
  if (kind.strategy !== 'leaderless') await database().setResolver(kind.rule);
  const put = async (id: string, value: object, base?: string, deleted = false) =>
    (await database().edit([{ ...documentEdit(id, value, base, deleted), author, user: author.name }]))[0]!;
  return {
    time,
    database,
    databases: () => databases,
    put,
    async remove(id: string, value: object, base: RevisionId, way: (typeof ways)[number]) {
      if (way !== 'replicated') return void writtenRevisionOf(await put(id, way === 'edit' ? {} : value, base, true));
      const digests = [sha256Digest128(Buffer.from(base)), revisionDigestOf(base)];
      const deletion = replicatedRevision(id, generationOf(base) + 1, digests, {}, true);
      expect(await database().insert([{ ...deletion, author }])).toEqual([]);
    },
    /** The bytes that count, as the refusal of a write that can never fit names them. */
    async counted() {
      time.ms += 60_000;
      const outcome = await put('huge', { text: 'x'.repeat(size) });
      const reason = outcome.kind === 'failed' ? outcome.error.message : '';
      const bytesOf = (part: string) => Number(reason.match(`(\\d+) bytes of ${part}`)?.[1] ?? 0);
      return { live: bytesOf('documents'), deleted: bytesOf('deleted') };
    },
    async storedBytes() {
      const entries = await collectBatches(store.scan(databaseKeyRange(databases.numberOf('list'))));
      return entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    },
    async restart() {
      await database().retire();
      databases = await open();
    },
  };
}

async function copy(from: Database, to: Database, id: string): Promise<void> {
  const context = { ...from.batchContext, digest: sha256Digest128, keepsFieldVersions: () => from.keepsFieldVersions };
  expect(await to.insert(readLeafRevisionsWithHistory(context, id, 'all'), { isCopy: true })).toEqual([]);
}

const shortFields = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [String.fromCharCode(at < 26 ? 65 + at : 71 + at), 1]));
const nested = (depth: number): object => (depth === 0 ? {} : { '': nested(depth - 1) });
/** Short and nested fields have the most field versions for their bytes. */
const shape = fc.oneof(
  fc.constantFrom({}, shortFields(52), nested(30)),
  fc.nat(52).map(shortFields),
  fc.nat(2_000).map((length) => ({ text: 'x'.repeat(length) })),
);

const step = fc.oneof(
  { weight: 5, arbitrary: fc.record({ writes: fc.nat(9), value: shape }) },
  { weight: 5, arbitrary: fc.record({ deletes: fc.nat(), way: fc.constantFrom(...ways) }) },
  { weight: 4, arbitrary: fc.record({ waitsDays: fc.constantFrom(1, 2, 12, 28) }) },
  { weight: 1, arbitrary: fc.record({ restarts: fc.nat(1) }) },
);

describe.each(kinds)('a $strategy database with the rule $rule', (kind) => {
  test('counts a deleted document less than before, for 30 days, and alike on each replica and after a restart', async () => {
    const law = fc.property(fc.array(step, { minLength: 15, maxLength: 25 }), async (steps) => {
      const first = await openReplica(kind, 100_000);
      const replicas = [first, await openReplica(kind, 100_000, first.time)] as const;
      const live = new Map<string, { readonly value: object; readonly revision: RevisionId }>();
      const tombstones = new Map<string, { readonly atMs: number; readonly bytes: number }>();
      let before = await first.counted();
      for (const each of steps) {
        let deletedId: string | undefined;
        if ('waitsDays' in each) first.time.ms += each.waitsDays * dayMs;
        else if ('restarts' in each) await replicas[each.restarts]!.restart();
        else if ('writes' in each) {
          const id = `${each.writes}`;
          const revision = writtenRevisionOf(await first.put(id, each.value, live.get(id)?.revision));
          live.set(id, { value: each.value, revision });
          tombstones.delete(id);
          await copy(first.database(), replicas[1].database(), id);
        } else if (live.size > 0) {
          const [id, { revision, value }] = [...live][each.deletes % live.size]!;
          await first.remove(id, value, revision, each.way);
          live.delete(id);
          await copy(first.database(), replicas[1].database(), id);
          deletedId = id;
        }
        const [now, other] = [await first.counted(), await replicas[1].counted()];
        if (deletedId !== undefined) {
          const bytes = now.deleted - before.deleted;
          expect(bytes).toBeGreaterThan(30);
          expect(bytes).toBeLessThan(0.6 * (before.live - now.live));
          tombstones.set(deletedId, { atMs: first.time.ms, bytes });
        }
        const bytesWithin = (days: number, rounding: number) =>
          [...tombstones.values()]
            .filter(({ atMs }) => first.time.ms - atMs < days * dayMs)
            .reduce((sum, { bytes }) => sum + bytes + rounding, 0);
        expect(now.deleted).toBeGreaterThanOrEqual(bytesWithin(29, -1));
        expect(now.deleted).toBeLessThanOrEqual(bytesWithin(30, 1));
        for (const part of ['live', 'deleted'] as const)
          expect(Math.abs(other[part] - now[part])).toBeLessThanOrEqual(now[part] / 10);
        before = now;
      }
      for (const { database } of replicas) await database().retire();
    });
    await fc.assert(law, { numRuns: 4, endOnFailure: true });
  });

  test('has room after it was filled and emptied, but a loop of that ends, also with restarts', async () => {
    const size = 2_500;
    const fillings = [
      [{}, 'replicated'],
      [{ text: 'x'.repeat(200) }, 'with fields'],
      [shortFields(52), 'edit'],
    ] as const;
    for (const [value, way] of fillings) {
      const replica = await openReplica(kind, size);
      let count = 0;
      const fillAndEmpty = async () => {
        const written: [string, RevisionId][] = [];
        let outcome = await replica.put(`${count++}`, value);
        for (; outcome.kind === 'written'; outcome = await replica.put(`${count++}`, value))
          written.push([outcome.id, outcome.revision]);
        for (const [id, revision] of written) await replica.remove(id, value, revision, way);
        await replica.restart();
        return { documents: written.length, advice: outcome.error.message };
      };
      const first = await fillAndEmpty();
      expect(first.advice).toContain('Delete documents');
      let last = await fillAndEmpty();
      expect(last.documents).toBeGreaterThan(first.documents / 3);
      while (last.documents > 0 && count < 1_000) last = await fillAndEmpty();
      expect(last.advice).toMatch(/deleted documents[^.]*\. The room .* comes back after 30 days/);
      // The rest is for the records of the replica itself, such as its Merkle tree.
      expect(await replica.storedBytes()).toBeLessThan((replica.database().keepsFieldVersions ? 32 : 4) * size + 5_000);
      await replica.database().retire();
    }
  });
});

const merging = { strategy: 'multi-leader', rule: 'merge' } as const;

test('a shopping list that gets and loses four items each day is never full', async () => {
  const { database, put, remove, time } = await openReplica(merging, 25_000);
  const items: [string, RevisionId][] = [];
  for (let count = 0; count < 300; count += 1) {
    const id = sha256Digest128(Buffer.from(`${count}`));
    const item = { name: 'Oat milk', amount: 2, addedBy: 'anna', isBought: false };
    const added = writtenRevisionOf(await put(id, item));
    items.push([id, writtenRevisionOf(await put(id, { ...item, isBought: true }, added))]);
    for (const [bought, revision] of items.splice(0, items.length - 10)) await remove(bought, {}, revision, 'edit');
    time.ms += dayMs / 4;
  }
  await database().retire();
});

test('tombstones that a bootstrap or a restore brings do not count, and neither do those of a wrong clock', async () => {
  const { counted, database, databases, time } = await openReplica(merging, 10_000);
  const countAfter = async (id: string) => {
    await database().insert([replicatedRevision(id, 1, ['a'], {}, true)]);
    return (await counted()).deleted;
  };
  databases().holdMergesWhile(() => true);
  expect(await countAfter('bootstrapped')).toBe(0);
  databases().holdMergesWhile(() => false);
  await database().setSecurity({ ...database().security(), tercet_restoring: true });
  expect(await countAfter('restored')).toBe(0);
  await database().setSecurity({ ...database().security(), tercet_restoring: false });
  time.ms += 365 * dayMs;
  const one = await countAfter('a');
  time.ms -= 365 * dayMs;
  await database().insert([replicatedRevision('b', 1, ['a'], { text: 'x'.repeat(1_000) }, true)]);
  expect([one > 0, (await counted()).deleted]).toEqual([true, expect.closeTo(one + 252, -1)]);
  await database().retire();
});
