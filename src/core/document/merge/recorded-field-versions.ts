/**
 * Makes the field versions that a node or a device stores beside a revision: for its own edit, for a revision that a
 * client brings, and for one whose content a compaction removes.
 */

import type { RevisionId } from '../graph/revision.ts';
import { findRevisionGraphNode, revisionGraphNodeOf } from '../graph/revision-graph.ts';
import { type ClaimedUpgrade, parentAfterClaimedUpgrade } from './claimed-upgrade.ts';
import { fieldVersionsOfCreation } from './creation-links.ts';
import { countsOf, encodeTombstoneVersions } from './deleted-counts.ts';
import { withDeletionFacts } from './deletions.ts';
import type { FieldWriteIdAllocator, FieldWriteIdOptions } from './edit-field-versions.ts';
import { findWritesUniqueToConflictSide } from './field-merge.ts';
import { documentRuleScope } from './field-rules.ts';
import {
  createAncestorWritePredicate,
  decodeFieldVersions,
  encodeFieldVersions,
  type FieldVersions,
  type FieldVersionVector,
  writeIdOfRevision,
} from './field-versions.ts';
import { storedOutlineOf, withComparableValues } from './outlines.ts';
import { ruledForeignRevision, ruledLocalEdit, ruledOutdatedEdit, withStoredTallies } from './ruled-revisions.ts';
import { isCounterTally } from './tallies.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
  deriveFromParents,
  readStoredFieldVersions,
  withInitialFieldVersions,
} from './traced-field-versions.ts';

const comparedSidesMax = 16;
/** A compacted revision keeps a counter's tally with up to so many runs, for an edit that PouchDB has made from it. */
const compactedRunsMax = 16;

/** The revision is in the history already. A parent without field versions becomes their origin. */
export function fieldVersionsForLocalEdit(
  history: DocumentHistoryReader,
  revision: RevisionId,
  given: FieldWriteIdOptions,
  claim?: ClaimedUpgrade,
): string | undefined {
  const { graph, rules } = history;
  const moved = claim?.moved ?? given.moved;
  const author = { ...given, moved, rules };
  const { deleted, parents: ids } = revisionGraphNodeOf(graph, revision);
  if (ids.length === 0) {
    const content = deleted ? undefined : history.contentOf(revision);
    return content && fieldVersionsOfCreation(revision, content, moved ?? [], author.digest);
  }
  const parents = ids.map((parent) => {
    // A device lacks the ancestors that a node could trace. Under rules, both must give an edit the same origin.
    const isTraced = !rules || readStoredFieldVersions(history, parent);
    const traced = isTraced && deriveFieldVersionsFromAncestors(history, parent, author.runs);
    return traced || withInitialFieldVersions(history, parent);
  });
  const [first, ...others] = parents;
  const own = first && withInitialFieldVersions(history, revision);
  if (!own) return undefined;
  const isClaimed = claim && others.length === 0 && !first.isOutline;
  const base = isClaimed ? parentAfterClaimedUpgrade(first, [revision, own.value], claim, author) : first;
  const edit = deriveFromParents([base, ...others], [revision, own], author);
  // A counter or set that the upgrade has brought is no addition of the edit. It gets no tally, so two such edits conflict.
  const counted = base === first ? parents : [{ ...first, value: base.value }];
  const vector = rules ? ruledLocalEdit(history, [revision, edit], counted, author) : edit.vector;
  if (!deleted) return encodeFieldVersions(vector);
  const tallied = parents.flatMap((parent, at) =>
    rules && parent ? withStoredTallies(history, ids[at]!, parent) : [],
  );
  const tombstone = withDeletionFacts(history, revision, { ...vector, dropped: droppedBy(history, revision) });
  return encodeTombstoneVersions({ ...tombstone, counts: countsOf(tallied, rules) });
}

