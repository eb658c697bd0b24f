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
const fields = { votes: 'counter' } as const;

it.each([
  { from: {}, to: {}, validates: false },
  { from: {}, to: {}, validates: true },
  { from: {}, to: { fields }, validates: true },
  { from: { resolver: 'merge' as const }, to: { fields }, validates: false },
])('keeps each last write of a device that was offline during a switch: %j', async ({ from, to, validates }) => {
  const world = new LoneNode();
  world.node = await openNode({ memory: true, listen: '127.0.0.1:0', logLevel: 'error' });
  onTestFinished(() => world.node.close());
  await world.client.createDatabase('notes', { strategy: 'multi-leader', ...from });
  if (validates) await world.post('/notes', { _id: '_design/rules', validate_doc_update: 'function () {}' });
  const server = world.client.database<object>('notes');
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
    await world.client.switchDatabase('notes', { strategy: 'multi-leader', resolver: 'merge', ...to });
    for (const { _id, atNode } of stories)
      await server.update(_id, () => bodyOf({ ...first, ...Object.fromEntries(atNode.map((name) => [name, 9])) }));
  });
  await notes.sent();
  await notes.synced();
  await world.node.databases.get('notes').conflictsSettled();

  for (const each of stories) {
    const answer = await world.fetch(`/notes/${each._id}?open_revs=all`, { headers: { accept: 'application/json' } });
    const leaves = (await answer.json()) as { ok: ReturnType<typeof bodyOf> & { _deleted?: true } }[];
    const sides = leaves.flatMap(({ ok }) => (ok._deleted ? [] : { ...ok, ...ok.box }));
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
