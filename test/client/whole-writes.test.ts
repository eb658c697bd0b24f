/** Transactions that are whole and count once, rows that fail alone, and addresses as people write them. */

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect, type Database, type Doc, type Transaction } from '../../src/sdk/client/client.ts';
import { extractUrlCredentials } from '../../src/sdk/client/input/options.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { FaultyLine } from './faulty-line.ts';
import { admin, collect, type Item, Scene, upTo } from './scene.ts';

let node: TercetNode;
let scene: Scene;
beforeAll(async () => {
  const admins = { [admin.name]: admin.password, 'b@n': 'p@ss:/ 차' };
  const limits = { documentBytesMax: 100_000 };
  node = await openNode({ memory: true, listen: false, passwordIterations: 10, admins, limits, logLevel: 'error' });
  scene = new Scene([{ fetch: new FaultyLine().to(node.fetch) }]);
});
afterAll(() => node.close());

async function shop() {
  const { items, name } = await scene.database();
  await items.bulk(['a', 'b'].map((_id) => ({ _id, n: 100 })));
  const stock = async () => (await collect(items.all())).map(({ n }) => n);
  return { items, name, stock };
}

async function take(tx: Transaction<Item>, id: string, count = 10): Promise<number> {
  const item = (await tx.get(id))!;
  if (item.n < count) throw new Error('sold out');
  tx.put({ ...item, n: item.n - count });
  return item.n - count;
}

describe('a transaction', () => {
  const forgetful: Readonly<Record<string, (tx: Transaction<Item>) => Promise<unknown>>> = {
    'reads that are under way': async (tx) => {
      for (const id of ['a', 'b']) void take(tx, id);
    },
    'reads that it has made already': async (tx) => {
      await tx.get('a');
      void take(tx, 'a');
    },
    'a part that then fails': async (tx) => {
      await tx.get('a');
      take(tx, 'a', 200).catch(() => undefined);
    },
    'a write behind many promises': async (tx) =>
      void upTo(50)
        .reduce((chain) => chain.then(), Promise.resolve())
        .then(() => tx.add({ n: 2 })),
  };

  it.each(Object.entries(forgetful))('writes nothing when it does not await %s', async (_, part) => {
    const { items, stock } = await shop();
    const ordering = items.transact((tx) => {
      tx.add({ n: 1 });
      return part(tx);
    });
    await expect(ordering).rejects.toMatchObject({
      message: expect.stringContaining('`await` is missing'),
      writeOutcome: 'did_not_happen',
    });
    expect(await stock()).toEqual([100, 100]);
  });

  it('may await its parts together', async () => {
    const { items, stock } = await shop();
    await items.transact((tx) => Promise.all(['a', 'b'].map((id) => take(tx, id))));
    expect(await stock()).toEqual([90, 90]);
  });
});

