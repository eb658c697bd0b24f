/** Real caches and compressors before a node: those of nginx, Express and Chromium. */

import { once } from 'node:events';
import { type IncomingMessage, type ServerResponse, request as send } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { ask } from '../conformance/node-requests.ts';
import { launchChromium } from '../end-to-end/chromium.ts';
import { openHarness } from '../end-to-end/harness.ts';
import { makeConsole } from '../end-to-end/sample.ts';
import { freePorts } from '../network/ports.ts';
import { createProxyServer } from '../network/proxy-server.ts';
import { waitUntil } from '../support/waiting.ts';
import { hasNginx, noNginx, spawnNginx } from './nginx.ts';

type Middleware = (request: IncomingMessage, response: ServerResponse, next: () => void) => void;
const compression: (options: object) => Middleware = createRequire(import.meta.resolve('express-pouchdb'))(
  'compression',
);

const loginOf = (name: string) => ({ authorization: `Basic ${btoa(`${name}:word`)}` });
const harness = openHarness();
let node: TercetNode;

async function asAdmin(line: string, body?: unknown) {
  const { json, status } = await ask(node, line, body, loginOf('root'));
  expect(status, line).toBeLessThan(300);
  return json;
}

const withFile = (text: string) => ({ _attachments: { 'pay.pdf': { data: btoa(text) } } });

beforeAll(async () => {
  const admins = { root: 'word' };
  node = await openNode({ memory: true, listen: '127.0.0.1:0', admins, passwordIterations: 10, logLevel: 'silent' });
  for (const name of ['anna', 'ben'])
    await asAdmin(`PUT /_users/org.couchdb.user:${name}`, { name, type: 'user', roles: [], password: 'word' });
  await asAdmin('PUT /hr');
  await asAdmin('PUT /hr/_security', { members: { names: ['anna'] } });
  await asAdmin('PUT /hr/d', withFile('100 euros'));
  await asAdmin('PUT /_templates');
  await asAdmin('PUT /_templates/_design/list', {});
});
afterAll(() => Promise.all([node.close(), harness.close()]));

async function startNginx(settings: string): Promise<string> {
  const [directory, [port]] = await Promise.all([harness.temporaryDirectory(), freePorts(1)]);
  const server = `server { listen 127.0.0.1:${port}; location / { proxy_pass ${node.url}; } }`;
  onTestFinished(spawnNginx(directory, `${settings} ${server}`));
  const url = `http://127.0.0.1:${port}`;
  await waitUntil('nginx answers', () => fetch(`${url}/_up`, { method: 'HEAD' }).catch(() => undefined));
  return url;
}

