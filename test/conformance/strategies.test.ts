/** What a client may count on whatever the strategy of its database is. A strategy that comes later runs all of it. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import type { TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { call, contentOf, eventually, fillWithEverything, ok, openWorld } from './replication-world.ts';
import { switchTo } from './switching-world.ts';

const world = openWorld();
/** Of one cluster. */
let urls: readonly string[];
let first: string;
let second: string;
/** A cluster of its own, which can be stopped. */
let alone: TercetNode;
let openAlone: () => Promise<TercetNode>;

beforeAll(async () => {
  const names = ['n1', 'n2', 'n3'];
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, index) => [name, `http://127.0.0.1:${ports[index]}`]));
  const nodes = names.map((name, index) => world.openNode(name, { listen: `127.0.0.1:${ports[index]}`, peers }));
  urls = (await Promise.all(nodes)).map(({ url }) => url);
  [first, second] = urls as [string, string];
  const dataDirectory = await world.directory();
  openAlone = () => world.openNode('alone', { dataDirectory });
  alone = await openAlone();
});

afterAll(() => world.close());

/** Makes it, and waits until all of the nodes have it. */
async function create(name: string, strategy: string, nodes: readonly string[]): Promise<void> {
  // Nobody may lead yet.
  await eventually(async () => {
    const { status } = await call(nodes[0]!, 'PUT', `/${name}?strategy=${strategy}`);
    return status === 201 || status === 412;
  }, `${name} is created`);
  for (const url of nodes) await untilStatus(200, url, 'GET', `/${name}`);
}

/** Other nodes may hear of what was written a moment later. */
async function untilStatus(status: number, url: string, method: string, path: string, body?: unknown) {
  let last: Awaited<ReturnType<typeof call>> | undefined;
  await eventually(async () => {
    last = await call(url, method, path, body);
    return last.status === status;
  }, `${method} ${url}${path} is answered ${status}`);
  return last!.body;
}

/** Each strategy as a database was created with it, and as the database got it by a switch from the strategy before it in the list. */
const origins = replicationStrategyNames.flatMap((strategy, at) => [
  [strategy, strategy],
  [strategy, replicationStrategyNames.at(at - 1)!],
]);

