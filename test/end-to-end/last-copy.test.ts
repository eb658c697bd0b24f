/** A node that is removed takes no acknowledged write along. */

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness } from './harness.ts';
import { ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

function nested(depth: number): object {
  let value: object = {};
  for (let level = 1; level < depth; level += 1) value = { in: value };
  return value;
}

test('a node stays while it has the last copy of a document, and says which one and what to do', async () => {
  const config = join(await harness.temporaryDirectory(), 'config.json');
  await writeFile(config, JSON.stringify({ limits: { jsonDepthMax: 1_000 } }));
  const nodes = await harness.startCluster(3, { flags: ['--config', config] });
  const [n1, n2, n3] = nodes;
  await createDatabase(nodes, 'calendar', 'strategy=multi-leader');
  // Deeper than what is taken from other nodes.
  const deep = await untilStatus(201, 'PUT', `${n1!.url}/calendar/deep`, nested(limits.jsonDepthMax + 50));
  await untilStatus(201, 'PUT', `${n1!.url}/calendar/flat`, {});
  for (const { url } of [n2!, n3!]) await untilStatus(200, 'GET', `${url}/calendar/flat`);
  const remove = async () => {
    const command = harness.run(['node', 'remove', 'n1', '--url', n2!.url]);
    return { code: await command.exited, output: command.output() };
  };

  const refused = await remove();
  expect(refused.output).toMatch(/n1 has documents that others cannot take.*"deep" \(.*--force/s);
  expect(refused.code).not.toBe(0);
  expect((await ask('GET', `${n1!.url}/_cluster`))?.json.nodes).toHaveLength(3);
  await untilStatus(201, 'PUT', `${n1!.url}/calendar/still-taken`, {});

  await untilStatus(200, 'DELETE', `${n1!.url}/calendar/deep?rev=${deep.json.rev}`);
  for (const { url } of [n2!, n3!])
    await waitUntil('the deletion is copied', async () => {
      return (await ask('GET', `${url}/calendar/deep`))?.json.reason === 'deleted';
    });
  const removed = await remove();
  expect(removed.code, removed.output).toBe(0);
  await waitUntil('n2 knows two members', async () => {
    const nodesLeft = (await ask('GET', `${n2!.url}/_cluster`))?.json.nodes;
    return Array.isArray(nodesLeft) && nodesLeft.length === 2;
  });
}, 120_000);

test('a node refuses a write whose request began before its removal, and ends after it', async () => {
  const nodes = await harness.startCluster(3);
  const [n1, n2] = nodes;
  await createDatabase(nodes, 'calendar', 'strategy=multi-leader');
  await untilStatus(201, 'PUT', `${n1!.url}/calendar/early`, {});
  const headers = { 'content-type': 'application/json', 'content-length': 2 };
  const upload = request(`${n1!.url}/calendar/late`, { method: 'PUT', headers, agent: false });
  const answer = once(upload, 'response');
  upload.write('{');
  expect(await harness.run(['node', 'remove', 'n1', '--url', n2!.url]).exited).toBe(0);
  upload.end('}');
  const [response] = await answer;
  expect(response.resume().statusCode).toBe(503);
  expect((await ask('GET', `${n2!.url}/calendar/early`))?.status).toBe(200);
}, 120_000);
