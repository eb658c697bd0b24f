/** A client that changes nodes sees its own writes, never goes back in time, and gets a true answer to a repeated write. */

import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, describe, test, vi } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { Database } from '../../src/storage/database/database.ts';
import { alone, create, inRegions, openNodes, timeout, until } from './linked-nodes.ts';
import { ask } from './node-requests.ts';

// The line between leaders is slow, and for a database named `stuck` it brings nothing.
beforeAll(() => {
  const { insert } = Database.prototype;
  // Vitest would restore a spy whenever one of the concurrent tests begins.
  Database.prototype.insert = async function (...given) {
    await (this.name === 'stuck' ? new Promise(() => {}) : sleep(25));
    return insert.apply(this, given);
  };
  return () => {
    Database.prototype.insert = insert;
  };
});

const inSession = (position: string) => (position === '' ? {} : { 'tercet-after': position });

describe.concurrent('sessions', { timeout }, () => {
  test.for([
    ['single-leader', alone, 'single-leader', '?consistency=session'],
    ['multi-leader', alone, 'multi-leader', ''],
    ['regions', inRegions, 'multi-leader', '?consistency=session'],
    [
      'a ring of regions',
      ['a', 'b', 'c', 'd'].map((region) => ({ region, topology: 'ring' as const })),
      'multi-leader',
      '',
    ],
    ['leaderless', alone, 'leaderless&r=1&w=1', ''],
  ] as const)('a client reads its writes at every node: %s', async ([, options, strategy, query], context) => {
    const { expect } = context;
    const nodes = await openNodes(context, options, `/notes?strategy=${strategy}`);
    let position = '';
    const send = async (node: TercetNode, line: string, body?: unknown) => {
      const answer = await ask(node, line + query, body, inSession(position));
      position = answer.position;
      expect(position).toMatch(/^.{3,200}$/);
      return answer.json;
    };
    let count = 0;
    for (const writer of nodes)
      for (const reader of nodes) {
        const { id } = await send(writer, 'POST /notes', {});
        count += 1;
        if (count % 2 === 0) expect(await send(reader, `GET /notes/${id}`)).toMatchObject({ _id: id });
        else expect((await send(reader, 'POST /notes/_find', { selector: {} })).docs).toHaveLength(count);
      }
    const crowd = await Promise.all(Array.from({ length: 60 }, (_, at) => ask(nodes[at % 3]!, 'POST /notes', {})));
    position = crowd.map((answer) => answer.position).join();
    for (const node of nodes) expect((await send(node, 'GET /notes/_all_docs')).rows).toHaveLength(count + 60);

    await ask(nodes[0], 'DELETE /notes');
    await create(nodes, '/notes?strategy=multi-leader');
    expect((await send(nodes[1], 'GET /notes/_all_docs')).rows).toEqual([]);
    expect((await ask(nodes[1], 'GET /notes', undefined, inSession('nonsense'))).status).toBe(400);
  });

  test('a position that was lost with its leader does not hold up a database of a later term', async (context) => {
    const nodes = await openNodes(context, alone, '/notes');
    const lost = (await ask(nodes[0], 'DELETE /notes')).position.replace(/\d+$/, '1000000');
    await until(async () => (await ask(nodes[0], 'POST /_cluster/transfer', {})).status === 200);
    await create(nodes, '/notes');
    context
      .expect([lost, (await ask(nodes[1], 'GET /notes', undefined, inSession(lost))).status])
      .toEqual([context.expect.stringMatching(/-1000000$/), 200]);
  });

  test('a leaderless session keeps what only one replica has shown, and outlives the node of its write', async (context) => {
    const { expect } = context;
    const [one, two, three] = await openNodes(context, alone, '/carts?strategy=leaderless');
    await ask(one, 'PUT /carts/lonely?coordinator=client', {});
    const listed = await ask(one, 'GET /carts/_all_docs');
    const crowd = Array.from({ length: 50 }, () =>
      ask(two, 'GET /carts/_all_docs', undefined, inSession(listed.position)),
    );
    for (const { json } of await Promise.all(crowd)) expect(json.rows).toHaveLength(1);
    const { position } = await ask(one, 'PUT /carts/shared', {});
    await one.close();
    for (const path of ['shared', '_all_docs'])
      for (const node of [two, three])
        expect((await ask(node, `GET /carts/${path}`, undefined, inSession(position))).status).toBe(200);
  });

  test.for([
    ['nodes', alone],
    ['regions', inRegions],
  ] as const)(
    'a repeated write gets a true answer, and a lost node refuses only what it took along: %s',
    async ([, options], context) => {
      const { expect } = context;
      const nodes = await openNodes(context, options, '/notes?strategy=multi-leader');
      const [one, two, three] = nodes;
      const key = { 'idempotency-key': 'key' };
      for (const [at, form] of [
        'PUT /notes/ID?rev=REV',
        'DELETE /notes/ID?rev=REV',
        'PUT /notes/ID/file?rev=REV',
        'POST /notes/_bulk_docs',
      ].entries()) {
        const { id, rev } = (await ask(one, 'POST /notes', {})).json;
        const [line, body] = [form.replace('ID', id).replace('REV', rev), { docs: [{ _id: id, _rev: rev }] }];
        const first = await ask(one, line, body, key);
        const repeat = async () => {
          const { json, status } = await ask(nodes[1 + (at % 2)]!, line, body, key);
          return status !== 503 && json;
        };
        expect([first.status < 300, await vi.waitUntil(repeat, { timeout })]).toEqual([true, first.json]);
      }
      expect((await ask(two, `PUT /notes/never?rev=1-${'a'.repeat(32)}`, {}, key)).status).toBe(409);

      await create(nodes, '/stuck?strategy=multi-leader');
      const lost = await ask(one, 'PUT /stuck/note', {});
      const copied = await ask(one, 'PUT /notes/copied', {});
      await until(async () => (await ask(three, 'GET /notes/copied')).status === 200);
      await one.close();
      for (const node of [two, three])
        expect((await ask(node, 'GET /notes/copied', undefined, inSession(copied.position))).status).toBe(200);
      const written = await ask(two, 'PUT /stuck/other', {}, inSession(lost.position));
      expect(written.status).toBe(201);
      const refused = await Promise.all([
        ask(two, 'GET /stuck/note', undefined, inSession(written.position)),
        ask(two, 'PUT /stuck/note', { _rev: lost.json.rev }, key),
      ]);
      expect(refused.map(({ json }) => json.error)).toEqual(['consistency_unavailable', 'write_outcome_unknown']);
      expect([refused[0].json.reason, refused[0].headers.get('tercet-subcode')]).toEqual([
        expect.stringContaining('Tercet-After'),
        'session_not_reached',
      ]);
    },
  );
});
