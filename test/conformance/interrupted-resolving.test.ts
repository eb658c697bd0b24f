/** A conflict that a rule can resolve does not wait for the next write, whatever has kept the node from resolving it. */

import { afterEach, expect, it, vi } from 'vitest';
import { Databases, type RouteWrites } from '../../src/database/databases.ts';
import { LoggedWrites } from '../../src/log/writes/logged-writes.ts';
import { digest128 } from '../../src/runtime/digest.ts';
import { systemRandom } from '../../src/runtime/system-random.ts';
import { DatabaseKeys } from '../../src/store/keys.ts';
import { createMemoryStore } from '../../src/store/memory-store.ts';
import { arrival } from '../support/memory-database.ts';
import { until } from '../support/peer-nodes.ts';
import { closeClusterNodes, leaderAmong, startClusterNode } from '../support/single-leader-nodes.ts';
import { TestClock } from '../support/test-clock.ts';

afterEach(async () => {
  vi.restoreAllMocks();
  await closeClusterNodes();
});

const retryMs = 10_000;

function sidesOf(id: string) {
  return ['a', 'b'].map((digit, ms) => ({
    ...arrival(id, 1, [digit.repeat(32)], { digit }),
    stamp: { ms, counter: 0, node: 'n9' },
  }));
}

/** A multi-leader database with these documents in conflict, and no rule yet. */
async function openNotes(ids: readonly string[], routeWrites?: RouteWrites) {
  const [store, clock] = [createMemoryStore(), new TestClock()];
  const failures = new Set<string>();
  const databases = await new Databases({
    ...{ store, clock, digest: digest128, random: systemRandom, node: 'n1' },
    onBackgroundFailure: (work) => failures.add(work),
  }).open(routeWrites);
  const notes = await databases.create('notes', {
    incarnation: 'f00',
    replication: { strategy: 'multi-leader' },
  });
  await notes.insert(ids.flatMap(sidesOf));
  return { clock, failures, keys: new DatabaseKeys(databases.numberOf('notes')), notes, store };
}

it('resolves the conflicts of a single-leader database that a new leader finds', async () => {
  const names = ['n1', 'n2', 'n3'];
  const nodes = await Promise.all(names.map((name) => startClusterNode(name, names)));
  const first = await leaderAmong(nodes);
  const others = nodes.filter((node) => node !== first);
  await first.cluster.createDatabase('ledger', {
    strategy: 'single-leader',
    ack: { policy: 'semi-sync', followers: 'majority', onTimeout: 'block', timeoutMs: 5_000 },
  });
  const ledger = first.databases.get('ledger');
  await ledger.setResolver('last-write-wins');
  const conflicts = () => others.map(({ databases }) => databases.get('ledger').openConflicts());
  // The first leader stops before it has resolved anything.
  const stalled = vi.spyOn(LoggedWrites.prototype, 'rework').mockResolvedValue();
  await ledger.insert(sidesOf('sum'));
  await until(() => expect([ledger.openConflicts(), ...conflicts()]).toEqual([1, 1, 1]));
  await ledger.conflictsSettled();
  stalled.mockRestore();
  await first.close();
  await until(() => expect(conflicts()).toEqual([0, 0]));
});

it('resolves the other conflicts while the disk has lost a side of one, and that one after its repair', async () => {
  const { clock, failures, keys, notes, store } = await openNotes(['damaged', 'sound']);
  const key = keys.body('damaged', sidesOf('damaged')[0]!.revision);
  const value = store.get(key)!;
  store.spoil(key);
  await notes.setResolver('last-write-wins');
  await notes.conflictsSettled();
  expect((await notes.conflicts({ limit: 9 })).rows).toMatchObject([{ id: 'damaged' }]);
  expect([...failures]).toEqual(['resolving the conflict of "damaged" of notes']);
  await store.commit([{ kind: 'put', key, value }]);
  clock.jump(retryMs);
  await notes.conflictsSettled();
  expect(notes.openConflicts()).toBe(0);
});

it('merges a conflict that had to wait for the write of a design document which was then refused', async () => {
  let isDesignLocked = true;
  const { clock, notes } = await openNotes([], (database, _, local) =>
    Object.assign(local, {
      // A log does this while it checks the write of a design document.
      rework: (_id, work) =>
        database.submit((turn) => {
          if (isDesignLocked) turn.expectOtherFunctions();
          work(turn);
        }),
    } satisfies Partial<typeof local>),
  );
  const [root, left, right] = ['0', 'a', 'b'].map((digit) => digit.repeat(32)) as [string, string, string];
  await notes.insert([
    arrival('plan', 1, [root]),
    arrival('plan', 2, [left, root], { left: 1 }),
    arrival('plan', 2, [right, root], { right: 1 }),
  ]);
  await notes.setResolver('merge');
  await notes.conflictsSettled();
  expect(notes.openConflicts()).toBe(1);
  isDesignLocked = false;
  clock.jump(retryMs);
  await notes.conflictsSettled();
  expect(notes.openConflicts()).toBe(0);
});
