/**
 * A live database changes its strategy. The law: afterwards every node has exactly the acknowledged writes and everything that was
 * there before, no client has seen an error, and no reader of a feed has skipped a change or begun again.
 */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { contentOf, fillWithEverything, ok, openWorld } from './replication-world.ts';
import { Load, openCluster, Reader, type Row, switchTo } from './switching-world.ts';

const waitOptions = { timeout: 30_000 };
const security = { admins: { names: ['anna'], roles: [] }, members: { names: ['ben'], roles: [] } };
const design = { views: { numbers: { map: 'function (doc) { if (doc.number < 5) emit(doc.number); }' } } };
const [single, multi] = [{ strategy: 'single-leader' }, { strategy: 'multi-leader' }];
const leaderless = (n: number) => ({ strategy: 'leaderless', n });

/** One database takes the directions one after the other. Regions matter only where it is multi-leader. */
describe.each([
  [
    'three nodes',
    [undefined, undefined, undefined],
    [multi, leaderless(2), leaderless(3), single, leaderless(3), leaderless(2), multi, single],
  ],
  ['a region of two nodes, and a lone node', ['east', 'east', 'west'], [multi, leaderless(2), multi, single]],
])('%s', (_, regions, tour) => {
  const named = (settings: object) => Object.values(settings).join(' ');
  const steps = tour.map((to, at) => [named(tour.at(at - 1)!), named(to), to] as const);
  const world = openWorld();
  let urls: readonly string[];
  let databaseUrls: readonly string[];
  let content: Awaited<ReturnType<typeof contentOf>>;
  let instance: string;
  /** Readers that have been away since before the first switch. */
  let sleepers: readonly Reader[];
  let readers: readonly Reader[];
  const acknowledged = new Map<string, string>();

  beforeAll(async () => {
    urls = (await openCluster(world, regions)).map(({ url }) => url);
    databaseUrls = urls.map((url) => `${url}/tour`);
    const [first] = databaseUrls as [string];
    await ok(first, 'PUT', '');
    await fillWithEverything(first);
    await ok(first, 'PUT', '/_design/numbers', design);
    await ok(first, 'PUT', '/_security', security);
    await ok(first, 'PUT', '/_revs_limit', 500);
    await ok(first, 'PUT', '/_local/note', { kept: true });
    content = await contentOf(first);
    instance = (await ok(first, 'GET', '')).instance_start_time;
    [sleepers, readers] = [0, 1].map(() => databaseUrls.map((url) => new Reader(url))) as [Reader[], Reader[]];
    for (const reader of [...sleepers, ...readers]) await reader.read();
  }, 60_000);

  afterAll(() => world.close());

  const ofLoad = (revisions: Iterable<[string, string]>) => new Map([...revisions].filter(([id]) => !(id in content)));

  async function expectAllSeen(reader: Reader): Promise<void> {
    await expect.poll(() => reader.read().then(() => ofLoad(reader.revisions)), waitOptions).toEqual(acknowledged);
    expect([...reader.repeated].filter((id) => id in content)).toEqual([]);
  }

  test.each(steps)('from %s to %s under load', { timeout: 120_000 }, async (_from, _to, settings) => {
    const load = new Load(databaseUrls, readers);
    try {
      await load.goesOn();
      await switchTo(urls, 'tour', settings);
      await load.goesOn();
    } finally {
      await load.stop();
    }
    expect(load.refusals).toEqual([]);
    for (const [id, revision] of load.acknowledged) acknowledged.set(id, revision);
    for (const reader of readers) await expectAllSeen(reader);
    for (const url of databaseUrls) {
      const { results } = await ok(url, 'GET', '/_changes?style=all_docs');
      const leaves = (results as Row[]).map(({ changes, id }): [string, string] => [
        id,
        changes.map(({ rev }) => rev).join(),
      ]);
      expect(ofLoad(leaves)).toEqual(acknowledged);
      expect(await ok(url, 'GET', '')).toMatchObject({
        replication: settings,
        instance_start_time: instance,
      });
      expect(await ok(url, 'GET', '/_security')).toEqual(security);
      expect(await ok(url, 'GET', '/_revs_limit')).toBe(500);
      expect(await ok(url, 'GET', '/_local/note')).toMatchObject({ kept: true });
      expect((await ok(url, 'GET', '/_design/numbers/_view/numbers')).rows).toHaveLength(5);
    }
  });

  test('keeps conflicts, deletions and attachments through all of them', async () => {
    for (const url of databaseUrls) expect(await contentOf(url)).toMatchObject(content);
  });

  test('lets a reader go on that was away during all of them', async () => {
    for (const sleeper of sleepers) await expectAllSeen(sleeper);
  });
});
