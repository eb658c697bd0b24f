/**
 * Gives a revision what the rules of a database's `fields` need beside its version vectors: tallies (tallied-fields.ts)
 * and the times of its writes (write-times.ts). recorded-field-versions.ts and merge-leaves.ts call it.
 *
 * The author of an edit records them. For a revision from PouchDB, an earlier release or the time before the rules, they follow from
 * its difference to an ancestor, provided that only plain edits lie in between.
 */

import { findCommonAncestorRevision, revisionWithAncestors } from '../graph/ancestors.ts';
import { generationOf, type RevisionId } from '../graph/revision.ts';
import {
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
  revisionGraphNodeOf,
} from '../graph/revision-graph.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import type { FieldWriteIdOptions } from './edit-field-versions.ts';
import { differsOnlyInFieldRuleFlag, wasMadeUnderFieldRules } from './field-rule-flags.ts';
import { documentRuleScope } from './field-rules.ts';
import { digestOfString, type FieldVersions, writeIdOfRevision } from './field-versions.ts';
import { withMovedWriteTimes } from './renamed-fields.ts';
import {
  formatTallies,
  withAllTalliesWritten,
  withCountersOfOutline,
  withMissingTallies,
  withStartingTallies,
  withTalliesAfterEdit,
} from './tallied-fields.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
  type RevisionWithFieldVersions,
  readStoredFieldVersions,
  withInitialFieldVersions,
} from './traced-field-versions.ts';
import { timesAfterEdit, withWriteTimes } from './write-times.ts';

type Versioned = readonly [revision: RevisionId, own: RevisionWithFieldVersions];

/** A revision with its stored tallies and times, and with new tallies where it has none. */
export function withStoredTallies(
  history: DocumentHistoryReader,
  revision: RevisionId,
  given: RevisionWithFieldVersions,
): RevisionWithFieldVersions {
  const { digest, rules, timeOf } = history;
  const [stored, writeId] = [readStoredFieldVersions(history, revision), writeIdOfRevision(revision, digest)];
  const own = given.isOutline ? { ...given, value: withCountersOfOutline(given.value, given.vector) } : given;
  const vector = withStartingTallies(own, stored, [revision, writeId, history], documentRuleScope(rules));
  if (vector.times || generationOf(revision) > 1) return { ...own, vector };
  return { ...own, vector: withWriteTimes(vector, timesAfterEdit([], writeId, timeOf?.(revision))) };
}

/**
 * For an edit that this replica makes.
 * @param parents in the order of the graph; undefined where the content is not here
 */
export function ruledLocalEdit(
  history: DocumentHistoryReader,
  [revision, own]: Versioned,
  parents: readonly (RevisionWithFieldVersions | undefined)[],
  { follows, isOfDevice, isRepeatable, isUpgrade, runs }: FieldWriteIdOptions,
): FieldVersions {
  const { digest, graph, rules, timeOf } = history;
  const ids = revisionGraphNodeOf(graph, revision).parents;
  const known = parents.flatMap((parent, at) => (parent ? [withStoredTallies(history, ids[at]!, parent)] : []));
  const areUsable = known.length === ids.length && ids.every((id) => !findRevisionGraphNode(graph, id)?.deleted);
  const writeId = writeIdOfRevision(revision, digest);
  const followed = follows && writeIdOfRevision(follows, digest);
  const continues = isRepeatable || !runs ? (last: string) => last === followed : runs.continuationFor(writeId);
  const vector = withTalliesAfterEdit(own, areUsable ? known : [], documentRuleScope(rules), {
    writeId,
    continues,
    isUpgrade,
  });
  const earlier = known.map((parent) => parent.vector);
  const times = timesAfterEdit(earlier, writeId, isUpgrade ? undefined : timeOf?.(revision));
  const ruledBy = isOfDevice ? hashOfRules(history) : undefined;
  return withWriteTimes({ ...vector, ruledBy }, withMovedWriteTimes(times));
}

function hashOfRules({ digest, rules = {} }: DocumentHistoryReader): string {
  return digestOfString(canonicalStoredJson(rules), digest).slice(0, 6);
}

/**
 * Gives a device's edit the tallies of the fields that have become counters or sets without its knowing. They follow from its difference
 * to an ancestor. Undefined when the field versions stay as they are.
 */
export function ruledOutdatedEdit(
  history: DocumentHistoryReader,
  revision: RevisionId,
  recorded: FieldVersions,
  isKnown: ForeignRevisionOptions['isKnown'],
): FieldVersions | undefined {
  if (recorded.ruledBy === undefined || recorded.ruledBy === hashOfRules(history)) return undefined;
  const own = withInitialFieldVersions(history, revision);
  // A resolved conflict may lie in between. The recorded vectors tell for each field whether it has brought other people's writes.
  const { hasDeletion, parents, writeId } = editsSinceAncestor(history, revision, isKnown);
  if (own === undefined || hasDeletion) return undefined;
  const vector = withMissingTallies({ ...own, vector: recorded }, parents, documentRuleScope(history.rules), {
    writeId,
  });
  return { ...vector, ruledBy: hashOfRules(history) };
}

