import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { memoryStorage, type Settings } from '../../src/sdk/device/device.ts';
import { admin, collect } from '../client/scene.ts';
import { DeviceWorld, type Note, patch } from './world.ts';

const world = new DeviceWorld();
const realNow = Date.now;
let aheadMs = 0;

beforeAll(() => {
  Date.now = () => realNow() + aheadMs;
});
afterAll(() => {
  Date.now = realNow;
});

/** More than any request takes, and less than the clocks of nodes may differ. */
function letTimePass(): void {
  aheadMs += 15_000;
}

describe.each(['single-leader', 'multi-leader', 'leaderless'] as const)(
  'last-write-wins in a %s database',
  (strategy) => {
    const settings = { strategy, resolver: 'last-write-wins' } satisfies Settings;
    const shownBy = (notes: { get(id: string, options: { conflicts: true }): Promise<unknown> }, id = 'a') =>
      notes.get(id, { conflicts: true });
    const only = (note: Note, _id = 'a') => ({ _id, _rev: expect.any(String), ...note });

    it.each(['first', 'last'])('lets the later device win 21 documents when it sends %s', async (place) => {
      const { name, remote } = await world.database(settings);
      const ids = Array.from({ length: 21 }, (_, at) => `d${at}`);
      await remote.bulk(ids.map((_id) => ({ _id, title: _id })));
      /** Edits without a network. The result opens the device again, which then sends at once. */
      const editOffline = async (user: string, numbers: readonly number[]) => {
        const storage = memoryStorage();
        const { device, line, notes } = world.phone(user, name, { storage });
        await expect.poll(async () => (await collect(notes.all())).length).toBe(ids.length);
        line.cutFrom = world.cluster.urls;
        for (const n of numbers) for (const id of ids) await notes.update(id, patch({ n }));
        await device.close();
        letTimePass();
        return () => world.phone(user, name, { storage }).notes;
      };
      // The earlier side is the longer one, which would win without a rule.
      const [ann, ben] = [await editOffline('ann', [1, 2]), await editOffline('ben', [3])];
      const devices = [];
      for (const reopen of place === 'first' ? [ben, ann] : [ann, ben]) {
        devices.push(reopen());
        await devices.at(-1)!.synced();
        letTimePass();
      }
      for (const notes of [remote, ...devices])
        await expect
          .poll(() => Promise.all(ids.map((id) => shownBy(notes, id))))
          .toEqual(ids.map((id) => only({ title: id, n: 3 }, id)));
    });

    it('counts an edit by its own time, although somebody has made the same one earlier', async () => {
      const { ann, ben, remote } = await world.pair({}, settings);
      await ben.offline(async () => {
        await ann.notes.update('a', patch({ n: 1 }));
        await ann.notes.sent();
        letTimePass();
        await ann.notes.update('a', patch({ n: 2 }));
        await ann.notes.sent();
        letTimePass();
        await ben.notes.update('a', patch({ n: 1 }));
      });
      await expect.poll(() => shownBy(remote)).toEqual(only({ n: 1 }));
    });

    it('weighs edits and deletions of a device against those at a node by when they were made', async () => {
      const { ann, remote } = await world.pair({}, settings);
      const kinds = ['edits', 'deletes'] as const;
      const cases = ['device', 'node'].flatMap((later) =>
        kinds.flatMap((device) => kinds.map((node) => ({ later, device, node, id: `${later} ${device} ${node}` }))),
      );
      for (const { id } of cases) await ann.notes.put({ _id: id });
      await ann.notes.sent();
      await ann.offline(async () => {
        for (const isLater of [false, true]) {
          for (const each of cases) {
            const by = (each.later === 'device') === isLater ? 'device' : 'node';
            const notes = by === 'device' ? ann.notes : remote;
            const before = (await notes.get(each.id))!;
            await (each[by] === 'edits' ? notes.put({ ...before, title: by }) : notes.remove(before));
          }
          letTimePass();
        }
      });
      await expect.poll(() => ann.notes.sync.unsent).toBe(0);
      const latest = cases.map(({ device, id, later, node }) =>
        (later === 'device' ? device : node) === 'edits' ? only({ title: later }, id) : undefined,
      );
      for (const notes of [remote, ann.notes])
        await expect.poll(() => Promise.all(cases.map(({ id }) => shownBy(notes, id)))).toEqual(latest);
    });

    it('keeps the edit of a device that tells no time, and the other side when a person deletes that one', async () => {
      const { ann, name, remote } = await world.pair({ title: 'tea' }, settings);
      const base = (await remote.get('a'))!;
      await remote.put({ ...base, title: 'milk' });
      const ids = ['f'.repeat(32), base._rev.slice(2)];
      const docs = [{ _id: 'a', _revisions: { start: 2, ids }, title: 'coffee' }];
      await world.scene.post(`/${name}/_bulk_docs`, { new_edits: false, device: {}, docs });
      await expect.poll(() => collect(ann.notes.conflicts())).toHaveLength(1);
      letTimePass();
      await ann.notes.remove({ _id: 'a', _rev: `2-${ids[0]}` });
      await ann.notes.sent();
      await remote.put({ _id: 'b' });
      await expect.poll(() => ann.notes.get('b')).toBeDefined();
      for (const notes of [remote, ann.notes]) await expect.poll(() => shownBy(notes)).toEqual(only({ title: 'milk' }));
    });
  },
);

it('shows and changes the rule of a single-leader database at any node, and refuses a rule that it has not', async () => {
  const { name } = await world.database({ strategy: 'single-leader' });
  for (const url of world.cluster.urls)
    for (const [resolver, status, shown] of [
      ['last-write-wins', 200, 'last-write-wins'],
      ['siblings', 400, 'last-write-wins'],
      ['keep', 200, undefined],
    ] as const) {
      const headers = { authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}` };
      const ask = (init: RequestInit) => fetch(`${url}/${name}/_replication`, { ...init, headers });
      expect((await ask({ method: 'PUT', body: JSON.stringify({ resolver }) })).status).toBe(status);
      await expect.poll(async () => ((await (await ask({})).json()) as { resolver?: string }).resolver).toBe(shown);
    }
});
