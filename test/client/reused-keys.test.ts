/**
 * The law: calls that share an idempotency key are one write only if they are the same call. Any other call is stored or refused, and
 * never answered as done without its effect.
 */

import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { type Database, RequestError, type Written } from '../../src/sdk/client/client.ts';
import { basicAuthorization } from '../../src/sdk/client/requests/wire.ts';
import { admin, collect, type Item, Scene } from './scene.ts';

let node: TercetNode;
let scene: Scene;
beforeAll(async () => {
  const admins = { [admin.name]: admin.password };
  node = await openNode({ memory: true, listen: false, passwordIterations: 10, admins, logLevel: 'error' });
  scene = new Scene([node]);
});
afterAll(() => node.close());

const once = { idempotencyKey: 'the only key' };
const ids = fc.constantFrom('anna', 'ben');

interface Request {
  readonly items: Database<Item>;
  readonly name: string;
  readonly _id: string;
  /** The first revision, which all requests name. So an equal request is a retry. */
  readonly _rev: string;
  readonly n: number;
}

const typeOf = (n: number) => `text/x-${n}`;
const withFile = ({ _id, _rev, n }: Request) => ({
  _id,
  _rev,
  n: 0,
  _attachments: { file: { content_type: typeOf(n), data: 'YQ==' } },
});
const hasValue = async ({ _id, items, n }: Request, rev: string) => (await items.get(_id, { rev }))?.n === n;
const hasFile = async ({ _id, items, n }: Request, rev: string) =>
  (await items.get(_id, { rev }))?._attachments?.file?.content_type === typeOf(n);
const isDeleted = async ({ _id, items }: Request) => (await items.get(_id)) === undefined;

/** The revision of the last document that a request beside the client writes. */
async function send({ name }: Request, method: string, path: string, body?: object, more = {}): Promise<string> {
  const authorization = basicAuthorization(admin.name, admin.password);
  const headers = {
    authorization,
    'content-type': 'application/json',
    'idempotency-key': once.idempotencyKey,
    ...more,
  };
  const answer = await node.fetch(`http://localhost/${name}/${path}`, { method, headers, body: JSON.stringify(body) });
  const { error, reason, rev } = [await answer.json()].flat().at(-1) as Record<string, string>;
  if (error !== undefined) throw new RequestError(answer.status, error, reason!, 'did_not_happen');
  return rev!;
}

/** Each write gives its revision, and has a check that this revision has the effect of the request. */
const writes: Record<string, [(one: Request) => Promise<string>, (one: Request, rev: string) => Promise<boolean>]> = {
  put: [async ({ _id, _rev, items, n }) => (await items.put({ _id, _rev, n }, once)).rev, hasValue],
  post: [(one) => send(one, 'POST', '', { _id: one._id, _rev: one._rev, n: one.n }), hasValue],
  add: [
    async ({ items, n }) => (await items.add({ n }, once)).id,
    (one, _id) => one.items.get(_id).then((added) => added?.n === one.n),
  ],
  bulk: [(one) => send(one, 'POST', '_bulk_docs', { docs: [withFile(one)] }), hasFile],
  remove: [async ({ _id, _rev, items }) => (await items.remove({ _id, _rev }, once)).rev, isDeleted],
  attach: [
    async ({ _id, _rev, items, n }) =>
      (await items.attach({ _id, _rev }, 'file', Uint8Array.of(97), { ...once, type: typeOf(n) })).rev,
    hasFile,
  ],
  copy: [
    (one) => send(one, 'COPY', `source-${one.n}`, undefined, { destination: `${one._id}?rev=${one._rev}` }),
    hasValue,
  ],
  settle: [(one) => send(one, 'POST', `_conflicts/${one._id}`, { sides: [one._rev], merged: { n: one.n } }), hasValue],
  transaction: [(one) => send(one, 'POST', '_transact', { docs: [{ _id: 'common' }, withFile(one)] }), hasFile],
};

it.each(['single-leader', 'multi-leader', 'leaderless'] as const)(
  'stores or refuses another request with a used key, and makes a retry once, in a %s database',
  async (strategy) => {
    const kinds = Object.keys(writes).filter((kind) => kind !== 'transaction' || strategy === 'single-leader');
    const requests = fc.array(fc.tuple(ids, fc.integer({ min: 1, max: 2 })), { minLength: 4, maxLength: 6 });
    const law = fc.property(fc.constantFrom(...kinds), requests, async (kind, drawn) => {
      const { items, name } = await scene.database({ strategy });
      const first = await items.bulk(
        ['anna', 'ben', 'source-1', 'source-2'].map((_id) => ({ _id, n: Number(_id.at(-1)) || 0 })),
      );
      const [write, hasEffect] = writes[kind]!;
      const answers = new Map<string, string>();
      for (const [_id, n] of drawn) {
        const request = { items, name, _id, _rev: (first.find(({ id }) => id === _id) as Written).rev, n };
        const answer = await write(request).catch((error) => {
          expect(error).toMatchObject({ error: expect.stringMatching(/^(conflict|not_found)$/) });
          return undefined;
        });
        const earlier = answers.get(`${_id} ${n}`);
        if (earlier !== undefined || answers.size === 0) expect(answer).toEqual(earlier ?? expect.any(String));
        if (answer === undefined) continue;
        expect(await hasEffect(request, answer)).toBe(true);
        answers.set(`${_id} ${n}`, answer);
      }
    });
    const twoTypes: [string, number][] = [
      ['anna', 1],
      ['anna', 2],
      ['anna', 1],
    ];
    await fc.assert(law, { numRuns: 15, examples: kinds.map((kind) => [kind, twoTypes]) });
  },
);

it('counts the update of each document and the transaction once, in any order and at the same time', async () => {
  const call = fc.tuple(fc.constantFrom('anna', 'ben', 'cleo', 'transact'), fc.integer({ min: 1, max: 9 }));
  const law = fc.property(fc.array(fc.array(call, { maxLength: 4 }), { maxLength: 3 }), async (rounds) => {
    const { items, name } = await scene.database();
    for (const round of rounds)
      await Promise.all(
        round.map(([_id, word]) => {
          const own = scene.connect().database<Item>(name);
          // The function of a repeat gives another body.
          const change = (now: Item | undefined) => ({ n: (now?.n ?? 0) + 1, text: `${word}` });
          if (_id !== 'transact') return own.update(_id, change, once);
          return own.transact(async (tx) => tx.put({ ...change(await tx.get(_id)), _id }), once);
        }),
      );
    const called = [...new Set(rounds.flat().map(([_id]) => _id))].sort();
    expect(await collect(items.all())).toMatchObject(called.map((_id) => ({ _id, n: 1 })));
  });
  await fc.assert(law, { numRuns: 15 });
});
