/** The law: after an attempt that was stored, no error says `did_not_happen`, whatever has become of the document meanwhile. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { ConflictError, connect, type Database, type Settings, TercetError } from '../../src/sdk/client/client.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { type Item, upTo } from './scene.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await openTestCluster();
});
afterAll(() => cluster.close());

const increment = (now: Item | undefined) => ({ ...now, n: (now?.n ?? 0) + 1 });
const file = { _attachments: { file: { content_type: 'text/plain', data: 'YQ==' } } };

/** A document with an attachment, and a client whose first write of it gets no answer. */
async function interrupted(node: TercetNode, settings: Settings, arrives: boolean) {
  const name = `d${crypto.randomUUID()}`;
  const tercet = connect(node, { strict: true });
  await tercet.createDatabase(name, settings);
  const others = tercet.database<Item>(name);
  await others.put({ _id: 'a', n: 0, ...file });
  const ask = async (method: string, path: string, body?: unknown) => {
    const headers = { accept: 'application/json', 'content-type': 'application/json' };
    const answer = await node.fetch(`http://localhost/${name}/${path}`, {
      method,
      headers,
      body: JSON.stringify(body),
    });
    expect(answer.ok, path).toBe(true);
    return answer.json();
  };
  const events = {
    edit: () => others.update('a', (now) => ({ n: now?.n ?? 0, text: crypto.randomUUID() })),
    async purge() {
      const leaves = (await ask('GET', 'a?open_revs=all')) as { ok: { _rev: string } }[];
      await ask('POST', '_purge', { a: leaves.map(({ ok }) => ok._rev) });
      await others.put({ _id: 'a', n: 0 });
    },
    async compaction() {
      await events.edit();
      for (const { databases } of cluster.nodes) if (databases.has(name)) await databases.get(name).compact();
    },
    async stemming() {
      await ask('PUT', '_revs_limit', 2);
      for (const _ of upTo(3)) await events.edit();
    },
  };
  const clientWith = (meanwhile: readonly (keyof typeof events)[]) => {
    let isLost = false;
    const fetch: TercetNode['fetch'] = async (url, init) => {
      if (isLost || !new Headers(init?.headers).has('idempotency-key')) return node.fetch(url, init);
      isLost = true;
      // The client would take any error here for a lost answer.
      if (arrives) expect.soft((await node.fetch(url, init)).ok).toBe(true);
      for (const event of meanwhile) await events[event]().catch((error) => expect.soft(error).toBeUndefined());
      throw new TypeError('lost');
    };
    return connect({ fetch }, { together: true, deadlineMs: 600_000 }).database<Item>(name);
  };
  return { clientWith, others };
}

const read = async (items: Database<Item>) => (await items.get('a'))!;
const writes = {
  put: async (items: Database<Item>) => items.put({ ...(await read(items)), n: 1 }),
  'put of a tombstone': async (items: Database<Item>) =>
    items.put({ _id: 'a', _rev: (await read(items))._rev, _deleted: true } as never),
  remove: async (items: Database<Item>) => items.remove(await read(items)),
  attach: async (items: Database<Item>) => items.attach(await read(items), 'more', new Uint8Array(1)),
  'put that shares its request': async (items: Database<Item>) =>
    (await Promise.all([items.put({ ...(await read(items)), n: 1 }), items.put({ _id: 'b', n: 1 })]))[0],
};

it('never says of a stored write that it did not happen', async () => {
  const cases = fc.record({
    at: fc.nat(2),
    strategy: fc.constantFrom('single-leader', 'single-leader', 'single-leader', 'multi-leader', 'leaderless'),
    write: fc.constantFrom(...(Object.keys(writes) as (keyof typeof writes)[])),
    meanwhile: fc.shuffledSubarray(['edit', 'purge', 'compaction', 'stemming'] as const, { maxLength: 2 }),
  });
  const law = fc.property(cases, async ({ at, meanwhile, strategy, write }) => {
    const { clientWith } = await interrupted(cluster.nodes[at]!, { strategy }, true);
    const [end] = await Promise.allSettled([writes[write](clientWith(meanwhile))]);
    if (end.status === 'fulfilled') return;
    expect(end.reason).toBeInstanceOf(TercetError);
    expect(end.reason.writeOutcome).toBe('unknown');
    expect(meanwhile, 'an edit alone hides no earlier attempt').not.toEqual(['edit']);
  });
  await fc.assert(law, { numRuns: 25, endOnFailure: true });
});

