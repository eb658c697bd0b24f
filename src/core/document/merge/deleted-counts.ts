/**
 * Keeps the counters and sets of a deleted document in the field versions of its tombstone. If a concurrent edit keeps the document
 * alive, merge-leaves.ts joins them into the sides that stay:
 *
 *     votes: 3 ── votes: 4 ── tombstone, with the tally of 4        Ann
 *             └── votes: 4 ── votes: 5                              Ben, and the merge
 *
 * Tallies count each edit once, so the tombstone stays a leaf and may be joined again and again.
 */

import { revisionWithAncestors } from '../graph/ancestors.ts';
import { generationOf, type RevisionId } from '../graph/revision.ts';
import { findRevisionGraphNode, type RevisionGraph } from '../graph/revision-graph.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { exceedsJsonDepth } from '../json/nesting.ts';
import { parseStoredJson } from '../json/stored-json.ts';
import { joinTalliedFields } from './field-merge.ts';
import { documentRuleScope, type FieldRuleScope, type FieldRules } from './field-rules.ts';
import {
  decodeFieldVersions,
  emptyVersionVector,
  encodeFieldVersions,
  type FieldVersions,
  fieldVersionsDepthMax,
  listNestedVersionVectors,
  listVersionVectorWriteIds,
  type VersionedField,
  versionedSubfieldOf,
} from './field-versions.ts';
import { formatTallies } from './tallied-fields.ts';
import { isTallyable, isTallyOfValue } from './tallies.ts';

const noDocument: VersionedField = { value: {}, vector: emptyVersionVector, descendsFrom: () => false };

/**
 * The counters and sets of some revisions together. Undefined when there are none.
 * @param earlier a tombstone whose counts are included
 */
export function countsOf(
  documents: readonly VersionedField[],
  rules: FieldRules | undefined,
  earlier: FieldVersions = emptyVersionVector,
): FieldVersions['counts'] {
  const scope = documentRuleScope(rules);
  const joined = [readCounts(earlier), ...documents].reduce((own, other) => joinCounts(own, other, scope), noDocument);
  return joined === noDocument ? undefined : { ...joined.vector, body: canonicalStoredJson(joined.value) };
}

/**
 * A side with the counts of a tombstone. It is the same object if they add nothing.
 * @param addsFields whether the side also gets the counters and sets that it has never had
 */
export function withCounts<Side extends VersionedField>(
  side: Side,
  tombstone: FieldVersions,
  rules: FieldRules | undefined,
  { addsFields = true } = {},
): Side {
  // Somebody who has created the id apart from the deleted document has not edited that document.
  const isRelated = tombstone.counts && (knowsBirthOf(tombstone, side.vector) || knowsBirthOf(side.vector, tombstone));
  return isRelated ? joinCounts(side, readCounts(tombstone), documentRuleScope(rules), addsFields) : side;
}

/** Whether the leaf comes from another deletion than this tombstone, or may do so by a history that is forgotten. */
export function wasWrittenAnew(graph: RevisionGraph, leaf: RevisionId, tombstone: RevisionId): boolean {
  const shared = revisionWithAncestors(graph, tombstone);
  for (let each = leaf; !shared.has(each) && generationOf(each) > 1;) {
    const node = findRevisionGraphNode(graph, each);
    if (node?.parents[0] === undefined || node.deleted) return true;
    each = node.parents[0];
  }
  return false;
}

function knowsBirthOf(own: FieldVersions, { born }: FieldVersions): boolean {
  return own.born === born || listNestedVersionVectors(own).flatMap(listVersionVectorWriteIds).includes(born!);
}

/** A tombstone whose counts are too long goes without them, because its other field versions matter more. */
export function encodeTombstoneVersions(vector: FieldVersions): string | undefined {
  return encodeFieldVersions(vector) ?? encodeFieldVersions({ ...vector, counts: undefined });
}

/** Field versions as a reader may see them. */
export function withoutDeletedCounts(text: string | undefined): string | undefined {
  const vector = text?.includes('"counts":') ? decodeFieldVersions(text) : undefined;
  return vector?.counts ? encodeFieldVersions({ ...vector, counts: undefined }) : text;
}

/** Malformed counts, which any device may send, count as none. */
function readCounts({ counts }: FieldVersions): VersionedField {
  if (typeof counts?.body !== 'string') return noDocument;
  if (exceedsJsonDepth(new TextEncoder().encode(counts.body), fieldVersionsDepthMax)) return noDocument;
  try {
    const fields = Object.entries(parseStoredJson(counts.body) ?? {}).filter(([name]) => !name.startsWith('_'));
    return { ...noDocument, value: Object.fromEntries(fields), vector: counts };
  } catch (error) {
    if (error instanceof SyntaxError) return noDocument;
    throw error;
  }
}

/** A field that `own` has removed, or whose tally has begun anew, stays as it is. */
function joinCounts<Own extends VersionedField>(
  own: Own,
  other: VersionedField,
  scope: FieldRuleScope,
  addsFields = true,
): Own {
  const { value, vector } = other;
  const isNew = own.value === undefined && own.vector.heads.length === 0;
  if (!scope.hasTallies || (isNew && !addsFields)) return own;
  if (!isJsonObject(value)) {
    if (!isTallyable(scope.rule, value) || !isTallyOfValue(vector.tally, value)) return own;
    const joined = isNew ? other : joinTalliedFields([own, other], scope.rule)[0]!;
    const isSame = formatTallies(joined.vector) === formatTallies(own.vector) && !isNew;
    return isSame ? own : { ...own, value: joined.value, vector: joined.vector };
  }
  if (!isNew && !isJsonObject(own.value)) return own;
  const changed = Object.keys(value).flatMap((name) => {
    const inner = versionedSubfieldOf(own, name);
    const joined = joinCounts(inner, versionedSubfieldOf(other, name), scope.inside(name), addsFields);
    return joined === inner ? [] : [[name, joined] as const];
  });
  if (changed.length === 0) return own;
  const values = Object.fromEntries(changed.map(([name, field]) => [name, field.value]));
  const vectors = Object.fromEntries(changed.map(([name, field]) => [name, field.vector]));
  return {
    ...own,
    value: { ...(own.value as JsonObject | undefined), ...values },
    vector: { ...(isNew ? vector : own.vector), members: { ...own.vector.members, ...vectors } },
  };
}
