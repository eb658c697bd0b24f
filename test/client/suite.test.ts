/** The cases of cases.ts: in the process, over HTTP, with three nodes, and over their sockets. */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import type { Address } from '../../src/sdk/client/client.ts';
import { openTestCluster } from '../../src/testing.ts';
import { casesOfRun } from '../runner/cases.ts';
import { cases } from './cases.ts';
import { FaultyLine, serve } from './faulty-line.ts';
import { admin, Scene } from './scene.ts';
import { SocketScene } from './socket-scene.ts';

const names = Object.keys(cases);
const opened: { close(): unknown }[] = [];
let urls: readonly string[];
let ways: Readonly<Record<'in the process' | 'over HTTP' | 'with three nodes', readonly Address[]>>;

async function served(answer: typeof fetch): Promise<string> {
  const server = await serve(answer);
  opened.push(server);
  return server.url;
}

beforeAll(async () => {
  const options = {
    passwordIterations: 10,
    admins: { [admin.name]: admin.password },
    logLevel: 'error',
  } as const;
  const alone = await openNode({ ...options, memory: true, listen: false });
  const cluster = await openTestCluster(options);
  opened.push(alone, cluster);
  urls = cluster.urls;
  const line = new FaultyLine();
  const behindLine = (node: TercetNode) => served(line.to(node.fetch));
  ways = {
    'in the process': [{ fetch: line.to(alone.fetch) }],
    'over HTTP': [await behindLine(alone)],
    'with three nodes': await Promise.all(cluster.nodes.map(behindLine)),
  };
});
afterAll(async () => {
  for (const each of opened.reverse()) await each.close();
});

// test/browsers/client.test.ts runs the same cases against a single node.
describe.each(casesOfRun<keyof typeof ways>(['with three nodes'], ['in the process', 'over HTTP']))(
  'the client %s',
  (way) => {
    it.each(names)('%s', async (name) => {
      await cases[name]!(new Scene(ways[way]));
    });
  },
);

describe('the client over sockets', () => {
  it.each(names)('%s', async (name) => {
    const scene = await SocketScene.open(urls);
    await cases[name]!(scene);
    expect(scene.answeredCalls).toBeGreaterThan(0);
  });
});
