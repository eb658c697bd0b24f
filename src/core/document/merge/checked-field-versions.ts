/**
 * Limits the field versions of a pushed edit to the change that a validation function has seen. pushed-revision.ts calls it. The
 * function sees only the body, but the next merge follows the field versions:
 *
 *     title is unchanged, and its vector names another's write    →  the vector of the base takes its place
 *     title is unchanged, and its vector names the sender's write →  the function is asked about a detour (detours.ts)
 *     votes has grown by 1, and its tally by 1,000 and by -999    →  likewise (pushed-tallies.ts)
 *
 * The tallies of an honest edit stay as they are, because its device goes on merging by its own copy of them.
 */

import { assert } from '../../errors/errors.ts';
import { isJsonObject } from '../json/json-values.ts';
import { type Detour, type DetourResult, estimateDetour } from './detours.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import {
  buildObjectVersionVector,
  emptyVersionVector,
  encodeFieldVersions,
  type FieldVersions,
  type FieldVersionVector,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import { asTalliedSide, findDetour } from './pushed-tallies.ts';
import { asUnverifiedWrite, isUnverifiedWrite } from './unverified-writes.ts';
import { joinWriteTimes, withWriteTimes } from './write-times.ts';

type VersionedDocument = VersionedField<FieldVersions>;

/** Decides whether a field keeps the sender's vector and tally although they tell of this detour. */
type DetourJudge = (detour: Detour) => DetourResult;

/**
 * `overwritten` are the leaves with a write that the field versions claim to have seen, and that no base has seen.
 * @param edit its `descendsFrom` tells the sender's own writes
 * @param bases the sides that the edit replaces. The function has compared it with the first one
 */
export function checkPushedFieldVersions<Leaf extends VersionedDocument>(
  edit: VersionedDocument,
  bases: readonly VersionedDocument[],
  leaves: readonly Leaf[],
  judge: DetourJudge,
): { readonly fieldVersions: string | undefined; readonly overwritten: readonly Leaf[] } {
  const { dropped, isDeletion, origin, ruledBy, times } = edit.vector;
  const checked = { ...edit, vector: checkField(edit, bases, leaves, { judge, path: [] }).vector };
  const known = [...bases, { ...edit, value: undefined, vector: emptyVersionVector }];
  const unseenOf = (fields: readonly VersionedField[], other: Pick<VersionedField, 'value' | 'vector'>) =>
    JSON.stringify(findUnseenFieldWrites(fields, other));
  const overwritten = leaves.filter((leaf) => unseenOf(known, leaf) !== unseenOf([...known, checked], leaf));
  const isDroppedSeen = dropped && unseenOf(known, { value: undefined, vector: dropped }) === undefined;
  const vector = { ...checked.vector, origin, ruledBy, isDeletion, dropped: isDroppedSeen ? dropped : undefined };
  // The sender cannot give an accepted write another time.
  const accepted = joinWriteTimes([...bases, ...leaves].map((each) => each.vector));
  const allTimes = new Map([...joinWriteTimes([edit.vector]), ...accepted]);
  return { overwritten, fieldVersions: encodeFieldVersions(times ? withWriteTimes(vector, allTimes) : vector) };
}

interface CheckedField {
  readonly vector: FieldVersionVector;
  /** The result for the sender's write of the field. Undefined when he has made none. */
  readonly write: DetourResult | undefined;
}

function checkField(
  field: VersionedField,
  bases: readonly VersionedField[],
  leaves: readonly VersionedField[],
  { judge, path }: { readonly judge: DetourJudge; readonly path: readonly string[] },
): CheckedField {
  const [{ value }, [base]] = [field, bases];
  assert(base, 'an edit is compared with a base, which may be empty');
  const isChanged = bases.some((each) => fieldValueComparisonKey(each.value) !== fieldValueComparisonKey(value));
  let write: CheckedField['write'] = isChanged ? 'allowed' : undefined;
  if (!isJsonObject(value)) {
    const own = asTalliedSide(field);
    const detour = own && findDetour(own, base, [...bases, ...leaves]);
    const isKept = own && (detour === undefined || judge({ path, value: detour, source: 'tally' }) === 'allowed');
    if (isKept && detour !== undefined) write = 'allowed';
    if (!own && !base.vector.tally && field.vector.heads.some(field.descendsFrom))
      write ??= judge(estimateDetour(path, base, leaves));
    const { born, heads, members, past } = acceptedVectorOf(field, base, write);
    const tally = isKept ? own.tally : isChanged ? undefined : base.vector.tally;
    return { write, vector: { heads, past, born, members, tally } };
  }
  const fields = Array.from(versionedFieldNamesOf([field, ...bases]), (name) => {
    const inside = (each: VersionedField) => versionedSubfieldOf(each, name);
    const inner = checkField(inside(field), bases.map(inside), leaves.map(inside), { judge, path: [...path, name] });
    if (write !== 'allowed' && inner.write !== 'forbidden') write = inner.write ?? write;
    return [name, inner.vector] as const;
  });
  const source = isJsonObject(base.value) ? base.vector : field.vector;
  return { write, vector: buildObjectVersionVector(acceptedVectorOf(field, base, write), [source], value, fields) };
}

function acceptedVectorOf(field: VersionedField, base: VersionedField, write: CheckedField['write']) {
  if (write === 'allowed') return field.vector;
  return write === 'unverified' ? withUnverifiedWrites(base.vector, field) : base.vector;
}

/** Adds the sender's writes to the vector of his base. Its verified heads stay, or a false time could make their value older. */
function withUnverifiedWrites(base: FieldVersionVector, { descendsFrom, vector }: VersionedField): FieldVersionVector {
  const head = vector.heads.find(descendsFrom);
  if (head === undefined) return base;
  const replaced = [
    ...vector.past.filter(descendsFrom).map(asUnverifiedWrite),
    ...base.heads.filter(isUnverifiedWrite),
  ];
  return {
    ...base,
    heads: [asUnverifiedWrite(head), ...base.heads.filter((each) => !isUnverifiedWrite(each))],
    past: truncateFieldWriteHistory([...replaced, ...base.past]),
  };
}
