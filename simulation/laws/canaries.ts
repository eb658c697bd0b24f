/** Planted bugs of the rules; see ../canaries.ts. Each replaces one function of production. */

import { findCommonAncestorRevision } from '../../src/core/document/graph/ancestors.ts';
import { parseHlcStampAuthor } from '../../src/core/document/hlc-stamp.ts';
import {
  type ConflictResolution,
  createMergeRevision,
  type ResolvableLeaf,
} from '../../src/core/document/merge/conflict-resolution.ts';
import { type LeafMergeInput, mergeConflictingLeaves } from '../../src/core/document/merge/merge-leaves.ts';
import { editAgeMsOf } from '../../src/sdk/device/core/edit-age.ts';
import { decodeUtf8, encodeUtf8 } from '../../src/sdk/device/core/edits.ts';
import { readMembers, writeMembers } from './bodies.ts';

export const productionRules = {
  editAgeMsOf,
  mergeConflictingLeaves,
  deletesDocument: ({ stamp }: ResolvableLeaf) =>
    stamp !== undefined && parseHlcStampAuthor(stamp).deletes === 'document',
};

export type ResolverFunctions = typeof productionRules;

export type LawfulRule = 'merge' | 'last-write-wins';

interface PlantedRuleBug {
  readonly explanation: string;
  /** Runs with this bug have this rule, and the checker of the same name must find it. */
  readonly rule: LawfulRule;
  /** The first seed to try, so that tests do not have to search for a rare moment. Default 1. */
  readonly seedFirst?: number;
  readonly canary: Partial<ResolverFunctions>;
}

export const lawBugs: Readonly<Record<string, PlantedRuleBug>> = {
  'single-ancestor': {
    explanation: 'a merge compares its sides with one common ancestor, although merges that crossed have several',
    rule: 'merge',
    canary: { mergeConflictingLeaves: mergeFromOneAncestor },
    seedFirst: 11,
  },
  'time-of-arrival': {
    explanation: "a device's edit counts as made when it arrives",
    rule: 'last-write-wins',
    canary: { editAgeMsOf: (revision, nowMs) => editAgeMsOf(revision, nowMs) && 0 },
  },
  'ended-side-wins': {
    explanation: "a device's deletion of one side of a conflict counts as that of the document",
    rule: 'last-write-wins',
    canary: { editAgeMsOf: (revision, nowMs) => editAgeMsOf({ ...revision, endsAll: true }, nowMs) },
    seedFirst: 53,
  },
  'deletion-unnoticed': {
    explanation: 'a leader settles only between sides that are not deleted',
    rule: 'last-write-wins',
    canary: { deletesDocument: () => false },
    seedFirst: 4,
  },
};

/** The three-way merge of release 0.3.0. */
function mergeFromOneAncestor({ history, leaves, joinsAllSides }: LeafMergeInput): ConflictResolution {
  const live = leaves.filter(({ deleted }) => !deleted);
  if (live.length < 2) return { kind: 'settled' };
  const revisions = live.map(({ revision }) => revision);
  const bodies = live.map(({ body }) => decodeUtf8(body));
  const isSame = new Set(bodies).size === 1;
  if (isSame && !joinsAllSides) return { kind: 'ended', revisions: revisions.slice(1) };
  const ancestor = findCommonAncestorRevision(history.graph, revisions);
  const base = isSame
    ? live[0]
    : ancestor === 'none' || ancestor === 'stemmed'
      ? undefined
      : history.contentOf(ancestor);
  if (base === undefined) return { kind: 'kept' };
  const [before, sides] = [readMembers(decodeUtf8(base.body)), bodies.map(readMembers)];
  const members = { ...before };
  for (const name of Object.keys(Object.assign({}, before, ...sides))) {
    const changed = new Set(sides.map((side) => side[name]).filter((value) => value !== before[name]));
    if (changed.size > 1) return { kind: 'kept' };
    for (const value of changed) members[name] = value;
  }
  const content = { deleted: false, attachments: [], body: encodeUtf8(writeMembers(members)) };
  return createMergeRevision(live, content, undefined, history.digest);
}
