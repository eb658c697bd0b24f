import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { listAll } from '../../../test/conformance/object-store-conformance.ts';
import { createAuthority } from '../../../test/network/certificates.ts';
import {
  refuseConditionalWrites,
  type S3Mock,
  type S3MockFault,
  signatureV4,
  startS3Mock,
} from '../../../test/support/s3-mock.ts';
import { TestClock } from '../../../test/support/test-clock.ts';
import { waitUntil } from '../../../test/support/waiting.ts';
import { toDnsLookupFunction } from '../../core/runtime/dns-lookups.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { hasConditionalWrites } from './conditional-writes.ts';
import { ArchivedObjectError, ObjectStoreError, objectBytesMax } from './object-store.ts';
import { type ObjectStoreContext, openObjectStore, type S3Settings } from './open-object-store.ts';

const bytes = Buffer.from('0123456789');
/** Longer than any pause, so the clock below can tell the two kinds of timers apart. */
const silenceMs = 1e9;

let mock: S3Mock;
let pauses: number[];
beforeEach(async () => {
  mock = await startS3Mock();
  pauses = [];
});
afterEach(() => mock.close());

/** Notes each pause and skips it. */
const clock: Clock = {
  now: () => Date.now(),
  monotonic: () => pauses.reduce((sum, ms) => sum + ms, 0),
  after(ms, callback) {
    if (ms < silenceMs) setImmediate(() => pauses.push(ms) && callback());
    return () => {};
  },
};
const random = { next: () => 1, hex: () => '' };

function open(settings: S3Settings = {}, context: Partial<ObjectStoreContext> = {}, location = 's3://bucket/app/') {
  return openObjectStore(location, { ...mock.settings, ...settings }, { clock, random, silenceMs, ...context });
}

/** A store that has checked its bucket, and has one object. */
async function openInUse(context: Partial<ObjectStoreContext> = {}) {
  const store = open({}, context);
  await store.put('old', bytes);
  mock.requests.length = 0;
  return store;
}

/** `kind: message` of the error, which must have no credential and no signature. */
async function failureOf(call: Promise<unknown>): Promise<string> {
  const error = await call.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (!(error instanceof ObjectStoreError)) throw new Error('expected an ObjectStoreError', { cause: error });
  expect(error.stack).not.toMatch(/MOCKKEYID|Secret\+|WRONG|[\da-f]{64}/);
  return `${error.kind}: ${error.message}`;
}

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-s3-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

