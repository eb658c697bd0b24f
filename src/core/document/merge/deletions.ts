/**
 * Decides whether a document stays deleted beside its live leaves, for merge-leaves.ts. It does unless a leaf has a person's write
 * that no deletion had seen. Merges and upgrades are nobody's writes:
 *
 *     O ── A ── tombstone
 *      │    └─────┐
 *      └── B ──── M          M goes only if B is deleted too
 *           └─── tombstone
 *
 * Under `fields: { _deleted: 'latest' }`, a deletion also ends the writes that were made before it.
 *
 * A tombstone may also end one side of a conflict in favour of another side, which may have the very same writes. So a tombstone
 * counts only if its author cannot have meant to keep the leaf:
 * 1. It left no side at its replica (`isDeletion`), or a later one did so there (`ends`).
 * 2. The leaf is a merge, and each revision that went into it has a tombstone.
 */

import { generationOf, type RevisionId } from '../graph/revision.ts';
import { findRevisionGraphNode, revisionGraphNodeOf } from '../graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../graph/tree-projection.ts';
import { compareLeavesByWinnerRule } from '../graph/winner.ts';
import type { ResolvableLeaf } from './conflict-resolution.ts';
import { countsOf } from './deleted-counts.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import {
  createAncestorWritePredicate,
  createSeenWritePredicate,
  type FieldVersions,
  type FieldVersionVector,
  type FieldWriteId,
  generationOfWrite,
  isMergedTextWrite,
  isUpgradeWrite,
  listNestedVersionVectors,
  listVersionVectorWriteIds,
  pastWritesMax,
  splitFieldWriteId,
  writeIdOfRevision,
} from './field-versions.ts';
import { withStoredTallies } from './ruled-revisions.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
  type RevisionWithFieldVersions,
  readStoredFieldVersions,
  withInitialFieldVersions,
} from './traced-field-versions.ts';
import { isUnverifiedWrite } from './unverified-writes.ts';
import { joinWriteTimes, latestWriteTime } from './write-times.ts';

interface VersionedDeletion {
  readonly parents: readonly RevisionId[];
  readonly vector: FieldVersions;
}

export interface Tombstone extends VersionedDeletion {
  readonly leaf: ResolvableLeaf;
}

interface PersonalWrite {
  readonly writeId: FieldWriteId;
  /** A later write of a person has taken its place. */
  readonly isReplaced: boolean;
  /** It may stand for many writes (crowded-heads.ts). */
  readonly mayBeCrowd: boolean;
}

const endsMax = 250;

const revisionOfWrite = (writeId: FieldWriteId) => splitFieldWriteId(writeId)[0];
const isCrowded = ({ past }: FieldVersionVector) => past.length >= pastWritesMax;

/** Says in the field versions of a new tombstone what it was meant for. The tombstone is in the history already. */
export function withDeletionFacts(
  history: DocumentHistoryReader,
  revision: RevisionId,
  ofEdit: FieldVersions,
): FieldVersions {
  const { digest, graph, rules, timeOf } = history;
  const vector = { ...ofEdit, heads: [], past: ofEdit.heads };
  if (!leavesNoSide(history, revision, vector)) return { ...vector, isDeletion: false };
  const others = graph.leaves.filter((leaf) => leaf.deleted && leaf.revision !== revision);
  const deleted = others.flatMap((leaf) => (looksLikeDerivedTombstone(leaf.revision) ? [] : leaf.parents));
  // The vectors tell which merged branches the deletion has seen, unless they are too short for all writers.
  const merged = listNestedVersionVectors(vector).some(isCrowded)
    ? [...others.flatMap(({ parents }) => parents), ...graph.nodes.flatMap(({ parents }) => parents.slice(1))]
    : [];
  const deletion = { ...vector, isDeletion: true, ends: endsOf([...deleted, ...merged]) };
  // Only a deletion that is made under the rule gets a time, so setting the rule deletes no document.
  const ms = rules?._deleted === 'latest' ? timeOf?.(revision) : undefined;
  if (ms === undefined) return deletion;
  const writeId = writeIdOfRevision(revision, digest);
  return { ...deletion, heads: [writeId], times: { [writeId]: Math.floor(ms), ...vector.times } };
}

