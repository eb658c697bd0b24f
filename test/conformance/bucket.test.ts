/** Large attachments in a bucket, with nodes in this process and a mock of S3: each row of docs/operating/bucket.md. */

import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, type TestContext, test } from 'vitest';
import { type OpenOptions, openNode, type S3Options, type TercetNode } from '../../src/node.ts';
import { replaceClusterNode } from '../../src/tools/admin/cluster-members.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { createCliProgressReporter } from '../../src/tools/reporting/progress.ts';
import { freePorts } from '../network/ports.ts';
import { type S3Mock, type S3MockFault, startS3Mock } from '../support/s3-mock.ts';
import { create, openNodes, until } from './linked-nodes.ts';
import { ask } from './node-requests.ts';
import { ok, openWorld } from './replication-world.ts';

const mebibyte = 1_048_576;

async function openBucket({ onTestFinished }: TestContext) {
  const mock = await startS3Mock();
  onTestFinished(() => mock.close());
  return { mock, options: { attachments: 's3://bucket/app', s3: mock.settings as S3Options } };
}

async function open({ onTestFinished }: TestContext, options: Partial<OpenOptions>): Promise<TercetNode> {
  const place = options.dataDirectory === undefined && { memory: true };
  const node = await openNode({ listen: false, logLevel: 'silent', ...place, ...options } as OpenOptions);
  onTestFinished(() => node.close());
  await ask(node, 'PUT /db');
  return node;
}