// At least one of two nodes is a follower.
describe.each([0, 1])('at node %i of a single-leader database', (at) => {
  const counts = {
    update: (items: Database<Item>) => items.update('a', increment),
    transact: (items: Database<Item>) =>
      items.transact(async (tx) => tx.put({ ...increment(await tx.get('a')), _id: 'a' })),
  };

  it.each([
    ['update', 'compaction', 1],
    ['update', 'stemming', 1],
    ['update', 'purge', 0],
    ['transact', 'purge', 0],
  ] as const)('%s does not count again after a %s has hidden its first attempt', async (call, event, n) => {
    const { clientWith, others } = await interrupted(cluster.nodes[at]!, {}, true);
    await expect(counts[call](clientWith([event]))).rejects.toMatchObject({
      status: 409,
      writeOutcome: 'unknown',
      message: expect.stringContaining('may have happened'),
    });
    expect(await read(others)).toMatchObject({ n });
  });

  it.each(['update', 'transact'] as const)('%s begins again if its lost attempt was overtaken', async (call) => {
    const { clientWith, others } = await interrupted(cluster.nodes[at]!, {}, false);
    await counts[call](clientWith(['edit']));
    expect(await read(others)).toMatchObject({ n: 1 });
  });

  it('a lost attempt that was overtaken is a plain conflict', async () => {
    for (const write of Object.values(writes)) {
      const { clientWith } = await interrupted(cluster.nodes[at]!, {}, false);
      const error = await write(clientWith(['edit'])).catch((thrown) => thrown);
      expect(error).toBeInstanceOf(ConflictError);
      expect(error.writeOutcome).toBe('did_not_happen');
    }
  });
});

describe('a call that fails after a step that may have written', () => {
  const refusal = (status: number) => Response.json({ error: 'refused' }, { status });
  const lost = () => Promise.reject(new TypeError('lost'));
  const json = (body: object) => Response.json(body, { headers: { 'tercet-position': 'notes=1-2' } });
  type Client = ReturnType<typeof connect>;
  type Script = readonly (() => Response | Promise<Response>)[];
  const remove = (tercet: Client) => tercet.database('notes').remove({ _id: 'a', _rev: '2-b' });
  const session = () => json({ userCtx: { name: 'anna' } });

  it.each<[string, (tercet: Client) => Promise<unknown>, Script]>([
    ['remove, which reads the other sides', remove, [() => json({ id: 'a' })]],
    ['remove, which deletes the other sides', remove, [() => json({ id: 'a' }), () => json({ _rev: '2-a' })]],
    [
      'switchDatabase',
      (tercet) => tercet.switchDatabase('notes', { strategy: 'leaderless' }),
      [() => json({ id: '1' })],
    ],
    [
      'createDatabase',
      (tercet) => tercet.createDatabase('notes', { ifAbsent: true, fields: { n: 'counter' } }),
      [lost, () => refusal(412)],
    ],
    ['newDatabase', (tercet) => tercet.newDatabase('list'), [session, lost, () => refusal(412)]],
    [
      'a write without a key whose retry meets a conflict',
      (tercet) => tercet.database('notes').setAccess({ members: 'everybody' }),
      [lost, () => refusal(409)],
    ],
    [
      'a put whose row in a shared request has an unknown outcome',
      async (tercet) => {
        const notes = tercet.database('notes');
        await notes.get('a');
        return Promise.all([notes.add({}), notes.add({})]);
      },
      [() => json({}), () => json([{ error: 'write_outcome_unknown' }, { rev: '1-a' }])],
    ],
  ])('says unknown: %s', async (_, call, script) => {
    const answers = [...script];
    const fetch = async (url: unknown) =>
      answers.shift()?.() ?? (String(url).includes('=eventual') ? json({ strategy: 'single-leader' }) : refusal(401));
    await expect(call(connect({ fetch }, { together: true }))).rejects.toMatchObject({ writeOutcome: 'unknown' });
    expect(answers).toEqual([]);
  });
});

it('ends a transaction at once when the history is too short to judge its retry', async () => {
  const { clientWith } = await interrupted(cluster.nodes[0]!, { strategy: 'single-leader' }, true);
  const transaction = clientWith(['stemming']).transact(async (tx) => tx.put({ ...(await tx.get('a'))!, n: 1 }));
  await expect(transaction).rejects.toMatchObject({ subcode: 'history_too_short', writeOutcome: 'unknown' });
});
