/** Nodes with certificates of their own authority: as a cluster, while certificates change, and on the way there from HTTP. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { Agent } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { leaderWaitTimeoutMs } from '../../src/core/config/config.ts';
import { type Authority, createAuthority } from '../network/certificates.ts';
import { freePorts } from '../network/ports.ts';
import { skipUnlessLong } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { fetchTrusting, openHarness, type TestNode } from './harness.ts';
import { startRollingClients, strategies } from './rolling-clients.ts';
import { createDatabase } from './single-leader-cluster.ts';

PouchDB.plugin(memoryAdapter);

const names = ['n1', 'n2', 'n3'] as const;
const harness = openHarness();
let directory: string;
let authority: Authority;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'tercet-tls-'));
  authority = createAuthority(directory);
});
afterEach(() => harness.close());
afterAll(() => rmSync(directory, { recursive: true, force: true }));

type Scheme = 'http' | 'https';

/** The same list for all nodes. */
async function places(): Promise<(scheme: Scheme) => Readonly<Record<string, string>>> {
  const ports = await freePorts(names.length);
  return (scheme) => Object.fromEntries(names.map((name, index) => [name, `${scheme}://127.0.0.1:${ports[index]}`]));
}

function tlsFlags(name: string, ca = authority.ca): readonly string[] {
  const { cert, key } = authority.issue(name);
  return ['--tls-cert', cert, '--tls-key', key, '--tls-ca', ca];
}

const portOf = (url = '') => Number(new URL(url).port);

async function answerOf(
  ask: typeof fetch,
  method: string,
  url: string,
  body?: object,
): Promise<{ readonly status: number; readonly json: Record<string, unknown> }> {
  const answer = await ask(url, {
    method,
    headers: { 'content-type': 'application/json' },
    // A node that looks for a leader answers sooner than this.
    signal: AbortSignal.timeout(leaderWaitTimeoutMs + 2_000),
    ...(body && { body: JSON.stringify(body) }),
  });
  return { status: answer.status, json: (await answer.json()) as Record<string, unknown> };
}

/** Of the certificate that a new connection gets. */
function serialOf({ port }: TestNode): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port, ca: readFileSync(authority.ca) }, () => {
      resolve(socket.getPeerCertificate().serialNumber);
      socket.destroy();
    });
    socket.on('error', reject);
  });
}

test('a cluster over TLS syncs with PouchDB, takes new certificates and replaces its leader', async () => {
  const peers = (await places())('https');
  const ask = fetchTrusting(authority.ca);
  const nodes = await Promise.all(
    names.map((name) =>
      harness.startNode({ name, peers, port: portOf(peers[name]), ca: authority.ca, flags: tlsFlags(name) }),
    ),
  );
  for (const strategy of ['single-leader', 'multi-leader']) {
    await waitUntil(`${strategy} exists`, async () => {
      const { status } = await answerOf(ask, 'PUT', `${nodes[0]!.url}/${strategy}?strategy=${strategy}`);
      return status === 201 || status === 412;
    });
  }
  const { json } = await answerOf(ask, 'GET', `${nodes[0]!.url}/_cluster`);
  const leader = nodes.find(({ name }) => name === json.leader)!;
  const [follower, other] = nodes.filter((node) => node !== leader) as [TestNode, TestNode];

  const agent = new Agent({ keepAlive: true, ca: readFileSync(authority.ca) });
  const remote = new PouchDB(`${follower.url}/multi-leader`, {
    fetch: (url: string, options: object) => PouchDB.fetch(url, { ...options, agent }),
  });
  const local = new PouchDB('tls', { adapter: 'memory' });
  const syncing = local.sync(remote, { live: true, retry: true });
  const failures: unknown[] = [];
  syncing.on('error', (error: unknown) => failures.push(error));
  const arrives = (id: string) =>
    waitUntil(`${id} is on ${other.name}`, async () => {
      const { status } = await answerOf(ask, 'GET', `${other.url}/multi-leader/${id}`);
      return status === 200;
    });
  await local.put({ _id: 'before' });
  await arrives('before');

  const serials = await Promise.all(nodes.map(serialOf));
  for (const { name, pid } of nodes) {
    authority.issue(name);
    process.kill(pid, 'SIGHUP');
  }
  for (const [index, node] of nodes.entries())
    await waitUntil(`${node.name} shows another one`, async () => (await serialOf(node)) !== serials[index]);
  await local.put({ _id: 'renewed' });
  await arrives('renewed');

  await leader.kill();
  await waitUntil('another node leads', async () => {
    const { status } = await answerOf(ask, 'PUT', `${follower.url}/single-leader/after`, {});
    return status === 201 || status === 409;
  });
  await answerOf(ask, 'PUT', `${other.url}/multi-leader/failed-over`, {});
  await waitUntil('PouchDB has it', () => local.get('failed-over').catch(() => undefined));
  await leader.start();
  await waitUntil('the old leader has what it missed', async () => {
    const { status } = await answerOf(ask, 'GET', `${leader.url}/single-leader/after`);
    return status === 200;
  });
  syncing.cancel();
  agent.destroy();
  expect(failures).toEqual([]);
}, 90_000);

