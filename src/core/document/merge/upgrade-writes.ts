/**
 * Records and reads the writes with which a device gives a document a new shape. They are nobody's edit. A field that
 * an upgrade adds is a *default*, and loses to a person's concurrent value (field-merge.ts):
 *
 *     {qty: 1} ── {qty: 1, color: grey} ── {qty: 2, color: grey}        Cleo's upgrade, and her edit
 *            └─── {qty: 1, color: red}                                  Ben. The merge is {qty: 2, color: red}
 *
 * An added field may also hold a value that the upgrade has moved there. So a default lists the writes of all values that its upgrade
 * has changed or removed, and loses only to a writer who had seen those. Otherwise the field is contested.
 */

import { ownFieldIfJsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import {
  asUpgradeWrite,
  type FieldVersionVector,
  type FieldWriteId,
  isUpgradeWrite,
  listVersionVectorWriteIds,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';

/** Each default repeats these writes, and none of them may be truncated. */
const defaultPastMax = 16;

/** The writes of the values in a field that `next` changes or removes. */
export function findReplacedWrites(field: VersionedField, next: unknown): FieldWriteId[] {
  if (field.value === undefined) return [];
  if (fieldValueComparisonKey(field.value) !== fieldValueComparisonKey(next)) return [...field.vector.heads];
  return [...versionedFieldNamesOf([field])].flatMap((name) =>
    findReplacedWrites(versionedSubfieldOf(field, name), ownFieldIfJsonObject(next, name)),
  );
}

/** @param replaced what {@link findReplacedWrites} gives for the whole document */
export function vectorAfterUpgrade(
  field: VersionedField,
  next: unknown,
  writeId: FieldWriteId,
  replaced: readonly FieldWriteId[],
): FieldVersionVector {
  const seen = listVersionVectorWriteIds(field.vector);
  // Nobody need have seen that a field was never there.
  const sources = [...new Set([...(field.vector.heads.length > 0 ? seen : []), ...replaced])];
  const isDefault = sources.length <= defaultPastMax && findReplacedWrites(field, next).length === 0;
  return {
    heads: [asUpgradeWrite(writeId, isDefault ? 'default' : 'change')],
    past: truncateFieldWriteHistory(isDefault ? sources : seen),
  };
}

/**
 * Whether a person has removed a field while an upgrade removed it too. The upgrade may have moved its value, and no vector tells
 * where to. A merge would keep that value, so the sides have to stay in conflict.
 */
export function hasUpgradeOfRemovedField(sides: readonly VersionedField[]): boolean {
  const removals = sides.filter(({ value, vector }) => value === undefined && vector.heads.length > 0);
  const lacks = (own: VersionedField, other: VersionedField) => findUnseenFieldWrites([own], other)?.heads.length;
  const meetsPerson = (moved: VersionedField) =>
    removals.some((other) => !other.vector.heads.some(isUpgradeWrite) && lacks(moved, other) && lacks(other, moved));
  if (removals.some((each) => each.vector.heads.every(isUpgradeWrite) && meetsPerson(each))) return true;
  const written = new Set(sides.flatMap(({ vector }) => Object.keys(vector.members ?? {})));
  return [...written].some((name) => hasUpgradeOfRemovedField(sides.map((side) => versionedSubfieldOf(side, name))));
}
