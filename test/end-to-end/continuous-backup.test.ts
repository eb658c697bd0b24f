/** `tercet backup DIRECTORY` with real processes: the command and its node are killed, and the points restore into a new cluster. */

import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { refuseConditionalWrites, startS3Mock } from '../support/s3-mock.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode, type TestProcess } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

const admin = 'root:secret';
const headers = { authorization: `Basic ${btoa(admin)}`, 'content-type': 'application/json' };
const start = (node: TestNode, ...words: readonly string[]) =>
  harness.run([...words, '--url', node.url], { environment: { TERCET_ADMIN: admin } });

async function tercet(node: TestNode, ...words: readonly string[]) {
  const command = start(node, ...words);
  return { code: await command.exited, text: command.output() };
}

async function ask(node: TestNode, method: string, path: string, body?: object) {
  const answer = await fetch(`${node.url}${path}`, { method, headers, body: body ? JSON.stringify(body) : null });
  expect(answer.status).toBeLessThan(300);
  return JSON.parse(await answer.text());
}

const documentsAt = async (node: TestNode, name: string) =>
  (await ask(node, 'GET', `/${name}/_all_docs?include_docs=true&attachments=true`)).rows;

/** Waits for a line that the command prints after this call. */
function nextLine(command: TestProcess, pattern: RegExp): Promise<unknown> {
  const { length } = command.output();
  return waitUntil(`the command prints ${pattern}`, () => pattern.test(command.output().slice(length)));
}

let source: TestNode;
let other: TestNode;
beforeAll(async () => {
  const flags = ['--admin', admin];
  [source, other] = await Promise.all([harness.startNode({ flags }), harness.startNode({ flags })]);
});

test('points go on after kill -9 of the command and of its node, and restore into a cluster that takes the target over', async () => {
  const target = join(await harness.temporaryDirectory(), 'backups');
  const flags = ['backup', target, '--every', '1s', '--keep', '30d'];
  await ask(source, 'PUT', '/notes');
  await ask(source, 'PUT', '/notes/first', {
    _attachments: { a: { content_type: 'text/plain', data: btoa('hello') } },
  });
  const killed = start(source, ...flags);
  await nextLine(killed, /full point/);
  await ask(source, 'PUT', '/notes/second', {});
  killed.child.kill('SIGKILL');
  await killed.exited;

  const command = start(source, ...flags);
  await nextLine(command, /: point with/);
  await ask(source, 'PUT', '/notes/third', {});
  await source.kill();
  await nextLine(command, /the command goes on/);
  await source.start();
  await ask(source, 'PUT', '/notes/fourth', {});
  // The first point may have begun before the write.
  for (const _ of [1, 2]) await nextLine(command, /: point with/);
  command.child.kill('SIGTERM');
  expect(await command.exited).toBe(0);
  expect(command.output()).not.toContain('full point');

  expect(await tercet(source, 'backup', target, '--verify')).toEqual({
    code: 0,
    text: expect.stringContaining('points are whole'),
  });
  expect((await tercet(other, 'restore', target, '--at', new Date().toISOString())).code).toBe(0);
  expect(await documentsAt(other, 'notes')).toEqual(await documentsAt(source, 'notes'));
  const refused = await tercet(other, 'backup', target);
  expect(refused).toEqual({ code: 2, text: expect.stringContaining('has the points of another cluster') });
  expect((await tercet(other, 'backup', target, '--full')).code).toBe(0);
  expect((await tercet(other, 'backup', target, '--list')).text).toContain('points in 2 chains');

  const name = (await readdir(join(target, 'points')))
    .filter((each) => each.includes('.data-'))
    .sort()
    .at(-1)!;
  await writeFile(join(target, 'points', name), 'other bytes');
  const damaged = await tercet(other, 'backup', target, '--verify');
  expect(damaged).toEqual({ code: 1, text: expect.stringContaining(`${name} has changed`) });
  expect(damaged.text).toContain('The last whole point is');
});