describe.each(origins)('a %s database of three nodes that was created as %s', (strategy, origin) => {
  const kind = `${strategy}-${origin}`;
  const name = `of-three-${kind}`;
  async function make(database: string): Promise<void> {
    await create(database, origin!, urls);
    if (origin !== strategy) await switchTo(urls, database, { strategy });
  }
  beforeAll(() => make(name), 60_000);

  test('shows the revisions of a document as a graph, also after its deletion', async () => {
    const [root, a, b] = ['0', 'a', 'b'].map((letter) => letter.repeat(32));
    const docs = [a, b].map((digest) => ({ _id: 'grown', _revisions: { start: 2, ids: [digest, root] } }));
    await ok(second, 'POST', `/${name}/_bulk_docs`, { docs, new_edits: false });
    const sides = [`2-${b}`, `2-${a}`];
    const merge = await ok(second, 'POST', `/${name}/_conflicts/grown`, { merged: {}, sides });
    const { rev } = await ok(second, 'DELETE', `/${name}/grown?rev=${merge.rev}`);
    // A log has no authors, and ends the other side with a tombstone.
    const isLogged = strategy === 'single-leader';
    const author = isLogged ? {} : { node: 'n2', time: expect.any(String) };
    const latest = { rev, parents: [merge.rev], available: true, leaf: true, deleted: true, ...author };
    const path = `/${name}/grown?revisions=graph`;
    expect((await ok(second, 'GET', path)).revisions).toMatchObject([
      latest,
      { rev: merge.rev, parents: isLogged ? [sides[0]] : sides },
      ...(isLogged ? [{ parents: [sides[1]], deleted: true }] : []),
      ...sides.map((side) => ({ rev: side, parents: [`1-${root}`], available: true })),
      { rev: `1-${root}`, parents: [], available: false },
    ]);
    expect(await ok(second, 'GET', `${path}&limit=1`)).toMatchObject({
      rev,
      total: isLogged ? 6 : 5,
      revisions: [latest],
    });
    expect((await call(second, 'GET', `/${name}/unknown?revisions=graph`)).status).toBe(404);
  });

  test('settles a conflict everywhere by one of its sides', async () => {
    const revisions = ['a', 'b', 'c'].map((letter) => letter.repeat(32));
    const docs = revisions.map((digest) => ({
      _id: 'contested',
      digest,
      _revisions: { start: 1, ids: [digest] },
    }));
    expect(await ok(first, 'POST', `/${name}/_bulk_docs`, { docs, new_edits: false })).toEqual([]);
    const sides = revisions.map((digest) => `1-${digest}`);
    const resolved = await ok(second, 'POST', `/${name}/_conflicts/contested`, { keep: sides[0], sides });
    for (const url of urls) {
      await eventually(async () => {
        const { body } = await call(url, 'GET', `/${name}/contested?conflicts=true`);
        return body._rev === resolved.rev && body.digest === revisions[0] && body._conflicts === undefined;
      }, `${url} has the settled document`);
      const leaves = await ok(url, 'GET', `/${name}/contested?open_revs=all`);
      expect(leaves.filter(({ ok: leaf }: { ok: { _deleted?: true } }) => leaf._deleted)).toHaveLength(2);
    }
  });

  test.each([
    ['feed=longpoll&heartbeat=10000.5', /Invalid heartbeat value/],
    ['feed=longpoll&heartbeat=-1', /heartbeat value should be a positive/],
    ['feed=continuous&timeout=x', /integer/],
    ['feed=Longpoll', /Supported `feed` types/],
  ])('refuses a feed with %s as the mistake of its client', async (query, reason) => {
    for (const database of [name, 'never-created']) {
      expect(await call(second, 'GET', `/${database}/_changes?${query}`)).toMatchObject({
        status: 400,
        body: { reason: expect.stringMatching(reason) },
      });
    }
  });

  test('lists no more revisions than a lowered `_revs_limit`', async () => {
    const path = `/short-${kind}`;
    await make(path.slice(1));
    const docs = [{ _id: 'old', _revisions: { start: 8, ids: [...'hgfedcba'] } }];
    await ok(first, 'POST', `${path}/_bulk_docs`, { docs, new_edits: false });
    await ok(first, 'PUT', `${path}/_revs_limit`, 3);
    await expect.poll(() => ok(first, 'GET', `${path}/_revs_limit`), { timeout: 15_000 }).toBe(3);
    const _revisions = { start: 8, ids: [...'hgf'] };
    expect(await ok(first, 'GET', `${path}/old?revs=true`)).toMatchObject({ _revisions });
    expect(await ok(first, 'GET', `${path}/old?revs=true&open_revs=all`)).toMatchObject([{ ok: { _revisions } }]);
    expect((await ok(first, 'GET', `${path}/old?revs_info=true`))._revs_info).toHaveLength(3);
  });

  test('gives back what was written', async () => {
    const { rev } = await ok(first, 'PUT', `/${name}/written`, { text: 'é😀', list: [1, null, { a: true }] });
    expect(rev).toMatch(/^1-/);
    const document = { _id: 'written', _rev: rev, text: 'é😀', list: [1, null, { a: true }] };
    expect(await ok(first, 'GET', `/${name}/written`)).toEqual(document);
  });

  test('refuses an edit of what is no leaf, and keeps what is there', async () => {
    const { rev } = await ok(first, 'PUT', `/${name}/edited`, { edit: 1 });
    await ok(first, 'PUT', `/${name}/edited`, { _rev: rev, edit: 2 });
    expect((await call(first, 'PUT', `/${name}/edited`, { _rev: rev, edit: 3 })).status).toBe(409);
    expect((await call(first, 'PUT', `/${name}/edited`, { edit: 3 })).status).toBe(409);
    expect((await call(first, 'DELETE', `/${name}/edited?rev=${rev}`)).status).toBe(409);
    expect((await ok(first, 'GET', `/${name}/edited`)).edit).toBe(2);
  });

  test('answers for each document of a bulk write', async () => {
    const { rev } = await ok(first, 'PUT', `/${name}/bulk-old`, {});
    const docs = [{ _id: 'bulk-new' }, { _id: 'bulk-old' }, { _id: 'bulk-old', _rev: rev, edit: 2 }];
    const rows = await ok(first, 'POST', `/${name}/_bulk_docs`, { docs });
    expect(rows).toMatchObject([
      { ok: true, id: 'bulk-new' },
      { id: 'bulk-old', error: 'conflict' },
      { ok: true, id: 'bulk-old' },
    ]);
  });

  test('deletes a document, which can be written again', async () => {
    const { rev } = await ok(first, 'PUT', `/${name}/deleted`, {});
    await ok(first, 'DELETE', `/${name}/deleted?rev=${rev}`);
    expect(await call(first, 'GET', `/${name}/deleted`)).toMatchObject({
      status: 404,
      body: { error: 'not_found', reason: 'deleted' },
    });
    expect((await ok(first, 'PUT', `/${name}/deleted`, { again: true })).rev).toMatch(/^3-/);
  });

  test('takes edits of one document at every node', async () => {
    let { rev } = await ok(first, 'PUT', `/${name}/moving`, { at: first });
    for (const url of [...urls, first]) {
      ({ rev } = await untilStatus(201, url, 'PUT', `/${name}/moving`, { _rev: rev, at: url }));
    }
    expect(rev).toMatch(/^5-/);
    for (const url of urls) await untilStatus(200, url, 'GET', `/${name}/moving?rev=${rev}`);
  });

  test('takes a revision that was made elsewhere for one, wherever and however often it comes', async () => {
    const digest = 'e'.repeat(32);
    const docs = [{ _id: 'made-elsewhere', _rev: `2-${digest}`, _revisions: { start: 2, ids: [digest] } }];
    for (const url of [...urls, first]) {
      expect(await ok(url, 'POST', `/${name}/_bulk_docs`, { new_edits: false, docs })).toEqual([]);
    }
    for (const url of urls) {
      const named = { 'made-elsewhere': [`2-${digest}`] };
      await eventually(
        async () => Object.keys(await ok(url, 'POST', `/${name}/_revs_diff`, named)).length === 0,
        `${url} has it`,
      );
      const leaves = await ok(url, 'GET', `/${name}/made-elsewhere?open_revs=all`);
      expect(leaves).toHaveLength(1);
    }
  });

  test('tells a waiting reader of one node what another one took', async () => {
    const { last_seq: since } = await ok(second, 'GET', `/${name}/_changes`);
    const feed = `feed=longpoll&timeout=20000&since=${since}&filter=_doc_ids&doc_ids=["told"]`;
    const reading = ok(second, 'GET', `/${name}/_changes?${feed}`);
    const [{ results }] = await Promise.all([reading, ok(first, 'PUT', `/${name}/told`, {})]);
    expect(results).toMatchObject([{ id: 'told' }]);
  });

  test('gives attachments back as they were, at another node too', async () => {
    const data = Buffer.from(Array.from({ length: 70_000 }, (_, at) => (at * 7) % 256));
    const path = `/${name}/attached/${encodeURIComponent('a ü.bin')}`;
    const sent = await fetch(`${first}${path}`, { method: 'PUT', body: data });
    expect(sent.status).toBe(201);
    await untilStatus(200, second, 'GET', `/${name}/attached`);
    for (const url of [first, second]) {
      const answer = await fetch(`${url}${path}`);
      expect(Buffer.from(await answer.arrayBuffer()).equals(data)).toBe(true);
    }
  });

  test('is in a backup of any node with all that was acknowledged before', async () => {
    for (const url of urls) {
      const id = `backed-up-${urls.indexOf(url)}`;
      await ok(first, 'PUT', `/${name}/${id}`, {});
      const backup = await (await fetch(`${url}/_backup?database=${name}`)).text();
      const [head, ...lines] = backup.trimEnd().split('\n');
      expect(JSON.parse(head!)).toMatchObject({ databases: [name], behind: [] });
      expect(lines.some((line) => JSON.parse(line).doc?._id === id)).toBe(true);
    }
  });

  test('shows the local document of a client at every node', async () => {
    await ok(first, 'PUT', `/${name}/_local/checkpoint`, { seen: 12 });
    for (const url of urls) {
      expect(await untilStatus(200, url, 'GET', `/${name}/_local/checkpoint`)).toMatchObject({ seen: 12 });
    }
  });

  test('has the same settings on all nodes, whichever was told', async () => {
    const security = { admins: { names: ['ada'], roles: [] }, members: { names: [], roles: ['staff'] } };
    await ok(second, 'PUT', `/${name}/_security`, security);
    await ok(second, 'PUT', `/${name}/_revs_limit`, 77);
    for (const url of urls) {
      await eventually(async () => (await ok(url, 'GET', `/${name}/_revs_limit`)) === 77, `${url} knows`);
      expect(await ok(url, 'GET', `/${name}/_security`)).toEqual(security);
    }
  });

  test('says what its strategy is, and keeps it', async () => {
    for (const url of urls) await ok(url, 'PUT', `/${name}/_replication`, { strategy });
    expect(await ok(first, 'GET', `/${name}/_replication`)).toMatchObject({ strategy });
  });

  test('comes to have all leaves of all documents everywhere, and gives each once', async () => {
    const everything = `everything-${kind}`;
    await make(everything);
    await fillWithEverything(`${first}/${everything}`);
    // Two other replicas can acknowledge a leaderless write before the asked node lists it. That node stores its writes in order.
    const lastWritten = `/${everything}/_all_docs?key="attached"&include_docs=true`;
    await expect.poll(async () => (await ok(first, 'GET', lastWritten)).rows[0]?.doc.edited).toBe(true);
    const content = await contentOf(`${first}/${everything}`);
    expect(content.conflicted).toHaveLength(3);
    for (const url of urls) {
      await eventually(async () => {
        const there = await contentOf(`${url}/${everything}`);
        return JSON.stringify(sorted(there)) === JSON.stringify(sorted(content));
      }, `${url} has everything`);
      const { results } = await ok(url, 'GET', `/${everything}/_changes?style=all_docs&since=0`);
      const ids = (results as readonly { readonly id: string }[]).map(({ id }) => id);
      expect(ids.toSorted()).toEqual(Object.keys(content).toSorted());
    }
  });

  test('is gone everywhere once any of the nodes was told to delete it', async () => {
    const doomed = `doomed-${kind}`;
    for (const told of urls) {
      await (told === first ? make(doomed) : create(doomed, strategy!, urls));
      await ok(told, 'DELETE', `/${doomed}`);
      for (const url of urls) await untilStatus(404, url, 'GET', `/${doomed}`);
    }
  });
});