describe('a key of the program', () => {
  const once = { idempotencyKey: 'pay 17/?' };

  it('makes a transaction count once and keeps its result, for another client and after compaction', async () => {
    const { items, name, stock } = await shop();
    expect(await items.transact((tx) => take(tx, 'a'), once)).toBe(90);
    await items.update('a', () => ({ n: 5 }));
    await node.databases.get(name).compact();
    const restarted = scene.connect().database<Item>(name);
    expect(await restarted.transact((tx) => take(tx, 'a'), once)).toBe(90);
    expect(await stock()).toEqual([5, 100]);
    await restarted.transact((tx) => take(tx, 'b'), { idempotencyKey: 'pay 18' });
    expect(await stock()).toEqual([5, 90]);
  });

  it('refuses another function on other documents, also one that fails or only replaces', async () => {
    const { items, stock } = await shop();
    await items.transact((tx) => take(tx, 'a'), once);
    const other = (await items.get('b'))!;
    const works = [
      (tx: Transaction<Item>) => take(tx, 'b'),
      (tx: Transaction<Item>) => take(tx, 'b', 200),
      (tx: Transaction<Item>) => tx.remove(other),
    ];
    for (const work of works)
      await expect(items.transact<unknown>(work, once)).rejects.toMatchObject({
        status: 422,
        error: 'idempotency_key_reused',
      });
    expect(await stock()).toEqual([90, 100]);
  });

  it('gives the first result to a repeat that chooses its documents by a query, and warns of it', async () => {
    const { items, name, stock } = await shop();
    const warn = vi.spyOn(console, 'warn').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const takeFromFullShelf = async () => {
      const [full] = await collect(items.find({ selector: { n: 100 } }));
      return items.transact(async (tx) => `${full!._id} ${await take(tx, full!._id)}`, once);
    };
    expect([await takeFromFullShelf(), await takeFromFullShelf()]).toEqual(['a 90', 'a 90']);
    expect(await items.transact((deployed) => take(deployed, 'a'), once)).toBe('a 90');
    expect(await stock()).toEqual([90, 100]);
    expect(warn.mock.calls.map(String)).toEqual([expect.stringMatching(`${name}.*wrote nothing`)]);
  });

  it('gives the first result to a repeat whose function outlasts the deadline', async () => {
    const { items } = await shop();
    await items.transact((tx) => take(tx, 'a'), once);
    const waitForEver = () => {
      vi.spyOn(performance, 'now').mockReturnValueOnce(Infinity);
      return new Promise(() => {});
    };
    onTestFinished(() => void vi.restoreAllMocks());
    expect(await items.transact(waitForEver, once)).toBe(90);
  });

  it('knows a repeat that goes on to other documents, or names its new ones otherwise', async () => {
    const { items, stock } = await shop();
    const anyPiece = (tx: Transaction<Item>) => take(tx, 'a', 100).catch(() => take(tx, 'b', 100));
    const order = (tx: Transaction<Item>) => tx.put({ _id: `order ${crypto.randomUUID()}`, n: 1 });
    for (const _ of upTo(2)) {
      await items.transact(anyPiece, once);
      await items.transact(order, { idempotencyKey: 'order' });
    }
    expect(await stock()).toEqual([0, 100, 1]);
  });

  it('counts once between this client and the receipts of 0.5.0', async () => {
    const { items, name, stock } = await shop();
    const receipt = (key: string, fields = {}) => ({ _id: `idempotency-key:${key}`, _deleted: true, ...fields });
    await scene.post(`/${name}/_transact`, { docs: [receipt('updated'), receipt('taken', { result: 7 })] });
    const update = (idempotencyKey: string) => items.update('a', (now) => ({ n: now!.n + 1 }), { idempotencyKey });
    expect(await update('updated')).toMatchObject({ n: 100 });
    expect(await items.transact((tx) => take(tx, 'b'), { idempotencyKey: 'taken' })).toBe(7);
    // An update has no result, so it cannot have left that receipt.
    await update('taken');
    await update('new');
    expect(await stock()).toEqual([102, 100]);
    await expect(scene.post(`/${name}/_transact`, { docs: [receipt('new')] })).rejects.toThrow('conflict');
  });

  it('makes repeats count once that run at the same time, also when they write new documents', async () => {
    const { name, stock } = await shop();
    const order = () =>
      scene
        .connect()
        .database<Item>(name)
        .transact((tx) => tx.add({ n: 1 }), once);
    expect(new Set(await Promise.all(upTo(10).map(order))).size).toBe(1);
    expect(await stock()).toEqual([1, 100, 100]);
  });

  it('gives the first result to a repeat that finds the last piece gone', async () => {
    const { items } = await shop();
    const overtaken = async (tx: Transaction<Item>) => {
      await items.transact((first) => take(first, 'a', 100), once);
      return take(tx, 'a', 100);
    };
    expect(await items.transact(overtaken, once)).toBe(0);
  });

  it('is not spent by a transaction that fails', async () => {
    const { items } = await shop();
    await expect(items.transact((tx) => take(tx, 'a', 200), once)).rejects.toThrow('sold out');
    expect(await items.transact((tx) => take(tx, 'a'), once)).toBe(90);
  });

  it('makes an update count once after its outcome was unknown', async () => {
    const { items, name } = await shop();
    const pay = (deadlineMs?: number, signal?: AbortSignal) =>
      items.update('a', (now) => ({ n: now!.n - 10 }), { ...once, deadlineMs, signal });
    await scene.order({ path: `/${name}/_transact`, faults: ['silence'] });
    const crash = new AbortController();
    const paying = pay(600_000, crash.signal);
    await expect.poll(async () => (await items.get('a'))?.n).toBe(90);
    crash.abort();
    await expect(paying).rejects.toThrow();
    expect(await pay()).toMatchObject({ n: 90 });
    expect(await items.update('b', () => ({ n: 1 }), { idempotencyKey: 'b' })).toEqual(await items.get('b'));
  });

  it('takes no live document for its receipt', async () => {
    const { items, stock } = await shop();
    const { id, rev } = await items.put({ _id: `idempotency-key:${once.idempotencyKey}`, n: 0 });
    await expect(items.transact((tx) => take(tx, 'a'), once)).rejects.toMatchObject({ status: 409 });
    expect([await stock(), (await items.get(id))?._rev]).toEqual([[100, 100, 0], rev]);
  });

  it('is refused for an update where two nodes could each take it', async () => {
    const { items } = await scene.database({ strategy: 'multi-leader' });
    await expect(items.update('a', () => ({ n: 1 }), once)).rejects.toThrow('needs a single-leader database');
  });
});

