/** No position, subscription or delta from a device trips an assertion of the node. Each case is a real request with a few changes. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { encodeRevisionDelta } from '../../src/core/sync/revision-delta.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { nodePlatformOf, withNodePlatform } from '../../src/server/wiring/host-machine.ts';
import { ask } from '../conformance/node-requests.ts';

const numRuns = 80;
/** A defect in a broadcast, or after the first line of an answer, shows only here. */
const logError = vi.fn();
let node: TercetNode;
beforeAll(async () => {
  const options = { memory: true, listen: false } as const;
  const openLog = () => ({ info() {}, warn() {}, error: logError });
  node = await openNode(withNodePlatform({ ...nodePlatformOf(options), openLog }, options));
});
afterAll(() => node.close());

const oddValue = fc.constantFrom<unknown>(undefined, null, true, 0, -1, 0.5, 2 ** 53, '', '{', '1-a', [], [null], {});
const foreignVisits = [...'abcdef'].map((digit) => `~v${digit.repeat(16)}.1.1`);
const oddText = fc.constantFrom(
  ...' "~-._09\ud800',
  '',
  '~p',
  '~s1',
  '9'.repeat(400),
  foreignVisits[0],
  foreignVisits.join(''),
);

/** The text with a piece that is replaced or repeated. */
function mangledText(text: string): fc.Arbitrary<string> {
  const seams = [0, text.length, ...[...text.matchAll(/\W/g)].map(({ index }) => index)];
  const place = fc.oneof(fc.constantFrom(...seams), fc.nat(text.length));
  return fc.oneof(
    fc.tuple(place, oddText, fc.nat(2)).map(([at, odd, cut]) => text.slice(0, at) + odd + text.slice(at + cut)),
    fc.tuple(place, place).map(([end, start]) => text.slice(0, end) + text.slice(start)),
  );
}

/** The value with one change at any depth. */
function mangled(value: unknown): fc.Arbitrary<unknown> {
  if (typeof value === 'string') return fc.oneof(oddValue, { arbitrary: mangledText(value), weight: 4 });
  if (typeof value !== 'object' || value === null) return oddValue;
  const inner = Object.entries(value).map(([key, part]) => ({
    arbitrary: mangled(part).map((changed) => Object.assign(structuredClone(value), { [key]: changed })),
    weight: 4,
  }));
  return fc.oneof(oddValue, ...inner);
}

function post(path: string, body: unknown): Promise<Response> {
  return node.fetch(path, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
}

/** The node has to take some of the bodies, or they would test only its first check. */
async function expectNoDefect(path: string, bodies: fc.Arbitrary<unknown>, whileOpen?: () => Promise<unknown>) {
  const taken = new Set<boolean>();
  const property = fc.property(bodies, async (body) => {
    logError.mockClear();
    const answer = await post(path, body);
    if (answer.ok) await whileOpen?.();
    expect(answer.status, await answer.text()).toBeLessThan(500);
    expect(logError).not.toHaveBeenCalled();
    taken.add(answer.ok);
  });
  await fc.assert(property, { numRuns });
  expect(taken).toEqual(new Set([true, false]));
}

describe.each(['single-leader', 'multi-leader', 'leaderless'])('a %s database', (database) => {
  const pull = { fields: true, deltas: true, partial: true, ids: ['tea'] };
  const teaWith = (cups: number) => ({ cups, text: 'Tea is made of leaves. '.repeat(9), yjs: btoa(`state ${cups}`) });
  let position: string;
  beforeAll(async () => {
    await ask(node, `PUT /${database}?strategy=${database}`);
    await ask(node, `PUT /${database}/tea`, teaWith(1));
    const lines = (await (await post(`/${database}/_sync`, pull)).text()).trim().split('\n');
    ({ position } = JSON.parse(lines.at(-1)!));
  });

  test('answers a mangled position without a defect', async () => {
    const ofFirstSync = `${position}~p ${(await ask(node, `GET /${database}`)).json.update_seq}`;
    const positions = fc.oneof(mangled(position), mangled(ofFirstSync), mangledText(position).chain(mangledText));
    await expectNoDefect(
      `/${database}/_sync`,
      positions.map((position) => ({ ...pull, position })),
    );
  });

  test('answers a mangled request for news without a defect, also while it changes', async () => {
    const subscriptions = [
      { database, format: 'sync' },
      { database, format: 'sync', selector: { cups: { $gt: 0 } } },
      { database, format: 'changes', include_docs: true, other_ids: true },
    ];
    const bodyWith = (list: unknown) => ({
      databases: [database, database],
      positions: { [database]: position },
      subscriptions: JSON.stringify(list),
      first_batches: true,
    });
    const repeated = fc.array(fc.constantFrom(...subscriptions), { maxLength: 3 });
    const bodies = fc.oneof(
      mangled(bodyWith(subscriptions)),
      mangled(subscriptions).map(bodyWith),
      repeated.map(bodyWith),
    );
    await expectNoDefect('/_news?timeout=5', bodies, () => ask(node, `POST /${database}`, { cups: 1 }));
  });

  test('answers mangled deltas without a defect', async () => {
    const contentOf = (cups: number) => ({ body: JSON.stringify(teaWith(cups)) });
    const base = { ...contentOf(1), rev: (await ask(node, `GET /${database}/tea`)).json._rev };
    const docs = [
      { _id: 'tea', _rev: '2-b', _delta: { ...encodeRevisionDelta(base, contentOf(2), sha256Digest128), age: 3 } },
      { _id: 'tea', _revisions: { start: 4, ids: ['d', 'c'] }, _delta: { base: '2-b', body: '{"cups":4}', marks: '' } },
    ];
    const pushOf = (docs: unknown) => ({ docs, new_edits: false, device: { fields: true } });
    await expectNoDefect(`/${database}/_bulk_docs`, fc.oneof(mangled(docs), mangled(docs).chain(mangled)).map(pushOf));
    expect((await ask(node, `POST /${database}/_bulk_docs`, pushOf(docs))).json).toEqual([]);
  });
});
