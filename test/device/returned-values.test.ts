/** The law of `merge` also holds for a device that hears of the rule after its edits: each field keeps each person's last write. */

import fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { openNode } from '../../src/node.ts';
import { sizeOfRun } from '../cases.ts';
import { LoneNode } from './lone-node.ts';

type Values = Partial<Record<(typeof names)[number], number | undefined>>;

const names = ['plain', 'inner', 'added'] as const;
const first: Values = { plain: 0, inner: 0 };
const bodyOf = ({ inner, ...outer }: Values) => ({ ...outer, box: { inner } });

const story = fc.record({
  earlierEdits: fc.constantFrom(0, 1, 10),
  offline: fc.array(fc.tuple(fc.constantFrom(...names), fc.constantFrom(0, 0, 1, undefined)), { maxLength: 8 }),
  atNode: fc.subarray([...names]),
  isCreatedAgain: fc.constantFrom(false, false, false, true),
});
const fields = { votes: 'counter', labels: 'set' } as const;

async function openNotes(settings: object = {}) {
  const world = new LoneNode();
  world.node = await openNode({ memory: true, listen: '127.0.0.1:0', logLevel: 'error' });
  onTestFinished(() => world.node.close());
  await world.client.createDatabase('notes', { strategy: 'multi-leader', ...settings });
  const switchToMerge = (more: object = {}) =>
    world.client.switchDatabase('notes', { strategy: 'multi-leader', resolver: 'merge', ...more });
  const sidesOf = async (id: string) => {
    await world.node.databases.get('notes').conflictsSettled();
    const answer = await world.fetch(`/notes/${id}?open_revs=all`, { headers: { accept: 'application/json' } });
    const leaves = (await answer.json()) as { ok: ReturnType<typeof bodyOf> & { _deleted?: true } }[];
    return leaves.flatMap(({ ok }) => (ok._deleted ? [] : { ...ok, ...ok.box }));
  };
  return { world, sidesOf, switchToMerge, server: world.client.database<Record<string, unknown>>('notes') };
}

it.each([
  { from: {}, to: {}, validates: false },
  { from: {}, to: {}, validates: true },
  { from: {}, to: { fields }, validates: true },
  { from: { resolver: 'merge' as const }, to: { fields }, validates: false },
])('keeps each last write of a device that was offline during a switch: %j', async ({ from, to, validates }) => {
  const { server, sidesOf, switchToMerge, world } = await openNotes(from);
  if (validates) await world.post('/notes', { _id: '_design/rules', validate_doc_update: 'function () {}' });
  const stories = fc
    .sample(story, sizeOfRun(40, 1_000))
    .map((each, at) => ({ ...each, _id: `${at}`, written: {} as Values }));
  for (const { _id, earlierEdits } of stories) {
    await server.put({ _id, ...bodyOf(first) });
    for (let n = 0; n < earlierEdits; n++) await server.update(_id, (now) => ({ ...now }));
  }
  const { notes, offline } = world.phone('notes');
  await notes.synced();

  await offline(async () => {
    for (const { _id, isCreatedAgain, offline: edits, written } of stories) {
      if (isCreatedAgain) {
        await notes.remove((await notes.get(_id))!);
        await notes.put({ _id, ...bodyOf(Object.assign(written, first)) });
      }
      for (const [name, value] of edits) {
        if ({ ...first, ...written }[name] !== value) written[name] = value;
        await notes.update(_id, () => bodyOf({ ...first, ...written }) as object);
      }
    }
    await switchToMerge(to);
    for (const { _id, atNode } of stories)
      await server.update(_id, () => bodyOf({ ...first, ...Object.fromEntries(atNode.map((name) => [name, 9])) }));
  });
  await notes.sent();
  await notes.synced();

  for (const each of stories) {
    const sides = await sidesOf(each._id);
    for (const name of names) {
      const writes = [
        ...(name in each.written ? [each.written[name]] : []),
        ...(each.atNode.includes(name) ? [9] : []),
      ];
      const shown = new Set(sides.map((side) => side[name]));
      expect
        .soft(shown, `${name} of ${JSON.stringify(each)}`)
        .toEqual(new Set(writes.length > 0 ? writes : [first[name]]));
    }
  }
});

it('keeps the fields of an object that was replaced as a whole, and has come back', async () => {
  const { server, sidesOf, switchToMerge, world } = await openNotes();
  await server.put({ _id: 'job', ...bodyOf(first) });
  const { notes, offline } = world.phone('notes');
  await notes.synced();
  await offline(async () => {
    for (const change of [{ box: 5 }, { box: { inner: 0, more: 1 } }, { n: 1 }, { n: 2 }, { n: 3 }])
      await notes.update('job', (now) => ({ ...now, ...change }));
    await switchToMerge();
    await server.update('job', () => bodyOf({ ...first, inner: 9 }));
  });
  await notes.sent();
  expect((await sidesOf('job')).map(({ inner }) => inner).sort()).toEqual([0, 9]);
});

it.each([{}, { fields: { ...fields, '*': 'latest' } }])('repeats no write whose answer was lost: %j', async (to) => {
  const { server, sidesOf, switchToMerge, world } = await openNotes();
  await server.put({ _id: 'job', n: 0, votes: 0, labels: ['x'] });
  const { line, notes, offline } = world.phone('notes');
  await notes.synced();
  await offline(async () => {
    for (const n of [1, 0]) await notes.update('job', (now) => ({ ...now, n, votes: 1 }));
    const broken = line.fetch;
    await new Promise((resolve) => {
      line.fetch = async (url, init) => {
        if (!url.includes('_bulk_docs')) return world.fetch(url, init);
        line.fetch = broken;
        await switchToMerge(to);
        resolve(await world.fetch(url, init));
        return broken(url, init);
      };
    });
    expect(await sidesOf('job')).toMatchObject([{ _rev: expect.stringMatching(/^3-/) }]);
    await server.update('job', (now) => ({ ...now, n: 9, votes: 2 }));
    await notes.update('job', (now) => ({ ...now, added: 1 }));
  });
  await notes.sent();
  expect(await sidesOf('job')).toMatchObject([{ n: 9, votes: 2, added: 1 }]);
});
