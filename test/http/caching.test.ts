/** What each kind of answer tells caches and compressors. sharing-routes.test.ts asks the same of every route. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { corsSettingsForOrigins } from '../../src/server/http/exchange/cors.ts';
import { type FakeNode, startFakeNode } from '../conformance/fake-cluster.ts';
import { sourceFiles } from '../runner/source-files.ts';

const [unstored, stream, revalidated] = ['private, no-store', 'private, no-store, no-transform', 'private, no-cache'];
const origin = 'http://app.example';
let leader: FakeNode;
let witness: FakeNode;

/** A witness has no documents, so it forwards reads too. */
async function startWitness(url: string): Promise<FakeNode> {
  const node = await startFakeNode('n2', { peers: [{ name: 'n1', url }] });
  node.group.place = { kind: 'there', name: 'n1', url };
  node.group.isWitness = true;
  return node;
}

beforeAll(async () => {
  leader = await startFakeNode('n1', { hasBucket: true, cors: corsSettingsForOrigins([origin]) });
  await leader.app.request('PUT', '/db?strategy=single-leader');
  await leader.app.request('PUT', '/db/small/file', 'text');
  await leader.app.request('PUT', '/db/large/file', new Uint8Array(300_000));
  witness = await startWitness(leader.app.url);
});
afterAll(async () => {
  for (const { app } of [witness, leader]) {
    await app.close();
    expect(app.defects).toEqual([]);
  }
});

describe.each([
  ['the leader', () => leader],
  ['a node that forwards', () => witness],
])('at %s', (_, node) => {
  test.each<[string, Record<string, string>, number, string]>([
    ...['small', 'large'].flatMap((id): [string, Record<string, string>, number, string][] => [
      [`GET /db/${id}/file`, {}, 200, revalidated],
      [`HEAD /db/${id}/file`, {}, 200, revalidated],
      [`GET /db/${id}/file`, { range: 'bytes=1-2' }, 206, revalidated],
      [`GET /db/${id}/file`, { 'if-none-match': '*' }, 304, revalidated],
      [`GET /db/${id}/file`, { range: 'bytes=900000-' }, 416, unstored],
    ]),
    ['GET /db/small', {}, 200, unstored],
    ['GET /db/small', { 'if-none-match': '*' }, 304, unstored],
    ['GET /db/small?conflicts=true', {}, 200, unstored],
    ['GET /db/large?attachments=true', {}, 200, stream],
    ['GET /db/absent', {}, 404, unstored],
    ['GET /db/_changes?feed=continuous&timeout=1', {}, 200, stream],
    ['HEAD /db/_changes?feed=eventsource', {}, 200, stream],
  ])('%s with %j gets %i and "%s"', async (line, headers, status, policy) => {
    const [method = '', path = ''] = line.split(' ');
    const answer = await node().app.request(method, path, undefined, headers);
    expect([answer.status, answer.headers.get('cache-control')]).toEqual([status, policy]);
  });
});

test.each([{ 'Cache-Control': 'must-revalidate' }, {}])(
  'a forwarded answer of an earlier release with %j becomes private',
  async (headers) => {
    const earlier = createServer((_request, response) => response.writeHead(200, headers).end('{}'));
    await once(earlier.listen(0, '127.0.0.1'), 'listening');
    const { app } = await startWitness(`http://127.0.0.1:${(earlier.address() as AddressInfo).port}`);
    onTestFinished(async () => {
      await app.close();
      earlier.close();
    });
    const answer = await app.request('GET', '/db/_changes');
    expect([answer.text, answer.headers.get('cache-control')]).toEqual(['{}', stream]);
  },
);

test('a new content type ends the 304 for a browser, and the digest stays the tag for programs', async () => {
  const get = (headers: Record<string, string>) => witness.app.request('GET', '/db/typed/file', undefined, headers);
  const { json } = await leader.app.request('PUT', '/db/typed/file', 'a,b', { 'content-type': 'text/plain' });
  const { headers } = await get({ 'user-agent': 'Mozilla/5.0' });
  const tag = `"${headers.get('content-md5')}"`;
  const statusSince = async (time: string) => (await get({ 'if-none-match': tag, 'if-modified-since': time })).status;
  expect([headers.get('etag'), await statusSince(headers.get('last-modified')!)]).toEqual([tag, 304]);
  await leader.app.request('PUT', `/db/typed/file?rev=${json.rev}`, 'a,b', { 'content-type': 'text/csv' });
  expect(await statusSince(headers.get('last-modified')!)).toBe(200);
  for (const own of ['', new Date(0).toUTCString(), new Date().toUTCString()]) expect(await statusSince(own)).toBe(304);
  const part = await get({ 'if-range': tag, range: 'bytes=1-' });
  expect([part.status, part.headers.get('last-modified')]).toEqual([206, null]);
});

test('no cache stores a preflight, or the refusal of a malformed request', async () => {
  const preflight = { origin, 'access-control-request-method': 'PUT' };
  const { status, headers } = await leader.app.request('OPTIONS', '/db/small', undefined, preflight);
  expect([status, headers.get('cache-control')]).toEqual([204, expect.stringContaining(unstored)]);
  expect(await leader.app.raw('GET /db/a b HTTP/1.1\r\n\r\n')).toContain(`\r\nCache-Control: ${unstored}\r\n`);
});

test.each([
  ['/db/_changes?heartbeat=10', 'no'],
  ['/db/_changes', null],
])('%s asks nginx not to buffer only if a heartbeat may have to pass', async (path, buffering) => {
  expect((await leader.app.request('HEAD', path)).headers.get('x-accel-buffering')).toBe(buffering);
});

test('one file names the headers for caches and compressors', () => {
  const product = sourceFiles('src/').filter((path) => !path.endsWith('.test.ts'));
  const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
  const naming = product.filter((path) => /['`](Cache-Control|X-Accel-)/.test(read(path)));
  expect(naming).toEqual(['src/core/runtime/cache-control.ts']);
});
