/** A node starts again on another port, and the others were told the old one by --peers. */

import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness } from './harness.ts';
import { agreedLeader, createLedger, untilStatus, viewOf } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

test('both nodes of a cluster have a leader again, and log what to correct', async () => {
  const nodes = await harness.startCluster(2);
  await createLedger(nodes);
  const [stays, moves] = nodes as [(typeof nodes)[0], (typeof nodes)[0]];
  await moves.stop();
  const [port] = await freePorts(1);
  // Without --peers: who the members are is in its log.
  const moved = await harness.startNode({
    name: moves.name,
    port: port!,
    dataDirectory: moves.dataDirectory,
  });
  await agreedLeader([stays, moved]);
  for (const { name, url } of [stays, moved]) await untilStatus(201, 'PUT', `${url}/ledger/from-${name}`, {});
  expect(stays.output()).toContain('a peer is at another address now');
  await waitUntil('all know the new address', async () => {
    const views = await Promise.all([stays, moved].map(viewOf));
    return views.every((view) => JSON.stringify(view?.nodes).includes(moved.url));
  });
}, 90_000);
