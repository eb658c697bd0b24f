/** A whole cluster in the process of a test: `import { openTestCluster } from 'tercet/testing'`. */

import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { choosePorts } from './cli/free-ports.ts';
import { type NodeOptions, OptionsError } from './config.ts';
import { openNode, type TercetNode } from './node.ts';

export interface TestClusterOptions
  extends Pick<NodeOptions, 'admins' | 'corsOrigins' | 'followerWrites' | 'limits' | 'logLevel' | 'region'> {
  /** The number of nodes, from 1 to 9. Default 3. */
  readonly nodes?: number;
}

export interface TestCluster {
  /** Close one of them to see how a program does without it. */
  readonly nodes: readonly TercetNode[];
  readonly urls: readonly string[];
  close(): Promise<void>;
}

type Shown = Readonly<Record<string, unknown>>;

const readyMsMax = 30_000;
const lookMs = 10;

/**
 * Opens nodes that keep their data in memory and listen on free ports of 127.0.0.1. Resolves when all of them are ready.
 * @example
 * const cluster = await openTestCluster();
 * await fetch(`${cluster.urls[1]}/orders`, { method: 'PUT' });
 * await cluster.close();
 */
export async function openTestCluster({
  nodes: count = 3,
  ...options
}: TestClusterOptions = {}): Promise<TestCluster> {
  if (!Number.isInteger(count) || count < 1 || count > 9)
    throw new OptionsError(`A cluster for tests has 1 to 9 nodes, not ${count}.`);
  const urls = (await choosePorts(0, count)).ports.map((port) => `http://127.0.0.1:${port}`);
  const peers = Object.fromEntries(urls.map((url, at) => [`n${at + 1}`, url]));
  const common = {
    logLevel: 'error',
    ...options,
    memory: true,
    peers,
    cluster: randomUUID(),
    secret: randomUUID(),
  } as const;
  const nodes: TercetNode[] = [];
  const close = async () => void (await Promise.all(nodes.map((node) => node.close())));
  try {
    for (const [name, url] of Object.entries(peers))
      nodes.push(await openNode({ ...common, name, listen: new URL(url).host }));
    await untilReady(nodes, options);
    return { nodes, urls, close };
  } catch (error) {
    await close();
    throw error;
  }
}

async function untilReady(nodes: readonly TercetNode[], { admins = {} }: TestClusterOptions): Promise<void> {
  const [admin] = Object.entries(admins);
  const headers = {
    'content-type': 'application/json',
    ...(admin && { authorization: `Basic ${Buffer.from(admin.join(':')).toString('base64')}` }),
  };
  const deadline = performance.now() + readyMsMax;
  async function untilOk(
    node: TercetNode,
    path: string,
    init: RequestInit = {},
    isDone = (_: Shown) => true,
  ): Promise<void> {
    for (;;) {
      const answer = await node.fetch(path, { headers, ...init });
      const text = await answer.text();
      if (answer.ok && isDone(JSON.parse(text))) return;
      if (performance.now() > deadline)
        throw new Error(`${node.name} did not become ready: ${path} answers ${text}`);
      await sleep(lookMs);
    }
  }
  // A node drops a request for its vote until it has founded the group.
  for (const node of nodes) await untilOk(node, '/_cluster', {}, ({ membership }) => Boolean(membership));
  // The nodes would wait a second for a leader before they elect one.
  await untilOk(
    nodes[0]!,
    '/_cluster/promote',
    { method: 'POST', body: '{"node":"n1"}' },
    ({ ok }) => ok === true,
  );
  for (const node of nodes) for (const path of ['/readyz', '/_users']) await untilOk(node, path);
}
