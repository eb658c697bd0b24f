/** The real `tercet attachments`, with a node on a real disk, a directory as its bucket, and points beside it. */

import { randomBytes } from 'node:crypto';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { startS3Mock } from '../support/s3-mock.ts';
import { openHarness, type TestNode } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

const photo = randomBytes(1_500_000);

async function tercet({ url }: TestNode, ...words: readonly string[]): Promise<string> {
  const command = harness.run([...words, '--url', url]);
  return `${await command.exited} ${command.output()}`;
}

test('a file moves into a bucket and back, points keep it, and a second cluster has to take the bucket over', async () => {
  const directory = await harness.temporaryDirectory();
  const [dataDirectory, bucket, points] = ['data', 'bucket', 'points/'].map((name) => join(directory, name)) as [
    string,
    string,
    string,
  ];
  const earlier = await harness.startNode({ dataDirectory });
  await fetch(`${earlier.url}/photos`, { method: 'PUT' });
  expect((await fetch(`${earlier.url}/photos/cat/photo`, { method: 'PUT', body: photo })).status).toBe(201);
  await earlier.stop();

  const flags = ['--attachments', bucket];
  const node = await harness.startNode({ dataDirectory, flags });
  const sweep = (at: TestNode, ...more: string[]) => tercet(at, 'attachments', 'sweep', '--keep', '1d', ...more);
  await expect
    .poll(() => tercet(node, 'attachments', 'move'), { timeout: 20_000 })
    .toMatch(/^0 .*Moved 1 file \(2 MB\) to/s);
  expect(await tercet(node, 'backup', points)).toMatch(/^0 /);
  expect(await sweep(node)).toMatch(/^1 .*Nothing was deleted.*add --backups/s);
  expect(await sweep(node, '--backups', points)).toMatch(/^0 .*Named by members or backups: 1 file/s);

  const second = await harness.startNode({ flags });
  await expect
    .poll(() => sweep(second), { timeout: 20_000 })
    .toMatch(/^1 .*belongs to another cluster.*gone for good\.\n$/s);
  expect(await tercet(second, 'attachments', 'take-over')).toMatch(/^0 This cluster owns/);
  expect(await sweep(second, '--dry-run')).toMatch(/^0 .*Unnamed: 1 file/s);

  expect(await tercet(node, 'attachments', 'move', '--back')).toMatch(/^0 .*Moved 1 file \(2 MB\) back/s);
  expect(await tercet(node, 'backup', points)).toMatch(/^0 /);
  await Promise.all([node.kill(), second.kill()]);
  await rm(bucket, { recursive: true });
  const later = await harness.startNode({ dataDirectory });
  expect(await tercet(later, 'restore', points, '--database', 'photos', '--as', 'restored')).toMatch(/^0 /);
  for (const database of ['photos', 'restored'])
    expect(photo.equals(Buffer.from(await (await fetch(`${later.url}/${database}/cat/photo`)).arrayBuffer()))).toBe(
      true,
    );
});

test('a take-over of another location names the files that were not copied there', async () => {
  const directory = await harness.temporaryDirectory();
  const [dataDirectory, former, next] = [join(directory, 'data'), join(directory, 'former'), join(directory, 'next')];
  const earlier = await harness.startNode({ dataDirectory, flags: ['--attachments', former] });
  await fetch(`${earlier.url}/photos`, { method: 'PUT' });
  await fetch(`${earlier.url}/photos/cat/photo`, { method: 'PUT', body: photo });
  await earlier.stop();
  const node = await harness.startNode({ dataDirectory, flags: ['--attachments', next] });
  expect(await tercet(node, 'attachments', 'take-over')).toMatch(/^1 .*document "cat".*Keep \S+former\./s);
  await cp(join(former, 'contents'), join(next, 'contents'), { recursive: true });
  expect(await tercet(node, 'attachments', 'check')).toMatch(/^0 .*Found 1 file/s);
});

test('a sweep says when versioning keeps what it has deleted', async () => {
  const s3 = await startS3Mock();
  onTestFinished(() => s3.close());
  const flags = ['--attachments', `s3://${s3.bucket}`, ...s3.flags];
  const node = await harness.startNode({ flags, environment: s3.environment });
  const sweep = () => tercet(node, 'attachments', 'sweep', '--keep', '1d');
  const sweepUnnamedFile = (name: string) => {
    s3.objects.set(`contents/${name}/000000`, photo).set(`unnamed/${name}.1`, new Uint8Array());
    return sweep();
  };
  await expect.poll(sweep, { timeout: 20_000 }).toMatch(/^0 /);
  expect(await sweepUnnamedFile('a'.repeat(32))).toMatch(/^0 .*Deleted 1 file(?!.*versioning)/s);
  s3.fault = ({ action }) =>
    action === 'delete' ? { status: 204, headers: { 'x-amz-delete-marker': 'true' } } : undefined;
  expect(await sweepUnnamedFile('b'.repeat(32))).toMatch(/^0 .*Deleted 1 file.*has versioning/s);
});
