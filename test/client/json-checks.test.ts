/** Values that JSON cannot hold, or that mean something else as JSON, in the calls of the client and the device. */

import { isDeepStrictEqual } from 'node:util';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect, connectReplicas, ExactNumber, SchemaError } from '../../src/sdk/client/client.ts';
import { checkDocumentIsJson, checkSelectorIsJson } from '../../src/sdk/client/input/json-checks.ts';
import { jsonLossesOf } from '../../src/sdk/client/input/json-losses.ts';
import { openDevice } from '../../src/sdk/device/device.ts';
import { collect } from './scene.ts';

class Card {
  title = 'tea';
  save() {}
}

class Money {
  readonly #amount = 5;
  get amount() {
    return this.#amount;
  }
}

const strictJson = { strictJson: true };

function catchWarnings(): string[] {
  const warnings: string[] = [];
  const spy = vi.spyOn(console, 'warn').mockImplementation((text) => warnings.push(text));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}

/** The warnings of a process are shared, so a test that counts them loads the module anew. */
async function freshChecks(name: string): Promise<typeof import('../../src/sdk/client/input/json-checks.ts')> {
  return import(`${new URL('../../src/sdk/client/input/json-checks.ts', import.meta.url)}?${name}`);
}

it.each([
  ['this Blob', new Blob([])],
  ['this File', Object.assign(new File([], 'a'), { path: 'a' })],
  ['this Set', new Set([1])],
  ['this Map', new Map()],
  ['this Uint8Array', new Uint8Array(1)],
  ['this ArrayBuffer', new ArrayBuffer(1)],
  ['this RegExp', /a/],
  ['this Promise', Promise.resolve()],
  ['this Error', new TypeError()],
  ['this BigInt', 0n],
  ['this Symbol', Symbol()],
  ['NaN', Number.NaN],
  ['-Infinity', -Infinity],
  ['this Set', { toJSON: () => new Set() }],
])('refuses %s, and names its field', (kind, value) => {
  expect(() => checkDocumentIsJson({ a: [{}, { _attachments: value }] })).toThrow(
    `a.1._attachments: JSON cannot hold ${kind}. Use`,
  );
});

it('lets all JSON pass, and values that have a JSON of their own', async () => {
  await fc.assert(fc.property(fc.jsonValue(), (value) => checkDocumentIsJson({ value }, strictJson)));
  const cycle: Record<string, unknown> = {};
  const values = [new Date(), new URL('http://localhost'), Buffer.of(1), new ExactNumber('1e999'), Object('a')];
  const objects = [new Card(), Object.create(null), runInNewContext('({ of: [{}, "another realm"] })')];
  checkDocumentIsJson({ values, objects, none: undefined, toJSON: 'a field' }, strictJson);
  checkDocumentIsJson(Object.assign(cycle, { cycle }));
  checkSelectorIsJson(undefined, strictJson);
});

/** What a program reads from a value. Two values mean the same if this gives equal results. */
function meaningOf(value: unknown, isSelector: boolean): unknown {
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 'an invalid date' : value.toISOString();
  if (value instanceof Money) return { amount: value.amount };
  if (Array.isArray(value))
    return [value.length, ...Object.entries(value).map(([at, one]) => [at, meaningOf(one, isSelector)])];
  if (typeof value === 'number') return value + 0;
  if (typeof value !== 'object' || value === null || value instanceof Set || value instanceof RegExp) return value;
  const fields: [string, unknown][] = [];
  for (const name in value) fields.push([name, meaningOf((value as Record<string, unknown>)[name], isSelector)]);
  return Object.fromEntries(fields.filter(([, field]) => isSelector || field !== undefined));
}

/** Wraps plain data at each read, as Vue does. */
function reactive<Value>(value: Value): Value {
  const isPlain = Array.isArray(value) || value?.constructor === Object;
  return isPlain ? new Proxy(value as Value & object, { get: (...read) => reactive(Reflect.get(...read)) }) : value;
}