describe('a bad row of bulk', () => {
  const bad = [
    { _id: 'mongoose', __v: 0 },
    { _id: '_secret' },
    { _id: 'big integer', n: 1n },
    { _id: 'file', _attachments: { a: { data: '#' } } },
    null,
  ];
  async function expectAlone(items: Database<Item>, rows: readonly ({ _id: string } | null)[]) {
    const outcomes = await items.bulk(rows.flatMap((row, n) => [row as never, { _id: `good ${n}`, n }]));
    const failed = { error: expect.any(String), reason: expect.any(String) };
    expect(outcomes).toMatchObject(
      rows.flatMap((row, n) => [
        { id: row?._id ?? '', ...failed },
        { id: `good ${n}`, rev: expect.any(String) },
      ]),
    );
    expect(outcomes[0]).toMatchObject({ reason: expect.stringContaining('__v') });
    expect(await collect(items.all())).toHaveLength(rows.length);
  }

  it.each(['single-leader', 'multi-leader', 'leaderless'] as const)(
    'fails alone in a %s database',
    async (strategy) => {
      const forNodes = [
        { _id: 'rev', _rev: 'x' },
        { _id: 'half', text: '\ud83d' },
        { _id: 'long', text: 'x'.repeat(300_000) },
      ];
      await expectAlone((await scene.database({ strategy })).items, [...bad, ...forNodes]);
    },
  );

  it('fails alone on a device', async () => {
    const device = openDevice('http://localhost', { fetch: node.fetch, storage: memoryStorage() });
    onTestFinished(() => device.close());
    await expectAlone(device.database('items') as unknown as Database<Item>, bad);
  });

  it('can be mended and sent again with the same key', async () => {
    const { items } = await scene.database();
    for (const n of [1n as never, 1]) await items.bulk([{ n }, { n: 2 }], { idempotencyKey: 'import' });
    expect(await collect(items.all())).toHaveLength(2);
  });
});

describe('an address', () => {
  it.each([
    ['http://anna:secret@host:5984', 'http://host:5984', 'anna', 'secret'],
    ['https://a%40b:100%@host/@db', 'https://host/@db', 'a@b', '100%'],
    ['http://a@b:p@ss@[::1]:5984', 'http://[::1]:5984', 'a@b', 'p@ss'],
    ['http://anna:se/cr#et@host', 'http://host', 'anna', 'se/cr#et'],
    ['http://host:5984/@db', 'http://host:5984/@db'],
    ['http://[::1]:5984/@db', 'http://[::1]:5984/@db'],
  ])('%s is %s', (url, bare, name?: string, password?: string) =>
    expect(extractUrlCredentials([url], {})).toEqual([[bare], name ? { credentials: { name, password } } : {}]),
  );

  it('cannot be a list of open nodes for a device', () => {
    expect(() => openDevice([node] as never)).toThrow('not a list of nodes');
  });

  it('with a name and password signs in client and device', async () => {
    const url = `http://b%40n:${encodeURIComponent('p@ss:/ 차')}@localhost`;
    const { items, name } = await scene.database();
    const device = openDevice(url, { fetch: node.fetch, storage: memoryStorage() });
    onTestFinished(() => device.close());
    await device.database(name).put({ _id: 'a' });
    await device.database(name).sent();
    await connect(url, { fetch: node.fetch }).database(name).put({ _id: 'b' });
    expect([device.user, await collect(items.all())]).toMatchObject(['b@n', [{ _id: 'a' }, { _id: 'b' }]]);
    expect(() => connect(url, { credentials: admin })).toThrow('different users');
  });

  it.each(['<h1>Not Found</h1>', '{"error":"Not Found"}'])(
    'at which a proxy answers %s is passed over',
    async (page) => {
      const { name } = await shop();
      const proxy = { fetch: vi.fn(async () => new Response(page, { status: 404 })) };
      const items = scene.connect({ strict: false }, [proxy, node]).database(name);
      expect([await items.get('a'), await items.get('missing')]).toMatchObject([{ n: 100 }, undefined]);
      expect(proxy.fetch).toHaveBeenCalledOnce();
      const alone = scene.connect({ strict: false }, proxy).database(name);
      await expect(alone.get('a')).rejects.toMatchObject({ status: 404 });
    },
  );
});

