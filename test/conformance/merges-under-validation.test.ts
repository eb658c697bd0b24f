/** Without `fields`, no node makes a merge while a validation function decides on writes, whatever the strategy and the rule are. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { call, eventually, ok, openWorld } from './replication-world.ts';

const world = openWorld();
const nodes: TercetNode[] = [];
let openEmpty: (at: number) => Promise<TercetNode>;

const merging = [
  ['multi-leader', 'merge'],
  ['multi-leader', 'text'],
  ['leaderless', 'merge'],
] as const;
const rules = {
  validate_doc_update: 'function (doc) { if (doc.a + doc.b > 1) throw { forbidden: "too much" }; }',
};
const [root, left, right] = ['0', 'a', 'b'].map((letter) => letter.repeat(32));
const unmerged = [`2-${right},2-${left}`];

beforeAll(async () => {
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  openEmpty = (at) => world.openNode(`n${at + 1}`, { listen: `127.0.0.1:${ports[at]}`, peers });
  nodes.push(...(await Promise.all([0, 1, 2].map(openEmpty))));
});

afterAll(() => world.close());

async function everywhere(what: string, holds: (url: string) => Promise<boolean>): Promise<void> {
  for (const { name, url } of nodes) await eventually(() => holds(url), `${name} ${what}`);
}

/** Resolves with the revision of the design document, once every replica has it. */
async function createWithRules(name: string, strategy: string, resolver: string): Promise<string> {
  const path = `/${name}?strategy=${strategy}&resolver=${resolver}`;
  // Nobody may lead yet.
  await eventually(async () => [201, 412].includes((await call(nodes[0]!.url, 'PUT', path)).status), path);
  await everywhere(`has ${name}`, async (url) => (await call(url, 'GET', `/${name}`)).status === 200);
  const { rev } = await ok(nodes[0]!.url, 'PUT', `/${name}/_design/rules`, rules);
  await everywhere('has the rules', async (url) => (await ok(url, 'GET', `/${name}`)).doc_count === 1);
  return rev;
}

/** Each side passes the function, and their merge `{ a: 1, b: 1 }` does not. Two nodes take one side each. */
async function writeSides(name: string, ids: readonly string[]): Promise<void> {
  for (const [at, side, fields] of [
    [0, left, { a: 1, b: 0 }],
    [1, right, { a: 0, b: 1 }],
  ] as const) {
    const docs = ids.flatMap((_id) => [
      { _id, _revisions: { start: 1, ids: [root] }, a: 0, b: 0 },
      { _id, _revisions: { start: 2, ids: [side, root] }, ...fields },
    ]);
    expect(await ok(nodes[at]!.url, 'POST', `/${name}/_bulk_docs`, { docs, new_edits: false })).toEqual([]);
  }
}

/** The live leaves of these documents in the replica of a node, as one text for each. Empty while the node does not answer. */
async function leavesIn({ url }: TercetNode, name: string, ids: readonly string[]): Promise<readonly string[]> {
  const { body } = await call(url, 'GET', `/${name}/_changes?include_docs=true&conflicts=true`);
  const rows: { id: string; doc: { _rev: string; _conflicts?: string[] } }[] = body.results ?? [];
  return rows.filter(({ id }) => ids.includes(id)).map(({ doc }) => [doc._rev, ...(doc._conflicts ?? [])].join());
}

/** The different results of {@link leavesIn}, once the replica has both sides of each document and is idle. */
async function leavesAt(node: TercetNode, name: string, ids: readonly string[]): Promise<readonly string[]> {
  const hasBothSides = (leaves: string) => leaves === unmerged[0] || leaves.startsWith('3-');
  await eventually(async () => {
    const readiness = JSON.stringify(await call(node.url, 'GET', '/readyz?verbose'));
    if (readiness.includes('bootstrapping')) return false;
    return (await leavesIn(node, name, ids)).filter(hasBothSides).length === ids.length;
  }, `${node.name} has both sides`);
  await node.databases.get(name).conflictsSettled();
  return [...new Set(await leavesIn(node, name, ids))];
}

describe.each(merging)('a %s database with the rule %s and a validation function', (strategy, resolver) => {
  test('keeps a conflict on every node, takes edits of it, and merges it once the function is gone', async () => {
    const name = `kept-${strategy}-${resolver}`;
    const rev = await createWithRules(name, strategy, resolver);
    await writeSides(name, ['sum']);
    for (const node of nodes) expect(await leavesAt(node, name, ['sum'])).toEqual(unmerged);
    const { url } = nodes[2]!;
    const shown = await ok(url, 'GET', `/${name}/sum`);
    expect(shown).toMatchObject({ a: 0, b: 1 });
    await ok(url, 'PUT', `/${name}/sum`, { ...shown, c: 1 });
    await ok(url, 'DELETE', `/${name}/_design/rules?rev=${rev}`);
    await everywhere('has merged', async (each) => {
      const { a, b, c, _conflicts } = await ok(each, 'GET', `/${name}/sum?conflicts=true`);
      return a === 1 && b === 1 && c === 1 && _conflicts === undefined;
    });
  });
});

test('a node with an empty disk merges nothing that comes before the function', async () => {
  const ids = Array.from({ length: 200 }, (_, n) => `sum-${n}`);
  const names = merging.map((kind) => `refilled-${kind.join('-')}`);
  for (const [at, [strategy, resolver]] of merging.entries()) {
    const name = names[at]!;
    const _rev = await createWithRules(name, strategy, resolver);
    await writeSides(name, ids);
    for (const node of nodes) await leavesAt(node, name, ids);
    // The function moves behind the conflicts in every feed.
    await ok(nodes[0]!.url, 'PUT', `/${name}/_design/rules`, { ...rules, _rev });
  }
  await nodes[2]!.close();
  nodes[2] = await openEmpty(2);
  for (const name of names) expect.soft(await leavesAt(nodes[2], name, ids), name).toEqual(unmerged);
}, 60_000);
