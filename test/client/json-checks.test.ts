/** Values that JSON cannot hold, in the calls of the client and the device. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect, connectReplicas, ExactNumber, SchemaError } from '../../src/sdk/client/client.ts';
import { checkDocumentIsJson, checkSelectorIsJson } from '../../src/sdk/client/input/json-checks.ts';
import { openDevice } from '../../src/sdk/device/device.ts';
import { collect } from './scene.ts';

class Card {
  title = 'tea';
  onSave = () => {};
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
  await fc.assert(fc.property(fc.jsonValue(), (value) => checkDocumentIsJson({ value })));
  const cycle: Record<string, unknown> = {};
  const values = [new Date(), new URL('http://localhost'), Buffer.of(1), new ExactNumber('1e999'), Object('a')];
  checkDocumentIsJson({ values, card: new Card(), none: undefined, bare: Object.create(null), toJSON: 'a field' });
  checkDocumentIsJson(Object.assign(cycle, { cycle }));
  checkSelectorIsJson({ n: { $gte: -Infinity } });
});

let node: TercetNode;
beforeAll(async () => {
  node = await openNode({ memory: true, listen: false, logLevel: 'error' });
  await connect(node).createDatabase('cards');
});
afterAll(() => node.close());

describe.each(['the client', 'a device'])('%s', (kind) => {
  function open() {
    const device = openDevice(node);
    onTestFinished(() => device.close());
    return kind === 'a device' ? device.database('cards') : connect(node).database('cards');
  }

  it('stores nothing of a write with such a value', async () => {
    const cards = open();
    const bad = { meta: { labels: new Set(['red']) } };
    const seen = (await cards.update(kind, () => ({ ...new Card(), at: new Date(0) })))!;
    const sides = [{ rev: seen._rev, document: seen }];
    const writes: (() => Promise<unknown>)[] = [
      () => cards.put({ ...seen, ...bad }),
      () => cards.add(bad),
      () => cards.update(kind, () => bad),
      () => cards.settle({ id: kind, sides, ancestor: undefined, differences: [] }, { merged: bad }),
      ...('save' in cards
        ? [() => cards.save(seen, bad), async () => cards.draft(kind).change(bad)]
        : [
            () => cards.transact((tx) => [tx.add({ title: 'lost' }), tx.add(bad)]),
            () => cards.update(kind, () => bad, { idempotencyKey: 'once' }),
            () =>
              connectReplicas({ n1: node.url }, { fetch: node.fetch })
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

  it('stores a Blob in `_attachments`, or refuses it', async () => {
    const cards = open();
    const writing = cards.put({ _id: 'photo', title: 'tea', _attachments: { a: { data: new Blob(['red']) } } });
    if (kind === 'the client') return expect(writing).rejects.toMatchObject({ status: 400 });
    await writing;
    expect(await (await cards.attachment('photo', 'a'))?.text()).toBe('red');
  });

  it('names such a value in a selector', async () => {
    const cards = open();
    const query = { selector: { title: { $regex: /tea/i } } } as never;
    const reason = 'selector.title.$regex: JSON cannot hold this RegExp';
    for (const results of [cards.find(query), cards.live(query), cards.changes(query)])
      await expect(collect<unknown>(results)).rejects.toThrow(reason);
    const device = openDevice(node);
    onTestFinished(() => device.close());
    expect(() => device.database('cards', query)).toThrow(reason);
  });
});
