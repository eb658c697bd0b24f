/** A cluster that grew under the release 0.4.0, and kept one copy of a leaderless database, gets the others when an upgraded node leads. */

import { afterEach, expect, test } from 'vitest';
import { packageVersion } from '../../src/core/runtime/version.ts';
import { waitUntil } from '../support/waiting.ts';
import { builtMain, releasedMain } from './build.ts';
import { openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
afterEach(() => harness.close());

async function settingsAt({ url }: TestNode, database: string): Promise<unknown> {
  return (await ask('GET', `${url}/${database}/_replication`))?.json;
}

async function statusAt({ url }: TestNode) {
  const command = harness.run(['status', '--url', url]);
  return { code: await command.exited, text: command.stdout() };
}

test('nodes of 0.4.0 become further owners, and a chosen n stays', { timeout: 120_000 }, async (context) => {
  const released = releasedMain('0.4.0');
  if (released === undefined)
    return context.skip('git has no history back to that release here: "git fetch --unshallow" brings it');
  const n1 = await harness.startNode({ main: () => released });
  await createDatabase([n1], 'carts', 'strategy=leaderless');
  await untilStatus(201, 'PUT', `${n1.url}/carts/anna`, { items: ['bread'] });
  let mainOfSecond = released;
  const flags = ['--join', n1.url];
  const n2 = await harness.startNode({ name: 'n2', flags, main: () => mainOfSecond });
  const n3 = await harness.startNode({ name: 'n3', flags, main: () => released });
  const nodes = [n1, n2, n3];
  for (const { name, url } of [n2, n3]) await untilStatus(201, 'POST', `${n1.url}/_cluster/nodes`, { name, url });
  await untilStatus(200, 'POST', `${n1.url}/_cluster/nodes/n2/promote?with=n3`);
  await createDatabase(nodes, 'chosen', 'strategy=leaderless&n=1');

  await n2.stop();
  mainOfSecond = builtMain();
  await n2.start();
  const saying = (code: number, words: string) => ({ code, text: expect.stringContaining(words) });
  await expect.poll(() => statusAt(n2)).toEqual(saying(1, 'There are too few copies of carts.'));

  await waitUntil('n2 leads', async () => {
    const { leader } = await agreedLeader(nodes);
    if (leader !== n2) await ask('POST', `${leader.url}/_cluster/transfer`, { node: 'n2' });
    return leader === n2;
  });
  const replication = { fields: { votes: 'counter' } };
  const refused = { reason: '`fields` needs 0.5.0 on all nodes: upgrade n1, n3.' };
  expect((await untilStatus(501, 'PUT', `${n2.url}/board`, { replication })).json).toMatchObject(refused);
  await untilStatus(501, 'PUT', `${n2.url}/carts/_replication`, replication);
  await untilStatus(404, 'GET', `${n2.url}/board`);
  const replicas = nodes.map(() => ({ state: 'whole' }));
  for (const node of nodes) {
    await expect.poll(() => settingsAt(node, 'carts')).toMatchObject({ n: 3, r: 2, w: 2, replicas });
    expect(await settingsAt(node, 'chosen')).toMatchObject({ n: 1 });
  }

  // A node of 0.4.0 opens settings with the wanted number of owners, and its copy is one of the two that remain.
  await n3.stop();
  await n3.start();
  await n1.kill();
  expect((await untilStatus(200, 'GET', `${n3.url}/carts/anna`)).json).toMatchObject({ items: ['bread'] });
  await untilStatus(201, 'PUT', `${n3.url}/carts/ben`, {});
  const members = (await untilStatus(200, 'GET', `${n2.url}/_cluster/nodes`)).json;
  expect(members).toMatchObject({ nodes: [{ release: '0.4.0' }, { release: packageVersion }, { release: '0.4.0' }] });
});