test('a lasting command outlasts a single point, and refuses a cluster whose disks were all wiped', async () => {
  const secretFile = join(await harness.temporaryDirectory(), 'secret');
  await writeFile(secretFile, randomBytes(32).toString('hex'));
  const nodes = await harness.startCluster(2, { flags: ['--admin', admin, '--secret-file', secretFile] });
  const [node, target] = [nodes[0]!, await harness.temporaryDirectory()];
  await ask(node, 'PUT', '/kept');
  const command = start(node, 'backup', target, '--every', '1s');
  await nextLine(command, /full point/);
  await ask(node, 'PUT', '/kept/first', {});
  // A single run that loses the race for a number stops.
  await waitUntil('a single point is stored', async () => (await tercet(node, 'backup', target)).code === 0);
  await ask(node, 'PUT', '/kept/second', {});
  for (const _ of [1, 2]) await nextLine(command, /: point with/);
  const documents = await documentsAt(node, 'kept');

  await Promise.all(nodes.map((each) => each.kill()));
  for (const each of nodes) await rm(each.dataDirectory, { recursive: true });
  await Promise.all(nodes.map((each) => each.start()));
  const text = expect.stringContaining('was founded anew');
  expect({ code: await command.exited, text: command.output() }).toEqual({ code: 2, text });
  expect(await tercet(node, 'backup', target)).toEqual({ code: 2, text });
  expect((await tercet(node, 'restore', target, '--database', 'kept')).code).toBe(0);
  expect(await documentsAt(node, 'kept')).toEqual(documents);
  expect((await tercet(node, 'backup', target, '--full')).code).toBe(0);
  await Promise.all(nodes.map((each) => each.kill()));
});

test('a target has one name however it is written, and the loss of its newest point is noticed', async () => {
  const target = join(await harness.temporaryDirectory(), 'new');
  await tercet(source, 'backup', `${target}/`, '--s3-endpoint', source.url);
  await tercet(source, 'backup', `${target}/../new`);
  expect((await tercet(source, 'status')).text.match(/The last point in \S*new\S*/g)).toEqual([
    `The last point in ${target}`,
  ]);
  await rm(join(target, 'points', '0000000002.manifest'));
  const text = expect.stringContaining(`${target} has lost its newest points`);
  expect(await tercet(source, 'backup', target, '--verify')).toEqual({ code: 1, text });
  const verifyByVariable = async (url: string) => {
    const command = harness.run(['backup', target, '--verify'], {
      environment: { TERCET_URL: url, TERCET_ADMIN: admin },
    });
    return { code: await command.exited, text: command.output() };
  };
  expect(await verifyByVariable(source.url)).toEqual({ code: 1, text });
  const lostNode = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  expect(await verifyByVariable(lostNode)).toEqual({ code: 0, text: expect.stringContaining('without a node') });
  expect(await tercet(source, 'backup', target)).toEqual({ code: 0, text });
  expect((await tercet(source, 'backup', `${target}/./`, '--forget')).code).toBe(0);
});

test('a continuous backup that starts while its node is down waits for it', async () => {
  const node = await harness.startNode({ flags: ['--admin', admin] });
  await node.stop();
  const command = start(node, 'backup', await harness.temporaryDirectory(), '--every', '1m');
  await nextLine(command, /The backup waits for that node/);
  await Promise.all([nextLine(command, /full point/), node.start()]);
  command.child.kill();
  expect(await command.exited).toBe(0);
  await node.kill();
});

test('a wrong password ends a continuous backup at its start, and points need a directory', async () => {
  const directory = await harness.temporaryDirectory();
  expect(
    await Promise.all([
      tercet(source, 'backup', directory, '--every', '1m', '--user', 'root:wrong'),
      tercet(source, 'backup', join(directory, 'file'), '--keep', '30d'),
    ]),
  ).toEqual([
    { code: 1, text: expect.stringContaining('name an admin with --user') },
    { code: 2, text: expect.stringContaining('--keep needs a directory') },
  ]);
});