function newDirectory({ onTestFinished }: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-bucket-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

async function upload(node: TercetNode, path: string, body: Buffer): Promise<string> {
  const answer = await node.fetch(path, { method: 'PUT', body });
  const { rev } = (await answer.json()) as { rev: string };
  expect(answer.status).toBe(201);
  return rev;
}

async function has(node: TercetNode, path: string, content: Buffer): Promise<boolean> {
  return content.equals(Buffer.from(await (await node.fetch(path)).arrayBuffer()));
}

const contentKeys = (mock: S3Mock) => [...mock.objects.keys()].filter((key) => key.startsWith('app/contents/'));
const bucketOf = async (node: TercetNode) =>
  (await ask(node, 'GET /_cluster/overview')).json.nodes.find(({ name }: TercetNode) => name === node.name).health
    .bucket;
const untilState = (node: TercetNode, state: string) => until(async () => (await bucketOf(node))?.state === state);
const formatOf = (directory: string) => JSON.parse(readFileSync(join(directory, 'FORMAT'), 'utf8')).format;

test('only contents above 256 KiB go to the bucket, with the same revision ids', async (context) => {
  const { mock, options } = await openBucket(context);
  const [node, plain] = [await open(context, options), await open(context, {})];
  for (const [bytes, objects] of [
    [262_144, 0],
    [262_145, 1],
    [mebibyte, 2],
    [mebibyte + 1, 4],
  ] as const) {
    const [path, content] = [`/db/${bytes}/file`, randomBytes(bytes)];
    expect(await upload(node, path, content)).toBe(await upload(plain, path, content));
    expect([await has(node, path, content), contentKeys(mock).length]).toEqual([true, objects]);
  }
  const backup = await (await node.fetch('/_backup')).text();
  expect([backup.length > 3 * mebibyte, backup.includes('tercet-bucket')]).toEqual([true, false]);
});

test('a range fetches only its chunks', async (context) => {
  const { mock, options } = await openBucket(context);
  const [node, content] = [await open(context, options), randomBytes(3 * mebibyte)];
  await upload(node, '/db/a/file', content);
  mock.requests.length = 0;
  const answer = await node.fetch('/db/a/file', { headers: { range: `bytes=${mebibyte - 5}-${mebibyte + 4}` } });
  expect(Buffer.from(await answer.arrayBuffer())).toEqual(content.subarray(mebibyte - 5, mebibyte + 5));
  const reads = mock.requests.filter(({ key }) => key.includes('/contents/'));
  expect(reads.map(({ answerBytes }) => answerBytes)).toEqual([262_176, 262_176]);
});

test('in an outage uploads go to the disk, reads get 503, and a backup names its gap', async (context) => {
  const { mock, options } = await openBucket(context);
  const node = await open(context, options);
  const [before, during] = [randomBytes(300_000), randomBytes(300_000)];
  await upload(node, '/db/before/file', before);
  await upload(node, '/db/twice/file', during);
  mock.fault = () => ({ status: 403, code: 'AccessDenied' });
  await upload(node, '/db/during/file', during);
  expect(await has(node, '/db/during/file', during)).toBe(true);
  for (const path of ['/db/before/file', '/db/before?attachments=true']) {
    const { headers, json, status } = await ask(node, `GET ${path}`);
    expect([status, headers.get('retry-after')]).toEqual([503, '2']);
    expect(json.reason).not.toContain(mock.key.keyId);
  }
  expect((await ask(node, 'GET /db/before')).status).toBe(200);
  expect(await (await node.fetch('/_backup')).text()).toContain('{"lacks":"the document \\"before\\" of db');
  await untilState(node, 'failing');
  mock.fault = undefined;
  await untilState(node, 'active');
  expect(await has(node, '/db/before/file', before)).toBe(true);
});

test.for([
  { objects: 3, isOnDisk: true },
  { objects: 18, isOnDisk: false },
])('an upload outlives a bucket that fails after $objects objects', async ({ isOnDisk, objects }, context) => {
  const { mock, options } = await openBucket(context);
  const [node, content] = [await open(context, options), randomBytes((objects + 2) * mebibyte + 7)];
  mock.fault = () => (contentKeys(mock).length >= objects ? { status: 403, code: 'AccessDenied' } : undefined);
  await upload(node, '/db/a/file', content);
  expect(await has(node, '/db/a/file', content)).toBe(isOnDisk);
  mock.fault = undefined;
  await untilState(node, 'active');
  expect(await has(node, '/db/a/file', content)).toBe(true);
});

test('an upload that is too large leaves no objects', async (context) => {
  const { mock, options } = await openBucket(context);
  const node = await open(context, { ...options, limits: { attachmentBytesMax: 2 * mebibyte } });
  const body = ReadableStream.from(Array.from({ length: 9 }, () => randomBytes(262_144)));
  expect((await node.fetch('/db/a/file', { method: 'PUT', body, duplex: 'half' })).status).toBe(413);
  await until(() => mock.requests.some(({ action }) => action === 'delete') && contentKeys(mock).length === 0);
});

test('each strategy sends only records, and a second upload repairs a damaged object on all nodes', async (context) => {
  const { mock, options } = await openBucket(context);
  const common = { ...options, logLevel: 'silent' } as const;
  const nodes = await openNodes(context, [common, common, common], '/single-leader?strategy=single-leader');
  for (const node of nodes) await untilState(node, 'active');
  for (const strategy of ['single-leader', 'multi-leader', 'leaderless']) {
    if (strategy !== 'single-leader') await create(nodes, `/${strategy}?strategy=${strategy}`);
    const [path, content, known] = [`/${strategy}/a/file`, randomBytes(300_000), contentKeys(mock)];
    const rev = await upload(nodes[1], path, content);
    for (const node of nodes) await until(() => has(node, path, content));
    const added = contentKeys(mock).filter((key) => !known.includes(key));
    expect(added).toHaveLength(1);
    if (strategy === 'multi-leader') mock.objects.delete(added[0]!);
    else mock.objects.get(added[0]!)![9]! ^= 1;
    for (const node of nodes) expect((await ask(node, `GET ${path}`)).json.error).toBe('damaged_data');
    expect(await (await nodes[0].fetch('/metrics')).text()).toContain('tercet_bucket_damaged_contents 1');
    await upload(nodes[2], `${path}?rev=${rev}`, content);
    for (const node of nodes) await until(() => has(node, path, content));
    expect((await bucketOf(nodes[0])).damaged_contents).toBe(0);
  }
});

test('contents stay on the disks until every member has the bucket', async (context) => {
  const { mock, options } = await openBucket(context);
  const [node] = await openNodes(context, [options, {}], '/db?strategy=multi-leader');
  await until(async () => (await bucketOf(node)).problem.includes('n2 has no bucket'));
  await upload(node, '/db/a/file', randomBytes(300_000));
  expect(mock.objects.size).toBe(0);
});

test('contents stay on the disks when one location is another store on each node', async (context) => {
  const buckets = [await openBucket(context), await openBucket(context)];
  const options = buckets.map(({ options }) => options);
  const nodes = await openNodes(context, options, '/db?strategy=multi-leader');
  const isNamed = async (node: TercetNode) => (await bucketOf(node)).problem?.includes('lead to one store') === true;
  await until(async () => (await Promise.all(nodes.map(isNamed))).includes(true));
  await Promise.all(nodes.map((node) => upload(node, `/db/${node.name}/file`, randomBytes(300_000))));
  expect(buckets.flatMap(({ mock }) => contentKeys(mock))).toEqual([]);
});

test('a witness with --attachments waits for no record, and starts during an outage', async (context) => {
  const { mock, options } = await openBucket(context);
  const world = openWorld();
  context.onTestFinished(() => world.close());
  const n1 = await world.openNode('n1', options);
  const joining = { ...options, join: n1.url };
  const own = { ...joining, dataDirectory: await world.directory(), listen: `127.0.0.1:${(await freePorts(1))[0]}` };
  const [n2, witness] = [await world.openNode('n2', joining), await world.openNode('w', own)];
  await ok(n1.url, 'POST', '/_cluster/nodes', { name: 'n2', url: n2.url });
  const added = { name: 'w', url: witness.url, kind: 'witness' };
  await until(async () => (await ask(n1, 'POST /_cluster/nodes?with=n2', added)).status < 300);
  await untilState(witness, 'none');
  for (const task of [
    { kind: 'watch', watch: 'a', leaves_bucket: true },
    { kind: 'records', place: 'bucket' },
  ])
    expect((await ask(n1, 'POST /_attachments/member', { member: 'w', id: task.kind, task })).json).toHaveProperty(
      'result',
    );
  await witness.close();
  await mock.close();
  await world.openNode('w', own);
});

test('a wrong key, a wrong bucket or an outage stops the start of a node that has not used that bucket', async (context) => {
  const { mock, options } = await openBucket(context);
  const dataDirectory = newDirectory(context);
  const wrongKey = { ...options, s3: { ...options.s3, secret: 'wrong' } };
  await expect(open(context, { ...wrongKey, dataDirectory })).rejects.toThrow(/--attachments.*secret/i);
  await expect(open(context, { ...options, attachments: 's3://other/app' })).rejects.toThrow(/other/);
  await (await open(context, { dataDirectory })).close();
  expect(formatOf(dataDirectory)).toBe(2);
  await (await open(context, { ...options, dataDirectory })).close();
  expect(formatOf(dataDirectory)).toBe(3);
  await expect(open(context, { ...options, attachments: 's3://other/app', dataDirectory })).rejects.toThrow(/other/);
  await mock.close();
  await expect(open(context, options)).rejects.toThrow(mock.endpoint.slice('http://'.length));
  expect((await bucketOf(await open(context, { ...options, dataDirectory }))).state).toBe('failing');
});

const troubles: readonly { name: string; fault: S3MockFault; problem: string }[] = [
  { name: 'a proxy answers 522', fault: { status: 522, body: '<html>' }, problem: 'HTTP 522' },
  { name: 'a proxy answers 404', fault: { status: 404, body: 'not found' }, problem: 'HTTP 404' },
  { name: 'a proxy answers 200', fault: { status: 200, body: randomBytes(99) }, problem: 'HTTP 200' },
  { name: 'the token has expired', fault: { status: 403, code: 'ExpiredToken' }, problem: 'has expired' },
  { name: 'the store is silent', fault: 'silence', problem: 'has not answered' },
];

test.concurrent.for(troubles)('a node that has used its bucket starts while $name', async (trouble, context) => {
  const { mock, options } = await openBucket(context);
  const [dataDirectory, content] = [newDirectory(context), randomBytes(300_000)];
  const first = await open(context, { ...options, dataDirectory });
  await upload(first, '/db/before/file', content);
  await first.close();
  mock.requests.length = 0;
  mock.fault = () => trouble.fault;

  const node = await open(context, { ...options, dataDirectory });
  const problem = expect.stringContaining(trouble.problem);
  expect(await bucketOf(node)).toMatchObject({ state: 'failing', problem });
  for (const path of ['/readyz', '/db/before']) expect((await ask(node, `GET ${path}`)).status).toBe(200);
  expect(await ask(node, 'GET /db/before/file')).toMatchObject({ status: 503, json: { reason: problem } });
  await upload(node, '/db/during/file', randomBytes(300_000));
  expect(mock.requests.filter(({ action }) => action !== 'list')).toEqual([]);

  mock.fault = undefined;
  await untilState(node, 'active');
  expect(await has(node, '/db/before/file', content)).toBe(true);
});

test('a node that has started without its bucket does not write there if another cluster owns it by then', async (context) => {
  const { mock, options } = await openBucket(context);
  const dataDirectory = newDirectory(context);
  const first = await open(context, { ...options, dataDirectory });
  await untilState(first, 'active');
  await first.close();
  mock.objects.set('app/owner/000002', Buffer.from('{"cluster":"other","id":"other"}\n'));
  mock.requests.length = 0;
  mock.fault = () => ({ status: 522 });
  const node = await open(context, { ...options, dataDirectory });
  await upload(node, '/db/during/file', randomBytes(300_000));
  mock.fault = undefined;
  await untilState(node, 'foreign');
  await upload(node, '/db/after/file', randomBytes(300_000));
  expect(mock.requests.filter(({ action }) => action === 'put' || action === 'delete')).toEqual([]);
});

test('a key that may only read is named before the first upload', async (context) => {
  const { mock, options } = await openBucket(context);
  const dataDirectory = newDirectory(context);
  const first = await open(context, { ...options, dataDirectory });
  await untilState(first, 'active');
  await first.close();
  mock.fault = ({ action }) => (action === 'put' ? { status: 403, code: 'AccessDenied' } : undefined);
  const node = await open(context, { ...options, dataDirectory });
  expect(await bucketOf(node)).toMatchObject({ state: 'failing', problem: expect.stringContaining('create') });
  mock.fault = undefined;
  await untilState(node, 'active');
});

test('a node without the bucket, or with another one, says so and answers 503', async (context) => {
  const { options } = await openBucket(context);
  const dataDirectory = newDirectory(context);
  const first = await open(context, { ...options, dataDirectory });
  await upload(first, '/db/a/file', randomBytes(300_000));
  await first.close();
  for (const wrong of [{}, { ...options, attachments: 's3://bucket/other' }]) {
    const node = await open(context, { ...wrong, dataDirectory });
    const { json, status } = await ask(node, 'GET /db/a/file');
    expect([status, json.reason]).toEqual([503, expect.stringContaining('--attachments s3://bucket/app')]);
    expect((await bucketOf(node)).state).toBe('unconfigured');
    await node.close();
  }
});

test('a node is not replaced by one without the bucket', async (context) => {
  const { options } = await openBucket(context);
  const cluster = { secret: 's'.repeat(32), listen: '127.0.0.1:0' };
  const first = await open(context, { ...options, ...cluster, name: 'n1' });
  await untilState(first, 'active');
  const second = await openNode({ ...cluster, name: 'n2', join: first.url, memory: true, logLevel: 'silent' });
  context.onTestFinished(() => second.close());
  const progress = createCliProgressReporter({ write: () => true }, Date.now);
  await expect(
    replaceClusterNode(createRunningNodeClient(first.url), { name: 'n1', by: 'n2', url: second.url }, progress),
  ).rejects.toThrow(/n1 stays a member.* start it with --attachments s3:\/\/bucket\/app/);
  expect((await ask(second, 'GET /_cluster/nodes')).json.nodes).toHaveLength(2);
});

test('a node that looks into another store answers 503, and reports no damage', async (context) => {
  const [{ options }, other] = [await openBucket(context), await openBucket(context)];
  const dataDirectory = newDirectory(context);
  const first = await open(context, { ...options, dataDirectory });
  await upload(first, '/db/a/file', randomBytes(300_000));
  await first.close();
  const { json, status } = await ask(await open(context, { ...other.options, dataDirectory }), 'GET /db/a/file');
  expect([status, json.reason]).toEqual([503, expect.stringContaining('--s3-endpoint')]);
});

test('a second cluster and a copy read the bucket, and do not write', async (context) => {
  const { mock, options } = await openBucket(context);
  const [original, copy, content] = [newDirectory(context), newDirectory(context), randomBytes(300_000)];
  const owner = await open(context, { ...options, dataDirectory: original });
  await upload(owner, '/db/a/file', content);
  await owner.close();
  cpSync(original, copy, { recursive: true });
  await expect(open(context, { ...options, dataDirectory: copy })).rejects.toThrow('--new-cluster');
  const copied = await open(context, { ...options, dataDirectory: copy, copy: 'new-cluster' });
  for (const node of [copied, await open(context, options)]) {
    await untilState(node, 'foreign');
    await upload(node, '/db/b/file', randomBytes(300_000));
  }
  expect([await has(copied, '/db/a/file', content), contentKeys(mock).length]).toEqual([true, 1]);
  await untilState(await open(context, { ...options, dataDirectory: original }), 'active');
});
