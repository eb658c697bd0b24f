/** The rule `merge` with real nodes, devices and PouchDB. src/core/document/merge has the tests of its law. */

import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { describe, expect, it } from 'vitest';
import type { Database } from '../../src/sdk/client/client.ts';
import { admin, collect } from '../client/scene.ts';
import { holdingNewsInPushes } from './news-relay.ts';
import { DeviceWorld } from './world.ts';

PouchDB.plugin(memoryAdapter);

type Fields = Record<string, unknown>;
type Reader = Pick<Database<Fields>, 'get' | 'update'>;

const world = new DeviceWorld();
const set = (notes: unknown, fields: Fields) => (notes as Reader).update('a', (now) => ({ ...now, ...fields }));

async function shownBy(notes: unknown): Promise<Fields | undefined> {
  const found = await (notes as Reader).get('a', { conflicts: true });
  if (found === undefined) return undefined;
  const { _id, _rev, ...fields } = found;
  return fields;
}

const validation = { _id: '_design/rules', validate_doc_update: 'function () {}' };
const ways = [
  { strategy: 'multi-leader', by: 'nodes and devices' },
  { strategy: 'leaderless', by: 'nodes and devices' },
  { strategy: 'multi-leader', by: 'devices, because a function judges writes' },
  { strategy: 'single-leader', by: 'devices with a rule of their own' },
] as const;

describe.each(ways)('in a $strategy database that is merged by $by', ({ by, strategy }) => {
  async function open() {
    const isOwn = strategy === 'single-leader';
    const { name, remote } = await world.database(isOwn ? { strategy } : { strategy, resolver: 'merge' });
    if (by.includes('function')) await world.scene.post(`/${name}`, validation);
    await remote.put({ _id: 'a', a: 0, b: 0, c: 0 } as { _id: string });
    const phones = ['ann', 'ben', 'ann'].map((user) => world.phone(user, name, isOwn ? { resolver: 'merge' } : {}));
    for (const { notes } of phones) await expect.poll(() => notes.get('a')).toBeDefined();
    return { remote, phones, everybody: [remote, ...phones.map(({ notes }) => notes)] };
  }

  it('writers who change their own members all have their last value', async () => {
    const { everybody, phones } = await open();
    await Promise.all(
      phones.map(async ({ notes }, at) => {
        for (let n = 1; n <= 8; n++) {
          await set(notes, { ['abc'[at]!]: n });
          await notes.sent();
        }
      }),
    );
    for (const notes of everybody) await expect.poll(() => shownBy(notes)).toEqual({ a: 8, b: 8, c: 8 });
  });

  it('a contested member hides no other change, and is the only difference of two sides', async () => {
    const { everybody, phones, remote } = await open();
    const [ann, ben] = [phones[0]!, phones[1]!];
    await ben.offline(async () => {
      await set(ben.notes, { b: 1, c: 2 });
      await set(ann.notes, { a: 1, c: 1 });
      await ann.notes.sent();
    });
    const contested = (a: number) => ({ a, b: 1, c: expect.any(Number), _conflicts: [expect.any(String)] });
    for (const notes of everybody) await expect.poll(() => shownBy(notes)).toEqual(contested(1));
    const explained = async () =>
      (await collect(remote.conflicts())).map(({ differences, sides }) => ({
        fields: differences.map(({ field }) => field),
        sides: sides.map(({ document, user }) => `${user} ${Object(document).c}`).sort(),
      }));
    await expect.poll(explained).toEqual([{ fields: ['c'], sides: ['ann 1', 'ben 2'] }]);
    await set(ann.notes, { a: 2 });
    for (const notes of everybody) await expect.poll(() => shownBy(notes)).toEqual(contested(2));
    await expect.poll(explained).toMatchObject([{ fields: ['c'] }]);
  });
});

it('a device merges its edit also when a server has continued that side before the device hears of the conflict', async () => {
  const { name, remote } = await world.database({ strategy: 'single-leader' });
  await remote.put({ _id: 'a', a: 0, b: 0, c: 0 } as { _id: string });
  let pushes = 0;
  const { notes } = world.phone('ann', name, {
    resolver: 'merge',
    fetch: holdingNewsInPushes(async (url, init) => {
      if (!String(url).includes('/_bulk_docs') || pushes++ > 0) return fetch(url, init);
      await set(remote, { b: 1 });
      const answer = await fetch(url, init);
      await remote.put({ ...(await notes.get('a')), c: 1 } as { _id: string });
      return answer;
    }),
  });
  await notes.synced();
  await set(notes, { a: 1 });
  await expect.poll(() => shownBy(remote)).toEqual({ a: 1, b: 1, c: 1 });
});

