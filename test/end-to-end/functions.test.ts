/** Functions of design documents that hurt: what their own writes are told, and what everybody else notices. */

import { afterAll, expect, test } from 'vitest';
import { openHarness } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

/** The engine does not look at its time limit inside of this. */
const hurting = `function (doc) {
  if (doc.hurts) { var a = []; a.length = 4294967295; a.sort(); }
  if (doc.bad) throw { forbidden: 'bad' };
}`;

test('a validation that nothing but the end of its thread stops refuses its write, and others go on', async () => {
  const node = await harness.startNode();
  const send = async (method: string, path: string, body?: object) => {
    const answer = await fetch(`${node.url}${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body && { body: JSON.stringify(body) }),
    });
    return { status: answer.status, body: (await answer.json()) as { readonly [field: string]: unknown } };
  };
  const rule = { validate_doc_update: `function (doc) { if (doc.bad) throw { forbidden: 'bad' }; }` };
  for (const [name, design] of [['hurt', { validate_doc_update: hurting }] as const, ['other', rule] as const]) {
    expect((await send('PUT', `/${name}`)).status).toBe(201);
    expect((await send('PUT', `/${name}/_design/v`, design)).status).toBe(201);
  }
  let isOver = false;
  const refused = send('PUT', '/hurt/a', { hurts: true }).finally(() => {
    isOver = true;
  });
  const statuses = new Set<number>();
  for (let n = 0; !isOver || n < 10; n++) {
    statuses.add((await send('PUT', `/other/good-${n}`, {})).status);
    statuses.add((await send('PUT', `/other/bad-${n}`, { bad: true })).status);
  }
  expect(await refused).toEqual({
    status: 500,
    body: {
      error: 'function_failed',
      reason: 'The validate_doc_update function of _design/v was stopped: it takes longer than 5 seconds',
    },
  });
  expect(statuses).toEqual(new Set([201, 403]));
  expect((await send('GET', '/hurt/a')).status).toBe(404);
  expect((await send('PUT', '/hurt/b', {})).status).toBe(201);
  expect((await send('PUT', '/hurt/c', { bad: true })).status).toBe(403);
});
