/** Functions of design documents that decide on writes and on rows of feeds, whatever the strategy of the database is. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { freePorts } from '../network/ports.ts';
import { call, eventually, ok, openWorld } from './replication-world.ts';

const world = openWorld();
let urls: readonly string[];
let first: string;

beforeAll(async () => {
  const names = ['n1', 'n2', 'n3'];
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, index) => [name, `http://127.0.0.1:${ports[index]}`]));
  const nodes = names.map((name, index) => world.openNode(name, { listen: `127.0.0.1:${ports[index]}`, peers }));
  urls = (await Promise.all(nodes)).map(({ url }) => url);
  first = urls[0]!;
});

afterAll(() => world.close());

const validation = `function (doc, old, user, security) {
  if (doc.show) throw { forbidden: JSON.stringify([doc, old, user, security]) };
  if (!doc._deleted && typeof doc.n !== 'number') throw { forbidden: 'n must be a number' };
  if (old && doc.n < old.n) throw { forbidden: 'n must grow' };
}`;

/** On all nodes, with what is written before anything decides on writes. */
async function create(name: string, strategy: string): Promise<void> {
  await eventually(async () => {
    const { status } = await call(first, 'PUT', `/${name}?strategy=${strategy}`);
    return status === 201 || status === 412;
  }, `${name} is created`);
  await everywhere(`/${name}`);
}

async function everywhere(path: string): Promise<void> {
  for (const url of urls)
    await eventually(async () => (await call(url, 'GET', path)).status === 200, `${url} has ${path}`);
}

describe.each(replicationStrategyNames)('in a %s database a validation', (strategy) => {
  const name = `validated-${strategy}`;
  beforeAll(async () => {
    await create(name, strategy);
    await ok(first, 'PUT', `/${name}/before`, { n: 'none' });
    await ok(first, 'PUT', `/${name}/_design/v`, { validate_doc_update: validation });
    await everywhere(`/${name}/_design/v`);
  });

  test('decides on what any node takes, and nobody decides again on what the others get', async () => {
    for (const [at, url] of urls.entries()) {
      expect(await call(url, 'PUT', `/${name}/bad-${at}`, { n: 'x' })).toEqual({
        status: 403,
        body: { error: 'forbidden', reason: 'n must be a number' },
      });
      await ok(url, 'PUT', `/${name}/good-${at}`, { n: at });
    }
    for (const id of ['before', 'good-0', 'good-1', 'good-2']) await everywhere(`/${name}/${id}`);
    const { rows } = await ok(first, 'GET', `/${name}/_all_docs?keys=["bad-0","bad-1","bad-2"]`);
    expect(rows).toMatchObject(Array(3).fill({ error: 'not_found' }));
  });

  test('is shown what CouchDB shows', async () => {
    const { rev } = await ok(first, 'PUT', `/${name}/shown`, { n: 1 });
    const { body } = await call(first, 'PUT', `/${name}/shown`, { _rev: rev, show: true });
    const names = { _id: 'shown', _rev: rev, _revisions: { start: 1, ids: [rev.slice(2)] } };
    const user = { db: name, name: null, roles: ['_admin'] };
    const security = await ok(first, 'GET', `/${name}/_security`);
    expect(JSON.parse(body.reason)).toEqual([{ ...names, show: true }, { ...names, n: 1 }, user, security]);
  });

  test('answers for each document of a bulk write, and for revisions from elsewhere', async () => {
    const docs = [{ _id: 'b1', n: 1 }, { _id: 'b2' }, { _id: 'b3', n: 3 }];
    expect(await ok(first, 'POST', `/${name}/_bulk_docs`, { docs })).toMatchObject([
      { ok: true, id: 'b1' },
      { id: 'b2', error: 'forbidden', reason: 'n must be a number' },
      { ok: true, id: 'b3' },
    ]);
    const { rev } = await ok(first, 'GET', `/${name}/b3`).then((found) => ({ rev: found._rev as string }));
    const later = { _id: 'b3', _rev: '2-a', _revisions: { start: 2, ids: ['a', rev.slice(2)] } };
    const replicated = {
      new_edits: false,
      docs: [
        { ...later, n: 2 },
        { _id: 'b4', _rev: '1-a', n: 4 },
      ],
    };
    expect(await ok(first, 'POST', `/${name}/_bulk_docs`, replicated)).toEqual([
      { id: 'b3', rev: '2-a', error: 'forbidden', reason: 'n must grow' },
    ]);
    expect((await ok(first, 'GET', `/${name}/b4`)).n).toBe(4);
  });

  test('decides on deletions', async () => {
    const { rev } = await ok(first, 'PUT', `/${name}/kept`, { n: 1 });
    const source = `function (doc) { if (doc._deleted) throw { unauthorized: 'nobody deletes' }; }`;
    const design = await ok(first, 'PUT', `/${name}/_design/w`, { validate_doc_update: source });
    expect(await call(first, 'DELETE', `/${name}/kept?rev=${rev}`)).toEqual({
      status: 401,
      body: { error: 'unauthorized', reason: 'nobody deletes' },
    });
    await ok(first, 'DELETE', `/${name}/_design/w?rev=${design.rev}`);
    await ok(first, 'DELETE', `/${name}/kept?rev=${rev}`);
  });

  test('lets a replication pass over what it refuses', async () => {
    const source = `source-${strategy}`;
    await create(source, strategy);
    await ok(first, 'POST', `/${source}/_bulk_docs`, { docs: [{ _id: 'r1', n: 1 }, { _id: 'r2' }] });
    const { history } = await ok(first, 'POST', '/_replicate', { source, target: name });
    expect(history[0]).toMatchObject({ docs_written: 1, doc_write_failures: 1 });
    expect((await call(first, 'GET', `/${name}/r2`)).status).toBe(404);
  });
});

