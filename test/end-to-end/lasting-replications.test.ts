/** Replications that processes of 0.3.0 have stored run through a rolling upgrade, and then outlive a `kill -9` of their node. */

import { afterAll, expect, test, vi } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { builtMain, releasedMain } from './build.ts';
import { openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createLedger, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

const soon = (check: () => Promise<void>) => vi.waitFor(check, { timeout: 60_000, interval: 100 });

interface Task {
  readonly doc_id: string | null;
  readonly node: string;
  readonly target: string;
  readonly revisions_checked: number;
  readonly source_seq: string;
  readonly checkpointed_source_seq: string;
}

async function tasksAt({ url }: TestNode): Promise<readonly Task[]> {
  const { json } = await untilStatus(200, 'GET', `${url}/_active_tasks`);
  return (json as unknown as readonly Task[]).filter(({ doc_id }) => doc_id);
}

test('stored replications run once each through an upgrade, and go on from their checkpoints after a kill', async (context) => {
  // The last release in which each node stores its own replications.
  const released = releasedMain('0.3.0');
  if (released === undefined)
    return context.skip('git has no history back to that release here: "git fetch --unshallow" brings it');
  const present = builtMain();
  const upgraded = new Set<string>();
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const [outside, ...nodes] = await Promise.all([
    harness.startNode({ name: 'outside' }),
    ...Object.keys(peers).map((name, at) => {
      const main = () => (upgraded.has(name) ? present : released);
      return harness.startNode({ name, port: ports[at]!, peers, main });
    }),
  ]);
  const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode];
  await createLedger(nodes);
  const stored = [
    [n1, 'east'],
    [n2, 'east'],
    [n3, 'west'],
  ] as const;
  const targets = ['east', 'west'].map((name) => `${outside.url}/${name}/`);
  for (const target of targets) await untilStatus(201, 'PUT', target);
  for (const [{ url }, name] of stored) {
    const request = {
      source: 'ledger',
      target: `${outside.url}/${name}`,
      continuous: true,
      checkpoint_interval: 100,
    };
    await untilStatus(201, 'PUT', `${url}/_replicator/copy`, request);
  }
  const expectCopied = async (id: string, { url }: TestNode) => {
    await waitUntil(`${id} is written`, async () =>
      [201, 409].includes((await ask('PUT', `${url}/ledger/${id}`, {}))?.status ?? 0),
    );
    for (const target of targets) await untilStatus(200, 'GET', `${target}${id}`);
  };
  const upgrade = async (node: TestNode) => {
    await node.kill();
    upgraded.add(node.name);
    await node.start();
    await expectCopied(`after-${node.name}`, node);
  };
  await expectCopied('before', n1);
  await upgrade(n1);
  await upgrade(n2);
  for (const [node, name] of stored)
    await soon(async () =>
      expect(await tasksAt(node)).toMatchObject([{ node: node.name, target: `${outside.url}/${name}/` }]),
    );

  await upgrade(n3);
  const expectOnceAmong = (living: readonly TestNode[]) =>
    soon(async () => {
      const { leader } = await agreedLeader(living);
      for (const node of living) {
        const tasks = await tasksAt(node);
        expect(tasks.map(({ node, target }) => `${node} ${target}`).toSorted()).toEqual(
          targets.map((target) => `${leader.name} ${target}`),
        );
        for (const task of tasks) expect(task.checkpointed_source_seq).toBe(task.source_seq);
        expect((await ask('GET', `${node.url}/_all_dbs`))?.json).toEqual(['_replicator', '_users', 'ledger']);
        expect((await ask('GET', `${node.url}/_replicator`))?.json.doc_count).toBe(2);
      }
    });
  await expectOnceAmong(nodes);
  await expectCopied('moved', n1);
  await expectOnceAmong(nodes);

  const { leader } = await agreedLeader(nodes);
  const living = nodes.filter((node) => node !== leader);
  await leader.kill();
  await expectCopied('after-the-kill', living[0]!);
  await expectOnceAmong(living);
  for (const task of await tasksAt(living[0]!)) expect(task.revisions_checked).toBeLessThanOrEqual(1);
  await leader.start();
  await expectOnceAmong(nodes);
}, 240_000);
