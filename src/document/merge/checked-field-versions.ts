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

import { isJsonObject } from '../json/json-values.ts';
import { type Detour, estimateDetour } from './detours.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import {
  buildObjectVersionVector,
  emptyVersionVector,
  encodeFieldVersions,
  type FieldVersions,
  type FieldVersionVector,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import { asTalliedSide, findDetour } from './pushed-tallies.ts';
import { joinWriteTimes, withWriteTimes } from './write-times.ts';

type VersionedDocument = VersionedField<FieldVersions>;

/** Decides whether a field keeps the sender's vector and tally although they tell of this detour. */
type DetourPredicate = (detour: Detour) => boolean;

/**
 * `overwritten` are the leaves with a write that the field versions claim to have seen, and that no base has seen.
 * @param edit its `descendsFrom` tells the sender's own writes
 * @param bases the sides that the edit replaces. The function has compared it with the first one
 */
export function checkPushedFieldVersions<Leaf extends VersionedDocument>(
  edit: VersionedDocument,
  bases: readonly VersionedDocument[],
  leaves: readonly Leaf[],
  allowsDetour: DetourPredicate,
): { readonly fieldVersions: string | undefined; readonly overwritten: readonly Leaf[] } {
  const { dropped, isDeletion, origin, times } = edit.vector;
  const checked = { ...edit, vector: checkField(edit, bases, leaves, { allowsDetour, path: [] }).vector };
  const known = [...bases, { ...edit, value: undefined, vector: emptyVersionVector }];
  const unseenOf = (fields: readonly VersionedField[], other: Pick<VersionedField, 'value' | 'vector'>) =>
    JSON.stringify(findUnseenFieldWrites(fields, other));
  const overwritten = leaves.filter((leaf) => unseenOf(known, leaf) !== unseenOf([...known, checked], leaf));
  const isDroppedSeen = dropped && unseenOf(known, { value: undefined, vector: dropped }) === undefined;
  const vector = { ...checked.vector, origin, isDeletion, dropped: isDroppedSeen ? dropped : undefined };
  // The sender cannot give an accepted write another time.
  const accepted = joinWriteTimes([...bases, ...leaves].map((each) => each.vector));
  const allTimes = new Map([...joinWriteTimes([edit.vector]), ...accepted]);
  return { overwritten, fieldVersions: encodeFieldVersions(times ? withWriteTimes(vector, allTimes) : vector) };
}

function checkField(
  field: VersionedField,
  bases: readonly VersionedField[],
  leaves: readonly VersionedField[],
  { allowsDetour, path }: { readonly allowsDetour: DetourPredicate; readonly path: readonly string[] },
): { readonly vector: FieldVersionVector; readonly isChanged: boolean } {
  const [{ value }, base] = [field, bases[0]!];
  let isChanged = bases.some((each) => fieldValueComparisonKey(each.value) !== fieldValueComparisonKey(value));
  if (!isJsonObject(value)) {
    const own = asTalliedSide(field);
    const detour = own && findDetour(own, base, [...bases, ...leaves]);
    const isKept = own && (detour === undefined || allowsDetour({ path, value: detour, source: 'tally' }));
    isChanged ||= isKept === true && detour !== undefined;
    if (!isChanged && !own && !base.vector.tally && field.vector.heads.some(field.descendsFrom))
      isChanged = allowsDetour(estimateDetour(path, value, leaves));
    const { born, heads, members, past } = isChanged ? field.vector : base.vector;
    const tally = isKept ? own.tally : isChanged ? undefined : base.vector.tally;
    return { isChanged, vector: { heads, past, born, members, tally } };
  }
  const fields = Array.from(versionedFieldNamesOf([field, ...bases]), (name) => {
    const inside = (each: VersionedField) => versionedSubfieldOf(each, name);
    const options = { allowsDetour, path: [...path, name] };
    const inner = checkField(inside(field), bases.map(inside), leaves.map(inside), options);
    isChanged ||= inner.isChanged;
    return [name, inner.vector] as const;
  });
  const source = isJsonObject(base.value) ? base.vector : field.vector;
  return { isChanged, vector: buildObjectVersionVector((isChanged ? field : base).vector, [source], value, fields) };
}
