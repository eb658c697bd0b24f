/** Edits that equal another edit, or an earlier value, must stay like any other, and equal sides must bother nobody. */

import { expect, it, vi } from 'vitest';
import { deriveRevisionId, type RevisionId } from '../../src/core/document/graph/revision.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { collect } from '../client/scene.ts';
import { LoneNode } from './lone-node.ts';
import { pullsOnly, strategies } from './ruled-world.ts';
import { type Note, patch } from './world.ts';

type Settings = Parameters<LoneNode['client']['createDatabase']>[1];

const fields = { n: 'counter' } as const;

async function openNotes(settings: Settings = {}) {
  const world = await LoneNode.withNotes(settings);
  /** `n` of each live side. An edit that stands in a conflict is kept. */
  const values = async () => (await world.sidesOf<Note>('job')).map(({ n }) => n);
  return { world, values, atNode: world.client.database<Note>('notes') };
}

it.each([{}, { strategy: 'multi-leader', resolver: 'merge' }, { fields }] as const)(
  'keeps an offline edit that somebody else has made too, and has taken back: %j',
  async (settings) => {
    const { world, values, atNode } = await openNotes(settings);
    await atNode.put({ _id: 'job', n: 0 });
    const [ann, ben] = [world.phone('notes'), world.phone('notes')];
    await Promise.all([ann.notes.synced(), ben.notes.synced()]);
    await ben.offline(async () => {
      for (const value of [1, 0]) {
        await ann.notes.update('job', patch({ n: value }));
        await ann.notes.sent();
      }
      await expect.poll(async () => (await atNode.get('job'))?._rev).toMatch(/^3-/);
      await ben.notes.update('job', patch({ n: 1 }));
    });
    await ben.notes.sent();
    expect((await values()).sort()).toEqual('fields' in settings ? [1] : [0, 1]);
    expect(ben.notes.sync.refused).toEqual([]);
  },
);

it.each([
  { settings: {}, syncsFirst: false },
  { settings: {}, syncsFirst: true },
  { settings: { fields }, syncsFirst: false },
])("keeps a new device's document that equals the first revision of a deleted one: %j", async (row) => {
  const { world, atNode } = await openNotes(row.settings);
  const ann = world.phone('notes');
  await ann.notes.put({ _id: 'job', n: 0 });
  await ann.notes.sent();
  await atNode.remove((await atNode.get('job'))!);
  const ben = world.phone('notes');
  const create = () => ben.notes.put({ _id: 'job', n: 0 });
  await (row.syncsFirst ? ben.notes.synced().then(create) : ben.offline(create));
  await ben.notes.sent();
  expect(ben.notes.sync.refused).toEqual([]);
  expect(await atNode.get('job')).toBeDefined();
});

it.each(strategies)('leaves one side of equal edits, also for plain HTTP: %s', async (strategy) => {
  const { world, values, atNode } = await openNotes({ strategy });
  await atNode.put({ _id: 'job', n: 0 });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await Promise.all([ann.notes.synced(), ben.notes.synced()]);
  await ben.offline(async () => {
    for (const { notes } of [ben, ann]) await notes.update('job', patch({ n: 1 }));
    await ann.notes.sent();
    await ann.device.close();
  });
  await expect.poll(async () => (await atNode.get('job'))?._rev).toMatch(/^3-/);
  await expect.poll(values).toEqual([1]);
  expect(await collect(ben.notes.conflicts())).toEqual([]);
});

it.each(strategies)('joins equal sides although a function forbids edits that change nothing: %s', async (strategy) => {
  const { world, values, atNode } = await openNotes({ strategy });
  const validate_doc_update = `function (doc, old) {
    if (old && doc.n !== old.n + 1) throw { forbidden: 'Count up.' };
  }`;
  await world.post('/notes', { _id: '_design/rules', validate_doc_update });
  await atNode.put({ _id: 'job', n: 0 });
  const ann = world.phone('notes');
  await ann.notes.synced();
  await ann.offline(async () => {
    await ann.notes.update('job', patch({ n: 1 }));
    await atNode.update('job', patch({ n: 1 }));
  });
  await expect.poll(() => ann.notes.synced().then(values)).toEqual([1]);
  await ann.notes.update('job', patch({ n: 2 }));
  await ann.notes.sent();
  expect([await values(), ann.notes.sync.refused]).toEqual([[2], []]);
});

