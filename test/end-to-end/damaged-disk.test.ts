/** A disk that changes what was written: the node tells, and never serves it as a document. */

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { letters } from './incompressible.ts';
import { ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
let node: TestNode;

beforeAll(async () => {
  node = await harness.startNode();
  await untilStatus(201, 'PUT', `${node.url}/shop`);
  const docs = Array.from({ length: 200 }, (_, n) => ({
    _id: `item-${n}`,
    price: 1100 + n,
    text: textOf(n),
  }));
  expect((await ask('POST', `${node.url}/shop/_bulk_docs`, { docs }))?.status).toBe(201);
  // LevelDB moves its log into tables when it opens the store, so the second stop leaves everything there.
  for (let stop = 0; stop < 2; stop += 1) {
    await node.stop();
    if (stop === 0) await node.start();
  }
});

afterAll(() => harness.close());

function textOf(n: number): string {
  return letters(n, 80);
}

function untilRepaired({ url }: TestNode): Promise<unknown> {
  return waitUntil('nothing is damaged any more', async () => {
    const answer = await ask('GET', `${url}/_up`);
    return answer?.status === 200 && answer.json.damaged_values === undefined;
  });
}

async function changeOnDisk(from: string, to: string, of = node): Promise<number> {
  const directory = join(of.dataDirectory, 'level');
  let changed = 0;
  for (const name of (await readdir(directory)).filter((one) => /\.ldb$/.test(one))) {
    const bytes = await readFile(join(directory, name), 'latin1');
    if (!bytes.includes(from)) continue;
    changed += 1;
    await writeFile(join(directory, name), bytes.replaceAll(from, to), 'latin1');
  }
  return changed;
}

test('one changed byte is put right, and told', async () => {
  const text = textOf(7).slice(10, 30);
  expect(await changeOnDisk(text, `${text.slice(0, -1)}!`)).toBeGreaterThan(0);
  await node.start();
  const answer = await untilStatus(200, 'GET', `${node.url}/shop/item-7`);
  expect(answer.json).toMatchObject({ price: 1107, text: textOf(7) });
  expect(node.output()).toContain('restored them from their checksums');
});

test('more damage to a document is an error for it alone', async () => {
  const purged = (await untilStatus(200, 'GET', `${node.url}/shop/item-10`)).json._rev;
  await node.stop();
  for (const n of [8, 10]) {
    const text = textOf(n).slice(10, 30);
    expect(await changeOnDisk(text, '!'.repeat(20))).toBeGreaterThan(0);
  }
  await node.start();
  const answer = await untilStatus(500, 'GET', `${node.url}/shop/item-8`);
  expect(answer.json).toMatchObject({ error: 'damaged_data', reason: expect.stringContaining('item-8') });
  expect((await ask('GET', `${node.url}/shop/item-9`))?.json).toMatchObject({ price: 1109 });
  expect((await ask('PUT', `${node.url}/shop/another`, {}))?.status).toBe(201);
  expect((await ask('GET', `${node.url}/_up`))?.json).toMatchObject({ damaged_values: 2 });
  expect((await ask('GET', `${node.url}/readyz?verbose`))?.json).toMatchObject({ damaged_values: 2 });
  expect(await (await fetch(`${node.url}/metrics`)).text()).toContain('tercet_damaged_values 2');
  expect(node.output()).toContain('the disk changed data');
  await waitUntil('the node says that nobody has them', async () =>
    [8, 10].every((n) => node.output().includes(`"document":"item-${n}"`)),
  );
  const all = await ask('GET', `${node.url}/shop/_all_docs?include_docs=true`);
  expect(all).toMatchObject({ status: 200 });
  // A list that lacks a document would pass for a whole one.
  const rows = all?.json.rows as unknown as { id: string; error?: string }[];
  expect(rows).toHaveLength(201);
  expect(rows.filter(({ error }) => error !== undefined)).toEqual([
    { id: 'item-10', key: 'item-10', error: 'damaged_data' },
    { id: 'item-8', key: 'item-8', error: 'damaged_data' },
  ]);
  const changes = await untilStatus(200, 'GET', `${node.url}/shop/_changes?include_docs=true`);
  expect(changes.json.results).toHaveLength(199);
  const edit = await ask('PUT', `${node.url}/shop/item-8`, { price: 9 });
  expect(edit).toMatchObject({ status: 500, json: { error: 'damaged_data' } });
  const copy = { _id: 'item-8', _rev: '1-0123456789abcdef0123456789abcdef', price: 8 };
  await untilStatus(201, 'POST', `${node.url}/shop/_bulk_docs`, { docs: [copy], new_edits: false });
  expect((await ask('GET', `${node.url}/shop/item-8`))?.json).toEqual(copy);
  const purge = await untilStatus(201, 'POST', `${node.url}/shop/_purge`, { 'item-10': [purged] });
  expect(purge.json.purged).toEqual({ 'item-10': [purged] });
  await untilRepaired(node);
});

describe('in a cluster', () => {
  const strategies = ['multi-leader', 'leaderless'];
  let nodes: TestNode[];

  beforeAll(async () => {
    nodes = await harness.startCluster(3);
    const [first, , damaged] = nodes as [TestNode, TestNode, TestNode];
    for (const [at, strategy] of strategies.entries()) {
      await createDatabase(nodes, strategy, `strategy=${strategy}`);
      const docs = Array.from({ length: 50 }, (_, n) => ({ _id: `item-${n}`, text: letterOf(at, n) }));
      const side = (digit: string, n: number) => ({
        ...{ _id: 'conflict', _rev: `1-${digit.repeat(32)}`, text: letterOf(at, n) },
      });
      const photo = { content_type: 'text/plain', data: Buffer.from(letterOf(at, 52)).toString('base64') };
      const url = `${first.url}/${strategy}`;
      await untilStatus(201, 'POST', `${url}/_bulk_docs`, {
        docs: [...docs, { _id: 'photo', _attachments: { photo } }],
      });
      await untilStatus(201, 'POST', `${url}/_bulk_docs`, {
        docs: [side('a', 50), side('b', 51)],
        new_edits: false,
      });
      await waitUntil(`${damaged.name} has all of ${strategy}`, async () => {
        const found = await ask('GET', `${damaged.url}/${strategy}/_all_docs`);
        const conflict = await ask('GET', `${damaged.url}/${strategy}/conflict?conflicts=true&r=1`);
        return found?.json.total_rows === 52 && String(conflict?.json._conflicts) === `1-${'a'.repeat(32)}`;
      });
    }
    for (let stop = 0; stop < 2; stop += 1) {
      await damaged.stop();
      if (stop === 0) await damaged.start();
    }
  });

  function letterOf(at: number, n: number): string {
    return letters(1_000 + at * 100 + n, 200);
  }

  test('documents come back from the other nodes, with conflicts and attachments', async () => {
    const damaged = nodes[2]!;
    for (const at of strategies.keys()) {
      // A head, the body of a conflict, the content of an attachment.
      for (const n of [7, 50, 52]) {
        const text = letterOf(at, n).slice(60, 90);
        expect(await changeOnDisk(text, '!'.repeat(30), damaged)).toBeGreaterThan(0);
      }
    }
    await damaged.start();
    expect(damaged.output()).toContain('the disk changed data');
    for (const [at, strategy] of strategies.entries()) {
      const url = `${damaged.url}/${strategy}`;
      const item = await untilStatus(200, 'GET', `${url}/item-7?r=1`);
      expect(item.json).toMatchObject({ text: letterOf(at, 7) });
      const rev = `1-${'a'.repeat(32)}`;
      const conflict = await untilStatus(200, 'GET', `${url}/conflict?rev=${rev}&r=1`);
      expect(conflict.json).toMatchObject({ text: letterOf(at, 50) });
      await waitUntil('the attachment is whole', async () => {
        const answer = await fetch(`${url}/photo/photo`).catch(() => undefined);
        const text = await answer?.text().catch(() => undefined);
        return text === letterOf(at, 52);
      });
    }
    await untilRepaired(damaged);
    for (const strategy of strategies) {
      const [here, there] = await Promise.all(
        [damaged, nodes[0]!].map(({ url }) =>
          untilStatus(200, 'GET', `${url}/${strategy}/_all_docs?include_docs=true&conflicts=true`),
        ),
      );
      expect(here!.json).toEqual(there!.json);
    }
  });

  test('a node starts without the settings of databases that have a leader, `_users` too, and gets them back', async () => {
    const damaged = nodes[2]!;
    const names = ['ledger', '_users'];
    const securityOf = (name: string) => {
      const member = letters(names.indexOf(name) + 2_000, 80);
      return { admins: { names: [], roles: ['_admin'] }, members: { names: [member], roles: [] } };
    };
    const untilSecured = (name: string) =>
      waitUntil(`${damaged.name} has the settings of ${name}`, async () => {
        const answer = await ask('GET', `${damaged.url}/${name}/_security`);
        return JSON.stringify(answer?.json) === JSON.stringify(securityOf(name));
      });
    await createDatabase(nodes, 'ledger', 'strategy=single-leader');
    for (const name of names) {
      await untilStatus(200, 'PUT', `${nodes[0]!.url}/${name}/_security`, securityOf(name));
      await untilSecured(name);
    }
    for (let stop = 0; stop < 2; stop += 1) {
      await damaged.stop();
      if (stop === 0) await damaged.start();
    }
    for (const name of names) {
      const text = securityOf(name).members.names[0]!.slice(20, 50);
      expect(await changeOnDisk(text, '!'.repeat(30), damaged)).toBeGreaterThan(0);
    }
    await damaged.start();
    for (const name of names) await untilSecured(name);
    expect(damaged.output()).toContain('databases that the disk damaged are fetched anew');
    await untilRepaired(damaged);
  });
});
