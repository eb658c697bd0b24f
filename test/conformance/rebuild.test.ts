/** `tercet rebuild` gives the same cluster wherever it is interrupted. servers/seaweedfs.test.ts has real processes, a kill and a device. */

import { randomBytes } from 'node:crypto';
import { cp, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { englishClusterHealthTexts } from '../../src/core/overview/health-messages.ts';
import { summarizeClusterHealth } from '../../src/core/overview/health-summary.ts';
import { openNode } from '../../src/node.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRebuildCommand } from '../../src/tools/cli/rebuild.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { runOn, wayTo } from './backup-commands.ts';
import { ask } from './node-requests.ts';
import { openWorld } from './replication-world.ts';

const files = openWorld();
afterAll(() => files.close());

const headers = { authorization: `Basic ${btoa('root:word')}` };
const photo = randomBytes(300_000);

async function openEmpty(attachments: string) {
  const access = { admins: { root: 'word' }, secret: 'the secret of the cluster', passwordIterations: 10 };
  const node = await openNode({ ...access, attachments, memory: true, listen: '127.0.0.1:0', logLevel: 'silent' });
  onTestFinished(() => node.close());
  const call = async (line: string, body?: object) => (await ask(node, line, body, headers)).json;
  await expect.poll(async () => (await call('GET /_users')).db_name).toBe('_users');
  const status = async () =>
    summarizeClusterHealth(await call('GET /_cluster/overview'), englishClusterHealthTexts, String);
  return { node, call, status };
}

async function lostCluster() {
  const [bucket, points] = [await files.directory(), await files.directory()];
  const { call, node } = await openEmpty(bucket);
  await call('PUT /shop');
  await call('PUT /shop/lamp', { price: 5, _attachments: { photo: { data: photo.toString('base64') } } });
  expect((await runOn(points, runBackupCommand, node)).code).toBe(0);
  const contents = () => readdir(join(bucket, 'contents'));
  return { bucket, call, contents, node, points };
}

test('a rebuild that is interrupted at any request ends when it runs again, and no sweep can take its objects meanwhile', async () => {
  const { bucket, contents, node: lost, points } = await lostCluster();
  await lost.close();
  const before = await contents();
  for (let [passing, isWhole] = [0, false]; !isWhole; passing += sizeOfRun(6, 1)) {
    const { call, node } = await openEmpty(bucket);
    let requests = 0;
    const isLost = { test: () => requests++ >= passing } as unknown as RegExp;
    const way = await wayTo(node, async (answer, out) => out.write(Buffer.from(await answer.arrayBuffer())), isLost);
    const first = await runOn(points, runRebuildCommand, way);
    isWhole = first.code === 0;
    expect([0, 1], first.text).toContain(first.code);
    const stateOfBucket = async () => (await call('GET /_cluster/overview')).nodes[0].health.bucket.state;
    if ((await stateOfBucket()) !== 'foreign') expect((await call('GET /_backup/targets')).targets).toHaveLength(1);

    const said = isWhole ? 'nothing to rebuild' : 'The cluster is rebuilt.';
    expect(await runOn(points, runRebuildCommand, node)).toEqual({ code: 0, text: expect.stringContaining(said) });
    const restored = Buffer.from(await (await node.fetch('/shop/lamp/photo', { headers })).arrayBuffer());
    expect([restored.equals(photo), await contents(), await stateOfBucket()]).toEqual([true, before, 'active']);
    expect(await runOn(points, runBackupCommand, node)).toEqual({
      code: 0,
      text: expect.stringContaining('changes of'),
    });
    await node.close();
  }
}, 120_000);

test('a rebuild takes an earlier point, and the objects in a copy of the lost bucket', async () => {
  const { bucket, call, contents, node, points } = await lostCluster();
  const [at, before, copy] = [new Date().toISOString(), await contents(), await files.directory()];
  await call('DELETE /shop');
  await runOn(points, runBackupCommand, node);
  await node.close();
  await cp(bucket, copy, { recursive: true });
  await rm(join(bucket, 'contents'), { recursive: true });
  const next = await openEmpty(copy);
  expect(await runOn(points, runRebuildCommand, next.node, '--at', at)).toMatchObject({ code: 0 });
  const restored = Buffer.from(await (await next.node.fetch('/shop/lamp/photo', { headers })).arrayBuffer());
  expect([restored.equals(photo), await readdir(join(copy, 'contents'))]).toEqual([true, before]);
});

test('a rebuild names a lost photo, and still ends', async () => {
  const { bucket, points } = await lostCluster();
  await rm(join(bucket, 'contents'), { recursive: true });
  const { call, node } = await openEmpty(bucket);
  expect(await runOn(points, runRebuildCommand, node)).toEqual({
    code: 3,
    text: expect.stringMatching(/"photo" of the document "lamp".*full point.*rebuilt, without/s),
  });
  expect(await call('GET /shop/lamp')).toMatchObject({ price: 5 });
});

test('status leads an empty cluster with the bucket of another one to the rebuild first', async () => {
  const { status } = await openEmpty((await lostCluster()).bucket);
  await expect
    .poll(async () => (await status()).action)
    .toMatch(/only reads\. If this cluster replaces a lost one, run `tercet rebuild TARGET`.*take-over/);
});

test.each(['photo', 'chain'])(
  'the advice of status ends the warning of an old %s that is lost',
  async (loss) => {
    const { bucket, node: lost, points } = await lostCluster();
    const oldData = (await readdir(join(points, 'points'))).find((name) => name.includes('.data-'))!;
    await runOn(points, runBackupCommand, lost, '--full');
    await lost.close();
    if (loss === 'photo') await rm(join(bucket, 'contents'), { recursive: true });
    else await writeFile(join(points, 'points', oldData), 'other bytes');
    const { node, status } = await openEmpty(bucket);
    expect((await runOn(points, runRebuildCommand, node)).text).toContain('The cluster is rebuilt');
    const backUp = async (...flags: string[]) => (await runOn(points, runBackupCommand, node, ...flags)).code;
    expect([await backUp('--full'), await backUp('--verify')]).toEqual([0, 1]);
    await expect.poll(status, { timeout: 10_000 }).toMatchObject({ cause: 'backupDamaged' });
    expect((await status()).action).toContain('--full --keep 0s');
    expect([await backUp('--full', '--keep', '0s'), await backUp('--verify')]).toEqual([0, 0]);
    await expect.poll(status, { timeout: 10_000 }).toMatchObject({ cause: 'well' });
  },
  30_000,
);

test('a rebuild leaves a cluster alone that has points, and takes no bucket for a mistyped target', async () => {
  const { bucket, call, node, points } = await lostCluster();
  await call('DELETE /shop');
  expect(await runOn(points, runRebuildCommand, node)).toEqual({ code: 0, text: expect.stringContaining('nothing') });
  await expect(runOn((await lostCluster()).points, runRebuildCommand, node)).rejects.toThrow('is no new cluster');
  expect(await call('GET /shop')).toMatchObject({ error: 'not_found' });
  const empty = await openEmpty(bucket);
  await expect(runOn(await files.directory(), runRebuildCommand, empty.node)).rejects.toThrow('has no points');
  expect(await readdir(join(bucket, 'owner'))).toHaveLength(1);
});
