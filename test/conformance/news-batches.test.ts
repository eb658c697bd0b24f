/** The law of the batches of `_news`: each says what `_sync` or `_changes` would have brought, and gives the same position. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { casesOfRun, sizeOfRun } from '../runner/cases.ts';
import { admin, ModelDevice, subscribe } from './news-subscriber.ts';
import { ask } from './node-requests.ts';

let node: TercetNode;
let made = 0;
beforeAll(async () => {
  node = await openNode({
    memory: true,
    listen: false,
    admins: { admin: 'secret' },
    passwordIterations: 10,
    logLevel: 'error',
  });
});
afterAll(() => node.close());

const send = async (line: string, body?: unknown) => (await ask(node, line, body, admin)).json;

/** The first write begins a chapter of the feed, and so a stream. */
async function createDatabase(query = 'strategy=multi-leader'): Promise<string> {
  const name = `d${++made}`;
  expect(await send(`PUT /${name}?${query}`)).toMatchObject({ ok: true });
  await send(`PUT /${name}/first`, {});
  return name;
}

async function edit(name: string, id: string, fields: object) {
  const { error: _error, reason: _reason, ...former } = await send(`GET /${name}/${id}`);
  return send(`PUT /${name}/${id}`, { ...former, ...fields });
}

const filler = 'some words that stay as they are. '.repeat(8);
const steps = fc.record({
  kind: fc.constantFrom(
    ...(['edit', 'edit', 'edit', 'edit', 'branch', 'delete', 'end side', 'purge', 'compact'] as const),
  ),
  id: fc.constantFrom('a', 'a', 'b', 'c', '_design/d'),
  n: fc.nat(9),
});

async function perform(name: string, { id, kind, n }: typeof steps extends fc.Arbitrary<infer Step> ? Step : never) {
  if (kind === 'compact') return send(`POST /${name}/_compact`, {});
  const { _conflicts = [], _rev, _revisions, ...fields } = await send(`GET /${name}/${id}?revs=true&conflicts=true`);
  if (kind === 'edit' || _rev === undefined) return edit(name, id, { n, filler });
  if (kind === 'purge') return send(`POST /${name}/_purge`, { [id]: [_rev] });
  if (kind !== 'branch') return send(`DELETE /${name}/${id}?rev=${(kind === 'end side' && _conflicts[0]) || _rev}`);
  const ids = [String(++made).padStart(32, '0f'[n % 2]), ..._revisions.ids.slice(1)];
  const branch = { ...fields, [`side${n % 3}`]: n, _revisions: { start: _revisions.start, ids } };
  return send(`POST /${name}/_bulk_docs`, {
    new_edits: false,
    docs: [{ ...branch, _rev: `${_revisions.start}-${ids[0]}` }],
  });
}

test.each(
  casesOfRun(
    ['strategy=multi-leader&resolver=merge', 'strategy=single-leader'],
    ['strategy=multi-leader', 'strategy=leaderless&n=1'],
  ),
)('receivers of batches have what requests bring, and seldom need one: %s', async (query) => {
  const seen = { applied: 0, known: 0, gap: 0, 'no base': 0, name: 0, deltas: 0, rows: 0 };
  const selectors = [undefined, { n: { $lt: 5 } }];

  async function followAsDevice(name: string, selector: object | undefined) {
    const [device, puller] = [new ModelDevice(name, selector), new ModelDevice(name, selector)];
    const news = await subscribe(node, [device.subscription]);
    await device.pull(node);
    async function check(): Promise<void> {
      await puller.pull(node);
      while (device.cursor?.stream !== puller.cursor?.stream || device.cursor?.to !== puller.cursor?.to) {
        const batch = await news.next();
        // This device reads its lines late, so it may have pulled past a batch, and past a purge that has ended its stream.
        if (typeof batch === 'object' && batch.to <= device.cursor!.to) continue;
        const outcome = typeof batch === 'string' ? 'name' : device.take(batch);
        seen[outcome] += 1;
        if (outcome === 'applied' && JSON.stringify(batch).includes('"base"')) seen.deltas += 1;
        if (outcome !== 'applied') await device.pull(node);
        await puller.pull(node);
      }
      expect(device.state()).toEqual(puller.state());
    }
    return { check, close: news.close };
  }

  async function followAsClient(name: string, selector: object | undefined) {
    type Row = { readonly id: string; readonly seq: string };
    const news = await subscribe<Row>(node, [{ database: name, format: 'changes', include_docs: true, selector }]);
    const rows = new Map<string, Row>();
    const path = `/${name}/_changes?include_docs=true${selector ? '&filter=_selector' : ''}`;
    let place = 0;
    async function read(): Promise<{ results: Row[]; last_seq: string }> {
      return send(`POST ${path}`, { selector });
    }
    async function readAll(): Promise<void> {
      const { last_seq, results } = await read();
      for (const row of results) rows.set(row.id, row);
      place = Number.parseInt(last_seq, 10);
    }
    await readAll();
    async function check(): Promise<void> {
      let now = await read();
      while (now.results.some(({ seq }) => Number.parseInt(seq, 10) > place)) {
        const batch = await news.next();
        if (typeof batch === 'string') await readAll();
        else if (batch.to > place) {
          expect(batch.from).toBeLessThanOrEqual(place);
          for (const row of batch.changes) rows.set(row.id, row);
          seen.rows += batch.changes.length;
          place = batch.to;
          if (place === Number.parseInt(now.last_seq, 10)) expect(batch.position).toBe(now.last_seq);
        }
        now = await read();
      }
      expect(now.results.map(({ id }) => rows.get(id))).toEqual(now.results);
    }
    return { check, close: news.close };
  }

  const rounds = fc.array(fc.array(steps, { minLength: 1, maxLength: 3 }), { minLength: 14, maxLength: 14 });
  const property = fc.property(rounds, async (all) => {
    const name = await createDatabase(query);
    for (const id of ['a', 'b']) await edit(name, id, { n: 1, filler });
    const followers = await Promise.all(
      selectors.flatMap((selector) => [followAsDevice(name, selector), followAsClient(name, selector)]),
    );
    try {
      for (const round of all) {
        for (const step of round) await perform(name, step);
        for (const { check } of followers) await check();
      }
    } finally {
      for (const { close } of followers) close();
    }
  });
  await fc.assert(property, { numRuns: sizeOfRun(2, 20), endOnFailure: true });
  expect(seen.gap).toBe(0);
  expect(Math.min(seen.deltas, seen.rows)).toBeGreaterThan(5);
  expect(seen['no base']).toBeLessThan(seen.applied / 10);
});