it.each([{}, { resolver: 'merge' }] as const)(
  'keeps a resolution that somebody else has made too, and has changed: %j',
  async (settings) => {
    const { world, values } = await openNotes(settings);
    const docs = [1, 2].map((n) => ({ _id: 'job', _rev: `1-${n}`, n }));
    await world.post('/notes/_bulk_docs', { new_edits: false, docs });
    const [ann, ben] = [world.phone('notes'), world.phone('notes')];
    await Promise.all([ann.notes.synced(), ben.notes.synced()]);
    await ben.offline(async () => {
      for (const { notes } of [ben, ann])
        await notes.settle((await collect(notes.conflicts()))[0]!, { merged: { n: 1 } });
      await ann.notes.update('job', patch({ n: 3 }));
      await ann.notes.sent();
    });
    await ben.notes.synced();
    expect([(await values()).sort(), ben.notes.sync.refused]).toEqual([[1, 3], []]);
  },
);

it.each([
  { contested: 'a counter', titles: ['a', 'a'], change: { n: 6 }, sides: [{ n: 6 }] },
  {
    contested: 'a counter and a title',
    titles: ['a', 'b'],
    change: { title: 'c' },
    sides: [{ title: 'a' }, { title: 'c' }],
  },
])('keeps two equal resolutions of $contested', async ({ change, sides, titles }) => {
  const { world, atNode } = await openNotes({ fields });
  await atNode.put({ _id: 'job', n: 0 });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  const untilBothShow = async (sideCount: number) => {
    for (const { notes } of [ann, ben]) {
      const count = async () =>
        (await collect(notes.conflicts()))[0]?.sides.length ?? Number(!!(await notes.get('job')));
      await expect.poll(count).toBe(sideCount);
    }
  };
  const apart = async (ofBoth: (notes: typeof ann.notes, at: number) => Promise<unknown>, ofAnn = {}) => {
    await ben.offline(async () => {
      for (const [at, { notes }] of [ann, ben].entries()) await ofBoth(notes, at);
      await ann.notes.update('job', patch(ofAnn));
      await ann.notes.sent();
    });
    await ben.notes.synced();
  };
  await untilBothShow(1);
  await atNode.remove((await atNode.get('job'))!);
  await untilBothShow(0);
  // The counters of a document that is written anew have nothing in common.
  await apart(async (notes, at) => {
    await notes.put({ _id: 'job', n: 0, title: titles[at]! });
    await notes.update('job', patch({ n: at + 1 }));
  });
  await untilBothShow(2);
  const merged = { n: 5, title: 'a' };
  await apart(async (notes) => notes.settle((await collect(notes.conflicts()))[0]!, { merged }), change);
  const found = await world.sidesOf<Required<Note>>('job');
  expect(found.sort((a, b) => a.title.localeCompare(b.title))).toMatchObject(sides);
});

it('keeps equal edits of a document that two new devices have created, when one of them changes it again', async () => {
  const { world, values } = await openNotes({ resolver: 'merge' });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await ben.offline(() =>
    ann.offline(async () => {
      for (const { notes } of [ann, ben]) {
        await notes.put({ _id: 'job', n: 0 });
        await notes.update('job', patch({ n: 1 }));
      }
    }),
  );
  const cleo = world.phone('notes');
  await ben.offline(async () => {
    await ann.notes.synced();
    await expect.poll(() => cleo.notes.get('job')).toMatchObject({ n: 1 });
  });
  await cleo.offline(async () => {
    await cleo.notes.update('job', patch({ n: 2 }));
    await ben.notes.synced();
    await values();
  });
  await cleo.notes.synced();
  expect((await values()).sort()).toEqual([1, 2]);
});

