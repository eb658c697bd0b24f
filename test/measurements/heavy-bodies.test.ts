/** A node with a heap of 512 MB gets the bodies that cost most, from strangers and from users. */

import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';
import { holdMsMax, type MainThreadProbe, openMainThreadProbe, probeMissing } from '../end-to-end/main-thread.ts';

const harness = openHarness();
afterAll(() => harness.close());

let probe: MainThreadProbe;
let node: TestNode;

type Headers = Readonly<Record<string, string>>;

const signedIn = (name: string) => ({ authorization: `Basic ${btoa(`${name}:secret`)}` });
const [admin, vera] = [signedIn('root'), signedIn('vera')];
const gzip = { 'content-encoding': 'gzip' };
const ownDocument = '/_users/org.couchdb.user:vera';
const empties = (count: number) => `{"docs":[],"a":{"b":[${'{},'.repeat(count)}1]}}`;

async function send(method: string, path: string, body?: string | Buffer, headers: Headers = {}) {
  const all = { 'content-type': 'application/json', connection: 'close', ...headers };
  const reply = await fetch(`${node.url}${path}`, { method, body: body ?? null, headers: all });
  return `${reply.status} ${await reply.text()}`;
}

beforeAll(async () => {
  probe = await openMainThreadProbe(harness);
  node = await harness.startNode({ environment: probe.environment, flags: ['--admin', 'root:secret'] });
  await send('PUT', '/open', undefined, admin);
  await send('PUT', '/open/_security', '{}', admin);
  await send('PUT', ownDocument, '{"name":"vera","type":"user","roles":[],"password":"secret"}', admin);
}, 60_000);

describe('without the right to a route', () => {
  const body = empties(30_000);

  test.each([
    ['/_users/_bulk_get', {}],
    ['/_users/_bulk_docs', {}],
    ['/_users/_bulk_docs', vera],
    ['/_users', {}],
    ['/_news', {}],
  ])('only a small body is read: %s', async (path, user) => {
    const refusal = /^413 .*strangerBodyBytesMax/;
    expect(await send('POST', path, body, user)).toMatch(refusal);
    expect(await send('POST', path, gzipSync(body), { ...user, ...gzip })).toMatch(refusal);
  });

  test('those who have the right notice nothing', async () => {
    expect(await send('POST', '/_users/_bulk_docs', body, admin)).toMatch(/^201/);
    expect(await send('POST', '/open/_bulk_docs', body)).toMatch(/^201/);
    const databases = Array.from({ length: 1_000 }, (_, number) => `${'d'.repeat(200)}${number}`);
    expect(await send('POST', '/_news', JSON.stringify({ databases }), vera)).toMatch(/^200/);
    const _attachments = { avatar: { data: 'AAAA'.repeat(100_000) } };
    for (const [method, path] of Object.entries({ PUT: ownDocument, POST: '/_users' })) {
      const own = JSON.parse((await send('GET', ownDocument, undefined, vera)).slice(4));
      expect(await send(method, path, JSON.stringify({ ...own, _attachments }), vera)).toMatch(/^201/);
    }
  });
});

describe('with the right', () => {
  const tooHeavy = /^413 .*parsedMemoryBytesMax/;

  test('a body whose values would fill the heap is refused, in whatever form it comes', async () => {
    const body = empties(10_000_000);
    const related = `--b\r\nContent-Type: application/json\r\n\r\n${body}\r\n--b--`;
    const multipart = { 'content-type': 'multipart/related; boundary=b' };
    const wide = Buffer.from(`\ufeff${empties(4_000_000)}`, 'utf16le');
    expect(await send('POST', '/open/_bulk_docs', gzipSync(body), gzip)).toMatch(tooHeavy);
    expect(await send('POST', '/open/_find', body)).toMatch(tooHeavy);
    expect(await send('PUT', '/open/related', related, multipart)).toMatch(tooHeavy);
    expect(await send('PUT', '/open/wide', wide)).toMatch(tooHeavy);
  }, 60_000);

  test('bodies that fit one by one do not fill the heap together', async () => {
    const body = gzipSync(empties(2_000_000));
    const sent = Array.from({ length: 8 }, () => send('POST', '/open/_bulk_docs', body, gzip));
    const answers = await Promise.all(sent);
    expect(answers.filter((answer) => !/^(201|503 .*parsedMemoryBytesMax)/.test(answer))).toEqual([]);
    expect(answers).toContainEqual(expect.stringMatching(/^201/));
  }, 60_000);

  test('a list takes 100,000 keys, and refuses one key of a million values', async () => {
    const keys = Array.from({ length: 100_000 }, (_, number) => `key ${number}`);
    const last = await send('POST', '/open/_all_docs?skip=99999', JSON.stringify({ keys }));
    expect(last).toMatch(/^200 .*"key 99999"/s);
    const refusal = await send('POST', '/open/_all_docs', `{"keys":[${empties(1_000_000)}]}`);
    expect(refusal.slice(0, 200)).toMatch(/^413 .*parameterBytesMax/);
  }, 60_000);

  test('a document with very many stubs is refused before any of them is looked at', async () => {
    // The last stub is malformed, which a parser that came so far would say.
    const stubs = Array.from({ length: 20_000 }, (_, number) => `"a${number}":{"stub":true},`).join('');
    const refusal = await send('PUT', '/open/stubs', `{"_attachments":{${stubs}"last":0}}`);
    expect(refusal).toMatch(/^403 .*documentAttachmentsMax/);
  });

  // skip: the processor time of a thread is read from /proc.
  test.skipIf(probeMissing)(
    'a document of a million values is written in slices',
    async () => {
      const write = async () => expect(await send('PUT', '/open/many', empties(1_000_000))).toMatch(/^201/);
      expect(await probe.longestHoldMs([node], write)).toBeLessThan(holdMsMax);
    },
    60_000,
  );

  // skip: the processor time of a thread is read from /proc.
  test.skipIf(probeMissing)('a merged document of half a million values is written in slices', async () => {
    const sides = ['1-a', '1-b'];
    for (const side of sides) await send('PUT', '/open/merged?new_edits=false', `{"_rev":"${side}"}`);
    const body = `{"sides":${JSON.stringify(sides)},"merged":{"a":{"c":0,"b":[${'{},'.repeat(500_000)}1]}}}`;
    const resolve = async () => expect(await send('POST', '/open/_conflicts/merged', body)).toMatch(/^201/);
    expect(await probe.longestHoldMs([node], resolve)).toBeLessThan(holdMsMax);
  });
});
