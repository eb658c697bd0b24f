import { expect, it } from 'vitest';
import { digest128 as digest } from '../../client/sha256.ts';
import { type Entry, sidesIn } from './entry.ts';
import { save } from './saves.ts';
import { textMergerOf } from './text-merger.ts';

it.each([
  ['tea ham\n', 'tea ham\n', 'tea ham\n\n'],
  ['tea\n ham', 'tea\n ham', 'tea\n\n ham'],
  ['hot tea ham\n', 'tea ham\n', 'hot tea ham\n\n'],
  ['tea ham\neggs', 'tea ham\neggs', 'tea ham\neggs'],
  ['tea ham roll', 'tea ham\neggs', 'tea ham roll\neggs'],
])('a plain draft with %j that meets %j during its save has %j', (typed, arrived, both) => {
  const [merger, rule] = textMergerOf('ann');
  const writing = { digest, merger, rule, ms: 0, user: 'ann', writer: 'ann' };
  const empty: Entry = { id: 'a', history: '', sides: 0, versions: [] };
  const first = save(empty, { id: 'a', rev: undefined, seen: '{}', wanted: '{"text":"tea ham"}' }, writing);
  const seen = sidesIn(first.entry)[0]!.body;
  const write = (entry: Entry, text: string) =>
    save(entry, { id: 'a', rev: first.rev, seen, wanted: JSON.stringify({ ...JSON.parse(seen), text }) }, writing)
      .entry;
  const sides = sidesIn(write(write(first.entry, arrived), typed));
  expect(sides.map(({ body }) => JSON.parse(body).text)).toEqual([both]);
});
