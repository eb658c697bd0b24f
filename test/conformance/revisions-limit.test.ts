import { afterAll, beforeAll, expect, test } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { openTestCluster } from '../../src/testing.ts';
import { call, eventually, ok } from './replication-world.ts';

let cluster: Awaited<ReturnType<typeof openTestCluster>>;

beforeAll(async () => {
  cluster = await openTestCluster({ nodes: 2, region: 'east', logLevel: 'silent' });
  await ok(cluster.urls[0]!, 'PUT', '/notes?strategy=multi-leader');
  for (const url of cluster.urls)
    await eventually(async () => (await ok(url, 'GET', '/_cluster')).region?.nodes.length === 2, 'the region is whole');
}, 30_000);
afterAll(() => cluster.close());

async function setLimit(wanted: number) {
  const answer = await ok(cluster.urls[0]!, 'PUT', '/notes/_revs_limit', wanted);
  for (const url of cluster.urls) await expect.poll(() => ok(url, 'GET', '/notes/_revs_limit')).toBe(wanted);
  return answer;
}

test.each([5, 1_500])('all nodes of a region keep %i revisions, as `_revs_limit` says', async (limit) => {
  await setLimit(limit);
  const start = 2_000;
  const ids = Array.from({ length: start }, (_, at) => at.toString(16).padStart(32, 'a'));
  const docs = [{ _id: `of-${limit}`, _revisions: { start, ids } }];
  await ok(cluster.urls[1]!, 'POST', '/notes/_bulk_docs', { new_edits: false, docs });
  // An answer shows no more than the setting, whatever is stored.
  await setLimit(start);
  for (const url of cluster.urls)
    await expect
      .poll(async () => (await call(url, 'GET', `/notes/of-${limit}?revs=true`)).body._revisions?.ids.length)
      .toBe(limit);
});

test('a cluster sets any `_revs_limit` as it was sent, and warns of one that allows too long histories', async () => {
  const most = limits.clusterRevisionsMax;
  expect(await setLimit(most)).toEqual({ ok: true });
  expect(await setLimit(most + 1)).toEqual({
    ok: true,
    reason: expect.stringContaining(`more than ${most} revisions`),
  });
});
