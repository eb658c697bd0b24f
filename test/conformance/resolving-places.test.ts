/** The law of the policy for conflicts: a rule makes the same revisions in the write and in the background. */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { DatabaseReplicationConfig, ReplicatedRevision } from '../../src/storage/database/model.ts';
import { leaderlessTestConfig, openTestDatabases, replicatedRevision } from '../support/memory-database.ts';
import { TestClock } from '../support/test-clock.ts';

const root = '0'.repeat(32);
const fields = fc.record({ a: fc.nat(2), b: fc.nat(2), c: fc.nat(2) }, { requiredKeys: [] });
const sides = fc.array(fc.record({ fields, ms: fc.nat(3), isDeletion: fc.boolean() }), {
  minLength: 2,
  maxLength: 5,
});

/** A replica that bootstraps merges nothing in its writes, and finds the conflict on its list afterwards. */
async function leavesAfter(
  replication: DatabaseReplicationConfig,
  revisions: readonly ReplicatedRevision[],
  isHeld: boolean,
) {
  const clock = new TestClock();
  const databases = await openTestDatabases(undefined, clock);
  let isBootstrapping = isHeld;
  databases.holdMergesWhile(() => isBootstrapping);
  const database = await databases.create('plans', { incarnation: 'f00', replication });
  if (replication.settings === undefined) await database.setResolver('merge');
  await database.insert(revisions);
  isBootstrapping = false;
  databases.resolveConflicts();
  // A leaderless replica first waits for further sides.
  clock.jump(1_000);
  await database.whenConflictsResolved();
  const { history } = database.readSynced('plan');
  await databases.close();
  return history;
}

it.each<DatabaseReplicationConfig>([{ strategy: 'multi-leader' }, leaderlessTestConfig('merge')])(
  'merges the sides of a $strategy document alike in the write and in the background',
  async (replication) => {
    await fc.assert(
      fc.property(sides, async (drawn) => {
        const origin = { a: 0, b: 0, c: 0 };
        const revisions = drawn.map(({ fields, isDeletion, ms }, at) => ({
          ...replicatedRevision(
            'plan',
            2,
            [`${at + 1}`.repeat(32), root],
            { ...origin, ...fields },
            isDeletion && at > 1,
          ),
          stamp: { ms, counter: 0, node: 'n9' },
        }));
        const all = [replicatedRevision('plan', 1, [root], origin), ...revisions];
        expect(await leavesAfter(replication, all, true)).toBe(await leavesAfter(replication, all, false));
      }),
      { numRuns: 40 },
    );
  },
);