/** @param given the field versions that the client has brought, if any. Under rules, those that were made without them are completed */
export function fieldVersionsForForeignRevision(
  history: DocumentHistoryReader,
  revision: RevisionId,
  runs: FieldWriteIdAllocator,
  given?: string,
): string | undefined {
  const { graph, rules } = history;
  const { deleted } = revisionGraphNodeOf(graph, revision);
  const brought = given === undefined ? undefined : decodeFieldVersions(given);
  if (deleted && brought?.times && !brought.counts) return withCountsOfAncestor(history, revision, brought);
  const isKnown = (ancestor: RevisionId) => withInitialFieldVersions(history, ancestor) !== undefined;
  const completed = rules && brought && ruledOutdatedEdit(history, revision, brought, isKnown);
  if (given !== undefined && (!rules || brought?.times)) return (completed && encodeFieldVersions(completed)) ?? given;
  const own = brought
    ? { ...withInitialFieldVersions(history, revision)!, vector: brought }
    : deriveFieldVersionsFromAncestors(history, revision, runs);
  if (own === undefined) return undefined;
  const vector = rules ? ruledForeignRevision(history, [revision, own], { isTraced: !brought, isKnown }) : own.vector;
  if (vector === undefined || !deleted) return vector && encodeFieldVersions(vector);
  if (brought) return withCountsOfAncestor(history, revision, vector);
  const tombstone = withDeletionFacts(history, revision, { ...vector, dropped: droppedBy(history, revision) });
  return withCountsOfAncestor(history, revision, tombstone);
}

/** A tombstone that has come without counts gets those of its nearest ancestor that is here. */
function withCountsOfAncestor(history: DocumentHistoryReader, tombstone: RevisionId, vector: FieldVersions) {
  const { graph, rules } = history;
  const parentOf = (revision: RevisionId) => findRevisionGraphNode(graph, revision)?.parents[0];
  for (let each = documentRuleScope(rules).hasTallies && parentOf(tombstone); each; each = parentOf(each)) {
    const ancestor = withInitialFieldVersions(history, each);
    if (ancestor === undefined) continue;
    const own = { ...ancestor, vector: readStoredFieldVersions(history, each) ?? ancestor.vector };
    return encodeTombstoneVersions({ ...vector, counts: countsOf([withStoredTallies(history, each, own)], rules) });
  }
  return encodeFieldVersions(vector);
}

/** The writes that a deletion resolves, if it ends one side of a conflict. */
function droppedBy(history: DocumentHistoryReader, revision: RevisionId): FieldVersionVector | undefined {
  const { digest, graph } = history;
  const [parent] = revisionGraphNodeOf(graph, revision).parents;
  if (parent === undefined || graph.leaves[0]!.deleted) return undefined;
  const others = graph.leaves
    .slice(0, comparedSidesMax)
    .filter(
      (leaf) =>
        !leaf.deleted && !createAncestorWritePredicate(graph, leaf.revision, digest)(writeIdOfRevision(parent, digest)),
    )
    .map((leaf) => withInitialFieldVersions(history, leaf.revision));
  if (others.length === 0 || !others.every((other) => other !== undefined)) return undefined;
  const side = deriveFieldVersionsFromAncestors(history, parent);
  if (side === undefined) return undefined;
  const [own, ...rivals] = withComparableValues([side, ...others], digest);
  return findWritesUniqueToConflictSide(
    own!,
    rivals.map(({ value }) => value),
  );
}

/** What stays of a revision whose content goes. Its past is left out: the replica has a later revision, which knows it. */
export function fieldVersionsAfterCompaction(history: DocumentHistoryReader, revision: RevisionId): string | undefined {
  const own = withInitialFieldVersions(history, revision);
  if (own === undefined) return undefined;
  const stored = { ...own, vector: readStoredFieldVersions(history, revision) ?? own.vector };
  const fieldVersions = (history.rules ? withStoredTallies(history, revision, stored) : stored).vector;
  const outlined = storedOutlineOf(own.value, history.digest);
  return encodeFieldVersions({ ...withoutPast(fieldVersions), counts: undefined, ...outlined });
}

function withoutPast<Of extends FieldVersionVector>(vector: Of): Of {
  const fields = Object.entries(vector.members ?? {}).map(([name, each]) => [name, withoutPast(each)]);
  const { tally } = vector;
  const isKept = isCounterTally(tally) && Object.keys(tally.runs).length <= compactedRunsMax;
  return {
    ...vector,
    past: [],
    tally: isKept ? tally : undefined,
    members: vector.members && Object.fromEntries(fields),
  };
}
