/** Photos inside JSON bodies: they go to the disk while the body arrives, and leave nothing there when it is refused. */

import { createHash } from 'node:crypto';
import { createConnection } from 'node:net';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';
import { isLong } from '../runner/cases.ts';

const hasBucket = isLong;

const photoBytes = 900_000;

let app: TestApp;

beforeAll(async () => {
  app = await startTestApp({
    hasBucket,
    limits: { requestBodyBytesMax: 200_000, attachedBodyBytesMax: 20_000_000, attachmentBytesMax: 1_000_000 },
  });
  await app.request('PUT', '/db');
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

function photo(seed: number, length = photoBytes): Buffer {
  const noise = createHash('sha512').update(`${seed}`).digest();
  return Buffer.concat(Array.from({ length: Math.ceil(length / noise.length) }, () => noise)).subarray(0, length);
}

function withPhoto(seed: number) {
  return {
    _attachments: { 'photo.jpg': { content_type: 'image/jpeg', data: photo(seed).toString('base64') } },
  };
}

async function mustHave(path: string, content: Buffer): Promise<void> {
  const answer = await fetch(`${app.url}${path}`);
  expect(answer.status).toBe(200);
  expect(Buffer.from(await answer.arrayBuffer()).equals(content)).toBe(true);
}

test('a body of twelve photos arrives, though it is many times larger than what may be held of it', async () => {
  const docs = Array.from({ length: 12 }, (_, n) => ({ _id: `photo-${n}`, place: n, ...withPhoto(n) }));
  const reply = await app.request('POST', '/db/_bulk_docs', { docs });
  expect(reply.status).toBe(201);
  expect(reply.json.map((row: { ok?: boolean }) => row.ok)).toEqual(docs.map(() => true));
  for (const [n, { _id }] of docs.entries()) await mustHave(`/db/${_id}/photo.jpg`, photo(n));
  expect((await app.request('GET', '/db/photo-3')).json).toMatchObject({
    place: 3,
    _attachments: { 'photo.jpg': { length: photoBytes, content_type: 'image/jpeg', stub: true } },
  });
});

test.each([
  ['PUT', '/db/one', {}],
  ['POST', '/db', { _id: 'posted' }],
  ['PUT', '/db/copied?new_edits=false', { _rev: '1-aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa' }],
])('%s %s takes a photo, too', async (method, path, fields) => {
  const reply = await app.request(method, path, { ...fields, ...withPhoto(20) });
  expect(reply.status).toBe(201);
  await mustHave(`/db/${reply.json.id}/photo.jpg`, photo(20));
});

test('a compressed body, and a compressed photo inside one', async () => {
  const body = gzipSync(JSON.stringify(withPhoto(21)));
  const reply = await app.request('PUT', '/db/compressed', body, { 'content-encoding': 'gzip' });
  expect(reply.status).toBe(201);
  await mustHave('/db/compressed/photo.jpg', photo(21));
  const noise = Buffer.from(Array.from({ length: 200_000 }, (_, n) => (n * n * 31 + (n >> 7)) % 251));
  const data = gzipSync(noise, { level: 0 }).toString('base64');
  const inside = { _attachments: { noise: { content_type: 'x/y', encoding: 'gzip', data } } };
  expect((await app.request('PUT', '/db/inside', inside)).status).toBe(201);
  await mustHave('/db/inside/noise', noise);
});

const broken = { x: { content_type: 'x/y', data: `${photo(30).toString('base64').slice(0, -8)}*****===` } };
const tooLarge = { x: { content_type: 'x/y', data: photo(31, 1_100_000).toString('base64') } };

test.each([
  ['that is no base64', 'PUT', '/db/refused', { _attachments: broken }, 400, 'Invalid attachment data for x'],
  ['that is too large', 'PUT', '/db/refused', { _attachments: tooLarge }, 413, '1000000'],
  ['of a revision that is no leaf', 'PUT', '/db/photo-1', withPhoto(32), 409, 'conflict'],
  [
    'beside too much text',
    'PUT',
    '/db/refused',
    { ...withPhoto(33), text: 'x'.repeat(200_000) },
    413,
    'requestBodyBytesMax',
  ],
])('a photo %s leaves nothing behind', async (_what, method, path, body, status, reason) => {
  const before = await app.entryCount();
  const reply = await app.request(method, path, body);
  expect(reply.status).toBe(status);
  expect(reply.text).toContain(reason);
  expect(await app.entryCount()).toBe(before);
});

test('a body beyond the limit is refused at once, with its name and what helps', async () => {
  const docs = Array.from({ length: 18 }, (_, n) => withPhoto(40 + n));
  const reply = await app.request('POST', '/db/_bulk_docs', { docs });
  expect(reply.status).toBe(413);
  expect(reply.json.reason).toMatch(/20000000 bytes \(attachedBodyBytesMax\).*PouchDB.*batch_size/);
});

test('a body that ends in the middle of a photo leaves nothing behind', async () => {
  const before = await app.entryCount();
  const text = JSON.stringify(withPhoto(50));
  const client = createConnection({ host: '127.0.0.1', port: app.port });
  client.on('error', () => undefined);
  client.write(`PUT /db/cut HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${text.length}\r\n\r\n`);
  client.write(text.slice(0, 700_000));
  await expect.poll(() => app.entryCount()).toBeGreaterThan(before);
  client.destroy();
  await expect.poll(() => app.entryCount()).toBe(before);
  expect((await app.request('GET', '/db/cut')).status).toBe(404);
});