it('finds a loss in a value exactly if its JSON means something else', async () => {
  const harmless = fc.constantFrom<unknown>('', 'a', 1.5, -0, true, null, new Date(0), new Card());
  const odd = fc.constantFrom<unknown>(
    ...[undefined, () => 1, Symbol(), Number.NaN, -Infinity, new Date(Number.NaN), new Set(), /a/],
    ...[new Money(), Object.create({ inherited: 1 }), Array(1), Object.assign([1], { named: 1 })],
  );
  const { object } = await fc.letrec((tie) => ({
    value: fc.oneof({ maxDepth: 3 }, harmless, harmless, odd, tie('object'), fc.array(tie('value'), { maxLength: 2 })),
    object: fc.dictionary(fc.constantFrom('a', '$gt', '0'), tie('value'), { maxKeys: 2 }),
  }));
  await fc.assert(
    fc.property(object, fc.boolean(), fc.boolean(), (value, isSelector, isReactive) => {
      const read = JSON.parse(JSON.stringify(value));
      const isSame = isDeepStrictEqual(meaningOf(value, isSelector), meaningOf(read, isSelector));
      const given = isReactive ? reactive(value) : value;
      const losses = isSelector ? jsonLossesOf({ selector: given }, 'selector') : jsonLossesOf(given, 'document');
      expect(losses.length === 0).toBe(isSame);
    }),
    { numRuns: 3_000 },
  );
});

it('warns once for each field, and names the option', async () => {
  const [warnings, checks] = [catchWarnings(), await freshChecks('once')];
  for (const _ of [1, 2]) {
    checks.checkSelectorIsJson({ $or: [{ owner: undefined }, { owner: undefined }], n: { $gte: -Infinity } });
    checks.checkDocumentIsJson({ hidden: new (class {})() });
  }
  expect(warnings).toEqual([
    expect.stringMatching(/^Tercet: selector\.\$or\.\*\.owner: JSON drops undefined.*`strictJson: true`/),
    expect.stringContaining('selector.n.$gte: JSON turns -Infinity'),
    expect.stringContaining('hidden: JSON turns an instance without public fields'),
  ]);
});

it('ends the warnings of writes after 100 fields, and still warns of a selector', async () => {
  const [warnings, checks] = [catchWarnings(), await freshChecks('bounded')];
  for (let at = 0; at < 200; at++) checks.checkDocumentIsJson({ [`${'x'.repeat(1_000)}${at}`]: () => {} });
  checks.checkSelectorIsJson({ owner: undefined });
  expect(warnings.slice(99)).toEqual([expect.stringContaining('Further fields'), expect.stringContaining('owner')]);
  expect(warnings[0]!.length).toBeLessThan(500);
});

let node: TercetNode;
beforeAll(async () => {
  node = await openNode({ memory: true, listen: false, logLevel: 'error' });
  await connect(node).createDatabase('cards');
});
afterAll(() => node.close());

