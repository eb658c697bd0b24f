/** The client's promises. suite.test.ts runs each of them in every way in which a program can reach a node. */

import { ConflictError, NoAnswerError, RequestError, TercetError } from '../../src/sdk/client/client.ts';
import type { Fault } from './faulty-line.ts';
import { collect, fails, type Item, type Scene, same, upTo } from './scene.ts';

const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;
const breaks: readonly Fault[] = ['refuse', 'busy', 'lose', 'cut', 'shorten'];
/** A silent line costs a quarter of this time. */
const soon = { deadlineMs: 4_000 };
const numbered = (count: number) => upTo(count).map((n) => ({ _id: `${1_000 + n}`, n }));
const numbersOf = (items: readonly Item[]) => items.map(({ n }) => n);

export const cases: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  'stores each write once, wherever the line breaks': (scene) =>
    Promise.all(
      strategies.map(async (strategy) => {
        const { items, name } = await scene.database({ strategy });
        for (const fault of breaks) {
          const despite = <Result>(work: () => Promise<Result>) => scene.despite(name, [fault], work);
          const { id, rev } = await despite(() => items.add({ n: 0 }));
          const changed = await despite(() => items.put({ _id: id, _rev: rev, n: 1 }));
          const removed = await despite(() => items.remove({ _id: id, _rev: changed.rev }));
          same(removed.rev.slice(0, 2), '3-');
          const outcomes = await despite(() => items.bulk([{ n: 2 }, { n: 3 }]));
          same(
            outcomes.filter((outcome) => 'error' in outcome),
            [],
          );
        }
        same(
          numbersOf(await collect(items.all())),
          breaks.flatMap(() => [2, 3]),
        );
      }),
    ),

  'leaves a line that falls silent': (scene) =>
    Promise.all(
      (['swallow', 'silence', 'stall'] as const).map(async (fault) => {
        const { items, name } = await scene.database();
        await items.put({ _id: 'a', n: 0 });
        const [, listed] = await Promise.all([
          scene.despite(`${name}/b`, [fault], () => items.put({ _id: 'b', n: 1 }, soon)),
          scene.despite(`${name}/_all_docs`, [fault], () => collect(items.all({ ...soon, endKey: 'a' }))),
        ]);
        same([numbersOf(listed), (await items.get('b'))?._rev.slice(0, 2)], [[0], '1-']);
      }),
    ),

  async 'says what is known when the deadline passes'(scene) {
    const { items, name } = await scene.database();
    await items.put({ _id: 'a', n: 1 });
    await fails(items.put({ _id: 'a', n: 2 }), ConflictError, { writeOutcome: 'did_not_happen' });
    await scene.order({ path: `/${name}`, faults: upTo(100).map(() => 'silence') });
    await fails(items.add({ n: 1 }, { deadlineMs: 300 }), NoAnswerError, { writeOutcome: 'unknown' });
    await fails(
      items.update('a', () => ({ n: 3 }), { deadlineMs: 50 }),
      TercetError,
      { writeOutcome: 'did_not_happen' },
    );
    await fails(items.get('a', { signal: AbortSignal.timeout(10) }), DOMException, { name: 'TimeoutError' });
  },

  async 'sends no id and no name that leads elsewhere'(scene) {
    const { items } = await scene.database();
    for (const id of ['', '.', '..', '_security', '_all_docs', '_design/', '_design/..', '_local/.', '\ud800']) {
      await fails(items.get(id), RequestError, { error: 'illegal_docid' });
      await fails(items.put({ _id: id, n: 1 }), RequestError, { error: 'illegal_docid' });
      await fails(items.remove({ _id: id, _rev: '1-a' }), RequestError, { error: 'illegal_docid' });
      await fails(items.attachment('a', id), RequestError, { status: 400 });
      await fails(scene.tercet.database(id).get('a'), RequestError, { error: 'illegal_database_name' });
    }
    for (const _id of ['a/../b', '%2e%2e', 'a+b ?#\\', '한글']) same((await items.put({ _id, n: 1 })).id, _id);
  },

  async 'counts each update once'(scene) {
    const { items, name } = await scene.database();
    const clients = upTo(3).map(() => scene.connect());
    const count = (n: number) =>
      clients[n % 3]!.database<Item>(name).update('count', (now) => ({ n: (now?.n ?? 0) + 1 }));
    await scene.despite(name, breaks, () => Promise.all(upTo(18).map(count)));
    await items.update('count', async (now) => {
      await scene.order({ path: `/${name}`, faults: ['cut'] });
      return { n: now!.n + 1 };
    });
    same((await items.update('count', () => undefined))?.n, 19);
  },

  async 'transacts: 50 buyers get 20 pieces'(scene) {
    const { items, name } = await scene.database();
    await items.put({ _id: 'stock', n: 20 });
    let runs = 0;
    const buy = () =>
      items.transact(async (tx) => {
        runs += 1;
        const stock = await tx.get('stock');
        if (!stock?.n) return [];
        tx.put({ ...stock, n: stock.n - 1 });
        return [tx.add({ n: -1 })];
      });
    const orders = await scene.despite(`${name}/_transact`, breaks.toReversed(), () => Promise.all(upTo(50).map(buy)));
    const stored = await collect(items.all());
    same(
      stored.map(({ _id }) => _id),
      [...orders.flat().sort(), 'stock'],
    );
    same([stored.length, stored.at(-1)?.n], [21, 0]);
    // Each buyer tries once at the start and once in turn, and again only if a first attempt of another one won.
    same(Math.max(runs, 120), 120);
  },

  async 'transacts on reads that hold together, or not at all'(scene) {
    const { items } = await scene.database();
    await items.bulk([
      { _id: 'a', n: 1 },
      { _id: 'b', n: 1 },
    ]);
    const agreed = await items.transact(async (tx) => {
      const a = await tx.get('a');
      if (a?.n === 1) for (const id of ['a', 'b']) await items.update(id, () => ({ n: 2 }));
      same((await tx.get('b'))?.n, a?.n);
      tx.remove(a!);
      return [a?.n, await tx.get('a')];
    });
    same(agreed, [2, undefined]);
    await fails(
      items.transact((tx) => [tx.add({ n: 3 }), tx.put({ _id: 'b', n: 3 })]),
      ConflictError,
    );
    await fails(
      items.transact((tx) => Promise.reject(new RangeError(tx.add({ n: 4 })))),
      RangeError,
    );
    same(numbersOf(await collect(items.all())), [2]);
  },

  async 'refuses wishes of another strategy'(scene) {
    const { items } = await scene.database({ strategy: 'multi-leader' });
    const refused = { status: 400 };
    await fails(
      items.transact(() => same('called', 'not called')),
      RequestError,
      refused,
    );
    await fails(items.add({ n: 1 }, { w: 1 }), RequestError, refused);
    await fails(items.get('a', { consistency: 'linearizable' }), RequestError, refused);
    // @ts-expect-error: a single-leader database has no quorums.
    await fails(scene.database({ strategy: 'single-leader', w: 1 }), RequestError, refused);
    const carts = (await scene.database({ strategy: 'leaderless', readRepair: 'off' })).items;
    same((await carts.get((await carts.add({ n: 1 }, { w: scene.addresses.length })).id, { r: 1 }))?.n, 1);
  },

  async 'gives whole lists, also while others write'(scene) {
    const { items, name } = await scene.database();
    await items.bulk(numbered(450));
    await items.createIndex(['n']);
    const listed = <Value>(list: AsyncIterable<Value>) => scene.despite(name, ['shorten', 'cut'], () => collect(list));
    same(numbersOf(await listed(items.all())), upTo(450));
    same(numbersOf(await listed(items.all({ skip: 5, limit: 100, designs: true }))), upTo(105).slice(5));
    same(numbersOf(await collect(items.all({ descending: true, skip: 1, limit: 2 }))), [448, 447]);
    same(new Set((await listed(items.changes())).map(({ id }) => id)).size, 450);
    same(numbersOf(await listed(items.find({ limit: 300 }))), upTo(300));
    const found: number[] = [];
    for await (const item of items.find({ selector: { n: { $gte: 0 } }, sort: ['n'] })) {
      if (found.push(item.n) % 100 === 0) await items.remove(item);
    }
    same(found, upTo(450));
    const { next } = await items.find({ limit: 2 }).page();
    same(numbersOf((await items.find({ limit: 2, after: next }).page()).documents), [2, 3]);
  },

  async 'follows 20 feeds through a silent line, and still answers calls'(scene) {
    const tercet = scene.connect(soon);
    const made = await Promise.all(upTo(10).map((n) => scene.database({ strategy: strategies[n % 3]! })));
    const feeds = [...made, ...made].map(({ name }) =>
      tercet.database<Item>(name).changes({ live: true })[Symbol.asyncIterator](),
    );
    for (const n of upTo(3)) {
      const arrivals = feeds.map(async (feed) => {
        for (;;) if ((await feed.next()).value.document.n === n) return;
      });
      if (n === 2) await scene.order({ freeze: true, path: `/${made[0]!.name}/_changes`, faults: ['cut', 'busy'] });
      for (const { items } of made) await items.add({ n });
      await Promise.all(arrivals);
    }
    for (const feed of feeds) await feed.return?.();
  },

  async 'goes on at the checkpoint, until the database is gone'(scene) {
    const { items, name } = await scene.database();
    for (const item of numbered(6)) await items.put({ ...item, text: 'x'.repeat(100_000) });
    const following = { live: true, checkpoint: 'mailer' };
    const seen: unknown[] = [];
    for await (const { document } of items.changes(following)) if (seen.push(document?.n) === 2) break;
    for await (const { document } of items.changes({ ...following, limit: 5 })) seen.push(document?.n);
    same(seen, [0, 1, 1, 2, 3, 4, 5]);
    await items.add({ n: 6 });
    same(await collect(items.changes({ checkpoint: 'mailer', selector: { n: -1 } })), []);
    await items.remove((await items.get('1000'))!);
    const feed = items.changes(following)[Symbol.asyncIterator]();
    const { value } = await feed.next();
    same([value.id, value.document], ['1000', undefined]);
    await Promise.all([fails(feed.next(), RequestError, { status: 404 }), scene.tercet.deleteDatabase(name)]);
  },

  async 'keeps the result of a live query current'(scene) {
    const { items } = await scene.database();
    const stop = new AbortController();
    const steps = [
      () => items.bulk(numbered(4)),
      () => items.update('1000', () => ({ n: 99 })),
      async () => items.remove((await items.get('1001'))!),
      () => stop.abort(),
    ];
    const results: number[][] = [];
    for await (const result of items.live({ selector: { n: { $lt: 10 } }, limit: 2 }, { signal: stop.signal })) {
      results.push(numbersOf(result));
      await steps.shift()!();
    }
    same(results, [[], [0, 1], [1, 2], [2, 3]]);
  },

  async 'continues a session at each node, in every strategy'(scene) {
    for (const strategy of strategies) {
      const { items, name } = await scene.database({ strategy });
      await Promise.all(upTo(30).map((n) => items.add({ n })));
      let { session } = scene.tercet;
      for (const [n, address] of [...scene.addresses, ...scene.addresses].reverse().entries()) {
        const there = scene.connect({ session }, address);
        same((await collect(there.database(name).all())).length, 30 + n);
        await there.database(name).add({ n });
        session = there.session;
        same([session.includes(name), session.length <= 1_024], [true, true]);
      }
    }
  },

  async 'settles no side unseen'(scene) {
    const { items, name } = await scene.database();
    const { rev } = await items.put({ _id: 'a/b', n: 0 });
    const branch = (n: number) => {
      const _revisions = { start: 2, ids: [`${n}`.repeat(32), rev.slice(2)] };
      return scene.post(`/${name}/_bulk_docs`, { new_edits: false, docs: [{ _id: 'a/b', n, _revisions }] });
    };
    for (const n of [1, 2]) await branch(n);
    const two = (await collect(items.conflicts()))[0]!;
    same([two.sides.map(({ document }) => document.n), two.ancestor?.n, two.differences[0]?.field], [[2, 1], 0, 'n']);
    await branch(3);
    await fails(items.settle(two, { keep: two.sides[1]!.rev }), ConflictError);
    const three = (await collect(items.conflicts()))[0]!;
    await scene.despite(name, ['cut'], () => items.settle(three, { merged: { ...three.sides[1]!.document, n: 6 } }));
    same([(await items.get('a/b'))?.n, await collect(items.conflicts())], [6, []]);
  },

  async 'transfers whole files'(scene) {
    const { items, name } = await scene.database();
    const text = upTo(100_000).join();
    const file = new Blob([text], { type: 'text/csv' });
    const reports: number[][] = [];
    const onProgress = (...report: number[]) => reports.push(report);
    const written = await items.put({ _id: 'a', n: 1 });
    const { rev } = await scene.despite(name, ['sever', 'cut'], () =>
      items.attach(written, 'x/ü.csv', file, { onProgress }),
    );
    same([rev.slice(0, 2), reports.splice(0).at(-1)], ['2-', [file.size, file.size]]);
    await items.update('a', () => ({ n: 2 }));
    const back = await scene.despite(name, ['cut'], () => items.attachment('a', 'x/ü.csv', { onProgress }));
    same([back?.type, reports.at(-1), await back?.text()], ['text/csv', [file.size, file.size], text]);
    same(await (await items.attachment('a', 'x/ü.csv', { range: { start: 2, end: 5 } }))?.text(), '1,2');
    same(await items.attachment('a', 'other'), undefined);
  },

  async 'sets a database up twice, and shuts out a user who lost access'(scene) {
    const name = `d${crypto.randomUUID()}`;
    const items = scene.tercet.database<Item>(name);
    await fails(items.get('a'), RequestError, { status: 404 });
    for (const fault of ['cut', 'lose'] as const) {
      await scene.despite(name, [fault], () => scene.tercet.createDatabase(name, { ifAbsent: true }));
      await scene.despite(name, [fault], () => items.createIndex(['n']));
      await scene.despite(name, [fault], () => items.setAccess({ members: { names: [name] } }));
    }
    same(
      (await collect(items.all({ designs: true }))).map(({ _rev }) => _rev.slice(0, 2)),
      ['1-'],
    );
    const credentials = { name, password: 'a long password' };
    await scene.post('/_users', { _id: `org.couchdb.user:${name}`, type: 'user', roles: [], ...credentials });
    const asUser = scene.connect({ credentials }).database<Item>(name);
    const live = asUser.live({})[Symbol.asyncIterator]();
    same((await live.next()).value, []);
    await items.setAccess({ members: { roles: ['staff'] } });
    await fails(live.next(), RequestError, { status: 403 });
    await fails(asUser.get('a'), RequestError, { status: 403 });
  },
};
