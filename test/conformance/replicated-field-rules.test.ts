/** The rules of `fields` hold through `_replicate` and `_replicator`, between two clusters and within one. */

import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { remotePouchDB } from '../end-to-end/remote-pouchdb.ts';
import { call, eventually, ok } from './replication-world.ts';

PouchDB.plugin(memoryAdapter);

const fields = { votes: 'counter', labels: 'set', status: 'latest' };
const roundsMax = 6;

type Card = { readonly votes?: number; readonly labels?: readonly string[]; readonly [field: string]: unknown };

let clusters: TestCluster[];
/** A single node writes the databases of its replications directly. A node of three sends them to its own HTTP port. */
let [single, triple] = ['', ''];
let databases = 0;

beforeAll(async () => {
  clusters = await Promise.all([1, 3].map((nodes) => openTestCluster({ nodes })));
  [single = '', triple = ''] = clusters.map(({ urls }) => urls[0]);
});
afterAll(() => Promise.all(clusters.map((cluster) => cluster.close())));

/** @returns the URL of the database */
async function create(node: string, replication: object): Promise<string> {
  const url = `${node}/board-${++databases}`;
  await ok(url, 'PUT', '', { replication });
  await eventually(async () => {
    const shown = (await call(url, 'GET', '')).body.replication;
    return Object.keys(replication).every((name) => shown?.[name] !== undefined);
  }, 'the node has the settings');
  return url;
}

async function read(database: string): Promise<Card> {
  const { body, status } = await call(database, 'GET', '/card?conflicts=true');
  return status === 404 ? {} : body;
}

async function edit(database: string, change: (card: Card) => Card): Promise<void> {
  for (;;) {
    const card = await read(database);
    const { body, status } = await call(database, 'PUT', '/card', { ...card, ...change(card) });
    if (status !== 409) return expect(body.ok).toBe(true);
  }
}

const vote = ({ votes = 0 }: Card) => ({ votes: votes + 1 });

/** The node names its own databases without a URL. */
function requestAt(node: string, source: string, target: string) {
  const named = (url: string) => url.replace(`${node}/`, '');
  return { source: named(source), target: named(target) };
}

/** @returns the number of revisions that the target lacked */
async function replicate(node: string, request: object): Promise<number> {
  const { history } = await ok(node, 'POST', '/_replicate', { ...request, use_checkpoints: false });
  expect(history[0].doc_write_failures).toBe(0);
  return history[0].docs_written;
}

/** Replicates both ways at once, so that merges cross, until nothing is left to send. */
async function untilAtRest(...ways: readonly (() => Promise<number>)[]): Promise<void> {
  for (let round = 0; round < roundsMax; round += 1)
    if ((await Promise.all(ways.map((way) => way()))).every((written) => written === 0)) return;
  throw new Error('The replications do not come to rest.');
}

async function expectMerged(database: string, wanted: Card): Promise<void> {
  await eventually(async () => (await read(database))._conflicts === undefined, `${database} has merged`);
  const card = await read(database);
  expect({ ...card, labels: card.labels?.toSorted() }).toMatchObject(wanted);
}

test.each([
  ['a single node', 'multi-leader', 'single-leader'],
  ['a node of three', 'leaderless', 'multi-leader'],
  ['a node of three', 'single-leader', 'leaderless'],
  ['a node that knows both by URL', 'multi-leader', 'multi-leader'],
  ['the node that has both', 'multi-leader', 'leaderless'],
])('counts every edit once when %s replicates a %s and a %s database', async (runner, first, second) => {
  const random = new SeededRandom(databases);
  const a = await create(single, { strategy: first, fields });
  const b = await create(runner.endsWith('has both') ? single : triple, { strategy: second, fields });
  const node = runner === 'a node of three' ? triple : single;
  const way = (source: string, target: string) => () =>
    replicate(node, runner.endsWith('URL') ? { source, target } : requestAt(node, source, target));
  const ways = [way(a, b), way(b, a)];

  // Both make the document, so only the stamps of two first revisions say which status is later.
  await edit(a, () => ({ votes: 1, status: 'earlier' }));
  const madeMs = Date.now();
  await eventually(async () => Date.now() > madeMs + 1, 'the clock has moved');
  await edit(b, () => ({ votes: 1, status: 'later' }));
  await ways[0]!();
  await expectMerged(b, { votes: 2, status: 'later' });

  const labels: string[] = [];
  // A revision with so large an attachment travels in a request of its own.
  const data = Buffer.alloc(300_000, 'a').toString('base64');
  for (let round = 0; round < 4; round += 1) {
    for (const database of [a, b]) {
      const label = `label ${labels.length}`;
      labels.push(label);
      await edit(database, vote);
      await edit(database, (card) => ({ labels: [...(card.labels ?? []), label] }));
    }
    if (round === 3) await edit(a, () => ({ _attachments: { scan: { content_type: 'image/png', data } } }));
    else await Promise.all(random.sample(ways, random.between(1, 2)).map((each) => each()));
  }
  await ways[0]!();
  const wanted = { votes: 10, labels, status: 'later', _attachments: { scan: { length: 300_000 } } };
  await expectMerged(b, wanted);
  await untilAtRest(...ways);
  await expectMerged(a, { ...wanted, _rev: (await read(b))._rev });
});