describe.each(['the client', 'a device'])('%s', (kind) => {
  function open(options = {}) {
    const device = openDevice(node, options);
    onTestFinished(() => device.close());
    return kind === 'a device' ? device.database('cards') : connect(node, options).database('cards');
  }

  it.each([
    ['a Set', new Set(['red']), {}],
    ['an invalid date under `strictJson`', new Date(Number.NaN), strictJson],
  ])('stores nothing of a write with %s', async (_, labels, options) => {
    const cards = open(options);
    const bad = { meta: { labels } };
    const seen = (await cards.update(kind, () => ({ ...new Card(), at: new Date(0) })))!;
    const sides = [{ rev: seen._rev, document: seen }];
    const writes: (() => Promise<unknown>)[] = [
      () => cards.put({ ...seen, ...bad }),
      () => cards.add(bad),
      () => cards.update(kind, () => bad),
      () => cards.settle({ id: kind, sides, ancestor: undefined, differences: [] }, { merged: bad }),
      ...('save' in cards
        ? [
            () => cards.save(seen, bad),
            async () => cards.draft(kind).change(bad),
            () => cards.seed([{ _id: 'new', ...bad }]),
            () => cards.adopt([{ _id: kind, _rev: seen._rev, ...bad }]),
          ]
        : [
            () => cards.transact((tx) => [tx.add({ title: 'lost' }), tx.add(bad)]),
            () => cards.update(kind, () => bad, { idempotencyKey: 'once' }),
            () =>
              connectReplicas({ n1: node.url }, { ...options, fetch: node.fetch })
                .database('cards')
                .put({ ...seen, ...bad }),
          ]),
    ];
    for (const write of writes) {
      const error = await write().catch((failure) => failure);
      expect(error).toBeInstanceOf(SchemaError);
      expect(error).toMatchObject({ issues: [{ path: ['meta', 'labels'] }], writeOutcome: 'did_not_happen' });
    }
    expect(await cards.bulk([bad])).toMatchObject([{ reason: expect.stringContaining('meta.labels: JSON') }]);
    expect(await cards.get(kind)).toEqual({ _id: kind, _rev: seen._rev, title: 'tea', at: new Date(0).toJSON() });
    expect((await collect(cards.all())).filter(({ title }) => title !== 'tea')).toEqual([]);
  });

  it('refuses under `strictJson` an instance whose fields the call would copy, and undefined in a patch', async () => {
    const cards = open(strictJson);
    const seen = (await cards.update(kind, () => ({ title: 'tea' })))!;
    const conflict = { id: kind, sides: [{ rev: seen._rev, document: seen }], ancestor: undefined, differences: [] };
    const [money, converted] = [new Money() as never, Object.create({ toJSON: () => ({ title: 'milk' }) })];
    const writes: (() => Promise<unknown>)[] = [
      () => cards.update(kind, () => money),
      () => cards.settle(conflict, { merged: money }),
      ...('save' in cards
        ? [() => cards.save(seen, money), async () => cards.draft(kind).change(money)]
        : [
            () => cards.transact((tx) => tx.add(money)),
            () => cards.transact((tx) => tx.put(Object.assign(new Money(), { _id: 'new' }) as never)),
            () => cards.transact((tx) => [tx.add({}), money], { idempotencyKey: 'result' }),
          ]),
    ];
    for (const write of writes) await expect(write()).rejects.toThrow('JSON drops "amount"');
    await expect(cards.update(kind, () => converted)).rejects.toThrow('not its `toJSON`');
    await expect(cards.patch(kind, { set: { title: undefined } })).rejects.toThrow('set.title: JSON drops undefined');
    expect(await cards.get(kind)).toEqual(seen);
    await cards.patch(kind, { set: { meta: { absent: undefined } }, unset: undefined });
    if (!('save' in cards)) await cards.transact(() => [undefined], { idempotencyKey: 'nothing' });
  });

  it('takes undefined in a selector as no condition, also under `strict`', async () => {
    catchWarnings();
    const cards = open({ strict: true });
    const { id } = await cards.add({ title: 'tea' });
    expect(await collect(cards.find({ selector: { _id: id, owner: undefined } }))).toHaveLength(1);
  });

  it('checks the bounds of a list, and takes Infinity as no limit', async () => {
    const cards = open(strictJson);
    await cards.bulk(Array.from({ length: 30 }, () => ({ title: 'tea', of: kind })));
    expect((await cards.find({ selector: { of: kind }, limit: Infinity }).page()).documents).toHaveLength(30);
    await expect(collect(cards.all({ endKey: new Date(Number.NaN) as never }))).rejects.toThrow('an invalid date');
    if (kind === 'the client') await expect(cards.find({ limit: Number.NaN }).page()).rejects.toThrow('limit: JSON');
  });

  it('finds nothing by an empty `$or`, and `strictJson` refuses each query that would not mean what it says', async () => {
    catchWarnings();
    const cards = open();
    await cards.add({ title: 'tea' });
    expect(await collect(cards.find({ selector: { $or: [] } }))).toEqual([]);
    const strict = open(strictJson);
    await expect(collect(strict.find({ selector: { title: 'tea', $or: [] } }))).rejects.toThrow(
      'selector.$or: An empty',
    );
    for (const query of [{ title: 'tea' }, { limit: -1 }])
      await expect(strict.find(query as never).page()).rejects.toMatchObject({ status: 400 });
    if (kind === 'the client') return;
    await expect(collect(strict.all({ keys: ['a'] } as never))).rejects.toThrow('keys: This call ignores');
    const withOwnField = { selector: { title: 'tea' }, heading: 'Drinks' };
    await strict.find(withOwnField).page();
  });

  it('stores a Blob in `_attachments`, or refuses it', async () => {
    const cards = open();
    const writing = cards.put({ _id: 'photo', title: 'tea', _attachments: { a: { data: new Blob(['red']) } } });
    if (kind === 'the client') return expect(writing).rejects.toMatchObject({ status: 400 });
    await writing;
    expect(await (await cards.attachment('photo', 'a'))?.text()).toBe('red');
  });

  it.each([
    ['selector.title.$regex: JSON cannot hold this RegExp', { $regex: /tea/i }, {}],
    ['selector.title: JSON drops undefined', undefined, strictJson],
  ])('refuses a query by "%s"', async (reason, title, options) => {
    const cards = open(options);
    const query = { selector: { title } } as never;
    for (const results of [cards.find(query), cards.live(query), cards.changes(query)])
      await expect(collect<unknown>(results)).rejects.toThrow(reason);
    const device = openDevice(node, options);
    onTestFinished(() => device.close());
    expect(() => device.database('cards', query)).toThrow(reason);
  });
});
