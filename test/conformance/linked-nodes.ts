/** Nodes in the process of a test that form one cluster, each alone or in regions. */

import { randomUUID } from 'node:crypto';
import { type TestContext, vi } from 'vitest';
import { type OpenOptions, openNode, type TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { ask } from './node-requests.ts';

export const timeout = 60_000;
export const until = (isSo: () => Promise<boolean> | boolean) => vi.waitUntil(isSo, { timeout });
export const alone = [{}, {}, {}];
export const inRegions = ['east', 'west', 'west'].map((region) => ({ region }));

/** Opens a node for each of the options, and creates the database at `path`. */
export async function openNodes(
  { onTestFinished }: TestContext,
  options: readonly Pick<OpenOptions, 'admins' | 'attachments' | 'logLevel' | 'region' | 's3' | 'topology'>[],
  path: string,
  login: Record<string, string> = {},
) {
  const ports = await freePorts(options.length);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const common = {
    peers,
    passwordIterations: 10,
    memory: true,
    cluster: randomUUID(),
    secret: randomUUID(),
    logLevel: 'error',
  } as const;
  const nodes = await Promise.all(
    options.map((own, at) => openNode({ ...common, ...own, name: `n${at + 1}`, listen: `127.0.0.1:${ports[at]}` })),
  );
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))));
  for (const [at, node] of nodes.entries()) {
    await until(async () => (await ask(node, 'GET /readyz')).status === 200);
    const size = options.filter(({ region }) => region !== undefined && region === options[at]!.region).length;
    if (size > 1) await until(async () => (await ask(node, 'GET /_cluster')).json.region?.nodes.length === size);
  }
  await create(nodes, path, login);
  return nodes as [TercetNode, TercetNode, TercetNode];
}

export async function create(nodes: readonly TercetNode[], path: string, login = {}): Promise<void> {
  await until(async () => (await ask(nodes[0]!, `PUT ${path}`, undefined, login)).status === 201);
  for (const node of nodes)
    await until(async () => (await ask(node, `GET ${path.split('?')[0]}`, undefined, login)).json.doc_count === 0);
}
