/** With a healthy bucket, photos write only their records to the disks of real nodes, under each strategy. */

import { randomBytes } from 'node:crypto';
import { afterAll, expect, test } from 'vitest';
import { sizeOfRun } from '../runner/cases.ts';
import { startS3Mock } from '../support/s3-mock.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness } from './harness.ts';
import { diskWrittenBytes, figuresMissing } from './process-figures.ts';

const photoBytes = 3_000_000;
const photos = sizeOfRun(3, 100);
/** 10 MB for 300 MB of photos. A short run gets a little more for the writes of a cluster that has just begun. */
const writtenBytesMax = Math.max((photos * photoBytes) / 30, 1_000_000);

const harness = openHarness();
afterAll(() => harness.close());

// skip: only Linux says what a process has written.
test.skipIf(figuresMissing)(
  'each node writes less than a thirtieth of the photos',
  { timeout: 300_000 },
  async ({ annotate, onTestFinished }) => {
    const mock = await startS3Mock();
    onTestFinished(() => mock.close());
    const flags = ['--attachments', 's3://bucket/app', ...mock.flags];
    const nodes = await harness.startCluster(3, { flags, environment: mock.environment });
    const photo = randomBytes(photoBytes);
    for (const strategy of ['single-leader', 'multi-leader', 'leaderless']) {
      await (await fetch(`${nodes[0]!.url}/${strategy}?strategy=${strategy}`, { method: 'PUT' })).text();
      for (const { url } of nodes)
        await waitUntil(
          'the database is there',
          async () => (await fetch(`${url}/${strategy}`, { method: 'HEAD' })).ok,
        );
      const before = nodes.map(({ pid }) => diskWrittenBytes(pid));
      for (let at = 0; at < photos; at++) {
        photo.writeUInt32BE(at);
        const answer = await fetch(`${nodes[at % 3]!.url}/${strategy}/${at}/photo`, { method: 'PUT', body: photo });
        expect(await answer.json()).toMatchObject({ ok: true });
      }
      for (const { url } of nodes) {
        await waitUntil('each node has all photos', async () => {
          const info = (await (await fetch(`${url}/${strategy}`)).json()) as { doc_count: number };
          const last = await (await fetch(`${url}/${strategy}/${photos - 1}/photo`)).arrayBuffer();
          return info.doc_count === photos && photo.equals(Buffer.from(last));
        });
      }
      const written = nodes.map(({ pid }, at) => diskWrittenBytes(pid) - before[at]!);
      await annotate(`${strategy}: ${photos} photos wrote ${written.join(', ')} bytes`);
      expect(Math.max(...written)).toBeLessThan(writtenBytesMax);
      for (const key of mock.objects.keys()) if (key.includes('/contents/')) mock.objects.delete(key);
    }
    for (const node of nodes) expect(node.output()).not.toContain(mock.key.secret);
  },
);
