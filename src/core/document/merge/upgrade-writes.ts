/**
 * Records and reads the writes with which a device gives a document a new shape. They are nobody's edit. A field that
 * an upgrade adds is a *default*, and loses to a person's concurrent value (field-merge.ts):
 *
 *     {qty: 1} ── {qty: 1, color: grey} ── {qty: 2, color: grey}        Cleo's upgrade, and her edit
 *            └─── {qty: 1, color: red}                                  Ben. The merge is {qty: 2, color: red}
 *
 * An added field may also hold a value that the upgrade has moved there. So a default lists the writes of all values that its upgrade
 * has changed or removed, and loses only to a writer who had seen those. Otherwise the field is contested.
 *
 * A value that the upgrade has *converted* in its place, whatever the other fields hold, is a default too. A value that it
 * has only renamed keeps its writes (renamed-fields.ts).
 */

import { buildDocumentFromFieldPaths, type FieldPathAndValue } from '../json/field-paths.ts';
import { type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import {
  asUpgradeWrite,
  type FieldVersionVector,
  type FieldWriteId,
  isDefaultWrite,
  isMovedWrite,
  isUpgradeWrite,
  listVersionVectorWriteIds,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import type { MovedField } from './renamed-fields.ts';
import { isUnverifiedWrite } from './unverified-writes.ts';

/** Each default repeats these writes, and none of them may be truncated. */
const defaultPastMax = 16;

export interface DocumentUpgrade {
  /** The writes of the values that it changes or removes, and may have moved. */
  readonly replaced: readonly FieldWriteId[];
  /** Each is the JSON of the names on a path. */
  readonly convertedPaths: ReadonlySet<string>;
}

export function describeUpgrade(
  before: VersionedField,
  next: JsonObject,
  converted: readonly FieldPathAndValue[],
  moved: readonly MovedField[],
): DocumentUpgrade {
  const value = { ...buildDocumentFromFieldPaths(converted, before.value as JsonObject) };
  for (const { from, isRename, to } of moved) if (isRename) value[from[0]!] = value[to] = undefined;
  return {
    replaced: findReplacedWrites({ ...before, value }, next),
    convertedPaths: new Set(converted.map(([path]) => path.map((name) => JSON.stringify(name)).join(''))),
  };
}

/** The writes of the values in a field that `next` changes or removes. */
function findReplacedWrites(field: VersionedField, next: unknown): FieldWriteId[] {
  if (field.value === undefined) return [];
  if (fieldValueComparisonKey(field.value) !== fieldValueComparisonKey(next)) return [...field.vector.heads];
  return [...versionedFieldNamesOf([field])].flatMap((name) =>
    findReplacedWrites(versionedSubfieldOf(field, name), ownFieldIfJsonObject(next, name)),
  );
}

export function vectorAfterUpgrade(
  field: VersionedField,
  [path, next]: readonly [path: string, value: unknown],
  writeId: FieldWriteId,
  { convertedPaths, replaced }: DocumentUpgrade,
): FieldVersionVector {
  const seen = listVersionVectorWriteIds(field.vector);
  if (convertedPaths.has(path) && seen.length <= defaultPastMax)
    return { heads: [asUpgradeWrite(writeId, 'default')], past: truncateFieldWriteHistory(seen) };
  // Nobody need have seen that a field was never there.
  const sources = [...new Set([...(field.vector.heads.length > 0 ? seen : []), ...replaced])];
  const isDefault = sources.length <= defaultPastMax && findReplacedWrites(field, next).length === 0;
  return {
    heads: [asUpgradeWrite(writeId, isDefault ? 'default' : 'change')],
    past: truncateFieldWriteHistory(isDefault ? sources : seen),
  };
}

/**
 * Whether the sides have to stay as they are, because no vector tells which writes of an upgrade belong together:
 * - A person has removed a field that the upgrade may have moved. A merge would keep the moved value.
 * - A person has written a value of the old shape where the upgrade has changed one. Beside the upgrade's other writes, such as a version
 *   number, that value would pass for one of the new shape.
 */
export function hasEditAgainstUpgrade(sides: readonly VersionedField[]): boolean {
  const isChange = (head: FieldWriteId) => isUpgradeWrite(head) && !isDefaultWrite(head);
  const changes = sides.filter(({ value, vector: { heads } }) =>
    heads.some(isMovedWrite) ? value === undefined : heads.length > 0 && heads.every(isChange),
  );
  if (changes.some((change) => sides.some((other) => isEditAgainst(change, other)))) return true;
  const written = new Set(sides.flatMap(({ vector }) => Object.keys(vector.members ?? {})));
  return [...written].some((name) => hasEditAgainstUpgrade(sides.map((side) => versionedSubfieldOf(side, name))));
}

function isEditAgainst(change: VersionedField, edit: VersionedField): boolean {
  const lacks = (own: VersionedField, other: VersionedField) => findUnseenFieldWrites([own], other)?.heads.length;
  const isNoEdit = edit.vector.heads.some(isUpgradeWrite) || edit.vector.heads.every(isUnverifiedWrite);
  if (isNoEdit || !lacks(change, edit) || !lacks(edit, change)) return false;
  if (change.value === undefined || edit.value === undefined) return change.value === edit.value;
  const isOldShape = !edit.vector.past.some(isUpgradeWrite);
  return isOldShape && fieldValueComparisonKey(change.value) !== fieldValueComparisonKey(edit.value);
}

/** Whether one side has moved a field away, and another still has it and has not seen that move. */
export function hasContestedMoveOf(name: string, sides: readonly VersionedField[]): boolean {
  const fields = sides.map((side) => versionedSubfieldOf(side, name));
  const moves = fields.filter(({ value, vector }) => value === undefined && vector.heads.some(isUpgradeWrite));
  return moves.some((move) => fields.some((own) => own.value !== undefined && findUnseenFieldWrites([own], move)));
}
