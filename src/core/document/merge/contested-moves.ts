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
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { buildDocumentFromFieldPaths } from '../json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { asUntimed, listMovedPaths, revisionsThatWrote } from './declared-moves.ts';
import { findUnseenFieldWrites } from './field-merge.ts';
import { type FieldRules, listDeclaredMoves } from './field-rules.ts';
import { type FieldVersionVector, type FieldWriteId, isUpgradeWrite, type VersionedField } from './field-versions.ts';
import { fieldAt, findLinkedFields, reachablePathOf, type VectorChange, withChangedVectors } from './renamed-fields.ts';

type Path = readonly string[];
type MergedSide = Pick<VersionedField, 'value' | 'vector'>;

const asField = ({ value, vector }: MergedSide) => ({ value, vector, descendsFrom: () => false });
const textAt = (side: VersionedField, path: Path) => canonicalStoredJson([fieldAt(side, path).value ?? null]);

export function withoutRemovalsOfRivals<Side extends MergedSide>(
  merged: readonly Side[],
  { digest, rules }: { readonly digest: DigestFunction; readonly rules?: FieldRules | undefined },
): readonly Side[] {
  if (merged.length < 2) return merged;
  const sides = merged.map(asField);
  const links = sides.flatMap((side) => findLinkedFields(side, digest));
  const moves = [
    ...new Map(links.map(({ from, to }) => [JSON.stringify([from, to]), { from: [from], to: [[to]] }])).values(),
    ...listMovedPaths(listDeclaredMoves(rules), sides),
  ];
  const changes = sides.map((): VectorChange[] => []);
  for (const { from, to } of moves) {
    const known = sides.map((side) => revisionsThatWrote(to, side));
    const all = new Set(known.flatMap((each) => [...each]));
    for (const [at, side] of sides.entries()) {
      if (known[at]!.size === all.size) continue;
      const isOwn = (write: FieldWriteId) => !all.has(asUntimed(write)) || known[at]!.has(asUntimed(write));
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

/** Whether a side has moved a field away that another one, which has not seen that, still has. */
export function hasContestedMoveOf(name: string, sides: readonly VersionedField[]): boolean {
  const fields = sides.map((side) => fieldAt(side, [name]));
  const moves = fields.filter(({ value, vector }) => value === undefined && vector.heads.some(isUpgradeWrite));
  return moves.some((move) => fields.some((own) => own.value !== undefined && findUnseenFieldWrites([own], move)));
}

/** The new fields that a merged side has only from a rival, and that its own old value hides. */
export function listHiddenNewFields(
  merged: readonly MergedSide[],
  rules: FieldRules | undefined,
): readonly (readonly Path[])[] {
  const sides = merged.map(asField);
  const moves = merged.length < 2 ? [] : listMovedPaths(listDeclaredMoves(rules), sides);
  return sides.map((side) =>
    moves.flatMap(({ from, to }) => {
      const held = from.filter((path) => fieldAt(side, path).value !== undefined);
      const rivals = sides.filter((other) => held.some((path) => fieldAt(other, path).value === undefined));
      return to.filter((path) => rivals.some((rival) => textAt(rival, path) === textAt(side, path)));
    }),
  );
}

/**
 * Leaves a side whose old field is contested its own value of the new one. With the rival's value, any later write of the new name
 * on that side, such as a script's rewrite of the shape, would replace a value that the side has never shown.
 * @param mergeOwn merges only the revisions that go into a side
 */
export function withOwnNewFields<Side extends MergedSide>(
  merged: readonly Side[],
  hidden: readonly (readonly Path[])[],
  mergeOwn: (side: Side) => readonly MergedSide[],
): readonly Side[] {
  return merged.map((side, at) => {
    const [own, ...others] = hidden[at]!.length > 0 ? mergeOwn(side).map(asField) : [];
    if (own === undefined || others.length > 0) return side;
    const fields = hidden[at]!.map((to) => reachablePathOf(own, to)).map((path) => [path, fieldAt(own, path)] as const);
    const values = fields.map(([path, { value }]) => [path, value] as const);
    const changes = fields.map(([path, { vector }]): VectorChange => [path, () => vector]);
    const { vector } = withChangedVectors(asField(side), changes);
    return { ...side, value: withoutUndefined(buildDocumentFromFieldPaths(values, side.value as JsonObject)), vector };
  });
}

function withoutUndefined(value: unknown): unknown {
  if (!isJsonObject(value)) return value;
  const defined = Object.entries(value).filter(([, inner]) => inner !== undefined);
  return Object.fromEntries(defined.map(([name, inner]) => [name, withoutUndefined(inner)]));
}
