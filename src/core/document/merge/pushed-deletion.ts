/**
 * Checks what a pushed deletion claims beyond its tombstone, for pushed-revision.ts. A validation function sees only that the parent
 * is deleted, but later merges follow the field versions:
 *
 *     they end a write of another leaf, by time, as seen or as counted  →  the function is asked about the deletion of that leaf
 *     their counts differ from those of the base                        →  the function is asked about an edit with these counts
 */

import type { RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import { checkPushedFieldVersions } from './checked-field-versions.ts';
import { countsOf, encodeTombstoneVersions, withCounts } from './deleted-counts.ts';
import { countOutlivingWrites } from './deletions.ts';
import { decodeFieldVersions, type FieldVersions, type VersionedField } from './field-versions.ts';
import type { DocumentHistoryReader } from './traced-field-versions.ts';

type VersionedDocument = VersionedField<FieldVersions>;

export interface PushedDeletion {
  readonly own: VersionedDocument;
  /** The field versions of `own` after checked-field-versions.ts, which leaves the counts out. */
  readonly checked: FieldVersions;
  /** The accepted revisions that it deletes. */
  readonly parents: readonly RevisionId[];
  readonly bases: readonly VersionedDocument[];
  readonly leaves: readonly VersionedDocument[];
}

/** Whether the deletion ends a write of the leaf that its bases do not have. */
export function endsUnseenWrites(
  { bases, checked, own, parents }: PushedDeletion,
  leaf: VersionedDocument,
  history: DocumentHistoryReader,
): boolean {
  const proven = bases.map(({ vector }) => ({ parents, vector }));
  const claimed = [...proven, { parents, vector: { ...checked, counts: own.vector.counts } }];
  return countOutlivingWrites(leaf.vector, claimed, history) < countOutlivingWrites(leaf.vector, proven, history);
}

/** The base with the sender's counts, and the field versions that have them. Undefined when they add nothing, or hide something. */
export function checkPushedCounts(
  { bases, checked, leaves, own }: PushedDeletion,
  { rules }: DocumentHistoryReader,
): { readonly value: JsonObject; readonly fieldVersions: string | undefined } | undefined {
  const [base] = bases;
  const counted = base && withCounts(base, own.vector, rules);
  if (counted === undefined || counted === base) return undefined;
  const edit = { ...counted, descendsFrom: own.descendsFrom };
  const { fieldVersions = '', overwritten } = checkPushedFieldVersions(edit, bases, leaves, () => 'forbidden');
  const vector = decodeFieldVersions(fieldVersions);
  if (vector === undefined || overwritten.length > 0) return undefined;
  const counts = countsOf([{ ...edit, vector }], rules);
  return { value: edit.value as JsonObject, fieldVersions: encodeTombstoneVersions({ ...checked, counts }) };
}
