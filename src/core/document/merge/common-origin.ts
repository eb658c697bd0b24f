/**
 * Gives conflicting leaves field versions of one origin, for merge-leaves.ts. Field versions that begin at a revision in the middle
 * of a history take that *origin* for the writer of all its fields. Compared as they are, they would lose nothing, but each field
 * that the other side has changed would be contested. The revisions where the histories part tell what the origin has really written:
 *
 *     F {a:0, b:0} ── O {a:1, b:0} ── L        L names O for `a` and `b`. Only `a` differs from F, so `b` gets the vector of F
 *
 * Only the origin is replaced. Recorded writes stay, because contents cannot tell of a value that has returned, or that two people wrote.
 */

import { assert } from '../../errors/errors.ts';
import { revisionWithAncestors } from '../graph/ancestors.ts';
import { type DigestFunction, generationOf, type RevisionId } from '../graph/revision.ts';
import type { RevisionGraph, RevisionGraphNode } from '../graph/revision-graph.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import {
  buildObjectVersionVector,
  type FieldVersionVector,
  type FieldWriteId,
  generationOfWrite,
  listVersionVectorWriteIds,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
  writeIdOfRevision,
} from './field-versions.ts';
import { withComparableValues } from './outlines.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
  deriveFromParents,
  pathToAncestorWithFieldVersions,
  type RevisionWithFieldVersions,
  withInitialFieldVersions,
} from './traced-field-versions.ts';

/** The leaves and the revisions where histories part, each with the nearest such ancestors. */
type Sources = ReadonlyMap<RevisionId, readonly RevisionId[]>;

/**
 * Undefined when the content of a revision is missing where the histories part. Merges that crossed have several such revisions:
 *
 *     O ── A1 ── A2 ── M1        M1 merges A2 and B1        A1 and B1 are compared with O,
 *      └── B1 ── B2 ── M2        M2 merges B2 and A1        and both M1 and M2 with A1 and B1
 */
export function deriveComparableFieldVersions(
  history: DocumentHistoryReader,
  leaves: readonly RevisionId[],
): readonly RevisionWithFieldVersions[] | undefined {
  const sources = sourcesOf(history.graph, leaves);
  if (sources === undefined) return undefined;
  // Each content is asked for, also after one was missing, so that a caller can fetch all at once.
  const contents = [...sources].map(([revision, nearest]) => ({
    revision,
    nearest,
    own: withInitialFieldVersions(history, revision),
    recorded: withRecordedWrites(history, revision),
  }));
  const versioned = new Map<RevisionId, RevisionWithFieldVersions>();
  const versionedAs = (revision: RevisionId) => {
    const found = versioned.get(revision);
    assert(found, 'an ancestor gets its field versions before its descendants');
    return found;
  };
  for (const { nearest, own, recorded, revision } of contents.reverse()) {
    if (own === undefined) return undefined;
    const before = recorded ? sourcesBefore(revision, recorded.vector.origin, sources, history) : nearest;
    const [first, ...others] = before.map(versionedAs);
    if (first === undefined) versioned.set(revision, recorded ?? own);
    else if (recorded) versioned.set(revision, rebased(recorded, [first, ...others], history.digest));
    else versioned.set(revision, deriveFromParents([first, ...others], [revision, own], history));
  }
  // Replicas without field versions know different parts of histories that began apart, and would join those in different ways.
  if (!contents.some(({ recorded }) => recorded)) return leaves.map(versionedAs);
  // An origin that has no source before it stays as an ordinary write.
  const { origin } = versioned.values().next().value!.vector;
  return leaves.map(versionedAs).map((leaf) => ({ ...leaf, vector: { ...leaf.vector, origin } }));
}

/** Undefined where only contents tell of a revision. Replicas have different ones between the sources, and must make the same merge. */
function withRecordedWrites(history: DocumentHistoryReader, revision: RevisionId) {
  const start = pathToAncestorWithFieldVersions(history, revision).at(-1);
  return start && history.fieldVersionsOf(start) ? deriveFieldVersionsFromAncestors(history, revision) : undefined;
}

