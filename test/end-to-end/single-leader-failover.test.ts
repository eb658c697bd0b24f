/**
 * The leader of a real cluster is paused or cut off in the middle of a load, again and again: no acknowledged
 * write is lost, the history is linearizable, and who led before comes back as a follower. Wall clocks that jump by hours
 * change none of that. A multi-leader database keeps the same promises inside its region, also when its leader dies.
 *
 * A long run has each fault ten times, and a paused or cut leader is away for ten seconds.
 */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type CuttableCluster, startCuttableCluster } from './cuttable-network.ts';
import { openHarness, type TestNode } from './harness.ts';
import { awayMs, befall, checkRound, type Fault, kill, moreWrites, testLeaderFault } from './leader-faults.ts';
import { type SettableClocks, settableClocks } from './settable-clock.ts';
import { agreedLeader, ask, createDatabase, createLedger, regionViewOf, untilStatus } from './single-leader-cluster.ts';
import { startLoad } from './single-leader-load.ts';

const harness = openHarness();
let cluster: CuttableCluster;
let clocks: SettableClocks | undefined;

beforeAll(async () => {
  clocks = await settableClocks(await harness.temporaryDirectory());
  cluster = await startCuttableCluster(harness, 3, {
    environment: clocks?.environment ?? {},
    flags: ['--region', 'seoul'],
  });
  await createLedger(cluster.nodes);
}, 60_000);
afterAll(async () => {
  await harness.close();
  await cluster.close();
});

const pause: Fault = {
  name: 'pause',
  begin: ({ pid }) => void process.kill(pid, 'SIGSTOP'),
  end: ({ pid }) => void process.kill(pid, 'SIGCONT'),
  lastsMs: awayMs,
};

const cut: Fault = {
  name: 'network cut',
  begin: (leader) => cluster.isolate(leader),
  end: (leader) => cluster.heal(leader),
  lastsMs: awayMs,
};

for (const fault of [pause, cut]) testLeaderFault(fault, () => cluster.nodes);

test("a wall clock that jumps by hours under load, the leader's or a follower's, loses nothing", async (context) => {
  if (clocks === undefined) return context.skip('the clock of one process is set on Linux only');
  const { leader } = await agreedLeader(cluster.nodes);
  const follower = cluster.nodes.find((node) => node !== leader)!;
  const load = startLoad(cluster.nodes, 'clock');
  const jump = async (node: TestNode, hours: number) => {
    clocks?.set(node, hours);
    await moreWrites(load, `with the clock of ${node.name} off by ${hours} h`, 20);
  };
  try {
    await jump(leader, 5);
    await jump(leader, -5);
    clocks.set(leader, 0);
    await jump(follower, 7);
    // What it takes to the leader as a whole goes by a proof with a time: nobody's password is wrong.
    const now = (await agreedLeader(cluster.nodes)).leader;
    const asked = now === follower ? leader : follower;
    // Of so many at once, some find no open connection, and are refused in the handshake of a new one.
    const requests = Array.from({ length: 32 }, () => ask('POST', `${asked.url}/ledger/_bulk_docs`, { docs: [{}] }));
    for (const passedOn of await Promise.all(requests)) {
      expect([passedOn?.status, passedOn?.headers.get('tercet-write')]).toEqual([503, 'did_not_happen']);
      expect(passedOn?.json.reason).toContain('The clocks of the two nodes differ');
    }
    await jump(follower, -7);
    clocks.set(follower, 0);
    await untilStatus(201, 'POST', `${follower.url}/ledger/_bulk_docs`, { docs: [{}] });
  } finally {
    for (const node of cluster.nodes) clocks.set(node, 0);
    await load.stop();
  }
  await checkRound(cluster.nodes, load);
}, 60_000);

describe('a leader of a region of three nodes, for its multi-leader databases', () => {
  beforeAll(async () => {
    await untilStatus(200, 'DELETE', `${cluster.nodes[0]!.url}/ledger`);
    await createDatabase(cluster.nodes, 'ledger', 'strategy=multi-leader');
  });

  test.each([kill, cut])(
    '$name: nothing acknowledged is lost, and the history is linearizable',
    async (fault) => {
      const before = await agreedLeader(cluster.nodes, regionViewOf);
      const load = startLoad(cluster.nodes, `region-${fault.name.replaceAll(' ', '')}`);
      await befall(cluster.nodes, fault, before, load, regionViewOf).finally(() => load.stop());
      await checkRound(cluster.nodes, load);
    },
    60_000 + 2 * awayMs,
  );
});