/** A proxy in Node, as Next.js has one. It tells the status of each answer of the node. */
async function startProxy(middleware: Middleware, onAnswer?: (status: number) => void): Promise<string> {
  const server = createProxyServer((request, response) =>
    middleware(request, response, () => {
      const onward = send(node.url! + request.url, { method: request.method, headers: request.headers }, (reply) => {
        onAnswer?.(reply.statusCode!);
        response.writeHead(reply.statusCode!, reply.headers).flushHeaders();
        reply.pipe(response);
      });
      response.on('close', () => onward.destroy());
      request.pipe(onward.on('error', () => response.destroy()));
    }),
  );
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe('behind an nginx that caches all that it may', () => {
  const caching = `proxy_cache_path cache keys_zone=all:1m; proxy_cache all; proxy_cache_valid any 1h;
    proxy_cache_methods GET HEAD POST; add_header X-Cache $upstream_cache_status always;`;

  test.for([
    'GET /hr/d/pay.pdf',
    'HEAD /hr/d/pay.pdf',
    'GET /hr/d',
    'GET /hr/absent',
    'GET /hr/_all_docs?include_docs=true',
    'POST /hr/_all_docs',
    'GET /_users/org.couchdb.user:anna',
    'GET /_session',
  ])('everybody gets from %s what the node gives to that person', async (line, context) => {
    if (!hasNginx) return context.skip(noNginx);
    const proxy = await startNginx(caching);
    const [method = '', path] = line.split(' ');
    const answerOf = async (url: string, name: string | undefined) => {
      const headers = { 'content-type': 'application/json', ...(name && loginOf(name)) };
      const answer = await fetch(url + path, { method, headers, ...(method === 'POST' && { body: '{}' }) });
      return [name, answer.status, await answer.text()];
    };
    for (const name of ['anna', undefined, 'ben', 'anna'])
      expect(await answerOf(proxy, name)).toEqual(await answerOf(node.url!, name));
  });

  test("the cache serves the console's scripts, which are the same for everybody", async (context) => {
    if (!hasNginx) return context.skip(noNginx);
    await makeConsole();
    const page = `${await startNginx(caching)}/_console/`;
    const script = page + /assets\/[^"]+\.js/.exec(await (await fetch(page)).text());
    await (await fetch(script, { headers: loginOf('anna') })).text();
    await expect.poll(async () => (await fetch(script, { method: 'HEAD' })).headers.get('x-cache')).toBe('HIT');
  });
});

describe.each([
  ['nginx', () => startNginx('gzip on; gzip_types *; gzip_min_length 0; gzip_proxied any;')],
  ['Express', () => startProxy(compression({ threshold: 0 }))],
])('behind the compressor of %s', (name, start) => {
  // Nothing is written meanwhile, so no later bytes push the first ones out of a buffer.
  test.for([
    ['/hr/_changes?feed=continuous&heartbeat=60000', '"id":"d"'],
    ['/hr/_changes?feed=eventsource&heartbeat=60000', '"id":"d"'],
    ['/hr/_changes?feed=longpoll&since=now&heartbeat=10', '[\n\n'],
    ['/_db_updates?feed=continuous&heartbeat=60000', '"db_name":"hr"'],
    ['/_template_updates?template=list&heartbeat=60000', '"listed"'],
    ['/_cluster/events?heartbeat=10', 'heartbeat'],
    ['/_news?heartbeat=60000', '"db_name":"hr"', '{"databases":["hr"]}'],
  ] as const)('%s arrives while it is open', { timeout: 20_000 }, async ([path, expected, body], context) => {
    if (name === 'nginx' && !hasNginx) return context.skip(noNginx);
    const url = await start();
    const headers = { ...loginOf('root'), 'content-type': 'application/json' };
    const isCompressed = (await fetch(`${url}/_all_dbs?limit=1`, { headers })).headers.has('content-encoding');
    const answer = await fetch(url + path, { headers, ...(body && { method: 'POST', body }) });
    let text = '';
    for await (const part of answer.body!.pipeThrough(new TextDecoderStream())) {
      text += part;
      if (text.includes(expected)) break;
    }
    expect({ isCompressed, text }).toEqual({ isCompressed: true, text: expect.stringContaining(expected) });
  });
});

describe('a browser', () => {
  let browser: Awaited<ReturnType<typeof launchChromium>>;
  beforeAll(async () => {
    browser = await launchChromium();
  });
  afterAll(() => browser.close());

  /** @returns a function that gives the status that the node sent, and the text or the header that the page got */
  async function openPage() {
    let status: number | undefined;
    const noIcon: Middleware = ({ url }, response, next) => (url === '/favicon.ico' ? response.end() : next());
    const url = await startProxy(noIcon, (sent) => (status = sent));
    const page = await browser.newPage();
    onTestFinished(() => page.close());
    await page.goto(`${url}/_up`);
    return async (name: string, path: string, header?: string) => {
      status = undefined;
      const request = { path, header, headers: loginOf(name) };
      const text = await page.evaluate(async ({ path, header, headers }) => {
        const response = await fetch(path, { headers });
        const body = await response.text();
        return header === undefined ? body : response.headers.get(header);
      }, request);
      return [status, text];
    };
  }

  test('downloads an attachment once, and asks the node before each further use', async () => {
    const get = await openPage();
    const { rev } = await asAdmin('PUT /hr/raise', withFile('100 euros'));
    const path = '/hr/raise/pay.pdf';
    expect(await get('anna', path)).toEqual([200, '100 euros']);
    expect(await get('anna', path)).toEqual([304, '100 euros']);
    expect(await get('anna', path)).toEqual([304, '100 euros']);
    await asAdmin('PUT /hr/raise', { _rev: rev, ...withFile('200 euros') });
    expect(await get('anna', path)).toEqual([200, '200 euros']);
    expect(await get('ben', path)).toEqual([403, expect.stringContaining('forbidden')]);
  });

  test('shows the present type of an attachment whose bytes are the same', async () => {
    const get = await openPage();
    let rev: string | undefined;
    for (const type of ['text/plain', 'text/csv', 'text/plain']) {
      const file = { content_type: type, data: btoa('a,b') };
      ({ rev } = await asAdmin('PUT /hr/typed', { _rev: rev, _attachments: { file } }));
      for (const status of [200, 304])
        expect(await get('anna', '/hr/typed/file', 'content-type')).toEqual([status, type]);
    }
  });

  test('shows the present document, although a deleted database had one with the same revision', async () => {
    const get = await openPage();
    for (const text of ['first', 'second']) {
      await asAdmin('PUT /again');
      await asAdmin('PUT /again/d?new_edits=false', { _rev: '1-a', text });
      expect(await get('root', '/again/d')).toEqual([200, expect.stringContaining(text)]);
      await asAdmin('DELETE /again');
    }
  });

  test('does not show a user the hash that an admin has read', async () => {
    const get = await openPage();
    const path = '/_users/org.couchdb.user:anna';
    expect(await get('root', path)).toEqual([200, expect.stringContaining('derived_key')]);
    expect(await get('anna', path)).toEqual([200, expect.not.stringContaining('derived_key')]);
  });

  test('shows the present local document, although an earlier one had the same revision', async () => {
    const get = await openPage();
    for (const text of ['first', 'second']) {
      const { rev } = await asAdmin('PUT /hr/_local/note', { text });
      expect(await get('anna', '/hr/_local/note')).toEqual([200, expect.stringContaining(text)]);
      await asAdmin(`DELETE /hr/_local/note?rev=${rev}`);
    }
  });
});
