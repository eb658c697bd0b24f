/** What CouchDB's replicator sends, byte for byte as CouchDB 3.5 writes it, and how strictly it reads the answers. */

import { createHash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { startTestApp, type TestApp } from './http-app.ts';

let app: TestApp;
let number = 0;
let db = '';

beforeAll(async () => {
  app = await startTestApp();
});

beforeEach(async () => {
  number += 1;
  db = `/db${number}`;
  await app.request('PUT', db);
});

afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

const digest = (letter: string) => letter.repeat(32);
const md5 = (bytes: Buffer) => `md5-${createHash('md5').update(bytes).digest('base64')}`;
const json = { 'content-type': 'application/json' };
const boundary = 'd078bc41581c1641e8fbd24938ae29cd';
const related = { 'content-type': `multipart/related; boundary="${boundary}"` };

interface SentAttachment {
  readonly name: string;
  readonly stub: string;
  readonly headers: readonly string[];
  readonly bytes: Buffer;
}

/** A document as the replicator writes it: names between quotes as they are, nothing behind the last boundary. */
function sentDocument(start: string, attachments: readonly SentAttachment[]): Buffer {
  const stubs = attachments.map(({ name, stub }) => `${JSON.stringify(name)}:${stub}`).join(',');
  const parts = attachments.flatMap(({ name, headers, bytes }) => [
    `\r\nContent-Disposition: attachment; filename="${name}"\r\n`,
    `${[...headers, `Content-Length: ${bytes.length}`].join('\r\n')}\r\n\r\n`,
    bytes,
    `\r\n--${boundary}`,
  ]);
  const head = `--${boundary}\r\nContent-Type: application/json\r\n\r\n`;
  const pieces = [head, `${start},"_attachments":{${stubs}}}\r\n--${boundary}`, ...parts, '--'];
  return Buffer.concat(pieces.map((piece) => Buffer.from(piece)));
}

/** Text that CouchDB compressed itself: it knows both lengths. */
function compressedText(name: string, content: string): SentAttachment {
  const bytes = gzipSync(content);
  const stub = `{"content_type":"text/plain","revpos":1,"digest":"${md5(bytes)}","length":${content.length},"follows":true,"encoding":"gzip","encoded_length":${bytes.length}}`;
  return { name, stub, headers: ['Content-Type: text/plain', 'Content-Encoding: gzip'], bytes };
}

/** What a client uploaded with `Content-Encoding: gzip`: CouchDB gives the compressed length twice. */
function uploadedCompressed(name: string, content: string): SentAttachment {
  const bytes = gzipSync(content);
  const stub = `{"content_type":"a/b","revpos":1,"digest":"${md5(bytes)}","length":${bytes.length},"follows":true,"encoding":"gzip","encoded_length":${bytes.length}}`;
  return { name, stub, headers: ['Content-Type: a/b', 'Content-Encoding: gzip'], bytes };
}

const first = `{"_id":"d","_rev":"1-${digest('a')}","_revisions":{"start":1,"ids":["${digest('a')}"]}`;

describe('a checkpoint', () => {
  const checkpoint = (revision: string, n: number) =>
    `{"_id":"_local/09e678e9d48b1408567202a5b18f5d1e"${revision},"session_id":"${n}","history":[]}`;
  const put = (body: string) => app.request('PUT', `${db}/_local/09e678e9d48b1408567202a5b18f5d1e`, body, json);

  test('is taken with the history that CouchDB gives it', async () => {
    expect(await put(checkpoint('', 1))).toMatchObject({ status: 201, json: { rev: '0-1' } });
    const again = await put(checkpoint(',"_rev":"0-1","_revisions":{"start":0,"ids":["1"]}', 2));
    expect([again.status, again.json.rev]).toEqual([201, '0-2']);
    expect((await app.request('GET', `${db}/${again.json.id}`)).json).toEqual({
      ...{ _id: again.json.id, _rev: '0-2', session_id: '2', history: [] },
    });
  });

  test('conflicts with nothing, and has no attachments', async () => {
    await put(checkpoint(',"_rev":"0-7"', 1));
    const second = await put(checkpoint(',"_attachments":{"a":{"data":""}}', 2));
    expect([second.status, second.json.rev]).toEqual([201, '0-9']);
    expect((await app.request('GET', `${db}/${second.json.id}`)).json).toMatchObject({ session_id: '2' });
    expect((await app.request('DELETE', `${db}/${second.json.id}`)).status).toBe(200);
    expect((await app.request('DELETE', `${db}/${second.json.id}`)).status).toBe(404);
  });
});

describe('a document with attachments', () => {
  const read = async (name: string) => (await app.request('GET', `${db}/d/${encodeURIComponent(name)}`)).text;

  test('arrives whole, whatever their names and encodings', async () => {
    const attachments = [
      compressedText('a "quoted"\\name.txt', 'quoted'),
      compressedText('10', 'ten'),
      uploadedCompressed('2', 'two'),
      { ...uploadedCompressed('x%41', 'percent'), headers: ['Content-Encoding: gzip'] },
    ];
    const reply = await app.request('PUT', `${db}/d?new_edits=false`, sentDocument(first, attachments), related);
    expect(reply).toMatchObject({ status: 201, json: { rev: `1-${digest('a')}` } });
    const names = attachments.map(({ name }) => name);
    expect(await Promise.all(names.map(read))).toEqual(['quoted', 'ten', 'two', 'percent']);
    const stubs = (await app.request('GET', `${db}/d`)).json._attachments;
    expect([stubs['2'].length, stubs['10'].length]).toEqual([3, 3]);
  });

  test('is refused when the compressed bytes are not those of the digest', async () => {
    const attachment = uploadedCompressed('a', 'content');
    const stub = attachment.stub.replace(/md5-[^"]*/, md5(Buffer.from('else')));
    const body = sentDocument(first, [{ ...attachment, stub }]);
    expect((await app.request('PUT', `${db}/d?new_edits=false`, body, related)).status).toBe(400);
  });

  test('keeps an attachment whose stub has the digest of compressed text', async () => {
    const text = compressedText('t.txt', 'kept');
    await app.request('PUT', `${db}/d?new_edits=false`, sentDocument(first, [text]), related);
    const stub = text.stub.replace('"follows"', '"stub"');
    const path = `"_revisions":{"start":2,"ids":["${digest('b')}","${digest('a')}"]}`;
    const edited = (shown: string) => `{"_id":"d","_rev":"2-${digest('b')}",${path},"_attachments":{"t.txt":${shown}}}`;
    const other = edited(stub.replace('"revpos":1', '"revpos":2'));
    expect((await app.request('PUT', `${db}/d?new_edits=false`, other, json)).status).toBe(412);
    expect((await app.request('PUT', `${db}/d?new_edits=false`, edited(stub), json)).status).toBe(201);
    expect(await read('t.txt')).toBe('kept');
  });

  test.each([
    ['mixed', 'GET', 'd?open_revs=all&revs=true&latest=true', undefined],
    ['mixed', 'POST', '_bulk_get?revs=true', { docs: [{ id: 'd' }] }],
    ['related', 'POST', '_bulk_get?revs=true', { docs: [{ id: 'd' }] }],
    ['related', 'GET', 'd?attachments=true', undefined],
  ])('is sent as multipart/%s with its contents by %s %s', async (kind, method, path, body) => {
    await app.request('PUT', `${db}/d/${encodeURIComponent('a "b"\\c')}`, 'content', {
      'content-type': 'text/plain',
    });
    const reply = await app.request(method, `${db}/${path}`, body, { accept: `multipart/${kind}` });
    const type = /^multipart\/(\w+); boundary="(\w+)"$/.exec(reply.headers.get('content-type') ?? '');
    expect(type?.[1]).toBe(kind);
    // The replicator takes anything behind the last boundary for a broken answer.
    expect(reply.text.startsWith(`--${type?.[2]}\r\n`) && reply.text.endsWith(`\r\n--${type?.[2]}--`)).toBe(true);
    expect(reply.text).toContain('filename="a "b"\\c"\r\n');
    expect(reply.text).toContain('\r\n\r\ncontent\r\n--');
  });
});

const anyType = { accept: '*/*' };

test.each([
  ['d?open_revs=all', anyType, 'multipart/mixed'],
  ['d?open_revs=all', { accept: 'application/json' }, 'application/json'],
  ['d?open_revs=all', { accept: 'multipart/*' }, 'multipart/mixed'],
  ['d?open_revs=all', { accept: '*/*, multipart/mixed;q=0' }, 'application/json'],
  ['d?attachments=true', anyType, 'multipart/related'],
  ['d?attachments=true', { accept: 'application/json, text/*' }, 'application/json'],
  ['d', anyType, 'application/json'],
  ['_bulk_get', anyType, 'application/json'],
  ['_bulk_get', { accept: 'application/json, multipart/mixed' }, 'application/json'],
  ['_bulk_get', { accept: 'multipart/related, multipart/mixed' }, 'multipart/mixed'],
])('%s for %j is answered as %s', async (path, accept, type) => {
  await app.request('PUT', `${db}/d/a`, 'content', { 'content-type': 'text/plain' });
  const isBulk = path === '_bulk_get';
  const body = isBulk ? { docs: [{ id: 'd' }] } : undefined;
  const reply = await app.request(isBulk ? 'POST' : 'GET', `${db}/${path}`, body, accept);
  expect(reply.headers.get('content-type')?.split(';')[0]).toBe(type);
});

describe('a document that this node does not take', () => {
  const tooLong = 'x'.repeat(7_200);

  test('is forbidden when it comes alone: any other refusal would end the replication', async () => {
    const put = (id: string, body: string | Buffer, type: Record<string, string>) =>
      app.request('PUT', `${db}/${id}?new_edits=false`, body, type);
    const refused = await Promise.all([
      put(tooLong, first.replace('"d"', JSON.stringify(tooLong)).concat('}'), json),
      put('d', `${first},"_unknown":1}`, json),
      put('d', sentDocument(`${first},"_unknown":1`, [compressedText('a', 'b'.repeat(900_000))]), related),
    ]);
    expect(refused.map(({ status, json: { error } }) => [status, error])).toEqual([
      ...Array.from({ length: 3 }, () => [403, 'forbidden']),
    ]);
    expect(refused[1]?.json.reason).toContain('_unknown');
  });

  test('is a row among others', async () => {
    const deep = `${first.replace('"d"', '"deep"')},"a":${'['.repeat(400)}${']'.repeat(400)}}`;
    const rows = [`{"_id":"${tooLong}",${first.slice(11)}}`, `${first},"_unknown":1}`, deep, `${first}}`];
    const reply = await app.request('POST', `${db}/_bulk_docs`, `{"new_edits":false,"docs":[${rows}]}`, json);
    expect(reply).toMatchObject({
      status: 201,
      json: [{ error: 'illegal_docid' }, { id: 'd' }, { id: 'deep', rev: `1-${digest('a')}` }],
    });
    expect((await app.request('GET', `${db}/d`)).status).toBe(200);
  });
});

test('a revision that was made elsewhere may be named by the query, a header or its history', async () => {
  const put = (id: string, body: object, headers?: Record<string, string>) =>
    app.request('PUT', `${db}/${id}new_edits=false`, body, headers);
  expect((await put('a?rev=3-abc&', {})).json.rev).toBe('3-abc');
  expect((await put('b?', {}, { 'if-match': '"4-abc"' })).json.rev).toBe('4-abc');
  const both = { _rev: '1-x', _revisions: { start: 2, ids: ['c', 'b'] } };
  expect((await put('c?', both)).json.rev).toBe('2-c');
  expect((await put('d?rev=5-abc&', { _rev: '1-x' })).status).toBe(400);
  expect((await put('e?', {})).status).toBe(400);
});

test('a database that is made again has another start time, by which running replications notice', async () => {
  const started = async () => {
    const committed = await app.request('POST', `${db}/_ensure_full_commit`, '', json);
    expect(committed.json).toEqual({ ok: true, instance_start_time: expect.stringMatching(/^[1-9]\d*$/) });
    const shown = (await app.request('GET', db)).json.instance_start_time;
    expect(committed.json.instance_start_time).toBe(shown);
    return shown;
  };
  const before = await started();
  expect(await started()).toBe(before);
  await app.request('DELETE', db);
  await app.request('PUT', db);
  expect(await started()).not.toBe(before);
});
