/**
 * The rules of `fields` that name a move of an app's `upgrade`, such as `"name -> title": "conflict"`. A writer who knows the move
 * records it in the version vectors (renamed-fields.ts). The rule stands in for that record when the writer does not:
 *
 *     {title: milk} ── {title: soy}                 PouchDB, or a plain PUT
 *                  └── {title: milk, name: oat}     Ben's old app. The upgrade would show the merge as oat, so both sides stay
 */

import { findUnseenFieldWrites } from './field-merge.ts';
import { type FieldRules, listDeclaredMoves } from './field-rules.ts';
import {
  createSeenWritePredicate,
  isUpgradeWrite,
  listVersionVectorWriteIds,
  type VersionedField,
  versionedSubfieldOf,
} from './field-versions.ts';

/** Whether a merge would put one side's old field beside a value of another side that it hides. */
export function wouldHideMovedField(sides: readonly VersionedField[], rules: FieldRules | undefined): boolean {
  return listDeclaredMoves(rules).some(({ from, to }) => {
    const fields = sides.map((side) => ({
      old: from.reduce(versionedSubfieldOf, side),
      next: to.reduce(versionedSubfieldOf, side),
    }));
    return fields.some((own) => {
      const heads = writesWithoutRemoval(own.next, own.old);
      const hides = ({ next, old }: typeof own) =>
        old.value !== undefined &&
        old.value !== own.old.value &&
        findUnseenFieldWrites([own.old], old) &&
        findUnseenFieldWrites([next], { value: undefined, vector: { heads, past: [] } });
      return heads.length > 0 && fields.some(hides);
    });
  });
}

/** People's writes of the new name that are no writes of the old one. A side that has both names has chosen that itself. */
function writesWithoutRemoval(next: VersionedField, { value, vector }: VersionedField) {
  if ((value ?? null) !== null) return [];
  // A field that was never there lists the birth of its object, which is no removal.
  const isRecorded = createSeenWritePredicate(vector.heads.length > 0 ? listVersionVectorWriteIds(vector) : []);
  return next.vector.heads.filter((head) => !isUpgradeWrite(head) && !isRecorded(head));
}
