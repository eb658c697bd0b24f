/** A real nginx with nothing but `proxy_pass`. It then speaks HTTP/1.0 to the nodes, buffers answers, and takes them in turns. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, describe, onTestFinished, test, vi } from 'vitest';
import { freePorts } from '../ports.ts';
import { waitUntil } from '../waiting.ts';
import { hasUsedBatches, openEditingGroup } from './editing-group.ts';
import { openHarness, type TestNode } from './harness.ts';
import { strategies } from './rolling-clients.ts';
import { ask } from './single-leader-cluster.ts';

/** Three nodes start, which takes a busy machine its time. */
vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 });

const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin'];
const program = folders.map((folder) => join(folder, 'nginx')).find(existsSync);
const credentials = { name: 'root', password: 'a long secret' };
const authorization = `Basic ${btoa(`${credentials.name}:${credentials.password}`)}`;
const harness = openHarness();
let nodes: readonly TestNode[];

beforeAll(async () => {
  const flags = ['--admin', `${credentials.name}:${credentials.password}`];
  if (program !== undefined)
    nodes = await harness.startCluster(3, { flags, environment: { TERCET_SECRET: 'x'.repeat(32) } });
});
afterAll(() => harness.close());

/** The other lines only keep nginx out of the machine's own folders. */
async function startNginx(upstream: readonly TestNode[]): Promise<string> {
  const [directory, [port]] = await Promise.all([harness.temporaryDirectory(), freePorts(1)]);
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`);
  // As root, some builds look for a group `nobody`, which Debian lacks.
  const user = process.getuid?.() === 0 ? 'user root;' : '';
  writeFileSync(
    join(directory, 'nginx.conf'),
    `${user} daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      upstream tercet { ${upstream.map((node) => `server 127.0.0.1:${node.port};`).join(' ')} }
      server { listen 127.0.0.1:${port}; location / { proxy_pass http://tercet; } }
    }`,
  );
  const child = spawn(program!, ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' });
  const ended = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
  });
  const url = `http://127.0.0.1:${port}`;
  await waitUntil('nginx answers', async () => (await ask('GET', `${url}/_up`))?.status === 200);
  return url;
}

describe.each([
  ['one node', 1],
  ['three nodes in turns', 3],
])('through nginx to %s', (_, count) => {
  test.for(strategies)('edits in a %s database arrive on the waiting connection', async (strategy, context) => {
    if (program === undefined) return context.skip('nginx is not installed: "apt-get install nginx-light" brings it');
    const name = `${strategy}-${count}`;
    for (const { url } of nodes)
      await waitUntil(`${name} exists`, async () => {
        await ask('PUT', `${url}/${name}?strategy=${strategy}`, {}, { authorization });
        return (await ask('GET', `${url}/${name}`, undefined, { authorization }))?.status === 200;
      });
    const member = { url: await startNginx(nodes.slice(0, count)), credentials };
    const { takeTurns, traffic } = await openEditingGroup(name, [member, member]);
    await waitUntil('all have used batches', async () => {
      await takeTurns();
      return traffic.every(hasUsedBatches);
    });
  });
});
