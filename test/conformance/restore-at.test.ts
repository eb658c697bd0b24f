/** `tercet restore` from points: which point it takes, also after an interruption, and how it says to undo an overwrite. */

import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { S3Options } from '../../src/node.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { startS3Mock } from '../support/s3-mock.ts';
import { runOn, wayTo } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld } from './sharing-world.ts';

const files = openWorld();

let world: SharingWorld;
let points: string;

beforeEach(async () => {
  world = await openSharingWorld([undefined]);
  points = await files.directory();
  await world.must('root', 'PUT /shop');
});
afterEach(() => world.close());
afterAll(() => files.close());

const lamp = async (db = 'shop', at = world) => (await at.as('root', `GET /${db}/lamp`)).json;
const setLamp = async (n: number) => world.must('root', 'PUT /shop/lamp', { _rev: (await lamp())._rev, n });

/** @returns the time of the new point, as `--list` prints it */
async function pointWith(n: number): Promise<string> {
  await setLamp(n);
  expect((await runOn(points, runBackupCommand, world.nodes[0]!)).code).toBe(0);
  return /point of (\S+Z)/.exec(await restore('--database', 'shop', '--dry-run'))![1]!;
}

async function restore(...words: readonly string[]): Promise<string> {
  const { code, text } = await runOn(points, runRestoreCommand, world.nodes[0]!, ...words);
  expect(code, text).toBe(0);
  return text;
}

/** The connection breaks at the second write to the journal, which for most forms is the last step of the restore. */
async function interrupted(...words: readonly string[]): Promise<void> {
  let hasBegun = false;
  const isLost = (url: string) => {
    const isLast = hasBegun && url.startsWith('/_users/_local/tercet-restoring');
    hasBegun ||= url.startsWith('/_users/_local/tercet-restoring');
    return isLast;
  };
  const way = await wayTo(world.nodes[0]!, async (answer, out) => out.write(await answer.text()), {
    test: isLost,
  } as RegExp);
  expect(await runOn(points, runRestoreCommand, way, ...words)).toEqual({
    code: 1,
    text: expect.stringContaining('again to go on'),
  });
}

test('--at takes the last point at or before the time, and merges into no database that has documents', async () => {
  const [first, second] = [await pointWith(1), await pointWith(2)];
  const justBefore = (time: string) => new Date(Date.parse(time) - 1).toISOString();
  for (const [index, [at, n]] of (
    [
      [first, 1],
      [justBefore(second), 1],
      [second, 2],
      ['now', 2],
    ] as const
  ).entries()) {
    await restore('--at', at, '--database', 'shop', '--as', `copy${index}`);
    expect((await lamp(`copy${index}`)).n).toBe(n);
  }
  await expect(restore('--at', justBefore(first))).rejects.toThrow(`Its oldest point is ${first}`);
  await expect(restore('--at', '2999-01-01 10:00Z')).rejects.toThrow('in the future');
  for (const words of [[], ['--database', 'shop'], ['--database', 'shop', '--as', 'copy2']])
    await expect(restore('--at', first, ...words)).rejects.toThrow(/exists.*--overwrite.*--as.*--document/);
  expect(await restore()).toContain('shop: 1 there already');
  await restore('--at', first, '--database', 'shop', '--document', 'lamp', '--overwrite');
  expect((await lamp()).n).toBe(1);

  const fresh = await openSharingWorld([undefined]);
  onTestFinished(fresh.close);
  expect(await runOn(points, runRestoreCommand, fresh.nodes[0]!, '--at', first)).toEqual({
    code: 0,
    text: expect.stringContaining(`"tercet rebuild ${points} --at ${first}" to go on with that target`),
  });
  expect(await restore()).not.toContain('rebuild');
  expect((await lamp('shop', fresh)).n).toBe(1);
});

test('a point that is much earlier than asked gets a warning', async () => {
  const time = await pointWith(1);
  expect(await restore('--dry-run')).not.toContain('Warning');
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.parse(time) + 4 * 3_600_000);
  onTestFinished(() => clock.mockRestore());
  expect(await restore('--at', '1h ago', '--overwrite', '--dry-run')).toMatch(/Warning: .* 3 hours earlier/);
});

test('an overwrite prints the command that undoes it, or says that there is none', async () => {
  const good = await pointWith(1);
  expect(await restore('--overwrite')).toContain('No point here covers the present state');
  await pointWith(2);
  const [, source, ...undo] = /To undo the overwrite: tercet (.*)/
    .exec(await restore('--at', good, '--overwrite'))![1]!
    .split(' ');
  expect([source, (await lamp()).n]).toEqual([points, 1]);
  await restore(...undo.slice(0, undo.indexOf('--url')));
  expect((await lamp()).n).toBe(2);
});

test('the command that undoes an overwrite of a document names the document and the node', async () => {
  const good = await pointWith(1);
  await pointWith(2);
  await world.must('root', 'PUT /shop/later', {});
  const text = await restore('--at', good, '--database', 'shop', '--document', 'lamp', '--overwrite');
  const [, , ...undo] = /To undo the overwrite: tercet (.*)/.exec(text)![1]!.split(' ');
  expect(undo.slice(-4)).toEqual(['--document', 'lamp', '--url', expect.stringMatching(/^http:[^@]+$/)]);
  await restore(...undo.slice(0, -2));
  expect((await lamp()).n).toBe(2);
  await world.must('root', 'GET /shop/later');
});