/** Equal sides at the node, whose authors have gone. */
async function withUnjoinedSides() {
  const { world, values } = await openNotes();
  const docs = ['a', 'b'].map((digest) => ({ _id: 'job', n: 1, _revisions: { start: 2, ids: [digest, 'o'] } }));
  await world.post('/notes/_bulk_docs', { new_edits: false, docs });
  const ann = world.phone('notes');
  await ann.notes.synced();
  return { values, ann, world };
}

it('shows no conflict between equal sides of other people, and an edit follows both', async () => {
  const { values, ann } = await withUnjoinedSides();
  expect(await collect(ann.notes.conflicts())).toEqual([]);
  expect(await ann.notes.get('job', { conflicts: true })).not.toHaveProperty('_conflicts');
  expect(await values()).toEqual([1, 1]);
  await ann.notes.update('job', patch({ n: 2 }));
  await ann.notes.sent();
  expect(await values()).toEqual([2]);
});

const refusingRules = { _id: '_design/rules', validate_doc_update: `function () { throw { forbidden: 'No.' }; }` };

function pushMerge(world: LoneNode, content: object) {
  const parents = ['2-b', '2-a'] as RevisionId[];
  const body = Buffer.from(JSON.stringify(content));
  const rev = deriveRevisionId({ parents, body, deleted: false, attachmentDigests: [] }, sha256Digest128);
  const docs = [{ _id: 'job', ...content, _revisions: { start: 3, ids: [rev.slice(2), 'b', 'o'] } }];
  return world.post('/notes/_bulk_docs', { new_edits: false, docs, device: { merges: { [rev]: { parents } } } });
}

it.each([
  [1, [1]],
  [2, [1, 1]],
])('takes a join of equal sides unasked only with their content: %i', async (n, left) => {
  const { values, world } = await withUnjoinedSides();
  await world.post('/notes', refusingRules);
  await pushMerge(world, { n });
  expect(await values()).toEqual(left);
});

it('takes a join that arrives together with the first function', async () => {
  const { values, world } = await withUnjoinedSides();
  const ruled = world.post('/notes/_bulk_docs', { new_edits: false, docs: [{ ...refusingRules, _rev: '1-a' }] });
  expect(await Promise.all([ruled, pushMerge(world, { n: 1 })])).toEqual([[], []]);
  expect(await values()).toEqual([1]);
});

it('takes a merge whose function is deleted while it judges', async () => {
  const { values, world } = await openNotes();
  const docs = [
    { _id: 'job', _rev: '1-o' },
    { _id: 'job', m: 1, _revisions: { start: 2, ids: ['a', 'o'] } },
    { _id: 'job', n: 2, _revisions: { start: 2, ids: ['b', 'o'] } },
  ];
  await world.post('/notes/_bulk_docs', { new_edits: false, docs });
  await world.validateBy('');
  const { validator } = (world.node.databases.get('notes') as unknown as Database).admission;
  await expect.poll(() => validator.functions).toBeDefined();
  const ask = validator.ask.bind(validator);
  const asked = vi.spyOn(validator, 'ask').mockImplementationOnce(async (...question) => {
    const rules = world.client.database('notes');
    await rules.remove((await rules.get('_design/rules'))!);
    await expect.poll(() => validator.functions).toBeUndefined();
    return ask(...question);
  });
  expect(await pushMerge(world, { m: 1, n: 2 })).toEqual([]);
  expect(asked).toHaveBeenCalled();
  expect(await values()).toEqual([2]);
});

it('deletes only the side that a program names, if that is not the shown one', async () => {
  const { values, ann } = await withUnjoinedSides();
  await ann.notes.remove({ _id: 'job', _rev: '2-a' });
  await ann.notes.sent();
  expect(await values()).toEqual([1]);
});

it('deletes equal and other sides with a row that shows its conflict', async () => {
  const { values, ann, world } = await withUnjoinedSides();
  await world.post('/notes/_bulk_docs', {
    new_edits: false,
    docs: [{ _id: 'job', n: 2, _revisions: { start: 2, ids: ['0', 'o'] } }],
  });
  const firstRow = async () => (await ann.notes.find({ conflicts: true }).page()).documents[0]!;
  await expect.poll(firstRow).toMatchObject({ _conflicts: ['2-0'] });
  await ann.notes.remove(await firstRow());
  await ann.notes.sent();
  expect(await values()).toEqual([]);
});