/** A side that adds nothing to the deleted winner does not count, because the rule was about to end it. */
function leavesNoSide(history: DocumentHistoryReader, tombstone: RevisionId, vector: FieldVersions): boolean {
  const { digest, graph } = history;
  const parent = findRevisionGraphNode(graph, revisionGraphNodeOf(graph, tombstone).parents[0]!);
  const deletion = { value: {}, vector, descendsFrom: createAncestorWritePredicate(graph, tombstone, digest) };
  return graph.leaves.every((leaf) => {
    if (leaf.deleted) return true;
    if (parent === undefined || compareLeavesByWinnerRule(parent, leaf) > 0) return false;
    const side = deriveFieldVersionsFromAncestors(history, leaf.revision);
    if (side === undefined || side.vector.origin !== vector.origin || findUnseenFieldWrites([deletion], side))
      return false;
    // Under the rule `text`, sides whose texts stay in conflict list each other's writes of the text.
    const text = withInitialFieldVersions(history, parent.revision)?.value.text;
    return fieldValueComparisonKey(text) === fieldValueComparisonKey(side.value.text);
  });
}

export function readTombstones(leaves: readonly ResolvableLeaf[], history: DocumentHistoryReader): Tombstone[] {
  return leaves.flatMap((leaf) => {
    const vector = leaf.deleted && readStoredFieldVersions(history, leaf.revision);
    return vector ? { leaf, vector, parents: revisionGraphNodeOf(history.graph, leaf.revision).parents } : [];
  });
}

/** Case 1. */
export function deletionsOfDocument(tombstones: readonly Tombstone[]): Tombstone[] {
  const ends = new Set(tombstones.flatMap(({ vector }) => vector.ends ?? []));
  return tombstones.filter(({ parents, vector }) => vector.isDeletion === true || ends.has(parents[0]!));
}

/** The tombstone that all live leaves go into, with the field versions of that merge. Undefined when the document stays. */
export function findPrevailingDeletion(
  live: readonly ResolvableLeaf[],
  tombstones: readonly Tombstone[],
  history: DocumentHistoryReader,
): Tombstone | undefined {
  if (!tombstones.some(({ vector }) => vector.isDeletion !== undefined)) return undefined;
  const sides = live.flatMap((leaf) => sideOf(leaf, history) ?? []);
  if (sides.length < live.length) return undefined;
  const certain = deletionsOfDocument(tombstones);
  const ofMerges = sides.map(({ vector }, at) =>
    deletionsOfMergedSides(live[at]!.revision, vector, tombstones, history),
  );
  // The sides of a conflict have taken each other's writes.
  const all = [...new Set([...certain, ...ofMerges.flat()])];
  const stays = ({ vector }: RevisionWithFieldVersions, at: number) => {
    const deletions = ofMerges[at]!.length > 0 ? all : certain;
    return deletions.length === 0 || personalWritesOf(vector).some(createOutlivesPredicate(deletions, vector, history));
  };
  if (sides.some(stays)) return undefined;
  const first = all.find(({ vector }) => vector.isDeletion) ?? all[0]!;
  const ends = endsOf(all.flatMap((each) => (each === first ? (each.vector.ends ?? []) : each.parents)));
  // A later edit may still bring the document back, and then the votes of the ended leaves count.
  const counts = countsOf(sides, history.rules, first.vector);
  return { ...first, vector: { ...first.vector, isDeletion: true, ends, counts } };
}

/** Field versions tell nothing of a document without fields, which may have been made again. */
function sideOf({ attachments, body, revision }: ResolvableLeaf, history: DocumentHistoryReader) {
  const side =
    body.length > 2 || attachments.length > 0 ? deriveFieldVersionsFromAncestors(history, revision) : undefined;
  return side && history.rules ? withStoredTallies(history, revision, side) : side;
}

function endsOf(revisions: readonly RevisionId[]): FieldVersions['ends'] {
  return revisions.length > 0 ? [...new Set(revisions)].slice(0, endsMax) : undefined;
}

