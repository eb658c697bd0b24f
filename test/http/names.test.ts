/** Names in paths and headers, written as the encoders of several languages, tools and browsers write them. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Reply, startTestApp, type TestApp } from '../conformance/http-app.ts';

let app: TestApp;

beforeAll(async () => {
  app = await startTestApp();
  await app.request('PUT', '/db');
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

/** `fetch` would correct what it is given; other clients send it as it is. */
async function send(
  method: string,
  path: string,
  headers: readonly string[] = [],
  body = '',
): Promise<Pick<Reply, 'status' | 'json'>> {
  const length = Buffer.byteLength(body);
  const lines = [`${method} ${path} HTTP/1.1`, 'Host: localhost', 'Connection: close', ...headers];
  const text = await app.raw(`${lines.join('\r\n')}\r\nContent-Length: ${length}\r\n\r\n${body}`);
  const [head = '', answer = ''] = text.split('\r\n\r\n');
  return { status: Number(head.split(' ')[1]), json: JSON.parse(answer) };
}

test.each([
  ['Java URLEncoder, PHP urlencode', 'two+words', 'two words'],
  ['Python quote, PHP rawurlencode', 'two%20words%20more', 'two words more'],
  ['encodeURIComponent', 'a%2Bb%3D%C3%BC', 'a+b=ü'],
  ['curl', '100%', '100%'],
  ['Go url.PathEscape', 'x&y=1:2@$', 'x&y=1:2@$'],
  ['lowercase escapes', 'caf%c3%a9', 'café'],
])('%s: %s names the document %j, its attachments and local documents', async (_, written, id) => {
  expect((await send('PUT', `/db/${written}`, [], '{}')).json.id).toBe(id);
  expect((await send('GET', `/db/${encodeURIComponent(id)}`)).json._id).toBe(id);
  const { _rev } = (await send('GET', `/db/${written}`)).json;
  expect((await send('PUT', `/db/${written}/${written}?rev=${_rev}`, [], 'x')).status).toBe(201);
  expect(Object.keys((await send('GET', `/db/${written}`)).json._attachments)).toEqual([id]);
  expect((await send('PUT', `/db/_local/${written}`, [], '{}')).json.id).toBe(`_local/${id}`);
  expect((await send('PUT', `/db/_design/${written}`, [], '{}')).json.id).toBe(`_design/${id}`);
  await send('PUT', '/db/source', [], '{}');
  const copied = await send('COPY', '/db/source', [`Destination: copy-of-${written}`]);
  expect(copied.json.id).toBe(`copy-of-${id}`);
});

test('a database whose name has a plus is found, however that is written', async () => {
  expect((await send('PUT', '/a+b')).status).toBe(201);
  for (const path of ['/a+b', '/a%2Bb', '/a%2bb/', '//a+b']) {
    expect((await send('GET', path)).json.db_name).toBe('a+b');
  }
});

test('a header may name a document in plain text', async () => {
  await send('PUT', '/db/plain', [], '{}');
  expect((await send('COPY', '/db/plain', ['Destination: naïve copy'])).json.id).toBe('naïve copy');
});

test('a path with characters that HTTP does not allow is refused with that reason', async () => {
  const { status, json } = await send('PUT', '/db/naïve', [], '{}');
  expect([status, json.reason]).toEqual([400, expect.stringContaining('percent-encoded')]);
});

test('an address that ends in a slash may be joined with a path that begins with one', async () => {
  expect((await send('PUT', '//db//joined', [], '{}')).json.id).toBe('joined');
});

test.each(['1-x', '"REV"', 'REV', 'W/"REV"', '"REV-gzip"'])('If-Match: %s', async (tag) => {
  for (const path of ['/db/tagged', '/db/_local/tagged']) {
    const known = (await send('GET', path)).json._rev;
    const rev = known ?? (await send('PUT', path, [], '{}')).json.rev;
    const reply = await send('PUT', path, [`If-Match: ${tag.replace('REV', rev)}`], '{"again":true}');
    expect(reply.status).toBe(tag.includes('REV') ? 201 : path.includes('_local') ? 400 : 409);
  }
});

test('a client that can only POST names the method that it means', async () => {
  const as = (method: string) => [`X-HTTP-Method-Override: ${method}`];
  const { rev } = (await send('POST', '/db/overridden', as('PUT'), '{"a":1}')).json;
  expect((await send('POST', '/db/overridden', as('GET'))).json.a).toBe(1);
  expect((await send('POST', '/db/overridden', as('HEAD'))).json.a).toBe(1);
  expect((await send('GET', '/db/overridden', as('DELETE'))).status).toBe(200);
  expect((await send('POST', `/db/overridden?rev=${rev}`, as('DELETE'))).status).toBe(200);
  expect((await send('POST', '/db/overridden', as('BREW'))).status).toBe(405);
});
