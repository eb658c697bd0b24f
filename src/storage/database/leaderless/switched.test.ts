import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { anyRandomWrites, applyRandomWrite, openReplicaStreamNode } from '../../../../test/support/live-copy-nodes.ts';
import {
  collectBatches,
  collectChanges,
  leaderlessTestConfig,
  replicatedRevision,
  writeDocument,
} from '../../../../test/support/memory-database.ts';
import {
  documentMerkleHash,
  hashDocumentId,
  MerkleSumArray,
  merkleBucketOf,
} from '../../../core/leaderless/merkle-buckets.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { toRaftLoggedRevisions } from '../../../replication/log/writes/logged-revision.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { Database } from '../database.ts';
import type { Databases } from '../databases.ts';
import type { DatabaseReplicationConfig } from '../model.ts';
import { applyReplicatedRevision } from '../writing/apply-writes.ts';

const multiLeader: DatabaseReplicationConfig = { strategy: 'multi-leader', reference: 2, identity: 'ba5' };

async function switchTo(databases: Databases, replication: DatabaseReplicationConfig): Promise<Database> {
  const { incarnation, name } = databases.get('notes');
  const placed = [{ name, incarnation, replication, number: databases.numberOf(name) }];
  await databases.exchange({ placed, dropped: [] }, async (operations) => {
    await databases.store.commit(operations);
    return true;
  });
  return databases.get(name);
}

/** The root and the ids that the tree must have, from the documents and graves alone. */
async function expectTrueTree(database: Database): Promise<void> {
  const { keys, store } = database.batchContext;
  const { tree } = database.leaderless!;
  const root = new MerkleSumArray(1);
  for (const { id, revisions } of (await collectChanges(database.changes({ since: '0', style: 'all_docs' }))).rows) {
    root.add(0, documentMerkleHash(hashDocumentId(id, sha256Digest128), revisions, sha256Digest128));
    expect(await tree.entries(merkleBucketOf(hashDocumentId(id, sha256Digest128)))).toContainEqual(
      expect.objectContaining({ id }),
    );
  }
  const graves = ['a', 'b', 'c', 'm', 'z'].flatMap((id) => {
    const leaves = database.leaderless!.grave(id)?.leaves.map(({ revision }) => revision);
    return leaves === undefined ? [] : documentMerkleHash(hashDocumentId(id, sha256Digest128), leaves, sha256Digest128);
  });
  for (const grave of graves) root.add(0, grave);
  expect(await collectBatches(store.scan(keys.range(databaseKeyKinds.grave)))).toHaveLength(graves.length);
  expect(database.leaderless!.counts().graves).toBe(graves.length);
  expect(tree.sums(0, [0])).toEqual([root.hex(0)]);
}

describe('a database that becomes leaderless', () => {
  it('gets the Merkle tree of its documents and graves while it is written, however often it has switched', async () => {
    const strategies = fc.constantFrom('leaderless', 'multi-leader');
    await fc.assert(
      fc.property(strategies, fc.array(anyRandomWrites(), { minLength: 2, maxLength: 4 }), async (first, times) => {
        const { databases } = await openReplicaStreamNode(first);
        for (const writes of times) {
          const database = databases.get('notes');
          for (const each of writes) await applyRandomWrite(database, each);
          if (database.leaderless !== undefined) {
            await database.repairer.countMissing();
            expect(database.leaderless.isTreeStale).toBe(false);
            await expectTrueTree(database);
          }
          await switchTo(databases, database.leaderless === undefined ? leaderlessTestConfig() : multiLeader);
        }
        await databases.close();
      }),
      { numRuns: 20 },
    );
  });

  it('builds the tree by itself, and takes no grave before', async () => {
    const { database, databases } = await openReplicaStreamNode('multi-leader');
    await writeDocument(database, 'a', {});
    const switched = await switchTo(databases, leaderlessTestConfig());
    await expect(switched.leaderless!.bury([])).rejects.toThrow('still being built');
    await vi.waitUntil(() => !switched.leaderless!.isTreeStale, { timeout: 20_000 });
    await expectTrueTree(switched);
  });
});

describe('a grave in a database that is no longer leaderless', () => {
  const [first, dead, other] = ['1', '2', '3'].map((digit) => digit.repeat(32)) as [string, string, string];
  const old = replicatedRevision('a', 1, [first], { v: 1 });

  async function buried(): Promise<Database> {
    const { database, databases } = await openReplicaStreamNode('leaderless');
    await database.insert([old, replicatedRevision('a', 2, [dead, first], {}, true)]);
    await applyRandomWrite(database, { kind: 'forget', id: 'a', value: 0 });
    return switchTo(databases, multiLeader);
  }

  const feedOf = async (database: Database) =>
    (await collectChanges(database.changes({ since: '0', style: 'all_docs' }))).rows.map(({ revisions }) => revisions);

  it('keeps an old revision dead, and shows its bringer the deletion', async () => {
    const database = await buried();
    expect(await feedOf(database)).toEqual([]);
    expect(await database.insert([old])).toEqual([]);
    expect(database.documentCount()).toBe(0);
    expect(await feedOf(database)).toEqual([[`2-${dead}`]]);
  });

  it('does the same on a replica that applies the entry of a log', async () => {
    const [leader, follower] = [await buried(), await buried()];
    const logged = leader.preview((batch) => {
      applyReplicatedRevision(batch, old, leader.applySettings());
      return toRaftLoggedRevisions(batch, 'a', old.revision, old.path, false);
    });
    await follower.insert(logged.map((revision) => ({ ...revision, attachments: [] })));
    expect(await feedOf(follower)).toEqual([[`2-${dead}`]]);
  });

  it('lets an edit that did not know of the deletion stand beside the tombstone', async () => {
    const database = await buried();
    await database.insert([replicatedRevision('a', 2, [other, first], { v: 2 })]);
    expect(await feedOf(database)).toEqual([[`2-${other}`, `2-${dead}`]]);
  });

  it('lets a new document continue the tombstone', async () => {
    const database = await buried();
    const revision = await writeDocument(database, 'a', { v: 3 });
    await database.insert([old]);
    expect(revision).toMatch(/^3-/);
    expect(await feedOf(database)).toEqual([[revision]]);
  });
});
