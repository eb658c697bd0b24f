/** The law: replicas with a short history end with the live leaves that they would have with a whole one. */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  collectBatches,
  documentEdit,
  openTestDatabases,
  writeDocument,
  writtenRevisionOf,
} from '../../../../test/support/memory-database.ts';
import { TestClock } from '../../../../test/support/test-clock.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { addStemmedLeavesToPurges } from '../../../replication/cluster/outgrown-leaves.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { Database } from '../database.ts';
import { toRevisionWithHistory } from '../reading/full-revisions.ts';
import type { OutgrownLeaf } from './stemmed-revisions.ts';
import { stemmedRecordAgeMsMin } from './stemmed-sweep.ts';

const liveLeavesOf = (replica: Database) => replica.leaves('a').flatMap((leaf) => (leaf.deleted ? [] : leaf.revision));

async function openReplicas(revisionsLimit: number) {
  const clock = new TestClock();
  const replicas: Database[] = [];
  const peers = { areSilent: false };
  const fetchPeerLeaves = async () => (peers.areSilent ? undefined : new Map([['a', replicas.flatMap(liveLeavesOf)]]));
  for (const node of ['n1', 'n2', 'n3']) {
    const databases = await openTestDatabases(undefined, clock, undefined, node);
    databases.compactions.start({
      oldRevisionsBytesMax: 1e9,
      doAllLeadersLogContents: async () => true,
      fetchPeerLeaves,
    });
    replicas.push(await databases.create('busy'));
    await replicas.at(-1)!.setRevisionsLimit(revisionsLimit);
  }
  /** The model: the live revisions on which nobody has written. */
  const unreplaced = new Set<RevisionId>();
  let edits = 0;
  return {
    peers,
    replicas: replicas as [Database, Database, Database],
    unreplaced,
    async edit(replica: Database, times: number, deletes = false) {
      for (let left = times; left > 0; left--) {
        const [base] = liveLeavesOf(replica);
        const deleted = deletes && left === 1 && base !== undefined;
        const [outcome] = await replica.edit([documentEdit('a', { n: ++edits }, base, deleted)]);
        const revision = writtenRevisionOf(outcome);
        unreplaced.delete(base!);
        if (!deleted) unreplaced.add(revision);
      }
    },
    async compact(replica: Database, afterMs = stemmedRecordAgeMsMin) {
      clock.pass(afterMs);
      expect(await replica.compactor.compactFully()).toBe(true);
      const { keys, store } = replica.batchContext;
      return collectBatches(store.scan(keys.range(databaseKeyKinds.stemmed)));
    },
  };
}

/** Copies only the missing leaves, as the protocols do. */
async function copy(from: Database, to: Database): Promise<void> {
  const named = from.leaves('a').map(({ revision }) => revision);
  const missing =
    to.revisionsDifference(new Map([['a', named]]), { includesUnknownTombstones: true }).get('a')?.missing ?? [];
  const leaves = from.readOpenRevisions('a', missing, { path: true });
  await to.insert(
    leaves.flatMap((leaf) => (leaf.kind === 'found' ? toRevisionWithHistory(leaf.document, undefined) : [])),
    { isCopy: true },
  );
}

const at = fc.nat(2);
const step = fc.oneof(
  fc.record({ kind: fc.constant('edit'), at, times: fc.constantFrom(1, 2, 4, 5, 40), deletes: fc.boolean() }),
  fc.record({ kind: fc.constant('copy'), at, to: at }),
  fc.record({ kind: fc.constant('copy'), at, to: at }),
  fc.record({ kind: fc.constant('compact'), at }),
);

it('replicas end with exactly the revisions on which nobody has written', () =>
  fc.assert(
    fc.property(fc.constantFrom(2, 4, 35), fc.array(step, { maxLength: 25, size: 'max' }), async (limit, steps) => {
      const { compact, edit, replicas, unreplaced } = await openReplicas(limit);
      for (const each of steps) {
        const replica = replicas[each.at]!;
        if (each.kind === 'edit') await edit(replica, each.times, each.deletes);
        else if (each.kind === 'copy') await copy(replica, replicas[each.to]!);
        else await compact(replica);
      }
      for (let round = 0; round < 3; round++)
        for (const from of replicas) for (const to of replicas) await copy(from, to);
      for (const replica of replicas) expect(new Set(liveLeavesOf(replica))).toEqual(unreplaced);
    }),
    { numRuns: 100, seed: 1 },
  ));

it('a compaction keeps records while they are young, a node is silent, or a node has a leaf in them', async () => {
  const { compact, edit, peers, replicas } = await openReplicas(4);
  const [writer, behind] = replicas;
  await edit(writer, 1);
  await copy(writer, behind);
  await edit(writer, 90);
  expect(await compact(writer, 1_000)).toHaveLength(3);
  peers.areSilent = true;
  expect(await compact(writer)).toHaveLength(3);
  peers.areSilent = false;
  expect(await compact(writer)).toHaveLength(1);
  await copy(behind, writer);
  await copy(writer, behind);
  expect(await compact(writer)).toHaveLength(0);
});

it('a revision that returns after a purge stays beside a new history', async () => {
  const { edit, replicas } = await openReplicas(4);
  const [writer, backup] = replicas;
  await edit(writer, 1);
  await copy(writer, backup);
  await edit(writer, 10);
  await writer.purge(new Map([['a', liveLeavesOf(writer)]]));
  await edit(writer, 3);
  await copy(backup, writer);
  expect(liveLeavesOf(writer)).toContain(liveLeavesOf(backup)[0]);
});

it('a record has each revision once, although a sender with a longer history brings it again', async () => {
  const { compact, edit, replicas } = await openReplicas(4);
  const [sender, receiver] = replicas;
  await sender.setRevisionsLimit(100);
  for (let edits = 0; edits < 24; edits++) {
    await edit(sender, 1);
    await copy(sender, receiver);
  }
  expect((await compact(receiver, 0)).map(({ value }) => value.length)).toEqual([14 + 20 * 8]);
});

it('a revision that is written anew after a purge stays, in any order of copies', () =>
  fc.assert(
    fc.property(fc.array(fc.tuple(at, at), { maxLength: 8 }), async (copies) => {
      const { edit, replicas } = await openReplicas(4);
      const [writer, near, away] = replicas;
      const first = await writeDocument(writer, 'a', {});
      await copy(writer, away);
      for (let edits = 0; edits < 4; edits++) {
        await edit(writer, 3);
        await copy(writer, near);
      }
      await writer.purge(new Map([['a', liveLeavesOf(writer)]]));
      expect(await writeDocument(writer, 'a', {})).toBe(first);
      const pull = async (from: Database, to: Database) => {
        const findStemmed = async (leaves: readonly OutgrownLeaf[]) => leaves.filter((leaf) => from.hasStemmed(leaf));
        await to.insertPurges(await addStemmedLeavesToPurges(to, from.replicatedPurges(undefined).purges, findStemmed));
        await copy(from, to);
      };
      for (const [from, to] of copies) await pull(replicas[from]!, replicas[to]!);
      for (let round = 0; round < 3; round++)
        for (const from of replicas) for (const to of replicas) await pull(from, to);
      expect(replicas.map(liveLeavesOf)).toEqual([[first], [first], [first]]);
    }),
    { numRuns: 100, seed: 1 },
  ));
