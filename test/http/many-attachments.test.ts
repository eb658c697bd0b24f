/** Many small pieces in one request share the rounds to the disk: it costs what its bytes cost. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';
import { isLong } from '../runner/cases.ts';

const hasBucket = isLong;

const pieces = 200;
/** A few for the document, a few for its contents; one for each of them would be ten times as many. */
const syncsMax = 20;

let app: TestApp;

beforeAll(async () => {
  app = await startTestApp({ hasBucket });
  await app.request('PUT', '/db');
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

const names = Array.from({ length: pieces }, (_, n) => `a${n}`);
const content = (name: string) => `the content of ${name}`;

function inline(name: string) {
  return { content_type: 'text/plain', data: Buffer.from(content(name)).toString('base64') };
}

async function syncsOf(work: () => Promise<{ readonly status: number }>): Promise<number> {
  const before = app.syncCount();
  expect((await work()).status).toBe(201);
  return app.syncCount() - before;
}

async function mustHaveAll(path: string): Promise<void> {
  for (const name of names) expect((await app.request('GET', `${path}/${name}`)).text).toBe(content(name));
}

test('a document with many inline attachments', async () => {
  const _attachments = Object.fromEntries(names.map((name) => [name, inline(name)]));
  const syncs = await syncsOf(() => app.request('PUT', '/db/inline', { _attachments }));
  expect(syncs).toBeLessThan(syncsMax);
  await mustHaveAll('/db/inline');
});

test('a document with many attachments behind it', async () => {
  const stubs = names.map((name) => [
    name,
    { content_type: 'text/plain', follows: true, length: content(name).length },
  ]);
  const parts = [JSON.stringify({ _attachments: Object.fromEntries(stubs) }), ...names.map(content)];
  const body = `${parts.map((part) => `--b\r\n\r\n${part}\r\n`).join('')}--b--`;
  const headers = { 'content-type': 'multipart/related; boundary=b' };
  const syncs = await syncsOf(() => app.request('PUT', '/db/related', body, headers));
  expect(syncs).toBeLessThan(syncsMax);
  await mustHaveAll('/db/related');
});

test('many documents with an attachment each', async () => {
  const docs = names.map((name) => ({ _id: `of-${name}`, _attachments: { it: inline(name) } }));
  const syncs = await syncsOf(() => app.request('POST', '/db/_bulk_docs', { docs }));
  expect(syncs).toBeLessThan(syncsMax);
  for (const name of names) expect((await app.request('GET', `/db/of-${name}/it`)).text).toBe(content(name));
});

test('one content that is refused refuses the document, whatever became of the others', async () => {
  const _attachments = Object.fromEntries(names.map((name) => [name, inline(name)]));
  const broken = { content_type: 'text/plain', encoding: 'gzip', data: 'bm8gZ3ppcA==' };
  const reply = await app.request('PUT', '/db/broken', { _attachments: { ..._attachments, broken } });
  expect(reply.status).toBe(400);
  expect((await app.request('GET', '/db/broken')).status).toBe(404);
});
