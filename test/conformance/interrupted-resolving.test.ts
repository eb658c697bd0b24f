/** A conflict that a rule can resolve does not wait for the next write, whatever has kept the node from resolving it. */

import { afterEach, expect, it, vi } from 'vitest';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { RaftDatabaseWritePath } from '../../src/replication/log/writes/raft-log-write-path.ts';
import { Databases, type WritePathFactory } from '../../src/storage/database/databases.ts';
import { DatabaseKeyBuilder } from '../../src/storage/store/keys.ts';
import { createMemoryStore } from '../../src/storage/store/memory-store.ts';
import { replicatedRevision } from '../support/memory-database.ts';
import { retryUntilPassing } from '../support/peer-nodes.ts';
import { closeClusterNodes, startClusterNode, waitForLeaderAmong } from '../support/single-leader-nodes.ts';
import { TestClock } from '../support/test-clock.ts';

afterEach(async () => {
  vi.restoreAllMocks();
  await closeClusterNodes();
});

const retryMs = 10_000;

function sidesOf(id: string) {
  return ['a', 'b'].map((digit, ms) => ({
    ...replicatedRevision(id, 1, [digit.repeat(32)], { digit }),
    stamp: { ms, counter: 0, node: 'n9' },
  }));
}

/** A multi-leader database with these documents in conflict, and no rule yet. */
async function openNotes(ids: readonly string[], routeWrites?: WritePathFactory) {
  const [store, clock] = [createMemoryStore(), new TestClock()];
  const failures = new Set<string>();
  const databases = await new Databases({
    ...{ store, clock, digest: sha256Digest128, random: systemRandom, node: 'n1' },
    onBackgroundFailure: (work) => failures.add(work),
  }).open(routeWrites);
  const notes = await databases.create('notes', {
    incarnation: 'f00',
    replication: { strategy: 'multi-leader' },
  });
  await notes.insert(ids.flatMap(sidesOf));
  return { clock, failures, keys: new DatabaseKeyBuilder(databases.numberOf('notes')), notes, store };
}

it('resolves the conflicts of a single-leader database that a new leader finds', async () => {
  const names = ['n1', 'n2', 'n3'];
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names)));
  const first = await waitForLeaderAmong(nodes);
  const others = nodes.filter((node) => node !== first);
  await first.cluster.createDatabase('ledger', {
    strategy: 'single-leader',
    ack: { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 5_000 },
  });
  const ledger = first.databases.get('ledger');
  await ledger.setResolver('last-write-wins');
  const conflicts = () => others.map(({ databases }) => databases.get('ledger').openConflicts());
  // The first leader stops before it has resolved anything.
  const stalled = vi.spyOn(RaftDatabaseWritePath.prototype, 'rework').mockResolvedValue();
  await ledger.insert(sidesOf('sum'));
  await retryUntilPassing(() => expect([ledger.openConflicts(), ...conflicts()]).toEqual([1, 1, 1]));
  await ledger.whenConflictsResolved();
  stalled.mockRestore();
  await first.close();
  await retryUntilPassing(() => expect(conflicts()).toEqual([0, 0]));
});

it('resolves the other conflicts while the disk has lost a side of one, and that one after its repair', async () => {
  const { clock, failures, keys, notes, store } = await openNotes(['damaged', 'sound']);
  const key = keys.body('damaged', sidesOf('damaged')[0]!.revision);
  const value = store.get(key)!;
  store.corrupt(key);
  await notes.setResolver('last-write-wins');
  await notes.whenConflictsResolved();
  expect((await notes.conflicts({ limit: 9 })).rows).toMatchObject([{ id: 'damaged' }]);
  expect([...failures]).toEqual(['resolving the conflict of "damaged" of notes']);
  await store.commit([{ kind: 'put', key, value }]);
  clock.jump(retryMs);
  await notes.whenConflictsResolved();
  expect(notes.openConflicts()).toBe(0);
});

it('merges a conflict that had to wait for the write of a design document which was then refused', async () => {
  let isDesignLocked = true;
  const { clock, notes } = await openNotes([], (database, _, local) =>
    Object.assign(local, {
      // A log does this while it checks the write of a design document.
      rework: (_id, work) =>
        database.submit((batch) => {
          if (isDesignLocked) batch.expectValidationChange();
          work(batch);
        }),
    } satisfies Partial<typeof local>),
  );
  const [root, left, right] = ['0', 'a', 'b'].map((digit) => digit.repeat(32)) as [string, string, string];
  await notes.insert([
    replicatedRevision('plan', 1, [root]),
    replicatedRevision('plan', 2, [left, root], { left: 1 }),
    replicatedRevision('plan', 2, [right, root], { right: 1 }),
  ]);
  await notes.setResolver('merge');
  await notes.whenConflictsResolved();
  expect(notes.openConflicts()).toBe(1);
  isDesignLocked = false;
  clock.jump(retryMs);
  await notes.whenConflictsResolved();
  expect(notes.openConflicts()).toBe(0);
});
