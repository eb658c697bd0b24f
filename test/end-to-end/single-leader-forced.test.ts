/** A leader that was forced where the majority was lost, and what becomes of the others when they return. */

import { afterEach, expect, test } from 'vitest';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createLedger, untilStatus, viewOf } from './single-leader-cluster.ts';

const harness = openHarness();
afterEach(() => harness.close());

async function force(node: TestNode): Promise<void> {
  const forced = harness.run(['promote', node.name, '--force', '--url', node.url]);
  expect(await forced.exited, forced.output()).toBe(0);
}

function untilVoters(nodes: readonly TestNode[]): Promise<unknown> {
  return waitUntil('all of them are voters of one group', async () => {
    const views = await Promise.all(nodes.map(viewOf));
    const kinds = views.map((view) => view?.nodes.map(({ kind }) => kind).join());
    return kinds.every((each) => each === nodes.map(() => 'voter').join());
  });
}

async function addVoter(name: string, first: TestNode): Promise<TestNode> {
  const node = await harness.startNode({ name, flags: ['--join', first.url] });
  await waitUntil(`${name} is a learner`, async () => {
    const added = await ask('POST', `${first.url}/_cluster/nodes`, { name, url: node.url });
    // 409: it is one already, and the answer that said so was late.
    return added?.status === 201 || added?.status === 409;
  });
  await waitUntil(`${name} is a voter`, async () => {
    const promoted = await ask('POST', `${first.url}/_cluster/nodes/${name}/promote`, {});
    return promoted?.status === 200 || promoted?.status === 409;
  });
  return node;
}

test('in a cluster that grew, the lost majority finds the forced leader when it returns, also after a restart of that', async () => {
  const n1 = await harness.startNode({ name: 'n1' });
  await createLedger([n1]);
  const n2 = await addVoter('n2', n1);
  const n3 = await addVoter('n3', n1);
  const nodes = [n1, n2, n3];
  await untilVoters(nodes);
  await n1.kill();
  await n3.kill();
  await force(n2);
  await untilStatus(201, 'PUT', `${n2.url}/ledger/alone`, {});
  await n2.kill();
  await n2.start();
  // A majority of what they know, they could elect one of them.
  await Promise.all([n1.start(), n3.start()]);
  await untilVoters(nodes);
  await agreedLeader(nodes);
  for (const { url } of nodes) await untilStatus(200, 'GET', `${url}/ledger/alone`);
}, 120_000);

test('two nodes that were both forced while the other was away become one group when both are there', async () => {
  const nodes = await harness.startCluster(2);
  const [n1, n2] = nodes as [TestNode, TestNode];
  await createLedger(nodes);
  await Promise.all([n1.kill(), n2.kill()]);
  for (const node of nodes) {
    await node.start();
    await force(node);
    await untilStatus(201, 'PUT', `${node.url}/ledger/by-${node.name}`, {});
    await node.kill();
  }
  await Promise.all([n1.start(), n2.start()]);
  await untilVoters(nodes);
  await agreedLeader(nodes);
  // What the side that gave way had acknowledged comes back.
  for (const { url } of nodes) {
    for (const id of ['by-n1', 'by-n2']) await untilStatus(200, 'GET', `${url}/ledger/${id}`);
  }
}, 120_000);
