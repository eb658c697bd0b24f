/** Three regions of one node each in a ring: a change passes through all of them, also when one is gone or leaves. */

import { afterAll, test } from 'vitest';
import { skipUnlessLong } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

async function sourcesOf(node: TestNode): Promise<readonly string[]> {
  const { links = [] } = ((await ask('GET', `${node.url}/_cluster`))?.json ?? {}) as {
    readonly links?: readonly { readonly from: string }[];
  };
  return links.map(({ from }) => from);
}

/** Sources change only after something has been wrong for ten seconds. */
const changeMsMax = 40_000;

function untilSources(node: TestNode, names: readonly string[]): Promise<unknown> {
  const areSources = async () => (await sourcesOf(node)).join() === names.join();
  return waitUntil(`${node.name} copies from ${names.join(' and ')}`, areSources, changeMsMax);
}

test('each region copies from one other, from all while one is gone, and a node leaves with nothing lost', async (context) => {
  skipUnlessLong(context);
  const nodes = await harness.startCluster(3, { flags: ['--topology', 'ring'] });
  const [one, two, three] = nodes as [TestNode, TestNode, TestNode];
  await createDatabase(nodes, 'notes', 'strategy=multi-leader');
  await untilSources(one, ['n3']);
  await untilSources(two, ['n1']);
  await untilSources(three, ['n2']);
  await untilStatus(201, 'PUT', `${one.url}/notes/around`, {});
  await untilStatus(200, 'GET', `${three.url}/notes/around`);

  await two.kill();
  await untilStatus(201, 'PUT', `${one.url}/notes/past-the-gap`, {});
  await untilSources(three, ['n1', 'n2']);
  await untilStatus(200, 'GET', `${three.url}/notes/past-the-gap`);

  await two.start();
  await untilSources(three, ['n2']);
  await untilStatus(201, 'PUT', `${two.url}/notes/last`, {});
  await waitUntil('n2 is removed', async () => {
    const reply = await ask('DELETE', `${one.url}/_cluster/nodes/n2`);
    // An earlier attempt may have done it without an answer in time.
    return reply?.status === 200 || reply?.status === 404;
  });
  await two.kill();
  for (const { url } of [one, three]) await untilStatus(200, 'GET', `${url}/notes/last`);
  await untilSources(three, ['n1']);
}, 180_000);
