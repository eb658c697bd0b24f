/**
 * Keeps the old name of a moved field apart in the sides of a conflict while the new name is contested, for merge-leaves.ts.
 *
 *     {name: milk} ── {title: soy} ── {title: soy, name: oat}     Ben's old app writes on one side
 *                 └── {title: rice}                               both sides have removed `name`
 *
 * The sides agree on the removal, so a merge would give each the other's write. Ben would then seem to have seen rice, and both sides
 * would take his value, which hides theirs.
 */

import type { DigestFunction } from '../graph/revision.ts';
import { asUntimed, listMovedPaths, revisionsThatWrote } from './declared-moves.ts';
import { type FieldRules, listDeclaredMoves } from './field-rules.ts';
import {
  type FieldVersionVector,
  type FieldWriteId,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import { fieldAt, findLinkedFields, reachablePathOf, type VectorChange, withChangedVectors } from './renamed-fields.ts';

type MergedSide = Pick<VersionedField, 'value' | 'vector'>;

export function withoutRemovalsOfRivals<Side extends MergedSide>(
  merged: readonly Side[],
  { digest, rules }: { readonly digest: DigestFunction; readonly rules?: FieldRules | undefined },
): readonly Side[] {
  if (merged.length < 2) return merged;
  const sides = merged.map(({ value, vector }) => ({ value, vector, descendsFrom: () => false }));
  const links = sides.flatMap((side) => findLinkedFields(side, digest));
  const moves = [
    ...new Map(links.map(({ from, to }) => [JSON.stringify([from, to]), { from: [from], to: [[to]] }])).values(),
    ...listMovedPaths(listDeclaredMoves(rules), sides),
  ];
  const changes = sides.map((): VectorChange[] => []);
  for (const { from, to } of moves) {
    const foreign = sides.map(() => new Set<FieldWriteId>());
    for (const path of to)
      noteForeignWrites(
        sides.map((side) => fieldAt(side, path)),
        foreign,
      );
    for (const [at, side] of sides.entries()) {
      if (foreign[at]!.size === 0) continue;
      const isOwn = (write: FieldWriteId) => !foreign[at]!.has(asUntimed(write));
      const own = ({ heads, past, ...vector }: FieldVersionVector) => ({
        ...vector,
        heads: heads.filter(isOwn),
        past: past.filter(isOwn),
      });
      for (const path of from)
        if (fieldAt(side, path).value === undefined) changes[at]!.push([reachablePathOf(side, path), own]);
    }
  }
  return merged.map((side, at) => ({ ...side, vector: withChangedVectors(sides[at]!, changes[at]!).vector }));
}

/** Notes for each side the writes of a field that only others know. Sides share the vector of an object, so its fields count too. */
function noteForeignWrites(fields: readonly VersionedField[], foreign: readonly Set<FieldWriteId>[]): void {
  const known = fields.map((field) => revisionsThatWrote([[]], field));
  for (const write of new Set(known.flatMap((each) => [...each])))
    for (const [at, own] of known.entries()) if (!own.has(write)) foreign[at]!.add(write);
  for (const name of versionedFieldNamesOf(fields))
    noteForeignWrites(
      fields.map((field) => versionedSubfieldOf(field, name)),
      foreign,
    );
}
