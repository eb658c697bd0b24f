/** A node behind a proxy that does what nginx does when it is set up as CouchDB's manual says: see docs/operating/deploying.md. */

import { type Server, request as send } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';
import { createProxyServer } from '../network/proxy-server.ts';

let app: TestApp;
let proxy: Server;
let origin: string;

beforeAll(async () => {
  app = await startTestApp({ admins: { root: 'secret' } });
  proxy = createProxyServer((request, response) => {
    const headers = {
      ...request.headers,
      // `proxy_set_header Host $host`: the name without the port.
      host: String(request.headers.host).replace(/:\d+$/, ''),
      'x-forwarded-for': request.socket.remoteAddress,
      connection: 'close',
    };
    const { method, url: path } = request;
    const onward = send({ host: '127.0.0.1', port: app.port, method, path, headers }, (reply) => {
      response.writeHead(reply.statusCode ?? 502, reply.headers);
      if (reply.headers['x-accel-buffering'] === 'no') {
        response.flushHeaders();
        reply.pipe(response);
        return;
      }
      const parts: Buffer[] = [];
      reply.on('data', (part: Buffer) => parts.push(part)).on('end', () => response.end(Buffer.concat(parts)));
    });
    onward.on('error', () => response.destroy());
    response.on('close', () => onward.destroy());
    request.pipe(onward);
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  origin = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
});

afterAll(async () => {
  proxy.closeAllConnections();
  proxy.close();
  expect(app.defects).toEqual([]);
  await app.close();
});

const authorization = `Basic ${btoa('root:secret')}`;

test('a page that came through the proxy writes through it, and pages of others do not', async () => {
  const create = async (page: string) =>
    (await fetch(`${origin}/db`, { method: 'PUT', headers: { authorization, origin: page } })).status;
  expect([await create('http://elsewhere.example'), await create(origin)]).toEqual([403, 201]);
});

test.each(['continuous', 'eventsource', 'longpoll'])('a row of a %s feed does not wait for the next', async (feed) => {
  const path = `${origin}/${feed}`;
  await fetch(path, { method: 'PUT', headers: { authorization } });
  const stop = new AbortController();
  const { signal } = stop;
  const answer = await fetch(`${path}/_changes?feed=${feed}&heartbeat=60000`, {
    headers: { authorization },
    signal,
  });
  await fetch(`${path}/news`, { method: 'PUT', headers: { authorization }, body: '{}' });
  let text = '';
  for await (const part of answer.body ?? []) {
    text += Buffer.from(part).toString();
    if (text.includes('"id":"news"')) break;
  }
  expect(text).toContain('"id":"news"');
  stop.abort();
});
