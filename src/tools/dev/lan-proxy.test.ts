import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { freePorts } from '../../../test/network/ports.ts';
import { openTestCluster, type TestCluster } from '../../testing.ts';
import { serveExampleApps } from './example-apps.ts';
import { checkDevProxyOptions, startDevLanProxy } from './lan-proxy.ts';

const folder = mkdtempSync(join(tmpdir(), 'tercet-sharing-'));
const directory = join(folder, 'apps');
const cookie = 'TercetShare=0a1b';
let cluster: TestCluster;
let invitation: string;
let shared: string;
let local: string;

beforeAll(async () => {
  mkdirSync(join(directory, 'memo'), { recursive: true });
  writeFileSync(join(directory, 'memo', 'index.html'), 'memos');
  mkdirSync(join(directory, 'assets'));
  writeFileSync(join(directory, 'assets', 'app.js'), '');
  writeFileSync(join(folder, 'beside.json'), '{}');
  cluster = await openTestCluster({ nodes: 1 });
  const [port, second, closed] = (await freePorts(3)) as [number, number, number];
  const nodes = [
    { name: 'n1', url: cluster.urls[0]! },
    { name: 'n2', url: `http://127.0.0.1:${closed}` },
  ];
  invitation = await startDevLanProxy({ directory, nodes, port: second, address: '127.0.0.1', key: '0a1b' });
  await serveExampleApps({ directory, nodes, port, invitation });
  [local, shared] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${second}`];
});

afterAll(async () => {
  await cluster.close();
  rmSync(folder, { recursive: true });
});

async function statusOf(server: string, path: string, headers = {}): Promise<number> {
  const [answer] = await once(get(server, { path, headers }), 'response');
  return answer.resume().statusCode;
}

test('an app comes compressed, also without the last slash, and no file beside the apps comes', async () => {
  const answer = await fetch(`${local}/memo`);
  expect([answer.headers.get('content-encoding'), await answer.text()]).toEqual(['gzip', 'memos']);
  expect(await statusOf(local, '/../beside.json')).toBe(404);
});

test('only the start page of this machine learns the invitation', async () => {
  expect(await (await fetch(`${local}/dev.json`)).json()).toMatchObject({ invitation });
  expect(await statusOf(local, '/dev.json', { host: 'elsewhere.test' })).toBe(404);
  expect(await statusOf(shared, '/dev.json', { cookie })).toBe(404);
});

test('the nodes answer the pages of an invited browser, and nobody else', async () => {
  expect((await fetch(invitation, { redirect: 'manual' })).headers.get('set-cookie')).toContain(cookie);
  expect(await statusOf(shared, '/nodes.json', { cookie })).toBe(200);
  expect(await statusOf(shared, '/nodes/0a1b/n1/_all_dbs')).toBe(200);
  for (const path of ['/join/0a1c', '/nodes.json', '/nodes/0a1c/n1/_all_dbs', '/nodes/n1/_all_dbs']) {
    expect(await statusOf(shared, path, { cookie: 'TercetShare=0a1c' })).toBe(403);
  }
  await expect(statusOf(shared, '/nodes/0a1b/n2/')).rejects.toThrow('socket hang up');
});

test.each(['/join/0a1b', '/memo/', '/memo', '/assets/app.js', '/nodes.json', '/nodes/0a1b/n1/', '/absent'])(
  'no shared cache may give %s to a browser without the invitation',
  async (path) => {
    const { headers } = await fetch(shared + path, { headers: { cookie }, redirect: 'manual' });
    expect(headers.get('cache-control')).toMatch(/^private,/);
  },
);

test('live editing needs the invitation, too', async () => {
  await fetch(`${shared}/nodes/0a1b/n1/wiki?strategy=multi-leader&resolver=text`, { method: 'PUT' });
  const open = (key: string) => new WebSocket(`${shared}/nodes/${key}/n1/wiki/_collaborate/page`);
  await expect(once(open('0a1c'), 'open')).rejects.toThrow('403');
  const socket = open('0a1b');
  await once(socket, 'message');
  socket.close(1000);
  expect((await once(socket, 'close'))[0]).toBe(1000);
});

test('a wrong address is refused with the right ones', () => {
  expect(() => checkDevProxyOptions({ address: 'wifi', directory })).toThrow(/127\.0\.0\.1\), not "wifi"/);
});