test('the mock computes the signatures of the examples in the documentation of S3', () => {
  const common = {
    host: 'examplebucket.s3.amazonaws.com',
    'x-amz-content-sha256': 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855',
    'x-amz-date': '20130524T000000Z',
  };
  const sign = (url: string, headers: Record<string, string>) => {
    const key = { region: 'us-east-1', secret: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY' };
    return signatureV4({ method: 'GET', url, headers }, { ...key, signedHeaders: Object.keys(headers).sort() });
  };
  expect([sign('/test.txt', { ...common, range: 'bytes=0-9' }), sign('/?prefix=J&max-keys=2', common)]).toEqual([
    'f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41',
    '34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7',
  ]);
});

describe('failures that pass', () => {
  const slowDown = { status: 503, code: 'SlowDown' };
  const passing: S3MockFault[] = [
    ...[slowDown, { status: 500, code: 'InternalError' }, { status: 429 }, { status: 502, body: '<html>' }],
    ...[
      { status: 409, code: 'ConditionalRequestConflict' },
      { status: 400, code: 'RequestTimeout' },
    ],
    // A proxy answers by itself while the store restarts.
    ...[
      { status: 404, body: 'no backend' },
      { status: 200, body: '<html>' },
    ],
    ...(['reset', 'lost_answer', 'cut_body'] as const),
  ];

  test.each(passing)('each call survives %j, and takes effect once', async (fault) => {
    const store = await openInUse();
    const disturbed = <Result>(call: () => Promise<Result>) => {
      mock.failNext(fault, fault);
      return call();
    };
    expect(await disturbed(() => store.put('new', bytes))).toBe('created');
    expect(await disturbed(() => store.put('old', Buffer.from('0')))).toBe('exists');
    expect(await disturbed(() => store.get('new', { range: { start: 2, end: 6 } }))).toEqual(Buffer.from('2345'));
    await disturbed(() => store.delete('old'));
    expect(await disturbed(() => listAll(store))).toEqual([{ name: 'new', bytes: 10 }]);
  });

  test('the pauses grow, and end with the budget', async () => {
    const store = await openInUse({ retryMs: 17_000 });
    mock.fault = () => slowDown;
    expect(await failureOf(store.get('old'))).toMatch(/^unavailable: Cannot read s3:\/\/bucket\/app\/old: .*SlowDown/);
    expect(pauses).toEqual([100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000]);
  });

  test('waits as Retry-After says, and gives up at once when that is beyond the budget', async () => {
    const store = await openInUse();
    mock.failNext(...['7', '600'].map((seconds) => ({ ...slowDown, headers: { 'retry-after': seconds } })));
    expect(await failureOf(store.get('old'))).toContain('asks to wait 600 s');
    expect(pauses).toEqual([7_000]);
  });

  test('an endpoint that has never answered gets a second, and one that has gets the whole budget', async () => {
    const [fresh, used] = [open(), await openInUse()];
    await mock.close();
    expect(await failureOf(fresh.get('old'))).toContain(`nothing listens at ${mock.endpoint} (--s3-endpoint)`);
    expect(clock.monotonic()).toBe(700);
    expect(await failureOf(used.get('old'))).toMatch(/^unavailable/);
    expect(clock.monotonic()).toBeGreaterThan(55_000);
  });

  test.each(['silence', 'silent_body'] as const)('ends a request after %s, by the given clock', async (fault) => {
    const held = new TestClock(Date.now());
    const store = await openInUse({ clock: held, silenceMs: 3_000, retryMs: 0 });
    let failure: string | undefined;
    mock.fault = () => fault;
    void failureOf(store.get('old')).then((text) => (failure = text));
    await waitUntil('the store has the request', () => mock.requests.length > 0);
    const passTime = () => {
      held.jump(1_000);
      return failure;
    };
    expect(await waitUntil('the request ends', passTime)).toMatch(/^unavailable: .* was silent for 3 s/);
  });

  test('a signal ends a request that waits', async () => {
    const [store, stop, reason] = [await openInUse(), new AbortController(), new Error('stopped')];
    mock.fault = () => {
      stop.abort(reason);
      return 'silence';
    };
    await expect(store.put('new', bytes, { signal: stop.signal })).rejects.toBe(reason);
  });

  test('uploads again when the object in its way has been deleted', async () => {
    const store = await openInUse();
    mock.failNext({ status: 412, code: 'PreconditionFailed' });
    expect(await store.put('new', bytes)).toBe('created');
    expect(mock.requests.map(({ action }) => action)).toEqual(['put', 'get', 'put']);
  });
});

describe('wrong settings', () => {
  test.each<[S3Settings, string]>([
    [{ keyId: 'WRONG' }, 'Check TERCET_S3_KEY_ID'],
    [{ secret: 'WRONG' }, 'Check TERCET_S3_SECRET'],
    [{ sessionToken: 'WRONG' }, 'Check TERCET_S3_SESSION_TOKEN'],
    [{ region: 'eu-west-1' }, 'Write --s3-region us-east-1'],
  ])('%j is named after one request', async (settings, advice) => {
    expect(await failureOf(open(settings).put('a', bytes))).toMatch(new RegExp(`^refused: .*${advice}`));
    expect(mock.requests).toHaveLength(1);
  });

  test('a missing bucket is no missing object, also when it vanishes later', async () => {
    expect(await failureOf(open({}, {}, 's3://other').get('a'))).toContain('the bucket "other" does not exist');
    const store = await openInUse();
    mock.fault = () => ({ status: 404, code: 'NoSuchBucket' });
    for (const call of [() => store.get('old'), () => store.delete('old'), () => listAll(store)])
      expect(await failureOf(call())).toMatch(/^refused: .*the bucket "bucket" does not exist/);
  });

  test('an endpoint with the bucket in it takes no upload', async () => {
    const store = open({ endpoint: `${mock.endpoint}/bucket` });
    expect(await failureOf(store.put('a', bytes))).toContain("Write the endpoint without the bucket's name");
    expect(mock.objects.size).toBe(0);
  });

  test('a key without the right to list writes and reads, and learns why it cannot see that an object is missing', async () => {
    mock.rights.delete('list');
    const store = await openInUse();
    expect(await store.get('old')).toEqual(bytes);
    expect(await failureOf(store.get('missing'))).toContain('Without s3:ListBucket, a missing object');
    expect(await failureOf(listAll(store))).toContain('It needs s3:ListBucket');
  });

  test('names a missing right of KMS, and a KMS key that is disabled', async () => {
    const store = await openInUse();
    const denied = (text: string) => ({
      status: 403,
      body: `<Error><Code>AccessDenied</Code><Message>User: WRONG is not authorized to perform: ${text}</Message></Error>`,
    });
    mock.failNext(...['kms:GenerateDataKey', 'kms:Decrypt', 's3:PutObject on kms-files'].map(denied));
    expect(await failureOf(store.put('a', bytes))).toContain('It needs kms:GenerateDataKey (403');
    expect(await failureOf(store.get('old'))).toContain('It needs kms:Decrypt (403');
    expect(await failureOf(store.put('a', bytes))).toContain('It needs s3:PutObject');
    mock.failNext({ status: 400, code: 'KMS.DisabledException' });
    expect(await failureOf(store.put('a', bytes))).toMatch(/^refused: .*cannot use the KMS key/);
  });

  test.each([
    { status: 403, code: 'InvalidObjectState' },
    { status: 400, code: 'KMS.DisabledException' },
  ])('an object that gives $code is archived, and still exists', async (answer) => {
    const store = await openInUse();
    mock.fault = ({ action }) => (action === 'get' ? answer : undefined);
    await expect(store.get('old')).rejects.toThrow(ArchivedObjectError);
    expect(await store.put('old', Buffer.from('other'))).toBe('exists');
  });

  test('names a wrong clock', async () => {
    const late = { ...clock, now: () => Date.now() - 3_600_000 };
    expect(await failureOf(open({}, { clock: late }).get('a'))).toContain('differ by 60 minutes');
  });

  test('follows no redirect, and names its target', async () => {
    const headers = { location: `${mock.endpoint}/bucket?Signature=WRONG` };
    const body = '<Error><Code>PermanentRedirect</Code><Endpoint>bucket.s3.example.test</Endpoint></Error>';
    mock.failNext({ status: 307, headers }, { status: 301, body, headers: { 'x-amz-bucket-region': 'eu-west-1' } });
    expect(await failureOf(open().get('a'))).toContain(`points to ${mock.endpoint}, and Tercet follows no redirect`);
    expect(await failureOf(open().get('a'))).toMatch(/points to s3\.example\.test,.* write --s3-region eu-west-1/);
    expect(mock.requests).toHaveLength(2);
  });

  test.each([
    { status: 200, body: '<html>Welcome</html>', headers: { etag: '"1"' } },
    { status: 200, headers: { etag: '"1"' } },
    { status: 404, body: '{"error":"not_found","reason":"Database does not exist."}' },
    { status: 401, body: '{"error":"unauthorized","reason":"WRONG"}' },
  ])('does not believe a web server that answers %j to everything', async (answer) => {
    mock.fault = () => answer;
    const store = open();
    for (const call of [
      () => store.put('a', bytes),
      () => store.get('a'),
      () => listAll(store),
      () => store.delete('a'),
    ])
      expect(await failureOf(call())).toMatch(/^refused: .*\(--s3-endpoint\) answered HTTP \d+, but not as an S3/);
  });

  test('names a host that the resolver does not know', async () => {
    const lookup = toDnsLookupFunction(() => Promise.reject(Object.assign(new Error(), { code: 'ENOTFOUND' })));
    const settings = { endpoint: mock.endpoint.replace('127.0.0.1', 'localhost'), addressing: 'virtual' };
    const store = open(settings, { tlsOptions: () => ({ agent: new Agent({ lookup }) }) });
    expect(await failureOf(store.get('a'))).toMatch(/bucket\.localhost \(--s3-endpoint.*\) was not found/);
  });

  test('trusts a private authority only with --tls-ca, and names a port without TLS', async () => {
    const authority = createAuthority(temporaryDirectory());
    const secure = await startS3Mock({ tls: authority.issue('store') });
    onTestFinished(secure.close);
    expect(await failureOf(open(secure.settings).get('a'))).toMatch(/^refused: .*--tls-ca FILE/);
    expect(await open({ ...secure.settings, tlsCaFile: authority.ca }).put('a', bytes)).toBe('created');
    const endpoint = mock.endpoint.replace('http', 'https');
    expect(await failureOf(open({ endpoint }).get('a'))).toMatch(/^refused: .*begin its URL with http:/);
  });

  test('hears a refusal that comes before the end of a large upload', async () => {
    const server = createServer((_, response) =>
      response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>'),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => new Promise((resolve) => server.close(() => resolve()).closeAllConnections()));
    const store = open({ endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
    expect(await failureOf(store.put('a', Buffer.alloc(objectBytesMax)))).toContain('It needs s3:PutObject');
  });

  test('finds a store that ignores conditional writes, each time and without the right to delete', async () => {
    mock.rights.delete('delete');
    mock.ignores.add('if-none-match');
    for (const store of [open(), open()]) expect(await hasConditionalWrites(store)).toBe(false);
  });

  test('leaves the condition out after a 501, unless the store has obeyed it before', async () => {
    const [trusted, fresh] = [open(), open()];
    expect(await hasConditionalWrites(trusted)).toBe(true);
    mock.fault = refuseConditionalWrites;
    expect(await failureOf(trusted.put('a', bytes))).toMatch(/^refused: .*501 NotImplemented/);
    expect(await fresh.put('a', bytes)).toBe('created');
    mock.requests.length = 0;
    expect([await fresh.put('b', bytes), mock.requests.length]).toEqual(['created', 1]);
    mock.fault = () => ({ status: 501, code: 'NotImplemented' });
    expect(await failureOf(fresh.put('c', bytes))).toMatch(/^refused: .*501 NotImplemented/);
  });

  test('takes a new key from its file, and keeps the last one while the file is empty', async () => {
    const credentialsFile = join(temporaryDirectory(), 'key');
    const save = ({ keyId, secret, sessionToken = '' } = mock.key) =>
      writeFileSync(
        credentialsFile,
        `aws_access_key_id=${keyId}\naws_secret_access_key=${secret}\naws_session_token=${sessionToken}`,
      );
    save();
    const store = open({ credentialsFile, keyId: 'WRONG' });
    await store.put('a', bytes);
    writeFileSync(credentialsFile, '');
    expect(await store.get('a')).toEqual(bytes);
    mock.key = { keyId: 'next', secret: 'next secret', sessionToken: 'to/ken=' };
    expect(await failureOf(store.get('a'))).toMatch(/--s3-credentials-file\), which now gives no whole key/);
    save();
    expect(await store.get('a')).toEqual(bytes);
  });
});

describe('strange answers', () => {
  const entry = (key: string) => `<Contents><Key>app/${key}</Key><Size>1</Size></Contents>`;
  const page = (inside: string) => ({ status: 200, body: `<ListBucketResult>${inside}</ListBucketResult>` });
  const [last, more] = ['<IsTruncated>false</IsTruncated>', '<IsTruncated>true</IsTruncated>'];
  const token = '<NextContinuationToken>t</NextContinuationToken>';

  test('a list goes on after an empty page, and leaves out the folders of consoles', async () => {
    mock.failNext(page(more + token), page(last + entry('') + entry('a/') + entry('a/b')));
    expect(await listAll(open())).toEqual([{ name: 'a/b', bytes: 1 }]);
  });

  test.each([
    ['is cut', { status: 200, body: `<ListBucketResult>${last}${entry('a')}` }],
    ['has more pages and no token', page(more + entry('a'))],
    ['repeats its token', page(more + token)],
    ['has an entry without a size', page(`${last}<Contents><Key>app/a</Key></Contents>`)],
    ['is not sorted', page(last + entry('b') + entry('a'))],
  ])('a list that %s is an error', async (_what, answer) => {
    mock.fault = () => answer;
    expect(await failureOf(listAll(open()))).toContain('Cannot list s3://bucket/app:');
  });

  test.each(['bytes 0-3/10', 'bytes 2-5/*', ''])('takes no bytes of the range "%s" for another one', async (range) => {
    const store = await openInUse({ retryMs: 0 });
    mock.fault = () => ({ status: 206, body: '0123', headers: { etag: '"1"', 'content-range': range } });
    expect(await failureOf(store.get('old', { range: { start: 2, end: 6 } }))).toMatch(/^unavailable/);
  });

  test('reads no more than the largest object', async () => {
    mock.objects.set('app/huge', Buffer.alloc(objectBytesMax + 1));
    expect(await failureOf(open().get('huge'))).toMatch(/^damaged/);
  });
});