describe.each([
  { strategy: 'multi-leader', resolver: 'keep' },
  { strategy: 'leaderless', resolver: 'siblings' },
] as const)('a conflict that a $strategy database had before it got the rule', (settings) => {
  it("is merged, and can be settled in CouchDB's way", async () => {
    const { name, remote } = await world.database(settings);
    const { _rev: first } = (await set(remote, { a: 0, b: 0, c: 0 }))!;
    const docs = [
      { a: 1, b: 0, c: 1 },
      { a: 0, b: 1, c: 2 },
    ].map((fields) => ({
      ...fields,
      _id: 'a',
      _revisions: { start: 2, ids: [String(fields.c).repeat(32), first.slice(2)] },
    }));
    await world.scene.post(`/${name}/_bulk_docs`, { docs, new_edits: false });
    await fetch(`${world.cluster.urls[0]}/${name}/_replication`, {
      method: 'PUT',
      headers: {
        authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}`,
        'content-type': 'application/json',
      },
      body: '{"resolver":"merge"}',
    });
    await expect.poll(() => shownBy(remote)).toEqual({ a: 1, b: 1, c: 2, _conflicts: [expect.any(String)] });
    const [loser] = (await shownBy(remote))!._conflicts as [string];
    await set(remote, { isSettled: true });
    await expect.poll(async () => (await shownBy(remote))!._conflicts).not.toEqual([loser]);
    await remote.remove({ _id: 'a', _rev: loser });
    await expect.poll(() => shownBy(remote)).toEqual({ a: 1, b: 1, c: 2, isSettled: true });
  });
});

it.each(['multi-leader', 'leaderless'] as const)(
  'merges an edit of PouchDB whose parent a %s database has compacted',
  async (strategy) => {
    const { name, remote } = await world.database({ strategy, resolver: 'merge' });
    const node = new PouchDB(`${world.cluster.urls[0]}/${name}`, {
      auth: { username: admin.name, password: admin.password },
    });
    const pouch = new PouchDB(name, { adapter: 'memory' });
    await set(remote, { a: 0, b: 0, o: { x: 0, gone: 0 } });
    const { _rev: parent } = (await set(remote, { a: 1 }))!;
    await pouch.replicate.from(node);
    await pouch.put({ ...(await pouch.get('a')), b: 1, o: { x: 0 } });
    await set(remote, { a: 2, o: { x: 1, gone: 0 } });
    await world.scene.post(`/${name}/_compact`, {});
    await expect.poll(() => remote.get('a', { rev: parent })).toBeUndefined();
    await pouch.replicate.to(node);
    await expect.poll(() => shownBy(remote)).toEqual({ a: 2, b: 1, o: { x: 1 } });
    await pouch.replicate.from(node);
    expect(await pouch.get('a', { conflicts: true })).toEqual({ ...(await remote.get('a')) });
    await pouch.destroy();
  },
);

it.each(['single-leader', 'multi-leader', 'leaderless'] as const)(
  'counts a vote once whose answer is lost, and that goes to another node of a %s database',
  async (strategy) => {
    const { name, remote } = await world.database({ strategy, fields: { n: 'counter' } });
    await remote.put({ _id: 'a', n: 0 });
    const [first = ''] = world.cluster.urls;
    let isCut = false;
    const { notes } = world.phone('ann', name, {
      fetch: holdingNewsInPushes(async (url, init) => {
        const isFirst = String(url).startsWith(first);
        const response = isFirst && isCut ? undefined : await fetch(url, init);
        isCut ||= String(url).endsWith('/_bulk_docs');
        if (response === undefined || (isFirst && isCut)) throw new TypeError('no network');
        return response;
      }),
    });
    const vote = (card: { n?: number } | undefined) => ({ n: card!.n! + 1 });
    await expect.poll(() => notes.get('a')).toBeDefined();
    await notes.update('a', vote);
    await expect.poll(() => isCut).toBe(true);
    await Promise.all([notes.update('a', vote), remote.update('a', vote)]);
    for (const each of [remote, notes]) await expect.poll(() => shownBy(each)).toEqual({ n: 3 });
  },
);
