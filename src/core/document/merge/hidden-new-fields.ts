/**
 * Leaves a side whose old field is contested its own value of the new one, for merge-leaves.ts.
 *
 *     {title: milk} ── {title: soy}
 *                  └── {title: milk, name: oat}     stays so, and does not take soy
 *
 * The upgrade shows that side as oat. With soy behind it, any later write of the title there, such as a script's rewrite of the shape,
 * would replace a value that the side has never shown, and end the conflict.
 */

import { canonicalStoredJson } from '../json/canonical-json.ts';
import { buildDocumentFromFieldPaths } from '../json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { listMovedPaths } from './declared-moves.ts';
import { type FieldRules, listDeclaredMoves } from './field-rules.ts';
import type { VersionedField } from './field-versions.ts';
import { fieldAt, type VectorChange, withChangedVectors } from './renamed-fields.ts';

type Path = readonly string[];
type MergedSide = Pick<VersionedField, 'value' | 'vector'>;

const asField = ({ value, vector }: MergedSide) => ({ value, vector, descendsFrom: () => false });
const textAt = (side: VersionedField, path: Path) =>
  canonicalStoredJson([fieldAt(side, path).value].filter((value) => value !== undefined));

/** For each side, the new fields that its old value hides. Each stays in a rival that does not hide it. */
export function listHiddenNewFields(
  merged: readonly MergedSide[],
  rules: FieldRules | undefined,
): readonly (readonly Path[])[] {
  const sides = merged.map(asField);
  const moves = merged.length < 2 ? [] : listMovedPaths(listDeclaredMoves(rules), sides);
  const has = (side: VersionedField) => (path: Path) => fieldAt(side, path).value !== undefined;
  const hidden = sides.map((side) =>
    moves.flatMap(({ from, to }) => {
      const isContested = (path: Path) => !sides.every((other) => has(other)(path));
      return from.filter(has(side)).some(isContested) ? to.filter(has(side)) : [];
    }),
  );
  const keeps = (at: number, path: Path) => !hidden[at]!.some((other) => overlap(other, path));
  return hidden.map((paths, own) =>
    paths.filter((path) =>
      sides.some((rival, at) => keeps(at, path) && textAt(rival, path) === textAt(sides[own]!, path)),
    ),
  );
}

const overlap = (one: Path, other: Path) => one.every((name, at) => at >= other.length || name === other[at]);

/** @param mergeOwn merges only the revisions that go into a side. A side must not fall behind any of those */
export function withOwnNewFields<Side extends MergedSide>(
  merged: readonly Side[],
  hidden: readonly (readonly Path[])[],
  mergeOwn: (side: Side) => readonly MergedSide[],
): readonly Side[] {
  return merged.map((side, at) => {
    const [own, ...others] = hidden[at]!.length > 0 ? mergeOwn(side).map(asField) : [];
    if (own === undefined || others.length > 0) return side;
    const fields = hidden[at]!.map((path) => [path, fieldAt(own, path)] as const);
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