/** The first parents from a revision back to the nearest known ancestor. `parents` has that ancestor, if its content is here. */
function editsSinceAncestor(
  history: DocumentHistoryReader,
  revision: RevisionId,
  isKnown: ForeignRevisionOptions['isKnown'],
) {
  const { digest, graph } = history;
  const edits: RevisionGraphNode[] = [];
  let start = findRevisionGraphNode(graph, revision);
  while (start && (start.revision === revision || !isKnown(start.revision))) {
    edits.push(start);
    start = start.parents[0] && findRevisionGraphNode(graph, start.parents[0]);
  }
  const id = start?.revision;
  const ancestor = id && (deriveFieldVersionsFromAncestors(history, id) ?? withInitialFieldVersions(history, id));
  const parents = ancestor ? [withStoredTallies(history, id, ancestor)] : [];
  const [writeId, ...skipped] = edits.map((edit) => writeIdOfRevision(edit.revision, digest)) as [string, ...string[]];
  const isFlagged = edits.some((edit) => wasMadeUnderFieldRules(edit.revision));
  const hasDeletion = [start, ...edits].some((each) => each?.deleted);
  const areEdits = !hasDeletion && edits.every((edit) => edit.parents.length < 2);
  return { areEdits, hasDeletion, isFlagged, parents, skipped, writeId };
}

interface ForeignRevisionOptions {
  /** Whether its version vectors come from its ancestors, and not from its author. */
  readonly isTraced: boolean;
  /** Whether the revision can be compared with this ancestor. The nearest such ancestor is taken. */
  readonly isKnown: (ancestor: RevisionId) => boolean;
}

/**
 * For a revision that has come without tallies. Undefined when its author had recorded some, and they were dropped on the way. Its
 * edits may be counted elsewhere already, so the revision waits for a replica that has its tallies, or for a person.
 */
export function ruledForeignRevision(
  history: DocumentHistoryReader,
  [revision, own]: Versioned,
  { isKnown, isTraced }: ForeignRevisionOptions,
): FieldVersions | undefined {
  const { rules, timeOf } = history;
  const { areEdits, isFlagged, parents, skipped, writeId } = editsSinceAncestor(history, revision, isKnown);
  const isPlain = areEdits && !isFlagged;
  const scope = documentRuleScope(rules);
  const counted = withTalliesAfterEdit(own, isPlain ? parents : [], scope, { writeId, skipped });
  const hidesEdits = isTraced && skipped.length > 0;
  const recorded = hidesEdits
    ? withAllTalliesWritten({ ...own, vector: counted }, scope, { writeId, skipped })
    : counted;
  const vector = withStartingTallies({ ...own, vector: recorded }, recorded, [revision, writeId, history], scope);
  if (isFlagged && isTraced && formatTallies(vector) !== '') return undefined;
  // Traced vectors ascribe the writes of skipped edits to the last one, which was made later.
  const ms = !isTraced || (isPlain && skipped.length === 0) ? timeOf?.(revision) : undefined;
  const earlier = parents.map((parent) => parent.vector);
  return withWriteTimes(vector, withMovedWriteTimes(timesAfterEdit(earlier, writeId, ms)));
}

/** The field versions of the sides of a merge, with tallies for all counters and sets. Undefined for a side that must wait. */
export function ruledMergeSides(
  history: DocumentHistoryReader,
  sides: readonly (readonly [...Versioned, isTraced: boolean])[],
): (FieldVersions | undefined)[] {
  const revisions = sides.map(([revision]) => revision);
  const { digest, graph, rules } = history;
  let fork: string | undefined;
  const isKnown = (ancestor: RevisionId) => {
    fork ??= findCommonAncestorRevision(graph, revisions);
    return ancestor === fork;
  };
  const vectors = sides.map(([revision, own, isTraced]) => {
    const stored = readStoredFieldVersions(history, revision);
    const isFirst = generationOf(revision) === 1;
    if (!isFirst && !stored?.times) return ruledForeignRevision(history, [revision, own], { isKnown, isTraced });
    const ruled = withStoredTallies(history, revision, own);
    if (isFirst || !isTraced) return ruled.vector;
    // Vectors that were traced from a new origin know only the difference to it, which hides all edits in between.
    if (isKnown(revisionGraphNodeOf(graph, revision).parents[0]!)) return { ...ruled.vector, times: stored?.times };
    return withAllTalliesWritten(ruled, documentRuleScope(rules), { writeId: writeIdOfRevision(revision, digest) });
  });
  const repeating = sidesThatRepeatRequest(graph, revisions);
  return vectors.map((vector, at) => (vector && repeating.has(at) && formatTallies(vector) ? undefined : vector));
}

/**
 * A repeated request makes two revisions, if only one of the nodes that take it knows the rules. A merge would count both.
 * @returns the indexes of the sides that have only the revision without the flag, while another side has the flagged one
 */
function sidesThatRepeatRequest(graph: RevisionGraph, sides: readonly RevisionId[]): ReadonlySet<number> {
  const repeating = new Set<number>();
  let histories: readonly ReadonlySet<RevisionId>[] | undefined;
  // The graph is sorted, so the two revisions are neighbours.
  for (const [at, { revision: flagged }] of graph.nodes.entries()) {
    if (!wasMadeUnderFieldRules(flagged)) continue;
    const neighbours = [graph.nodes[at - 1]?.revision, graph.nodes[at + 1]?.revision];
    const plain = neighbours.find((each) => each && differsOnlyInFieldRuleFlag(each, flagged));
    if (plain === undefined) continue;
    histories ??= sides.map((side) => revisionWithAncestors(graph, side));
    if (!histories.some((history) => history.has(flagged))) continue;
    for (const [side, history] of histories.entries())
      if (history.has(plain) && !history.has(flagged)) repeating.add(side);
  }
  return repeating;
}