describe.each(replicationStrategyNames)('in a %s database a filter', (strategy) => {
  const name = `filtered-${strategy}`;
  const filters = {
    of: 'function (doc, req) { return doc.kind === req.query.kind; }',
    mine: 'function (doc, req) { return doc.owner === req.userCtx.name && req.method === "GET"; }',
  };
  const views = { odd: { map: 'function (doc) { if (doc.n % 2) emit(doc.n); }' } };
  beforeAll(async () => {
    await create(name, strategy);
    await ok(first, 'PUT', `/${name}/_design/f`, { filters, views });
    const docs = Array.from({ length: 250 }, (_, n) => ({
      _id: `d${n}`,
      n,
      kind: n === 249 ? 'rare' : 'usual',
    }));
    await ok(first, 'POST', `/${name}/_bulk_docs`, { docs: [...docs, { _id: 'mine', owner: null }] });
    for (const id of ['_design/f', 'mine', 'd249']) await everywhere(`/${name}/${id}`);
  });

  async function idsOf(query: string, url = first): Promise<readonly string[]> {
    const { results } = await ok(url, 'GET', `/${name}/_changes?${query}`);
    return (results as readonly { readonly id: string }[]).map(({ id }) => id);
  }

  test('chooses rows at every node', async () => {
    for (const url of urls) {
      expect(await idsOf('filter=f/of&kind=rare', url)).toEqual(['d249']);
      expect(await idsOf('filter=f/mine', url)).toEqual(['mine']);
      expect(await idsOf('filter=_view&view=f/odd', url)).toHaveLength(125);
    }
    expect(await idsOf('filter=f/of&kind=usual&limit=3')).toHaveLength(3);
    const page = await ok(first, 'GET', `/${name}/_changes?filter=f/of&kind=rare&include_docs=true`);
    expect(page.results[0].doc).toMatchObject({ _id: 'd249', kind: 'rare' });
    expect(page.pending).toBe(0);
  });

  test('looks at each leaf where a feed names all of them', async () => {
    const leaves = [
      { _id: 'two', _rev: '1-a', kind: 'left' },
      { _id: 'two', _rev: '1-b', kind: 'right' },
    ];
    await ok(first, 'POST', `/${name}/_bulk_docs`, { new_edits: false, docs: leaves });
    // A leaderless write is acknowledged by any two replicas, and a feed shows only that of its node.
    const hasBoth = async () =>
      (await ok(first, 'GET', `/${name}/_changes?style=all_docs`)).results.at(-1).changes.length === 2;
    await eventually(hasBoth, 'the node has both leaves');
    for (const [kind, rev] of [['left', '1-a'] as const, ['right', '1-b'] as const]) {
      const { results } = await ok(first, 'GET', `/${name}/_changes?style=all_docs&filter=f/of&kind=${kind}`);
      expect(results).toMatchObject([{ id: 'two', changes: [{ rev }] }]);
    }
  });

  test('wakes a waiting reader for what passes only', async () => {
    const { last_seq: since } = await ok(first, 'GET', `/${name}/_changes`);
    const reading = idsOf(`feed=longpoll&since=${since}&filter=f/of&kind=new&timeout=20000`);
    await ok(first, 'PUT', `/${name}/other`, { kind: 'usual' });
    await ok(first, 'PUT', `/${name}/awaited`, { kind: 'new' });
    expect(await reading).toEqual(['awaited']);
  });

  test('chooses what is replicated from this node', async () => {
    const target = `target-${strategy}`;
    await create(target, strategy);
    const chosen = { filter: 'f/of', query_params: { kind: 'rare' } };
    await ok(first, 'POST', '/_replicate', { source: name, target, ...chosen });
    const { rows } = await ok(first, 'GET', `/${target}/_all_docs`);
    expect(rows).toMatchObject([{ id: 'd249' }]);
    const missing = { source: name, target, filter: 'f/none' };
    expect((await call(first, 'POST', '/_replicate', missing)).body.reason).toContain('has no filter f/none');
  });
});

test('a design document is refused where a function does not compile, and kept when it was replicated', async () => {
  const name = 'compiled';
  await create(name, 'multi-leader');
  const design = { _id: '_design/v', validate_doc_update: 'function (doc) {\n  doc.;\n}' };
  const reason = /^Compilation of the validate_doc_update function failed: SyntaxError: .* \(line 2\)/;
  const refused = await call(first, 'PUT', `/${name}/_design/v`, design);
  expect(refused).toMatchObject({ status: 400, body: { error: 'compilation_error' } });
  expect(refused.body.reason).toMatch(reason);
  const [row] = await ok(first, 'POST', `/${name}/_bulk_docs`, { docs: [design] });
  expect(row).toEqual({ id: '_design/v', ...refused.body });
  await ok(first, 'POST', `/${name}/_bulk_docs`, { new_edits: false, docs: [{ ...design, _rev: '1-a' }] });
  const write = await call(first, 'PUT', `/${name}/a`, {});
  expect(write.body.reason).toMatch(reason);
  await ok(first, 'DELETE', `/${name}/_design/v?rev=1-a`);
  await ok(first, 'PUT', `/${name}/a`, {});
});
