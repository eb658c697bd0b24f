import { expect, onTestFinished, test } from 'vitest';
import { openTestCluster } from '../../src/testing.ts';
import { ok } from './replication-world.ts';

test('a `_revs_limit` that a region does not follow is answered with the reason', async () => {
  const { close, urls } = await openTestCluster({ nodes: 2, region: 'east', logLevel: 'silent' });
  onTestFinished(close);
  const put = (path: string, limit?: number) => ok(urls[0]!, 'PUT', path, limit);
  await put('/notes?strategy=multi-leader');
  await put('/orders');
  await expect
    .poll(() => put('/notes/_revs_limit', 1_001), { timeout: 15_000 })
    .toEqual({ ok: true, reason: expect.stringContaining('keeps 1000 revisions') });
  expect(await put('/notes/_revs_limit', 1_000)).toEqual({ ok: true });
  expect(await put('/orders/_revs_limit', 1_001)).toEqual({ ok: true });
});
