import { expect, it } from 'vitest';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { FieldWriteIdAllocator } from '../../../core/document/merge/edit-field-versions.ts';
import { textMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';
import { portableDigest128 as digest } from '../../client/ids/sha256.ts';
import { type DeviceDocumentEntry, deviceEntryLiveLeaves } from './document-entry.ts';
import { applyDraftSaveToDeviceEntry } from './draft-saves.ts';

it.each([
  ['tea ham\n', 'tea ham\n', 'tea ham\n\n'],
  ['tea\n ham', 'tea\n ham', 'tea\n\n ham'],
  ['hot tea ham\n', 'tea ham\n', 'hot tea ham\n\n'],
  ['tea ham\neggs', 'tea ham\neggs', 'tea ham\neggs'],
  ['tea ham roll', 'tea ham\neggs', 'tea ham roll\neggs'],
])('a plain draft with %j that meets %j during its save has %j', (typed, arrived, both) => {
  const [runs, rule] = [new FieldWriteIdAllocator('ann'), textMergeFunctions];
  const context = { digest, runs, rule, ms: 0, user: 'ann', writer: 'ann' };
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

it.each([
  { rule: 'counter', values: [0, 1, 0], revisions: 0 },
  { rule: 'conflict', values: [0, 1, 2], revisions: 1 },
  { rule: 'conflict', values: [0, 1, 0], revisions: 2 },
  { rule: 'set', values: [['a'], [], ['a', 'b']], revisions: 2 },
] as const)('a draft leaves $revisions unsent revisions for $values under $rule', ({ revisions, rule, values }) => {
  const context = { digest, rule: 'merge', rules: { n: rule }, ms: 0, user: 'ann', writer: 'ann' } as const;
  const [first, second, last] = values.map((n) => JSON.stringify({ n })) as [string, string, string];
  const rev = '1-a' as RevisionId;
  const attachments = [{ name: 'photo', blob: 'x', contentType: 'image/png', length: 1, digest: 'md5-x', revpos: 1 }];
  const before: DeviceDocumentEntry = {
    id: 'a',
    history: rev,
    sides: 1,
    versions: [{ rev, body: first, attachments }],
  };
  const saving = { id: 'a', rev, seen: first, wanted: second, step: ['draft', 1] as const };
  const typed = applyDraftSaveToDeviceEntry(before, saving, context);
  const next = { id: 'a', rev: typed.rev, seen: second, wanted: last, step: ['draft', 2] as const };
  const { entry } = applyDraftSaveToDeviceEntry(JSON.parse(JSON.stringify(typed.entry)), next, context);
  expect([entry.unsent?.length ?? 0, entry.versions[0]]).toMatchObject([revisions, { body: last, attachments }]);
});
