/** The law of `merge` also holds for a device that hears of the rule after its edits: each field keeps each person's last write. */

import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { DeviceReplica } from '../../src/sdk/device/storage/device-replica.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { LoneNode } from './lone-node.ts';

type Values = Partial<Record<(typeof names)[number], number | undefined>>;

const names = ['plain', 'inner', 'added'] as const;
const first: Values = { plain: 0, inner: 0 };
const bodyOf = ({ inner, ...outer }: Values) => ({ ...outer, box: { inner } });

const story = fc.record({
  earlierEdits: fc.constantFrom(0, 1, 10),
  offline: fc.array(fc.tuple(fc.constantFrom(...names), fc.constantFrom(0, 0, 1, undefined)), { maxLength: 8 }),
  atNode: fc.subarray([...names]),
  laterFields: fc.constantFrom(0, 0, 100),
  isCreatedAgain: fc.constantFrom(false, false, false, true),
});
const fields = { votes: 'counter', labels: 'set' } as const;

async function openNotes(settings: object = {}) {
  const world = await LoneNode.withNotes({ strategy: 'multi-leader', ...settings });
  const switchToMerge = (more: object = {}) =>
    world.client.switchDatabase('notes', { strategy: 'multi-leader', resolver: 'merge', ...more });
  const sidesOf = async (id: string) =>
    (await world.sidesOf<ReturnType<typeof bodyOf>>(id)).map((side) => ({ ...side, ...side.box }));
  return { world, sidesOf, switchToMerge, server: world.client.database<Record<string, unknown>>('notes') };
}

it.each([
  { from: {}, to: {}, validates: false },
  { from: {}, to: {}, validates: true },
  { from: {}, to: { fields }, validates: true },
  { from: {}, to: { resolver: 'text' }, validates: false },
  { from: { resolver: 'text' as const }, to: { resolver: 'text', fields }, validates: true },
  { from: { resolver: 'merge' as const }, to: { fields }, validates: false },
])('keeps each last write of a device that was offline during a switch: %j', async ({ from, to, validates }) => {
  // Under `text`, the law must hold although Yjs fails to load.
  const loading = vi.spyOn(DeviceReplica.prototype, 'loadRule').mockResolvedValue();
  onTestFinished(() => loading.mockRestore());
  const { server, sidesOf, switchToMerge, world } = await openNotes(from);
  if (validates) await world.post('/notes', { _id: '_design/rules', validate_doc_update: 'function () {}' });
  const stories = (await fc.sample(story, { numRuns: sizeOfRun(40, 1_000) })).map((each, at) => ({
    ...each,
    _id: `${at}`,
    written: {} as Values,
  }));
  for (const { _id, earlierEdits } of stories) {
    await server.put({ _id, ...bodyOf(first) });
    for (let n = 0; n < earlierEdits; n++) await server.update(_id, (now) => ({ ...now }));
  }
  const { notes, offline } = world.phone('notes');
  await notes.synced();

  await offline(async () => {
    for (const { _id, isCreatedAgain, laterFields, offline: edits, written } of stories) {
      if (isCreatedAgain) {
        await notes.remove((await notes.get(_id))!);
        await notes.put({ _id, ...bodyOf(Object.assign(written, first)) });
      }
      for (const [name, value] of edits) {
        if ({ ...first, ...written }[name] !== value) written[name] = value;
        await notes.update(_id, () => bodyOf({ ...first, ...written }) as object);
      }
      if (laterFields > 0) await notes.update(_id, (now) => ({ ...now, ...Array(laterFields).fill(0) }));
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

it.each([{}, { fields }])('keeps an attachment that was replaced, and has come back: %j', async (to) => {
  const { server, switchToMerge, world } = await openNotes();
  await server.put({ _id: 'job' });
  await server.attach((await server.get('job'))!, 'plan', new Blob(['a']));
  const { notes, offline } = world.phone('notes');
  await notes.synced();
  await offline(async () => {
    for (const content of ['bb', 'a']) await notes.attach((await notes.get('job'))!, 'plan', new Blob([content]));
    await switchToMerge(to);
    await server.attach((await server.get('job'))!, 'plan', new Blob(['ccc']));
  });
  await notes.sent();
  const sides = await world.sidesOf<{ _attachments: { plan: { length: number } } }>('job');
  expect(sides.map(({ _attachments }) => _attachments.plan.length).sort()).toEqual([1, 3]);
});

it.each([{}, { fields }])('keeps a returned value through a refusal and a retry: %j', async (settings) => {
  const { server, world } = await openNotes({ resolver: 'merge', ...settings });
  await server.put({ _id: 'job', n: 0 });
  await server.put({ _id: '_design/rules', validate_doc_update: "function () { throw { forbidden: 'Closed.' }; }" });
  const { notes, offline } = world.phone('notes');
  await notes.synced();
  await offline(async () => {
    for (const n of [1, 0]) await notes.update('job', () => ({ n }));
  });
  await notes.sent();
  await server.remove((await server.get('_design/rules'))!);
  await server.update('job', () => ({ n: 9 }));
  await notes.retry(notes.sync.refused[0]!);
  await notes.sent();
  expect((await world.sidesOf<{ n: number }>('job')).map(({ n }) => n).sort()).toEqual([0, 9]);
});

it('known defect: keeps a returned value of a client that sends only its last revision, as PouchDB does', async () => {
  const { server, sidesOf, world } = await openNotes({ resolver: 'merge' });
  const { rev } = await server.put({ _id: 'job', plain: 0 });
  await server.update('job', () => ({ plain: 9 }));
  const _revisions = { start: 3, ids: ['c'.repeat(32), 'b'.repeat(32), rev.slice(2)] };
  await world.post('/notes/_bulk_docs', { new_edits: false, docs: [{ _id: 'job', _revisions, plain: 0 }] });
  const values = (await sidesOf('job')).map(({ plain }) => plain);
  knownDefect(() => expect(values).toContain(0));
});