test("a bucket needs no right to delete, and points need the attachments' bucket only until these move back", async () => {
  const [s3, files] = [await startS3Mock(), await harness.temporaryDirectory()];
  onTestFinished(() => s3.close());
  s3.rights.delete('delete');
  const node = await harness.startNode({ flags: ['--admin', admin, '--attachments', files] });
  const run = async (at: TestNode, command: string, words: readonly string[] = [], variables = {}) => {
    const environment = { TERCET_ADMIN: admin, ...s3.environment, ...variables };
    const target = `s3://${s3.bucket}/backups`;
    const started = harness.run([command, target, ...words, ...s3.flags, '--url', at.url], { environment });
    return { code: await started.exited, text: started.output() };
  };
  const wrong = await run(node, 'backup', ['--every', '1m'], { TERCET_S3_SECRET: 'not-the-secret' });
  expect(wrong).toEqual({ code: 1, text: expect.not.stringContaining('not-the-secret') });

  await ask(node, 'PUT', '/photos');
  const photo = { content_type: 'image/png', data: randomBytes(400_000).toString('base64') };
  await ask(node, 'PUT', '/photos/cat', { _attachments: { photo } });
  expect((await tercet(node, 'attachments', 'move')).code).toBe(0);
  expect((await run(node, 'backup')).code).toBe(0);
  expect([...s3.objects.values()].reduce((sum, { length }) => sum + length, 0)).toBeLessThan(10_000);
  expect((await run(other, 'restore', ['--database', 'photos'])).code).toBe(0);
  expect(await documentsAt(other, 'photos')).toEqual(await documentsAt(node, 'photos'));

  expect((await tercet(node, 'attachments', 'move', '--back')).code).toBe(0);
  expect((await run(node, 'backup')).code).toBe(0);
  await rm(join(files, 'contents'), { recursive: true });
  expect(await run(node, 'backup', ['--verify'])).toEqual({
    code: 1,
    text: expect.stringMatching(/An attachment "photo" of photos is lost.*\nThe backup is damaged/),
  });
  expect((await run(other, 'restore', ['--database', 'photos', '--as', 'later'])).code).toBe(0);
  expect(await documentsAt(other, 'later')).toEqual(await documentsAt(node, 'photos'));
  expect(s3.requests.filter(({ action }) => action === 'delete')).toEqual([]);
});

test('points work in a bucket that answers conditions with 501, archives old objects and keeps versions', async () => {
  const s3 = await startS3Mock();
  onTestFinished(() => s3.close());
  const run = async (command: string, ...words: readonly string[]) => {
    const argv = [command, `s3://${s3.bucket}/cold`, ...words, ...s3.flags, '--url', other.url];
    const started = harness.run(argv, { environment: { TERCET_ADMIN: admin, ...s3.environment } });
    return `${await started.exited} ${started.output()}`;
  };
  let archived: readonly string[] = [];
  s3.fault = (request) => {
    const { action, key } = request;
    if (action === 'get' && archived.includes(key)) return { status: 403, code: 'InvalidObjectState' };
    if (action === 'delete' && s3.objects.delete(key))
      return { status: 204, headers: { 'x-amz-delete-marker': 'true' } };
    return refuseConditionalWrites(request);
  };
  await ask(other, 'PUT', '/cold');
  for (const _ of [1, 2]) expect(await run('backup', '--full')).toMatch(/^0 /);
  const earlier = new Date().toISOString();
  archived = [...s3.objects.keys()];
  await ask(other, 'PUT', '/cold/first', {});

  const added = await run('backup');
  expect(added).toMatch(/^0 The last chain is archived: .*full point/s);
  expect(added).not.toContain('Warning');
  expect(await run('backup', '--list')).toMatch(/^0 .*Archived: 2 more points/s);
  expect(await run('backup', '--verify')).toMatch(/^0 .*archived objects, which were not checked/s);
  expect(await run('restore', '--database', 'cold', '--as', 'warm')).toMatch(/^0 /);
  expect(await documentsAt(other, 'warm')).toEqual(await documentsAt(other, 'cold'));
  expect(await run('restore', '--at', earlier, '--dry-run')).toMatch(/^1 .*The point is archived.*points 1 to 2/s);
  expect(await run('backup', '--keep', '0s')).toMatch(/^0 .*Expired: 2 points in an archive.*has versioning/s);
  expect(archived.filter((key) => s3.objects.has(key))).toEqual(['cold/conditional-write-check']);
});

test('points of format 1 restore', async () => {
  const target = await harness.temporaryDirectory();
  const fixture = await readFile(new URL('../fixtures/points-format-1.json.gz', import.meta.url));
  const { documents, objects } = JSON.parse(gunzipSync(fixture).toString());
  await mkdir(join(target, 'points'));
  for (const [name, bytes] of Object.entries<string>(objects)) await writeFile(join(target, name), bytes, 'base64');
  expect(await tercet(other, 'backup', target, '--verify')).toEqual({
    code: 0,
    text: expect.stringContaining('102 of 102 points are whole'),
  });
  expect((await tercet(other, 'restore', target, '--database', 'calendar')).code).toBe(0);
  expect(await documentsAt(other, 'calendar')).toEqual(documents);
});
