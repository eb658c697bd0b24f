import { expect, it } from 'vitest';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { pastWritesMax, writeIdOfRevision } from '../../../core/document/merge/field-versions.ts';
import { portableDigest128 } from '../../client/ids/sha256.ts';
import { shareOfSaveIn } from './earlier-saves.ts';

const context = { digest: portableDigest128, rule: 'merge', ms: 0, user: 'ann', writer: 'ann' } as const;
const [rev, leaf] = ['5-a', '2000-b'] as [RevisionId, RevisionId];
const write = writeIdOfRevision(rev, portableDigest128);
const marksOf = (title: object, tally: object) =>
  JSON.stringify({
    heads: [],
    past: [],
    members: { title: { heads: [], past: [], ...title }, votes: { heads: [], past: [], tally } },
  });
const save = { rev, body: '{}', marks: marksOf({ heads: [write] }, { runs: { [write]: 1 } }) };
const crowd = Array.from({ length: pastWritesMax }, (_, at) => `${1_900 + at}-0123456789`);

it.each<[string, string, string, [RevisionId][]]>([
  ['all', 'has replaced its title', marksOf({ past: [write] }, { runs: { [write]: 1 } }), []],
  ['part', 'has a later count of its run', marksOf({}, { runs: { [`9-0123456789~${write.slice(-10)}`]: 2 } }), []],
  ['none', 'names none of its writes', marksOf({}, { runs: {} }), []],
  ['all', 'has folded old counts', marksOf({}, { runs: {}, folded: [400, 1] }), []],
  ['all', 'has dropped old writes', marksOf({ past: crowd }, { runs: {} }), []],
  ['none', 'has folded old counts after its refusal', marksOf({}, { runs: {}, folded: [400, 1] }), [[rev]]],
])('finds %s of a save that the history has forgotten, if the document %s', (share, _, marks, dropped) => {
  const entry = { id: 'a', history: leaf, sides: 1, versions: [{ rev: leaf, body: '{}', marks }], dropped };
  expect(shareOfSaveIn(entry, save, context)).toBe(share);
});