/** Case 2. A tombstone of an earlier release has no `isDeletion: false`, so an upgrade of the node deletes no stored document. */
function deletionsOfMergedSides(
  leaf: RevisionId,
  vector: FieldVersions,
  tombstones: readonly Tombstone[],
  { digest, graph }: DocumentHistoryReader,
): Tombstone[] {
  const known = tombstones.filter((each) => each.vector.isDeletion !== undefined);
  const deleted = new Set(known.flatMap(({ parents }) => parents));
  const edits = new Set(personalWritesOf(vector).map(({ writeId }) => revisionOfWrite(writeId)));
  const reached = new Set([leaf]);
  for (const revision of reached) {
    if (deleted.has(revision)) continue;
    const parents = findRevisionGraphNode(graph, revision)?.parents ?? [];
    if (parents.length === 0 || edits.has(writeIdOfRevision(revision, digest))) return [];
    for (const parent of parents) reached.add(parent);
  }
  return known.filter(({ parents }) => parents.some((parent) => reached.has(parent)));
}

/** The number of a side's writes that keep the document alive beside these deletions. */
export function countOutlivingWrites(
  side: FieldVersions,
  deletions: readonly VersionedDeletion[],
  history: DocumentHistoryReader,
): number {
  return personalWritesOf(side).filter(createOutlivesPredicate(deletions, side, history)).length;
}

/** Replaced writes are listed too, because a merge may have replaced an unseen write by a seen one. */
function personalWritesOf(side: FieldVersions): PersonalWrite[] {
  const vectors = listNestedVersionVectors({
    ...side,
    heads: [...side.heads, side.born ?? [], side.origin ?? []].flat(),
  });
  const all = vectors.flatMap((vector) =>
    listVersionVectorWriteIds(vector).map((writeId) => ({
      writeId,
      isReplaced: !vector.heads.includes(writeId) && vector.heads.some((head) => !isUpgradeWrite(head)),
      mayBeCrowd: isCrowded(vector) && writeId === revisionOfWrite(writeId),
    })),
  );
  return all.filter(({ writeId }) => !isUpgradeWrite(writeId) && !isMergedTextWrite(writeId));
}

function createOutlivesPredicate(
  deletions: readonly VersionedDeletion[],
  side: FieldVersions,
  history: DocumentHistoryReader,
): (write: PersonalWrite) => boolean {
  const hasSeen = createHasSeenPredicate(deletions, history);
  const timed = history.rules?._deleted === 'latest' ? deletions.filter(({ vector }) => vector.isDeletion) : [];
  const deletedMs = timed.flatMap(({ vector }) => latestWriteTime(vector.heads, joinWriteTimes([vector])) ?? []);
  const times = joinWriteTimes([side]);
  // An unverified write has changed no value, and its time may be false.
  const isEarlier = ({ isReplaced, writeId }: PersonalWrite, ms: number) =>
    isReplaced || isUnverifiedWrite(writeId) || (latestWriteTime([writeId], times) ?? ms) < ms;
  return (write) => !deletedMs.some((ms) => isEarlier(write, ms)) && !hasSeen(write);
}

/** Version vectors keep only the latest writes. The ancestors of the deletions tell of the others. */
function createHasSeenPredicate(
  deletions: readonly VersionedDeletion[],
  { digest, graph }: DocumentHistoryReader,
): (write: PersonalWrite) => boolean {
  // The counts of a tombstone have the writes that it has ended by its time. A side that takes these counts gets no times with them.
  const vectors = deletions.flatMap(({ vector }) =>
    [vector, vector.counts ?? []].flat().flatMap(listNestedVersionVectors),
  );
  const isListed = createSeenWritePredicate(
    vectors.flatMap((each) => [...listVersionVectorWriteIds(each), each.born ?? []].flat()),
  );
  const ancestors = new Set(deletions.flatMap(({ parents, vector }) => [...parents, ...(vector.ends ?? [])]));
  for (const { parents, revision } of graph.nodes)
    if (ancestors.has(revision)) for (const parent of parents) ancestors.add(parent);
  const unseenEdits = graph.nodes.filter(
    (node) => !node.deleted && node.parents.length < 2 && !ancestors.has(node.revision),
  );
  return ({ mayBeCrowd, writeId }) => {
    const generation = generationOfWrite(writeId);
    const isWriter = (revision: RevisionId) =>
      revision.startsWith(`${generation}-`) && writeIdOfRevision(revision, digest) === revisionOfWrite(writeId);
    if (isListed(writeId) || [...ancestors].some(isWriter)) return true;
    // A crowd has the generation of its last write.
    return mayBeCrowd && unseenEdits.every(({ revision }) => generationOf(revision) > generation);
  };
}
