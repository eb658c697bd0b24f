/** Devices and clients of two releases edit one document, each at a node of its own release and at one of the other. */

import { pathToFileURL } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../ports.ts';
import { waitUntil } from '../waiting.ts';
import { builtMain, releasedLibrary, releasedMain } from './build.ts';
import { hasUsedBatches, openEditingGroup } from './editing-group.ts';
import { openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createDatabase } from './single-leader-cluster.ts';

/** The last release without batches and deltas. */
const release = '0.4.0';
const harness = openHarness();
afterAll(() => harness.close());

async function startMixedCluster(released: string) {
  const ports = await freePorts(2);
  const peers = { n1: `http://127.0.0.1:${ports[0]}`, n2: `http://127.0.0.1:${ports[1]}` };
  const [present, earlier] = await Promise.all([
    harness.startNode({ name: 'n1', port: ports[0]!, peers, main: builtMain }),
    harness.startNode({ name: 'n2', port: ports[1]!, peers, main: () => released }),
  ]);
  const load = (name: 'client' | 'device') => import(pathToFileURL(releasedLibrary(release, name)!).href);
  return { present, earlier, libraries: { ...(await load('client')), ...(await load('device')) } };
}

let starting: ReturnType<typeof startMixedCluster> | undefined;

// A follower passes a push on to its leader, which may not know deltas.
test.for([
  ['single-leader', 'present'],
  ['single-leader', 'earlier'],
  ['multi-leader', 'earlier'],
  ['leaderless', 'earlier'],
] as const)(
  'edits in a %s database reach everybody, with a leader of the %s release',
  { timeout: 120_000 },
  async ([strategy, leading], context) => {
    const released = releasedMain(release);
    if (released === undefined)
      return context.skip('git has no history back to that release here: "git fetch --unshallow" brings it');
    starting ??= startMixedCluster(released);
    const cluster = await starting;
    const { earlier, libraries, present } = cluster;
    const nodes: TestNode[] = [present, earlier];
    await waitUntil(`the ${leading} release leads`, async () => {
      const { leader } = await agreedLeader(nodes);
      if (leader !== cluster[leading]) await ask('POST', `${leader.url}/_cluster/transfer`, {});
      return leader === cluster[leading];
    });
    const name = `${strategy}-${leading}`;
    await createDatabase(nodes, name, `strategy=${strategy}`);
    const { takeTurns, traffic } = await openEditingGroup(
      name,
      nodes.flatMap(({ url }) => [{ url }, { url, libraries }]),
    );
    const [bothPresent, ...others] = traffic;
    const forwardsToEarlier = strategy === 'single-leader' && leading === 'earlier';
    await takeTurns();
    await waitUntil('the present device takes batches at the present node', async () => {
      await takeTurns();
      return forwardsToEarlier ? bothPresent!.device.applied.size > 0 : hasUsedBatches(bothPresent!);
    });
    for (const { device } of others) expect([device.applied.size, device.pushedDeltas]).toEqual([0, 0]);
  },
);