test.each([
  ['keep', 'nothing'],
  ['merge', 'nothing'],
  ['merge', 'an older revision'],
])('counts on from a revision that was made under %s, where the target has %s', async (resolver, had) => {
  const a = await create(single, { strategy: 'multi-leader', resolver });
  const b = await create(single, { strategy: 'multi-leader', resolver });
  const ways = [() => replicate(single, { source: a, target: b }), () => replicate(single, { source: b, target: a })];
  await edit(a, vote);
  if (had !== 'nothing') await ways[0]!();
  for (let count = 0; count < 2; count += 1) await edit(a, () => ({ votes: 2 + count, labels: ['old'] }));
  for (const database of [a, b]) await ok(database, 'PUT', '/_replication', { resolver: 'merge', fields });
  await ways[0]!();
  await edit(a, (card) => ({ ...vote(card), labels: ['old', 'of a'] }));
  await edit(b, (card) => ({ ...vote(card), labels: ['of b'] }));
  await untilAtRest(...ways);
  for (const database of [a, b]) await expectMerged(database, { votes: 5, labels: ['of a', 'of b'] });
});

test('comes to rest with the exact sum under lasting replications in both directions', async () => {
  const a = await create(single, { strategy: 'multi-leader', fields });
  const b = await create(triple, { strategy: 'multi-leader', fields });
  await call(triple, 'PUT', '/_replicator');
  const written = [
    await ok(triple, 'PUT', '/_replicator/pull', { ...requestAt(triple, a, b), continuous: true }),
    await ok(triple, 'PUT', '/_replicator/push', { ...requestAt(triple, b, a), continuous: true }),
  ];
  const haveSum = (votes: number) => async () => {
    const cards = await Promise.all([a, b].map(read));
    return cards.every((card) => card.votes === votes && card._rev === cards[0]!._rev && !card._conflicts);
  };
  for (let votes = 10; votes <= 30; votes += 10) {
    for (let count = 0; count < 5; count += 1) await Promise.all([edit(a, vote), edit(b, vote)]);
    await eventually(haveSum(votes), `both have ${votes} votes`);
  }
  for (const { id, rev } of written) await ok(triple, 'DELETE', `/_replicator/${id}?rev=${rev}`);
  await untilAtRest(
    () => replicate(single, { source: a, target: b }),
    () => replicate(single, { source: b, target: a }),
  );
  expect(await haveSum(30)()).toBe(true);
});

test.each([{ resolver: 'merge' }, { resolver: 'last-write-wins' }, { fields: { votes: 'latest' } }])(
  'refuses to replicate with a database that has %j, and names both settings',
  async (other) => {
    const a = await create(single, { strategy: 'multi-leader', fields });
    const b = await create(triple, { strategy: 'multi-leader', ...other });
    for (const database of [a, b]) await edit(database, vote);
    for (const request of [requestAt(single, a, b), requestAt(single, b, a)]) {
      const { body, status } = await call(single, 'POST', '/_replicate', request);
      expect(status).toBe(400);
      expect(body.reason).toContain('"votes":"counter"');
      expect(body.reason).toContain(JSON.stringify(other).slice(1, -1));
      expect(await ok(single, 'POST', '/_scheduler/trial', request)).toEqual({ ok: false, target: body });
    }
    for (const database of [a, b]) await expectMerged(database, { votes: 1 });
  },
);

