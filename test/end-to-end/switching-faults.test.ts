/**
 * Three processes switch a database while clients write at each of them. A node or the leader is killed or cut off while the
 * nodes copy, while the database is closed, or the moment that it has heard of `succeed`.
 *
 * The law: the others go on taking writes, the switch succeeds once the node is back, and every node then has each acknowledged
 * write exactly once. A long run tries every fault in every direction.
 */

import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { isLong } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { type CuttableCluster, startCuttableCluster } from './cuttable-network.ts';
import { openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

const pauseMs = 30;
const recoveryMsMax = 60_000;

const harness = openHarness();
let cluster: CuttableCluster;
beforeAll(async () => {
  cluster = await startCuttableCluster(harness, 3);
}, 60_000);
afterAll(async () => {
  await harness.close();
  await cluster.close();
});

const faults = [
  ['kills', 'copying'],
  ['kills', 'closed'],
  ['kills', 'succeeded'],
  ['cuts off', 'closed'],
] as const;
const everyCase = replicationStrategyNames.flatMap((from) =>
  replicationStrategyNames
    .filter((to) => to !== from)
    .flatMap((to) =>
      faults.flatMap(([fault, state]) =>
        ['leader', 'follower'].map((victim) => [from, to, fault, victim, state] as const),
      ),
    ),
);
const sample = ['multi-leader single-leader kills leader closed', 'leaderless multi-leader kills follower succeeded'];
const cases = everyCase.filter((each) => isLong || sample.includes(each.join(' ')));

/** The node chooses the ids, so a write that is made twice leaves its text in two documents. */
function startWriter(node: TestNode, name: string) {
  const acknowledged: string[] = [];
  let isStopped = false;
  const running = (async () => {
    for (let number = 0; !isStopped; number += 1) {
      const text = `${node.name} ${number}`;
      if ((await ask('POST', `${node.url}/${name}`, { text }))?.status === 201) acknowledged.push(text);
      await sleep(pauseMs);
    }
  })();
  return {
    node,
    acknowledged,
    goesOn() {
      const goal = acknowledged.length + 3;
      return waitUntil(`${node.name} takes writes`, () => acknowledged.length >= goal, recoveryMsMax);
    },
    stop() {
      isStopped = true;
      return running;
    },
  };
}

/** A write whose body never ends keeps the database closed for a quarter of a second, which is long enough to aim at. */
function slowWrite({ url }: TestNode, name: string): () => void {
  const writing = request(`${url}/${name}/_bulk_docs`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
  });
  // The node refuses this write or dies, and either is fine.
  writing.on('error', () => undefined).write('{"docs":[');
  return () => writing.destroy();
}

async function stateAt({ url }: TestNode, name: string): Promise<string | undefined> {
  const tasks = (await untilStatus(200, 'GET', `${url}/_active_tasks`)).json as unknown as Record<string, string>[];
  return tasks.find(({ database, type }) => type === 'switch' && database === name)?.state;
}

/** Asks without a pause. A busy machine may let the state pass unseen, and the fault then meets a later one. */
async function untilState(node: TestNode, name: string, wanted: string): Promise<void> {
  await untilStatus(200, 'GET', `${node.url}/${name}/_replication`);
  for (let state = await stateAt(node, name); state !== undefined && state !== wanted;)
    state = await stateAt(node, name);
}

async function textsAt({ url }: TestNode, name: string): Promise<readonly string[]> {
  const { json } = await untilStatus(200, 'GET', `${url}/${name}/_changes?include_docs=true&consistency=eventual`);
  return (json.results as { doc: { text: string } }[]).map(({ doc }) => doc.text).sort();
}

test.for(cases)(
  'a switch from %s to %s outlives a fault that %s the %s in the state %s',
  { timeout: 180_000 },
  async ([from, to, fault, role, state], { onTestFinished }) => {
    const { nodes } = cluster;
    const name = [from, to, fault, role, state].join('-').replace(' ', '-');
    await createDatabase(nodes, name, `strategy=${from}`);
    const writers = nodes.map((node) => startWriter(node, name));
    onTestFinished(async () => void (await Promise.all(writers.map(({ stop }) => stop()))));
    await Promise.all(writers.map(({ goesOn }) => goesOn()));
    const { leader } = await agreedLeader(nodes);
    const victim = role === 'leader' ? leader : nodes.find((node) => node !== leader)!;

    if (state === 'closed') onTestFinished(slowWrite(leader, name));
    const { id } = (await untilStatus(202, 'PUT', `${leader.url}/${name}/_replication`, { strategy: to })).json;
    await untilState(victim, name, state);
    if (fault === 'kills') await victim.kill();
    else cluster.isolate(victim);
    const others = writers.filter(({ node }) => node !== victim);
    await agreedLeader(others.map(({ node }) => node));
    await Promise.all(others.map(({ goesOn }) => goesOn()));
    if (fault === 'kills') await victim.start();
    else cluster.heal(victim);

    for (const { url } of nodes) {
      const shown = async () => (await ask('GET', `${url}/${name}/_replication`))?.json;
      const ended = { strategy: to, last_switch: { id, outcome: 'succeeded' } };
      await expect.poll(shown, { timeout: recoveryMsMax, interval: 100 }).toMatchObject(ended);
    }
    await Promise.all(writers.map(({ goesOn, stop }) => goesOn().then(stop)));
    const expectEachOnce = async () => {
      const [texts = [], ...copies] = await Promise.all(nodes.map((node) => textsAt(node, name)));
      expect(writers.flatMap(({ acknowledged }) => acknowledged).filter((text) => !texts.includes(text))).toEqual([]);
      expect(texts).toEqual([...new Set(texts)]);
      for (const copy of copies) expect(copy).toEqual(texts);
    };
    await vi.waitFor(expectEachOnce, { timeout: recoveryMsMax, interval: 200 });
    await untilStatus(200, 'DELETE', `${leader.url}/${name}`);
  },
);
