/**
 * The rules of `fields` that name a move of an app's `upgrade`, such as `"name -> title": "conflict"`. A writer who knows the move
 * records the removal of the old field with each write of the new one (renamed-fields.ts). For any other writer, the merge does that:
 *
 *     {title: milk} ── {title: soy}                 PouchDB, or a plain PUT
 *                  └── {title: milk, name: oat}     Ben's old app. The upgrade would show the merge as oat, so `name` is contested
 */

import { valueAtFieldPath } from '../json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import { type DeclaredMove, type FieldRules, listDeclaredMoves } from './field-rules.ts';
import {
  createSeenWritePredicate,
  type FieldWriteId,
  isMovedWrite,
  isUpgradeWrite,
  listVersionVectorWriteIds,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import { asMovedWrite, fieldAt, reachablePathOf, withVectorAt } from './renamed-fields.ts';

type Path = readonly string[];

/** Gives the same list if no side's old field would hide a value of another side. */
export function withMissingRemovals(
  sides: readonly VersionedField[],
  rules: FieldRules | undefined,
): readonly VersionedField[] {
  let result = sides;
  for (const { from, to } of listDeclaredMoves(rules)) {
    const targets = pathsMatching(to, sides);
    for (const path of pathsMatching(from, sides)) result = withRemovalsAt(path, targets, result);
  }
  return result.some((side, at) => side !== sides[at]) ? result : sides;
}

function pathsMatching([first, ...below]: Path, fields: readonly VersionedField[]): Path[] {
  if (first === undefined) return [[]];
  return [...(first === '*' ? versionedFieldNamesOf(fields) : [first])].flatMap((name) => {
    const inner = fields.map((field) => versionedSubfieldOf(field, name));
    return pathsMatching(below, inner).map((rest) => [name, ...rest]);
  });
}

function withRemovalsAt(from: Path, targets: readonly Path[], sides: readonly VersionedField[]): VersionedField[] {
  return sides.map((side) => {
    const own = fieldAt(side, from);
    // A side that has both names hides the new one itself, or uses both.
    if ((own.value ?? null) !== null) return side;
    const rivals = sides.filter((other) => isRival(fieldAt(other, from), own));
    if (rivals.length === 0) return side;
    const recorded = listVersionVectorWriteIds(own.vector).filter(isMovedWrite);
    const removal = targets
      .flatMap((to) => hiddenWritesAt(to, side, { rivals, sides }))
      .map((write) => asMovedWrite(write, false))
      .find((moved) => !recorded.some((each) => asMovedWrite(each, false) === moved));
    if (removal === undefined) return side;
    const path = reachablePathOf(side, from);
    const { vector } = fieldAt(side, path);
    return withVectorAt(side, path, { ...vector, heads: [...new Set([...vector.heads, removal])] });
  });
}

/** Against an upgrade's move, a plain removal would count as the old app's, and stop the merge (upgrade-writes.ts). */
function isRival(other: VersionedField, own: VersionedField): boolean {
  const clashes =
    other.value === undefined
      ? other.vector.heads.some(isMovedWrite) && findUnseenFieldWrites([other], own) !== undefined
      : other.value !== own.value;
  return clashes && findUnseenFieldWrites([own], other) !== undefined;
}

/** The writes of people that some rival has not seen, and that no side has replaced. */
function hiddenWritesAt(
  to: Path,
  side: VersionedField,
  { rivals, sides }: Readonly<Record<'rivals' | 'sides', readonly VersionedField[]>>,
): FieldWriteId[] {
  const isUnseenBy = (rival: VersionedField, write: FieldWriteId) =>
    findUnseenFieldWrites([fieldAt(rival, to)], { value: undefined, vector: { heads: [write], past: [] } });
  const isReplaced = createSeenWritePredicate(sides.flatMap((each) => fieldAt(each, to).vector.past));
  return fieldAt(side, to).vector.heads.filter(
    (write) => !isUpgradeWrite(write) && !isReplaced(write) && rivals.some((rival) => isUnseenBy(rival, write)),
  );
}

/**
 * The move whose old field an edit keeps, although it gives the new one another value. An old value such as `false` or `null`
 * usually hides nothing, and a path with `*` or an object does not tell which values belong together.
 */
export function findMoveThatHidesEdit(
  [before, after]: readonly [JsonObject, JsonObject],
  moves: readonly DeclaredMove[],
): DeclaredMove | undefined {
  return moves.find(({ from, to }) => {
    const [old, value] = [valueAtFieldPath(after, from), valueAtFieldPath(after, to)];
    if (!old || value === undefined || isJsonObject(value)) return false;
    const isSame = (one: unknown, other: unknown) => fieldValueComparisonKey(one) === fieldValueComparisonKey(other);
    return (
      isSame(old, valueAtFieldPath(before, from)) && !isSame(value, old) && !isSame(value, valueAtFieldPath(before, to))
    );
  });
}
