import { expect, it } from 'vitest';
import { portableDigest128 as digest } from '../../client/sha256.ts';
import { type DeviceDocumentEntry, deviceEntryLiveLeaves } from './document-entry.ts';
import { applyDraftSaveToDeviceEntry } from './draft-saves.ts';
import { createTextMerger } from './text-merger.ts';

it.each([
  ['tea ham\n', 'tea ham\n', 'tea ham\n\n'],
  ['tea\n ham', 'tea\n ham', 'tea\n\n ham'],
  ['hot tea ham\n', 'tea ham\n', 'hot tea ham\n\n'],
  ['tea ham\neggs', 'tea ham\neggs', 'tea ham\neggs'],
  ['tea ham roll', 'tea ham\neggs', 'tea ham roll\neggs'],
])('a plain draft with %j that meets %j during its save has %j', (typed, arrived, both) => {
  const [merger, rule] = createTextMerger('ann');
  const context = { digest, merger, rule, ms: 0, user: 'ann', writer: 'ann' };
  const empty: DeviceDocumentEntry = { id: 'a', history: '', sides: 0, versions: [] };
  const first = applyDraftSaveToDeviceEntry(
    empty,
    { id: 'a', rev: undefined, seen: '{}', wanted: '{"text":"tea ham"}' },
    context,
  );
  const seen = deviceEntryLiveLeaves(first.entry)[0]!.body;
  const write = (entry: DeviceDocumentEntry, text: string) =>
    applyDraftSaveToDeviceEntry(
      entry,
      { id: 'a', rev: first.rev, seen, wanted: JSON.stringify({ ...JSON.parse(seen), text }) },
      context,
    ).entry;
  const sides = deviceEntryLiveLeaves(write(write(first.entry, arrived), typed));
  expect(sides.map(({ body }) => JSON.parse(body).text)).toEqual([both]);
});
