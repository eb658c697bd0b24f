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
type OwnField = readonly [path: Path, field: VersionedField];

const asField = ({ value, vector }: MergedSide) => ({ value, vector, descendsFrom: () => false });
const textAt = (side: VersionedField, path: Path) =>
  canonicalStoredJson([fieldAt(side, path).value].filter((value) => value !== undefined));
const has = (side: VersionedField, path: Path) => fieldAt(side, path).value !== undefined;
const overlapsOne = (paths: readonly Path[], path: Path) =>
  paths.some((other) => other.every((name, at) => at >= path.length || name === path[at]));

/**
 * For each side, the fields that it keeps as they are: the new ones that its old value hides, if another side shows their merged value.
 * The other old fields that fill them stay too, because an upgrade can make nothing of a part of the old shape.
 * @param mergeOwn merges only the revisions that go into a side. The side must not fall behind any of those
 */
export function findOwnFields(
  merged: readonly MergedSide[],
  rules: FieldRules | undefined,
  mergeOwn: (at: number) => readonly MergedSide[],
): readonly (readonly OwnField[])[] {
  const fields = merged.map(asField);
  const moves = merged.length < 2 ? [] : listMovedPaths(listDeclaredMoves(rules), fields);
  const sides = fields.map((side, at) => {
    const isContested = (path: Path) => has(side, path) && !fields.every((other) => has(other, path));
    const hidden = moves.flatMap(({ from, to }) =>
      from.some(isContested) ? to.filter((path) => has(side, path)) : [],
    );
    const [own, ...others] = hidden.length > 0 ? mergeOwn(at).map(asField) : [];
    return own && others.length === 0 ? { hidden, own, side } : { hidden: [], own: side, side };
  });
  const staysShown = (path: Path, text: string) =>
    sides.some(
      ({ hidden, own, side }) =>
        textAt(side, path) === text && (!overlapsOne(hidden, path) || textAt(own, path) === text),
    );
  return sides.map(({ hidden, own, side }) => {
    const targets = hidden.filter((path) => staysShown(path, textAt(side, path)));
    const sources = moves.flatMap(({ from, to }) => (to.some((path) => overlapsOne(targets, path)) ? from : []));
    const isTaken = (path: Path) =>
      has(own, path) && !has(side, path) && isJsonObject(fieldAt(side, path.slice(0, -1)).value);
    return [...targets, ...sources.filter(isTaken)].map((path) => [path, fieldAt(own, path)] as const);
  });
}

export function withOwnFields<Side extends MergedSide>(side: Side, fields: readonly OwnField[]): Side {
  if (fields.length === 0) return side;
  const values = fields.map(([path, { value }]) => [path, value] as const);
  const changes = fields.map(([path, { vector }]): VectorChange => [path, () => vector]);
  const { vector } = withChangedVectors(asField(side), changes);
  return { ...side, value: withoutUndefined(buildDocumentFromFieldPaths(values, side.value as JsonObject)), vector };
}

function withoutUndefined(value: unknown): unknown {
  if (!isJsonObject(value)) return value;
  const defined = Object.entries(value).filter(([, inner]) => inner !== undefined);
  return Object.fromEntries(defined.map(([name, inner]) => [name, withoutUndefined(inner)]));
}