/** The nearest sources from which both a revision and its origin come. A device may name any origin, and a merge that of another side. */
function sourcesBefore(
  revision: RevisionId,
  origin: FieldWriteId | undefined,
  sources: Sources,
  { digest, graph }: DocumentHistoryReader,
): RevisionId[] {
  const isOrigin = ({ revision: each }: RevisionGraphNode) =>
    generationOf(each) === generationOfWrite(origin!) && writeIdOfRevision(each, digest) === origin;
  const node = origin === undefined ? undefined : graph.nodes.find(isOrigin);
  if (node === undefined) return [];
  const [own, ofOrigin] = [revisionWithAncestors(graph, revision), revisionWithAncestors(graph, node.revision)];
  const all = [...ofOrigin].filter((each) => sources.has(each) && own.has(each) && each !== revision);
  const farther = new Set(all.flatMap((each) => sources.get(each)!));
  return all.filter((each) => !farther.has(each));
}

function rebased(
  recorded: RevisionWithFieldVersions,
  ancestors: readonly RevisionWithFieldVersions[],
  digest: DigestFunction,
): RevisionWithFieldVersions {
  const [own, ...before] = withComparableValues([recorded, ...ancestors], digest);
  const { born, members } = rebaseField(own!, before, recorded.vector.origin!);
  return { ...recorded, vector: { ...recorded.vector, born, members } };
}

/** @param before the field in the ancestors of the origin */
function rebaseField(
  field: VersionedField,
  before: readonly VersionedField[],
  origin: FieldWriteId,
): FieldVersionVector {
  const { value, vector } = field;
  const fields = Array.from(versionedFieldNamesOf([field, ...before]), (name) => {
    const inside = (each: VersionedField) => versionedSubfieldOf(each, name);
    return [name, rebaseField(inside(field), before.map(inside), origin)] as const;
  });
  const isWrittenInside = fields.some(([, inner]) => inner.heads.includes(origin));
  const key = fieldValueComparisonKey(value);
  const equal = isWrittenInside ? [] : before.filter((each) => fieldValueComparisonKey(each.value) === key);
  // In a merge of two origins, a field may have nothing of this one.
  const hasSeenOrigin = listVersionVectorWriteIds(vector).includes(origin);
  const own = hasSeenOrigin ? withoutOrigin(vector, origin, equal, before) : vector;
  const sources = [...before, field].map((each) => each.vector);
  return { ...buildObjectVersionVector(own, sources, value, fields), tally: vector.tally };
}

/** @param equal those of `before` that have the field's value. Without any, the origin has really written it */
function withoutOrigin(
  vector: FieldVersionVector,
  origin: FieldWriteId,
  equal: readonly VersionedField[],
  before: readonly VersionedField[],
): FieldVersionVector {
  const inherited = equal.length > 0 ? equal.flatMap((each) => each.vector.heads) : [origin];
  // A field without heads was missing at the origin.
  const written = vector.heads.length > 0 ? vector.heads : [origin];
  const heads = new Set(written.flatMap((head) => (head === origin ? inherited : head)));
  const seen = [...vector.past, ...before.flatMap((each) => listVersionVectorWriteIds(each.vector))];
  return { heads: [...heads], past: truncateFieldWriteHistory(seen.filter((each) => !heads.has(each))) };
}

/** Undefined when history is missing. */
function sourcesOf(graph: RevisionGraph, leaves: readonly RevisionId[]): Sources | undefined {
  const sources = new Map<RevisionId, RevisionId[]>();
  const descendants = new Map(leaves.map((leaf) => [leaf, new Set<RevisionId>()]));
  const given = new Set(leaves);
  let hasRoot = false;
  for (const { parents, revision } of graph.nodes) {
    let own = descendants.get(revision);
    if (own === undefined) continue;
    descendants.delete(revision);
    // In the review of a pushed revision, one of the given revisions may be an ancestor of another.
    if (own.size !== 1 || given.has(revision)) {
      for (const descendant of own) sources.get(descendant)!.push(revision);
      sources.set(revision, []);
      if (descendants.size === 0 && !hasRoot) break;
      own = new Set([revision]);
    }
    if (parents.length === 0 && generationOf(revision) > 1) return undefined;
    hasRoot ||= parents.length === 0;
    for (const parent of parents) descendants.set(parent, new Set([...(descendants.get(parent) ?? []), ...own]));
  }
  return descendants.size === 0 ? sources : undefined;
}