test('after the loss of the bucket, a restore names what is lost, and --attachments reads a copy', async () => {
  const mock = await startS3Mock();
  onTestFinished(() => mock.close());
  const s3 = mock.settings as S3Options;
  const source = await openSharingWorld([undefined], { attachments: 's3://bucket/app', s3 });
  onTestFinished(source.close);
  const [photo, headers] = [randomBytes(300_000), { authorization: `Basic ${btoa('root:word')}` }];
  await source.must('root', 'PUT /shop');
  await source.nodes[0]!.fetch('/shop/lamp/photo', { method: 'PUT', headers, body: photo });
  expect((await runOn(points, runBackupCommand, source.nodes[0]!)).code).toBe(0);
  const copy = await files.directory();
  await expect(restore('--attachments', copy)).rejects.toThrow('has nothing in contents/');
  for (const [key, bytes] of mock.objects) {
    mkdirSync(dirname(join(copy, key)), { recursive: true });
    writeFileSync(join(copy, key), bytes);
  }
  mock.objects.clear();

  await expect(restore()).rejects.toThrow(/--s3-endpoint.*--attachments/);
  vi.stubEnv('TERCET_S3_KEY_ID', mock.settings.keyId).stubEnv('TERCET_S3_SECRET', mock.settings.secret);
  onTestFinished(() => void vi.unstubAllEnvs());
  await setLamp(1);
  const words = ['--database', 'shop', '--overwrite', '--other-cluster', '--s3-endpoint', mock.settings.endpoint!];
  expect(await runOn(points, runRestoreCommand, world.nodes[0]!, ...words)).toEqual({
    code: 3,
    text: expect.stringMatching(/"photo" .* is lost.*--attachments/s),
  });
  await restore(...words, '--attachments', join(copy, 'app'));
  const restored = await world.nodes[0]!.fetch('/shop/lamp/photo', { headers });
  expect(photo.equals(Buffer.from(await restored.arrayBuffer()))).toBe(true);
  expect(await restore('--attachments', join(copy, 'app'))).toContain('"tercet rebuild ');
});

test.each(['--at now', '--at now --overwrite'])(
  '%s brings users and their databases into a new cluster',
  async (line) => {
    const open = () => openSharingWorld([undefined], { perUser: true });
    const [source, fresh] = [await open(), await open()];
    for (const each of [source, fresh]) onTestFinished(each.close);
    const [account, database] = ['/_users/org.couchdb.user:a', 'userdb-61'];
    await source.must('root', `PUT ${account}`, { name: 'a', type: 'user', roles: [], password: 'a long word' });
    await vi.waitFor(() => source.must('root', `PUT /${database}/lamp`, { n: 1 }));
    await runOn(points, runBackupCommand, source.nodes[0]!);
    const { code, text } = await runOn(points, runRestoreCommand, fresh.nodes[0]!, ...line.split(' '));
    expect([code, text]).toEqual([0, expect.not.stringMatching(/left (out|as it is)/)]);
    await fresh.must('root', `GET ${account}`);
    expect((await lamp(database, fresh)).n).toBe(1);
  },
);

test('a restore that was interrupted long ago does not give its old point to the same words', async () => {
  const words = ['--database', 'shop', '--overwrite'];
  const first = await pointWith(1);
  await interrupted(...words);
  await setLamp(2);
  await runOn(points, runBackupCommand, world.nodes[0]!);
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 2 * 3_600_000);
  onTestFinished(() => clock.mockRestore());
  await expect(restore(...words)).rejects.toThrow(`Go on with --at ${first}, or start anew`);
  expect((await lamp()).n).toBe(2);
  expect(await restore(...words, '--at', first)).toContain(`goes on with the point of ${first}`);
});

test.each([
  ['shop', '--at now --database shop --overwrite'],
  ['shop', '--database shop --replace'],
  ['shop', '--at now --database shop --document lamp --overwrite'],
  ['copy', '--at now --database shop --as copy'],
])('an interrupted restore into %s keeps its point, and a finished one does not: %s', async (db, line) => {
  const words = line.split(' ');
  const first = await pointWith(1);
  await setLamp(2);
  await interrupted(...words);
  await setLamp(3);
  await runOn(points, runBackupCommand, world.nodes[0]!);
  expect(await restore(...words)).toContain(`goes on with the point of ${first}`);
  expect((await lamp(db)).n).toBe(1);
  expect(JSON.stringify(await world.must('root', 'GET /_users/_local_docs'))).not.toContain('restoring');
  if (db === 'copy') await world.must('root', 'DELETE /copy');
  const last = await pointWith(4);
  expect(await restore(...words)).toContain(`uses the point of ${last}`);
});

test('a restore that was given up, or finished by another command, leaves no point behind', async () => {
  const words = ['--database', 'shop', '--overwrite'];
  const ends = [
    () => runOn('--abandon', runRestoreCommand, world.nodes[0]!),
    (at: string) => restore(...words, '--at', at),
  ];
  for (const end of ends) {
    const first = await pointWith(1);
    await interrupted(...words);
    await end(first);
    const last = await pointWith(2);
    expect(await restore(...words)).toContain(`uses the point of ${last}`);
  }
});
