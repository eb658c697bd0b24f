/** `kill -9` of the leader of three real nodes, in the middle of a load. */

import { afterAll, beforeAll } from 'vitest';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';
import { kill, testLeaderFault } from '../end-to-end/leader-faults.ts';
import { createLedger } from '../end-to-end/single-leader-cluster.ts';

const harness = openHarness();
let nodes: readonly TestNode[];

beforeAll(async () => {
  nodes = await harness.startCluster(3, { flags: ['--region', 'seoul'] });
  await createLedger(nodes);
}, 60_000);
afterAll(() => harness.close());

testLeaderFault(kill, () => nodes);