it.each([{}, { resolver: 'merge' }] as const)(
  'leaves a losing side that has arrived after the removed row was read: %j',
  async (settings) => {
    const { world, values, atNode } = await openNotes(settings);
    await atNode.put({ _id: 'job', n: 0 });
    const [ann, ben] = [world.phone('notes'), world.phone('notes')];
    await Promise.all([ann.notes.synced(), ben.notes.synced()]);
    const firstRow = async () => (await ann.notes.find({ conflicts: true }).page()).documents[0]!;
    let row = await firstRow();
    await ben.offline(async () => {
      await ben.notes.update('job', patch({ n: 9 }));
      for (const n of [1, 2, 3]) await ann.notes.update('job', patch({ n }));
      await ann.notes.sent();
      row = await firstRow();
    });
    await ben.notes.synced();
    await expect.poll(firstRow).toMatchObject({ _rev: row._rev, _conflicts: [expect.any(String)] });
    await ann.notes.remove(row);
    await ann.notes.sent();
    expect(await values()).toEqual([9]);
  },
);

it.each(['Ann', 'plain HTTP'])('does not bring equal sides back that were deleted by %s', async (deleter) => {
  const { world, values, atNode } = await openNotes();
  await atNode.put({ _id: 'job', n: 0 });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await Promise.all([ann.notes.synced(), ben.notes.synced()]);
  // Ben's edit reaches the node, and his join of the sides does not.
  const first = (await atNode.get('job'))!;
  await ben.notes.update('job', patch({ n: 1 }));
  await ben.notes.sent();
  ben.line.fetch = (url, init) => pullsOnly(url, () => world.fetch(url, init));
  const _revisions = { start: 2, ids: ['a', first._rev.slice(2)] };
  await world.post('/notes/_bulk_docs', { new_edits: false, docs: [{ _id: 'job', n: 1, _revisions }] });
  await expect.poll(() => ben.notes.sync.unsent).toBe(1);
  await expect.poll(() => ann.notes.get('job', { rev: '2-a' })).toBeDefined();
  const notes = deleter === 'Ann' ? ann.notes : atNode;
  await notes.remove((await notes.get('job'))!);
  await expect.poll(values).toEqual([]);
  await expect.poll(() => ben.notes.get('job')).toBeUndefined();
  ben.line.fetch = world.fetch;
  await ben.notes.synced();
  expect(await values()).toEqual([]);
});

it('keeps a document that a device created again with its first value, beside an offline edit', async () => {
  const { world, values, atNode } = await openNotes({ strategy: 'multi-leader', resolver: 'merge' });
  await atNode.put({ _id: 'job', n: 0 });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await Promise.all([ann.notes.synced(), ben.notes.synced()]);
  await ben.offline(async () => {
    await ben.notes.update('job', patch({ n: 1 }));
    await atNode.remove((await atNode.get('job'))!);
    await expect.poll(() => ann.notes.get('job')).toBeUndefined();
    await ann.notes.put({ _id: 'job', n: 0 });
    await ann.notes.sent();
  });
  await ben.notes.synced();
  expect((await values()).sort()).toEqual([0, 1]);
});

it.each([
  { settings: {}, turns: [1, 0] },
  { settings: {}, turns: [1, 3, 4, 5, 0] },
  { settings: { fields: { votes: 'counter' } as const }, turns: [1, 0] },
])('keeps the last value of a new device that has created the same document: %j', async ({ settings, turns }) => {
  const { world, values } = await openNotes({ strategy: 'multi-leader', resolver: 'merge', ...settings });
  const [ann, ben] = [world.phone('notes'), world.phone('notes')];
  await ben.offline(async () => {
    for (const { notes } of [ann, ben]) await notes.put({ _id: 'job', n: 0 });
    await ann.notes.sent();
    await ann.notes.update('job', patch({ n: 2 }));
    await ann.notes.sent();
    for (const n of turns) await ben.notes.update('job', patch({ n }));
  });
  await ben.notes.synced();
  expect((await values()).sort()).toEqual([0, 2]);
});