test('copies into a database that keeps its conflicts, and stops when that one gets other rules', async () => {
  const a = await create(single, { strategy: 'multi-leader', fields });
  const copy = await create(single, { strategy: 'multi-leader' });
  await call(single, 'PUT', '/_replicator');
  const { rev } = await ok(single, 'PUT', '/_replicator/copy', { ...requestAt(single, a, copy), continuous: true });
  await edit(a, vote);
  await eventually(async () => (await read(copy)).votes === 1, 'the copy has the vote');
  await ok(copy, 'PUT', '/_replication', { resolver: 'merge' });
  await edit(a, vote);
  const state = async () => JSON.stringify(await ok(single, 'GET', '/_scheduler/docs/_replicator/copy'));
  await eventually(async () => (await state()).includes('would give wrong values'), 'the replication has failed');
  expect((await read(copy)).votes).toBe(1);
  await ok(single, 'DELETE', `/_replicator/copy?rev=${rev}`);
});

test('takes no author and no future time from an origin, and brings no purged revision back', async () => {
  const a = await create(single, { strategy: 'multi-leader', fields });
  const b = await create(single, { strategy: 'multi-leader', fields });
  const stamp = { ms: Date.now() + 3_600_000, counter: 0, node: 'n1/anna' };
  const docs = [{ _id: 'card', _rev: `1-${'a'.repeat(32)}`, votes: 1 }];
  await ok(a, 'POST', '/_bulk_docs', { new_edits: false, docs, origins: [{ stamp, marks: 7 }] });
  const [{ docs: rows }] = (await ok(a, 'POST', '/_bulk_get?origins=true', { docs: [{ id: 'card' }] })).results;
  expect(rows).toEqual([{ ok: docs[0], origin: { stamp: { ms: expect.any(Number), counter: 0, node: 'n1' } } }]);
  expect(rows[0].origin.stamp.ms).toBeLessThanOrEqual(Date.now());

  await edit(a, vote);
  await replicate(single, { source: a, target: b });
  await ok(b, 'POST', '/_purge', { card: [(await read(b))._rev] });
  for (const request of [requestAt(single, a, b), { source: a, target: b }])
    await ok(single, 'POST', '/_replicate', { ...request, use_checkpoints: false });
  expect(await read(b)).toEqual({});
});

test.each([1, 2])('gives no wrong sum, and comes to rest, where PouchDB is a relay (seed %i)', async (seed) => {
  const random = new SeededRandom(seed);
  const ends = [
    await create(single, { strategy: 'multi-leader', fields }),
    await create(single, { strategy: random.pick(['single-leader', 'multi-leader', 'leaderless']), fields }),
  ];
  const relay = new PouchDB(`relay-of-fields-${seed}`, { adapter: 'memory' });
  const ways = ends.flatMap((end) => [
    async () => (await relay.replicate.from(remotePouchDB(end))).docs_written,
    async () => (await relay.replicate.to(remotePouchDB(end))).docs_written,
  ]);
  // Each vote has a decimal place of its own, so a side shows how often it counts each of them.
  let sum = 0;
  await edit(ends[0]!, () => ({ votes: 0 }));
  await untilAtRest(...ways);
  for (let place = 0; place < 6; place += 1) {
    await edit(ends[place % 2]!, ({ votes = 0 }) => ({ votes: votes + 10 ** place }));
    sum += 10 ** place;
    for (const way of random.sample(ways, random.between(0, 4))) await way();
  }
  await untilAtRest(...ways);
  for (const end of ends) {
    const leaves: { ok: Card }[] = await ok(end, 'GET', '/card?open_revs=all');
    const sides = leaves.flatMap(({ ok: leaf }) => (leaf._deleted ? [] : [String(leaf.votes).padStart(6, '0')]));
    expect(sides.join('')).toMatch(/^[01]+$/);
    expect(sides.reduce((all, side) => all | Number.parseInt(side, 2), 0).toString(2)).toBe(String(sum));
  }
  await relay.destroy();
});
