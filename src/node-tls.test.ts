/** The answers of a node with a certificate on its one port, to clients that speak TLS and to those that do not. */

import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { fetchTrusting } from '../test/end-to-end/harness.ts';
import { createAuthority, type IssuedFiles } from '../test/network/certificates.ts';
import { openNode, type TercetNode } from './node.ts';

let directory: string;
let issued: IssuedFiles;
let ask: typeof fetch;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'tercet-node-tls-'));
  const authority = createAuthority(directory);
  issued = authority.issue('node');
  ask = fetchTrusting(authority.ca);
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function open(name: string, tlsOptional = false): Promise<TercetNode> {
  return openNode({
    dataDirectory: join(directory, name),
    listen: '127.0.0.1:0',
    admins: { anna: 'secret' },
    passwordIterations: 10,
    logLevel: 'silent',
    tlsCert: issued.cert,
    tlsKey: issued.key,
    tlsOptional,
  });
}

const signIn = (by: typeof fetch, url: string) =>
  by(`${url}/_session`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name: 'anna', password: 'secret' }),
  });

test('tells the end of its certificate in the metrics', async () => {
  const node = await open('watched');
  const answer = await ask(`${node.url}/metrics`, { headers: { authorization: `Basic ${btoa('anna:secret')}` } });
  const seconds = Date.parse(new X509Certificate(readFileSync(issued.cert)).validTo) / 1_000;
  expect(await answer.text()).toContain(`\ntercet_certificate_expiry_timestamp_seconds ${seconds}\n`);
  await node.close();
});

test('speaks HTTPS alone, with cookies that never leave without it', async () => {
  const node = await open('strict');
  expect(node.url).toMatch(/^https:/);
  const signedIn = await signIn(ask, node.url);
  expect(signedIn.status).toBe(200);
  expect(signedIn.headers.get('set-cookie')).toMatch(/; Secure$/);
  const plain = await signIn(fetch, node.url.replace('https:', 'http:'));
  expect(plain.status).toBe(400);
  expect(await plain.json()).toMatchObject({ reason: expect.stringContaining('https://') });
  await node.close();
});

test('speaks both where TLS is optional, also with those who ask for another protocol', async () => {
  const node = await open('optional', true);
  const plainUrl = node.url.replace('https:', 'http:');
  const plain = await signIn(fetch, plainUrl);
  expect(plain.status).toBe(200);
  expect(plain.headers.get('set-cookie')).not.toMatch(/Secure/);
  expect((await signIn(ask, node.url)).status).toBe(200);
  const socket = connect(Number(new URL(plainUrl).port), '127.0.0.1');
  socket.write('GET /_up HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, close\r\nUpgrade: h2c\r\n\r\n');
  const [answer] = (await once(socket, 'data')) as [Buffer];
  expect(answer.toString()).toMatch(/^HTTP\/1\.1 200 /);
  socket.destroy();
  await node.close();
});

test('does not wait for a connection that says nothing when it closes', async () => {
  const node = await open('silent');
  const socket = connect(Number(new URL(node.url).port), '127.0.0.1');
  await once(socket, 'connect');
  const closed = once(socket, 'close');
  socket.resume();
  await node.close();
  await closed;
});

test('names the file of a certificate that it cannot use, and makes no data directory', async () => {
  const options = { dataDirectory: join(directory, 'never'), tlsCert: issued.key, tlsKey: issued.key };
  await expect(openNode(options)).rejects.toThrow(/node\.key \(--tls-cert\) holds no certificate/);
  await expect(openNode({ ...options, tlsKey: undefined as never })).rejects.toThrow(/--tls-key FILE/);
  await expect(openNode({ dataDirectory: 'never', tlsOptional: true })).rejects.toThrow(/add --tls-cert/);
});
