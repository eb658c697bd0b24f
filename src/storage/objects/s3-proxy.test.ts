import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { createAuthority } from '../../../test/network/certificates.ts';
import { closedUrl } from '../../../test/network/ports.ts';
import { startS3Mock } from '../../../test/support/s3-mock.ts';
import { waitUntil } from '../../../test/support/waiting.ts';
import { systemClock as clock } from '../../core/runtime/system-clock.ts';
import { openObjectStore, type S3Settings } from './open-object-store.ts';
import { findS3Proxy } from './s3-proxy.ts';

const enabled = { NODE_USE_ENV_PROXY: '1' };
const bytes = Buffer.from('x');
const open = (settings: S3Settings, environment: NodeJS.ProcessEnv, silenceMs?: number) =>
  openObjectStore('s3://bucket', settings, { clock, environment, silenceMs, retryMs: 0 });

/** A mock of S3 behind a proxy, which leads all tunnels there, and wants the password `p@ss`. */
async function startStoreBehindProxy({ isSecure = false, isSilent = false } = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-proxy-'));
  const authority = createAuthority(directory);
  const mock = await startS3Mock(isSecure ? { tls: authority.issue('store') } : {});
  const [tunnels, sockets] = [[] as string[], [] as Duplex[]];
  const server = createServer().on('connect', ({ headers, url }, socket) => {
    sockets.push(socket.on('error', () => socket.destroy()));
    if (isSilent) return void socket.resume();
    if (headers['proxy-authorization'] !== `Basic ${btoa('anna:p@ss')}`)
      return void socket.end('HTTP/1.1 407 No\r\n\r\n');
    tunnels.push(url!);
    const onward = connect(Number(new URL(mock.endpoint).port), '127.0.0.1').on('error', () => socket.destroy());
    sockets.push(onward);
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    socket.pipe(onward).pipe(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(async () => {
    for (const socket of sockets) socket.destroy();
    await Promise.all([mock.close(), once(server.close(), 'close')]);
    rmSync(directory, { recursive: true });
  });
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { mock, tunnels, sockets, host, proxy: `http://anna:p%40ss@${host}`, tlsCaFile: authority.ca };
}

test.each([
  ['HTTPS_PROXY', true],
  ['http_proxy', false],
])('all requests share one tunnel through %s', async (variable, isSecure) => {
  const { mock, proxy, tlsCaFile, tunnels } = await startStoreBehindProxy({ isSecure });
  const store = open({ ...mock.settings, tlsCaFile }, { ...enabled, [variable]: proxy });
  await store.put('a', bytes);
  expect([await store.get('a'), tunnels]).toEqual([bytes, [new URL(mock.endpoint).host]]);
});

test('the certificate of the store is checked inside the tunnel', async () => {
  const { mock, proxy } = await startStoreBehindProxy({ isSecure: true });
  await expect(open(mock.settings, { ...enabled, HTTPS_PROXY: proxy }).get('a')).rejects.toThrow('--tls-ca FILE');
});

test('without NODE_USE_ENV_PROXY the connection is direct, and its failure says so', async () => {
  const { mock, proxy, tunnels } = await startStoreBehindProxy();
  expect([await open(mock.settings, { HTTP_PROXY: proxy }).put('a', bytes), tunnels]).toEqual(['created', []]);
  await expect(open({ ...mock.settings, endpoint: await closedUrl() }, { HTTP_PROXY: proxy }).get('a')).rejects.toThrow(
    /nothing listens at .*HTTP_PROXY is used only with NODE_USE_ENV_PROXY=1/,
  );
});

test('a failure of the proxy names its variable, and no password', async () => {
  const { host, mock } = await startStoreBehindProxy();
  const failureOf = (HTTP_PROXY: string) => open(mock.settings, { ...enabled, HTTP_PROXY }).get('a');
  await expect(failureOf(`anna:wrong@${host}`)).rejects.toMatchObject({
    kind: 'refused',
    message: 'Cannot list s3://bucket: the proxy of HTTP_PROXY answered HTTP 407.',
  });
  await expect(failureOf(await closedUrl())).rejects.toMatchObject({
    kind: 'unavailable',
    message: 'Cannot list s3://bucket: the proxy of HTTP_PROXY cannot be reached (ECONNREFUSED).',
  });
  expect(() => failureOf(`socks5://anna:wrong@${host}`)).toThrow(/^HTTP_PROXY is no URL of a proxy: write http:\S+$/);
});

test('a silent proxy keeps no connection open', async () => {
  const { mock, proxy, sockets } = await startStoreBehindProxy({ isSilent: true });
  await expect(open(mock.settings, { ...enabled, HTTP_PROXY: proxy }, 200).get('a')).rejects.toThrow('HTTP_PROXY');
  await waitUntil('the client has closed', () => sockets.every(({ readableEnded }) => readableEnded));
});

test.each([
  ['*', false],
  ['other.test, S3.example.test', false],
  ['.example.test', false],
  ['*.example.test:443', false],
  ['example.test:8443', true],
  ['ample.test,', true],
])('with NO_PROXY=%s, a proxy is used for https://s3.example.test: %s', (NO_PROXY, isUsed) => {
  const environment = { ...enabled, NO_PROXY, HTTPS_PROXY: 'proxy.test:3128' };
  expect(findS3Proxy(new URL('https://s3.example.test'), environment) !== undefined).toBe(isUsed);
});
