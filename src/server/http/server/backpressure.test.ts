/** A server stops reading a connection whose requests it does not take, with and without TLS. */

import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTick } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { createAuthority } from '../../../../test/network/certificates.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { TlsServices } from '../../../replication/services/tls-services.ts';
import { ClientConnection, type ClientConnectionHooks, clientConnectionOf } from '../exchange/client-connection.ts';
import { createTcpListener } from './listener.ts';

const floodBytes = 4_000_000;
/** A few reads of a socket. */
const takenBytesMax = 500_000;
const small = 'GET / HTTP/1.1\r\nHost: h\r\n\r\n';
const upload = (bytes: number) => `PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: ${bytes}\r\n\r\n${'x'.repeat(bytes)}`;
const many = (request: string) => request.repeat(floodBytes / request.length);

const directory = mkdtempSync(join(tmpdir(), 'tercet-backpressure-'));
afterAll(() => rmSync(directory, { recursive: true }));
const authority = createAuthority(directory);
const { cert, key } = authority.issue('node');
const tls: TlsServices = {
  serverCertificate: { cert: readFileSync(cert), key: readFileSync(key), validUntilMs: 0, renewFromMs: 0 },
  isOptional: true,
  onRenewed: () => undefined,
  tlsOptions: () => ({}),
};

describe.each(['HTTP', 'HTTPS', 'HTTP beside HTTPS'])('over %s', (protocol) => {
  async function connected(answer?: RequestListener) {
    const server = createServer();
    const pacing: ClientConnectionHooks = {
      tenantOf: () => 'user:anna',
      onHeld: () => undefined,
      onUnparsed: (socket) => socket.destroy(),
      onHalfClosed: () => undefined,
    };
    const listener = createTcpListener({
      clock: systemClock,
      tls: protocol === 'HTTP' ? undefined : tls,
      timeoutMs: 60_000,
      onArriving: () => undefined,
      onReady: (socket) => {
        onTestFinished(() => void socket.destroy());
        server.emit('connection', new ClientConnection(socket, pacing));
      },
    });
    server.on('request', (request, response) => {
      expect(clientConnectionOf(request).beginRequest({ request, response })).toBe(true);
      answer?.(request, response);
    });
    await once(listener.listen(0, '127.0.0.1'), 'listening');
    const address = { host: '127.0.0.1', port: (listener.address() as AddressInfo).port };
    const client = protocol === 'HTTPS' ? connectTls({ ...address, ca: readFileSync(authority.ca) }) : connect(address);
    onTestFinished(async () => {
      client.destroy();
      await once(listener.close(), 'close');
    });
    return { client, server };
  }

  /** Gives the first request of a flood, which gets no answer. */
  async function sent(flood: string): Promise<IncomingMessage> {
    const { client, server } = await connected();
    client.write(flood);
    const [request] = await once(server, 'request');
    // A server that goes on reading takes at least 16 KB in each tick.
    for (let tick = 0; tick < 200; tick += 1) await nextTick();
    return request;
  }

  it('each of a thousand requests in one read has a tick of its own', async () => {
    const ticks: number[] = [];
    let tick = 0;
    const { client } = await connected((_request, response) => {
      ticks.push(tick);
      response.end();
    });
    client.resume().write(small.repeat(1_000));
    for (; ticks.length < 1_000; tick += 1) await nextTick();
    expect(new Set(ticks).size).toBeGreaterThan(900);
  });

  it('bodies that arrive together and keep the main thread busy leave ticks to others', async () => {
    const body = 'x'.repeat(10_000);
    const ticks: number[] = [];
    let tick = 0;
    const takeSlowly = () => {
      ticks.push(tick);
      for (const end = performance.now() + 30; performance.now() < end;);
    };
    const clients = [];
    while (clients.length < 8) {
      const { client, server } = await connected((request) => request.once('data', takeSlowly));
      client.write(upload(body.length).replace(body, ''));
      await once(server, 'request');
      clients.push(client.setNoDelay());
    }
    await nextTick();
    for (const client of clients) client.write(body);
    for (; ticks.length < clients.length; tick += 1) await nextTick();
    expect(new Set(ticks).size).toBeGreaterThan(3);
  });

  it('requests that a client sends ahead arrive whole and in order, wherever the network cuts them', async () => {
    const bodies: string[] = [];
    const { client } = await connected(async (request, response) => {
      bodies.push(await text(request));
      response.end();
    });
    client.setNoDelay().resume();
    const part = fc.constantFrom('\r', '\n', '\r\n', '\r\n\r\n', '0\r\n\r\n', 'x', small, 'y'.repeat(17_000));
    const anyRequest = fc.record({
      parts: fc.array(part, { maxLength: 5 }),
      isChunked: fc.boolean(),
      header: fc.constantFrom('', 'Connection: Upgrade\r\nUpgrade: h2c\r\n'),
      after: fc.constantFrom('', '', '\r\n'),
      /** Counted from the end of the head, and from the end of the request. */
      cuts: fc.tuple(fc.integer({ min: -5, max: 2 }), fc.integer({ min: -5, max: 0 })),
    });
    const property = fc.property(fc.array(anyRequest, { maxLength: 8 }), async (requests) => {
      bodies.length = 0;
      let rest = '';
      for (const { after, cuts, header, isChunked, parts } of requests) {
        const chunks = parts.map((each) => `${each.length.toString(16)}\r\n${each}\r\n`);
        const body = isChunked ? `${chunks.join('')}0\r\n\r\n` : parts.join('');
        const length = isChunked ? 'Transfer-Encoding: chunked' : `Content-Length: ${body.length}`;
        const all = `${rest}PUT / HTTP/1.1\r\nHost: h\r\n${header}${length}\r\n\r\n${body}${after}`;
        const second = all.length + cuts[1];
        const first = Math.min(all.length - after.length - body.length + cuts[0], second);
        for (const piece of [all.slice(0, first), all.slice(first, second)]) {
          client.write(piece);
          await nextTick();
          await nextTick();
        }
        rest = all.slice(second);
      }
      client.write(rest);
      while (bodies.length < requests.length && !client.destroyed) await nextTick();
      expect(bodies).toEqual(requests.map(({ parts }) => parts.join('')));
    });
    await fc.assert(property, { numRuns: 150 });
  });

  it('a body waits in the network until it is read, and then arrives whole', async () => {
    const request = await sent(upload(floodBytes));
    expect(request.socket.bytesRead).toBeLessThan(takenBytesMax);
    expect(Buffer.concat(await request.toArray()).length).toBe(floodBytes);
  });

  it.each([
    ['requests without a body', many(small)],
    ['requests with small bodies', many(upload(2))],
    ['requests whose bodies fill a buffer', many(upload(17_000))],
    ['a large body behind one that fills a buffer', upload(17_000) + upload(floodBytes)],
    ['a large body behind many requests', upload(2).repeat(20) + upload(floodBytes)],
  ])('the network holds %s, while the first request has no answer', async (_, flood) => {
    const { socket } = await sent(flood);
    expect(socket.bytesRead).toBeLessThan(takenBytesMax);
  });
});