describe.each([
  ['a client', {}],
  ['a client with a key', { idempotencyKey: 'retype' }],
  ['a device', {}],
])('`update` of %s gives what is stored', (caller, options) => {
  async function photos() {
    const { items, name } = await scene.database();
    await items.attach(await items.put({ _id: 'a', n: 1 }), 'photo', new Blob(['cat'], { type: 'text/plain' }));
    if (caller !== 'a device') return items;
    const device = openDevice({ fetch: node.fetch }, { credentials: admin, storage: memoryStorage() });
    onTestFinished(() => device.close());
    return device.database<Item>(name);
  }
  const retyped = ({ _attachments }: Doc<Item>) => ({
    n: 2,
    _attachments: { photo: { ..._attachments!.photo!, content_type: 'image/png' } },
  });

  it.each([
    ['in a copy', retyped],
    [
      'in place',
      (now: Doc<Item>) => {
        Object.assign(now._attachments!.photo!, { content_type: 'image/png' });
        return { ...now, n: 2 };
      },
    ],
  ])('if a stub gets another type %s', async (_, change) => {
    const items = await photos();
    const result = await items.update('a', (now) => change(now!), options);
    expect(result).toMatchObject({ n: 2, _attachments: { photo: { content_type: 'text/plain' } } });
    expect(result).toEqual(await items.get('a'));
  });

  it.each([
    ['alone', () => ({})],
    ['on a stub', (now: Doc<Item>) => now._attachments!.photo],
  ])('if new data comes %s', async (_, stubOf) => {
    const items = await photos();
    const change = (now?: Doc<Item>) => ({ n: 2, _attachments: { photo: { ...stubOf(now!), data: btoa('tiger') } } });
    expect(await items.update('a', change, options)).toEqual(await items.get('a'));
    expect(await (await items.attachment('a', 'photo'))?.text()).toBe('tiger');
  });

  it.each([undefined, null, false, 0, ''])('and writes nothing for %j', async (returned) => {
    const items = await photos();
    const before = await items.get('a');
    const change = (now?: Doc<Item>) => Object.assign(now!, { n: 2 }) && (returned as undefined);
    expect([await items.update('a', change, options), await items.get('a')]).toEqual([before, before]);
  });

  it.each([[true], [1], ['text'], [['tag']], [new Date(0)]])(
    'or refuses to replace the document by %j',
    async (returned) => {
      const items = await photos();
      await expect(items.update('a', () => returned as never, options)).rejects.toThrow('must be a document');
      expect(await items.get('a')).toMatchObject({ n: 1 });
    },
  );

  it('and takes the fields of a class with a name of its own', async () => {
    const named = Object.assign(Object.create({ [Symbol.toStringTag]: 'Photo' }), { n: 2 });
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
    onTestFinished(() => warn.mockRestore());
    expect(await (await photos()).update('a', () => named, options)).toMatchObject({ n: 2 });
  });

  it('if a deleted document returns with another type', async () => {
    const items = await photos();
    const former = (await items.get('a'))!;
    await items.remove(former);
    const result = await items.update('a', () => retyped(former), options);
    expect(result).toMatchObject({ n: 2, _attachments: { photo: { content_type: 'text/plain' } } });
    expect(result).toEqual(await items.get('a'));
  });
});

it.each([
  ['the network fails', () => Promise.reject(new TypeError('fetch failed'))],
  ['somebody edits it', (others: Database<Item>) => others.update('a', () => ({ n: 2 }))],
  ['somebody deletes it', async (others: Database<Item>) => others.remove((await others.get('a'))!)],
])('`update` gives the document that it has brought back, if %s right after', async (_, meanwhile) => {
  const { items, name } = await scene.database();
  await items.attach(await items.put({ _id: 'a', n: 1 }), 'photo', new Blob(['cat']));
  const former = (await items.get('a'))!;
  await items.remove(former);
  const disturb = vi.fn<(others: Database<Item>) => Promise<unknown>>(meanwhile);
  let hasWritten = false;
  const send: typeof fetch = async (url, init) => {
    if (hasWritten) await disturb(items);
    hasWritten ||= init?.method === 'PUT';
    return node.fetch(url, init);
  };
  const undoer = connect({ fetch: send }, { credentials: admin }).database<Item>(name);
  const result = await undoer.update('a', () => former, { deadlineMs: 2_000 });
  expect(result).toMatchObject({ _attachments: { photo: { length: 3 } }, _rev: expect.stringMatching(/^4-/), n: 1 });
  expect(disturb).toHaveBeenCalled();
});

describe('the type of a file', () => {
  async function typeAfter(type: string) {
    const { items } = await scene.database();
    await items.attach(await items.put({ _id: 'a', n: 1 }), 'file', new Blob(['x']), { type });
    return (await items.get('a'))?._attachments?.file?.content_type;
  }

  it.each(['text/plain; name=한글', 'text/plain\nx: y'])('is refused if no header can carry it: %j', (type) =>
    expect(typeAfter(type)).rejects.toMatchObject({ status: 400, reason: expect.stringContaining('Latin-1') }),
  );

  it.each([
    ['text/plain; name="é.txt"', 'text/plain; name="é.txt"'],
    [' text/csv\n', 'text/csv'],
    ['', 'application/octet-stream'],
  ])('%j is stored as %j', async (given, stored) => expect(await typeAfter(given)).toBe(stored));
});