test('a node that does not trust the authority of its peers says so', async () => {
  const peers = (await places())('https');
  const stranger = createAuthority(directory, 'stranger');
  const start = (name: string, ca: string) =>
    harness.startNode({
      ...{ name, peers, port: portOf(peers[name]), ca: authority.ca, flags: tlsFlags(name, ca) },
    });
  const [, n2] = await Promise.all([start('n1', authority.ca), start('n2', stranger.ca)]);
  await waitUntil('the log names the cause', () =>
    n2.output().includes(`No TLS with ${peers.n1}: its certificate comes from an authority that is not trusted`),
  );
  const status = harness.run(['status', '--url', n2.url]);
  expect(await status.exited).toBe(1);
  expect(status.output()).toMatch(/^tercet: No TLS with .*: name the authority with --tls-ca FILE/);
}, 60_000);

test('a backup is made and restored with --tls-ca', async () => {
  const node = await harness.startNode({ name: 'n1', ca: authority.ca, flags: tlsFlags('n1') });
  const ask = fetchTrusting(authority.ca);
  await waitUntil('the database exists', async () => (await answerOf(ask, 'PUT', `${node.url}/notes`)).status === 201);
  await answerOf(ask, 'PUT', `${node.url}/notes/tea`, { cups: 2 });
  const file = join(directory, 'notes.backup');
  for (const words of [['backup'], ['restore', '--database', 'notes', '--as', 'copy']]) {
    const command = harness.run([...words, file, '--url', node.url, '--tls-ca', authority.ca]);
    expect(await command.exited, command.output()).toBe(0);
  }
  expect((await answerOf(ask, 'GET', `${node.url}/copy/tea`)).json).toMatchObject({ cups: 2 });
});

test('nodes change from HTTP to HTTPS one after the other, and no request fails', async (context) => {
  skipUnlessLong(context);
  const at = await places();
  const nodes = await Promise.all(
    names.map((name) => harness.startNode({ name, peers: at('http'), port: portOf(at('http')[name]) })),
  );
  for (const strategy of strategies) await createDatabase(nodes, strategy, `strategy=${strategy}`);
  const clients = startRollingClients(nodes, readFileSync(authority.ca));
  const answered = (count: number) => waitUntil(`${count} requests are answered`, () => clients.answered() >= count);
  const ask = fetchTrusting(authority.ca);
  const restartAll = async (scheme: Scheme, more: readonly string[]) => {
    for (const [index, name] of names.entries()) {
      const { dataDirectory, port, stop } = nodes[index]!;
      expect(await stop()).toBe(0);
      const node = await harness.startNode({
        ...{ name, port, dataDirectory, peers: at(scheme), ca: authority.ca },
        flags: [...tlsFlags(name), ...more],
      });
      nodes[index] = node;
      await waitUntil(`${name} is ready`, async () => (await ask(`${node.url}/readyz`)).ok);
      await answered(clients.answered() + 50);
    }
  };
  await answered(100);
  await restartAll('http', ['--tls-optional', 'on']);
  await restartAll('https', ['--tls-optional', 'on']);
  await restartAll('https', []);
  await clients.stop();
  expect(clients.failed).toEqual([]);
  expect(clients.broken).toEqual([]);
  await expect(fetch(at('http').n1!).then((answer) => answer.json())).resolves.toMatchObject({
    reason: 'This node speaks HTTPS: begin the URL with https://.',
  });
}, 300_000);