describe.each(replicationStrategyNames)('a %s database of one node', (strategy) => {
  const name = `of-one-${strategy}`;
  beforeAll(() => create(name, strategy, [alone.url]));

  test('forgets what is purged, and nothing else', async () => {
    const { rev } = await ok(alone.url, 'PUT', `/${name}/purged`, {});
    await ok(alone.url, 'PUT', `/${name}/kept`, {});
    const { purged } = await ok(alone.url, 'POST', `/${name}/_purge`, { purged: [rev] });
    expect(purged).toEqual({ purged: [rev] });
    expect(await call(alone.url, 'GET', `/${name}/purged`)).toMatchObject({ body: { reason: 'missing' } });
    expect(Object.keys(await contentOf(`${alone.url}/${name}`))).toEqual(['kept']);
  });

  test('has everything after a restart, and its readers go on where they were', async () => {
    await fillWithEverything(`${alone.url}/${name}`);
    const content = await contentOf(`${alone.url}/${name}`);
    const { last_seq: since } = await ok(alone.url, 'GET', `/${name}/_changes`);
    await alone.close();
    alone = await openAlone();
    await untilStatus(200, alone.url, 'GET', `/${name}`);
    expect(await contentOf(`${alone.url}/${name}`)).toEqual(content);
    await ok(alone.url, 'PUT', `/${name}/later`, {});
    const { results } = await ok(alone.url, 'GET', `/${name}/_changes?since=${since}`);
    expect(results).toMatchObject([{ id: 'later' }]);
  });
});

function sorted(content: Readonly<Record<string, unknown>>): readonly unknown[] {
  return Object.entries(content).toSorted(([a], [b]) => (a < b ? -1 : 1));
}
