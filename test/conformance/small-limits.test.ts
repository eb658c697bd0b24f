/** Limits of requests that are lower than what nodes tell each other. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { replicatedRevision } from '../support/memory-database.ts';

const nodes: TercetNode[] = [];
let directory = '';

afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.close()));
  await rm(directory, { recursive: true });
});

test('a document that a replication brings from elsewhere reaches all nodes of a cluster that takes small requests only', async () => {
  directory = await mkdtemp(join(tmpdir(), 'tercet-small-'));
  const names = ['n1', 'n2'];
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, at) => [name, `http://127.0.0.1:${ports[at]}`]));
  const limits = { requestBodyBytesMax: 100_000 };
  const open = (name: string, at: number) =>
    openNode({
      ...{ dataDirectory: join(directory, name), name, peers, limits, logLevel: 'silent' },
      listen: `127.0.0.1:${ports[at]}`,
    });
  nodes.push(...(await Promise.all(names.map(open))));
  const waitOptions = { timeout: 20_000, interval: 50 };
  const created = () => fetch(`${nodes[0]?.url}/ledger`, { method: 'PUT' });
  await vi.waitFor(async () => expect([201, 412]).toContain((await created()).status), waitOptions);
  const large = replicatedRevision('large', 1, ['a'.repeat(32)], { text: 'x'.repeat(3_000_000) });
  // Only one of them leads, and the other one may not have the database yet.
  const insertions = nodes.map(async ({ databases }) => databases.get('ledger').insert([large]));
  expect(await Promise.any(insertions)).toEqual([]);
  for (const { url } of nodes)
    await vi.waitFor(async () => expect((await fetch(`${url}/ledger/large`)).status).toBe(200), waitOptions);
}, 30_000);
