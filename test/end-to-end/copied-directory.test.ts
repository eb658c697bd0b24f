/** A copy of a node's data directory, on the same machine and with the same name, cannot disturb the cluster that it was copied from. */

import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

let nodes: TestNode[];
let original: TestNode;
let copy: string;
/** Another one, which is never started. */
let backup: string;

beforeAll(async () => {
  nodes = await harness.startCluster(3);
  await createDatabase(nodes, 'ledger', 'strategy=single-leader');
  await createDatabase(nodes, 'calendar', 'strategy=multi-leader');
  await createDatabase(nodes, 'carts', 'strategy=leaderless');
  for (const name of ['ledger', 'calendar', 'carts']) {
    await untilStatus(201, 'PUT', `${nodes[0]!.url}/${name}/before`, {});
    for (const node of nodes) await untilStatus(200, 'GET', `${node.url}/${name}/before`);
  }
  original = nodes[2]!;
  await original.stop();
  copy = join(await harness.temporaryDirectory(), 'copy');
  backup = join(await harness.temporaryDirectory(), 'backup');
  for (const path of [copy, backup]) await cp(original.dataDirectory, path, { recursive: true });
  await original.start();
  await agreedLeader(nodes);
}, 120_000);

/** As {@link Harness.startNode}, for one that may refuse. */
async function serve(...flags: readonly string[]) {
  const [port] = await freePorts(1);
  const started = harness.run([
    'serve',
    '--node',
    original.name,
    '--listen',
    `127.0.0.1:${port}`,
    '--data',
    copy,
    ...flags,
  ]);
  return { ...started, url: `http://127.0.0.1:${port}` };
}

test('it is refused, and told what it can be', async () => {
  const refused = await serve();
  expect(await refused.exited).toBe(2);
  expect(refused.output()).toMatch(/is a copy of the data directory of n3.*--new-cluster.*--moved/s);
}, 30_000);

test('said to be moved while the original runs, it cannot be forced to lead', async () => {
  const moved = await serve('--moved');
  await untilStatus(200, 'GET', `${moved.url}/_up`);
  const answer = await fetch(`${moved.url}/_cluster/promote`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ node: original.name, force: true }),
  });
  expect([answer.status, await answer.text()]).toEqual([412, expect.stringContaining('there is nothing to force')]);
  moved.child.kill('SIGTERM');
  await moved.exited;
  await agreedLeader(nodes);
  for (const { url } of nodes) await untilStatus(201, 'PUT', `${url}/ledger/after-${Math.random()}`, {});
}, 60_000);

test('as a cluster of its own it has all data, takes writes, and leaves the other one alone', async () => {
  const { leader, term } = await agreedLeader(nodes);
  const own = await serve('--new-cluster');
  for (const name of ['ledger', 'calendar', 'carts']) await untilStatus(200, 'GET', `${own.url}/${name}/before`);
  await untilStatus(201, 'PUT', `${own.url}/ledger/apart`, {});
  await untilStatus(201, 'PUT', `${own.url}/calendar/apart`, {});
  await waitUntil('a write of the leaderless database is confirmed by the one owner that is left', async () => {
    return (await ask('PUT', `${own.url}/carts/apart-${Math.random()}`, {}))?.status === 201;
  });
  const view = (await ask('GET', `${own.url}/_cluster`))?.json;
  expect(view).toMatchObject({ role: 'leader', nodes: [{ name: 'n3' }] });

  for (const node of nodes) await untilStatus(201, 'PUT', `${node.url}/ledger/still-${node.name}`, {});
  expect(await agreedLeader(nodes)).toEqual({ leader, term });
  for (const name of ['ledger', 'calendar'])
    expect((await ask('GET', `${nodes[0]!.url}/${name}/apart`))?.status).toBe(404);
  expect((await ask('GET', `${own.url}/ledger/still-n1`))?.status).toBe(404);

  // The flag may stay where it was written down.
  const uuid = async (url: string) => (await ask('GET', url))?.json.uuid;
  const before = await uuid(own.url);
  expect(before).not.toBe(await uuid(original.url));
  own.child.kill('SIGTERM');
  await own.exited;
  const again = await serve('--new-cluster');
  await untilStatus(200, 'GET', `${again.url}/ledger/apart`);
  expect(await uuid(again.url)).toBe(before);
}, 60_000);

test('laid over the original it is refused; said to be the original all the same, it gets what it forgot', async () => {
  for (const name of ['ledger', 'calendar']) await untilStatus(201, 'PUT', `${original.url}/${name}/late`, {});
  await untilStatus(200, 'GET', `${nodes[0]!.url}/calendar/late`);
  await original.stop();
  await cp(backup, original.dataDirectory, { recursive: true });
  const refused = harness.run(original.command);
  expect(await refused.exited).toBe(2);
  expect(refused.output()).toMatch(/was put back from a copy.*--new-cluster.*--moved/s);

  harness.run([...original.command, '--moved']);
  for (const name of ['ledger', 'calendar']) await untilStatus(200, 'GET', `${original.url}/${name}/late`);
  await agreedLeader(nodes);
  await untilStatus(201, 'PUT', `${original.url}/ledger/afterwards`, {});
}, 60_000);
