/**
 * The rules of `fields` that name a move of an app's `upgrade`, such as `"name -> title": "conflict"`. A writer who knows the move
 * records the removal of the old field with each write of the new one (renamed-fields.ts). For any other writer, the merge does that:
 *
 *     {title: milk} ── {title: soy}                 PouchDB, or a plain PUT
 *                  └── {title: milk, name: oat}     Ben's old app. The upgrade would show the merge as oat, so `name` is contested
 */

import type { DigestFunction } from '../graph/revision.ts';
import { findUnseenFieldWrites } from './field-merge.ts';
import { type DeclaredMove, type FieldRules, listDeclaredMoves } from './field-rules.ts';
import {
  createSeenWritePredicate,
  type FieldVersionVector,
  type FieldWriteId,
  isMovedWrite,
  isUpgradeWrite,
  listVersionVectorWriteIds,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import {
  asMovedWrite,
  fieldAt,
  findLinkedFields,
  reachablePathOf,
  type VectorChange,
  withChangedVectors,
} from './renamed-fields.ts';

type Path = readonly string[];

/** Any of the old fields may fill any of the new ones. */
export interface MovedPaths {
  readonly from: readonly Path[];
  readonly to: readonly Path[];
}

interface HiddenWrite {
  readonly to: Path;
  readonly write: FieldWriteId;
}

const wildcardsOf = (path: Path) => path.flatMap((name, at) => (name === '*' ? at : []));

/** Whether each `*` in the new path stands for the same name as in the old one. */
export function pairsItsWildcards({ from, to }: DeclaredMove): boolean {
  return wildcardsOf(from).length === wildcardsOf(to).length && `${from}` !== `${to}`;
}

/** A rule such as `* -> votes` cannot tell its old fields from fields of the new shape. */
export const matchesNewShapeToo = (move: DeclaredMove) => move.from.at(-1) === '*' && !pairsItsWildcards(move);

export function listMovedPaths(moves: readonly DeclaredMove[], sides: readonly VersionedField[]): MovedPaths[] {
  return moves.flatMap(({ from, to }) => {
    const [own, others, paths] = [wildcardsOf(from), wildcardsOf(to), pathsMatching(from, sides)];
    if (!pairsItsWildcards({ from, to })) return { from: paths, to: pathsMatching(to, sides) };
    const targetOf = (path: Path) => to.map((name, at) => (name === '*' ? path[own[others.indexOf(at)]!]! : name));
    return paths.map((path) => ({ from: [path], to: [targetOf(path)] }));
  });
}

function pathsMatching([first, ...below]: Path, fields: readonly VersionedField[]): Path[] {
  if (first === undefined) return [[]];
  return [...(first === '*' ? versionedFieldNamesOf(fields) : [first])].flatMap((name) => {
    const inner = fields.map((field) => versionedSubfieldOf(field, name));
    return pathsMatching(below, inner).map((rest) => [name, ...rest]);
  });
}

/** Gives the same list if no side's old field would hide a value of another side. */
export function withMissingRemovals(
  sides: readonly VersionedField[],
  rules: FieldRules | undefined,
): readonly VersionedField[] {
  const moves = listMovedPaths(listDeclaredMoves(rules), sides);
  const changes = sides.map((side) => moves.flatMap((move) => missingRemovalsOf(side, move, sides)));
  if (changes.every(({ length }) => length === 0)) return sides;
  return sides.map((side, at) => withChangedVectors(side, changes[at]!));
}

function missingRemovalsOf(side: VersionedField, move: MovedPaths, sides: readonly VersionedField[]): VectorChange[] {
  const unseenBy = new Map<VersionedField, readonly HiddenWrite[]>();
  const hiddenBy = (rival: VersionedField) =>
    unseenBy.get(rival) ?? unseenBy.set(rival, unseenWritesAt(move.to, [side, rival], sides)).get(rival)!;
  const contested = new Map<HiddenWrite, VersionedField>();
  const removals = move.from.flatMap((from) => {
    const own = fieldAt(side, from);
    // A side that has both names hides the new one itself, or uses both.
    if ((own.value ?? null) !== null) return [];
    const recorded = new Set(listVersionVectorWriteIds(own.vector).filter(isMovedWrite).map(asUntimed));
    const isMissing = ({ write }: HiddenWrite) => !recorded.has(asUntimed(write));
    const rival = sides.find((other) => isRival(fieldAt(other, from), own) && hiddenBy(other).some(isMissing));
    if (rival === undefined) return [];
    const hidden = hiddenBy(rival).find(isMissing)!;
    contested.set(hidden, rival);
    return [[reachablePathOf(side, from), withUntimed([hidden.write])] as const];
  });
  // The new name loses its time too. The write may only have rewritten the shape, and an upgrade moves the old value there.
  const untimed = [...contested].flatMap(([{ to, write }, rival]) => [
    [to, withUntimed([write])] as const,
    ...untimedMembersOf(findUnseenFieldWrites([fieldAt(rival, to)], fieldAt(side, to))!, to),
  ]);
  return [...removals, ...untimed];
}

const withUntimed = (writes: readonly FieldWriteId[]) => (vector: FieldVersionVector) => ({
  ...vector,
  heads: [...new Set([...vector.heads, ...writes.map(asUntimed)])],
});

/** Two objects are joined field by field, so `latest` would still decide inside one that has no time. */
function untimedMembersOf({ members = {} }: FieldVersionVector, path: Path): VectorChange[] {
  return Object.entries(members).flatMap(([name, member]) => {
    const [inner, writes] = [[...path, name], member.heads.filter((head) => !isUpgradeWrite(head))];
    return [[inner, withUntimed(writes)] as const, ...untimedMembersOf(member, inner)];
  });
}

/** Equal for all writes of one revision, and for their moved forms. */
export const asUntimed = (write: FieldWriteId) => asMovedWrite(write, false);

/** A removal that version 2 has recorded stands for its value of the new name, which a later rewrite of the shape must not replace. */
function isRival(other: VersionedField, own: VersionedField): boolean {
  const clashes =
    other.value === undefined
      ? other.vector.heads.some(isMovedWrite) && findUnseenFieldWrites([other], own) !== undefined
      : other.value !== own.value;
  return clashes && findUnseenFieldWrites([own], other) !== undefined;
}

/** The writes of people that the rival has not seen, and that no side has replaced. Each comes once. */
function unseenWritesAt(
  targets: readonly Path[],
  [side, rival]: readonly [VersionedField, VersionedField],
  sides: readonly VersionedField[],
): HiddenWrite[] {
  const unseenIn = (path: Path): FieldWriteId[] => {
    const own = fieldAt(side, path);
    const written = { value: undefined, vector: { heads: own.vector.heads, past: [] } };
    const isUnseen = createSeenWritePredicate(findUnseenFieldWrites([fieldAt(rival, path)], written)?.heads ?? []);
    const isReplaced = createSeenWritePredicate(sides.flatMap((each) => fieldAt(each, path).vector.past));
    const writes = own.vector.heads.filter((head) => isUnseen(head) && !isUpgradeWrite(head) && !isReplaced(head));
    if (writes.length > 0) return writes;
    // The sides of a conflict share the vector of an object, also where a field inside it is contested. One such write keeps
    // them apart, and each further one would cost another merge.
    return [...versionedFieldNamesOf([own])]
      .sort()
      .flatMap((name) => unseenIn([...path, name]))
      .slice(0, 1);
  };
  const all = targets.flatMap((to) => unseenIn(to).map((write) => [asUntimed(write), { to, write }] as const));
  return [...new Map(all).values()];
}

/** For `hasEditAgainstUpgrade`: whoever has removed an old field and written its new one was no old app. */
export function withRemovalsAsMoves(sides: readonly VersionedField[], rules: FieldRules | undefined): VersionedField[] {
  const moves = listMovedPaths(listDeclaredMoves(rules), sides);
  return sides.map((side) => {
    const changes = moves.flatMap(({ from, to }) => {
      const written = revisionsThatWrote(to, side);
      return from.flatMap((path) => {
        const { value, vector } = fieldAt(side, path);
        const moved = value === undefined ? vector.heads.map(asUntimed).filter((each) => written.has(each)) : [];
        return moved.length > 0 ? [[path, () => ({ ...vector, heads: [...vector.heads, ...moved] })] as const] : [];
      });
    });
    return withChangedVectors(side, changes);
  });
}

export function revisionsThatWrote(paths: readonly Path[], side: VersionedField): ReadonlySet<FieldWriteId> {
  return new Set(paths.flatMap((path) => listVersionVectorWriteIds(fieldAt(side, path).vector).map(asUntimed)));
}

/**
 * Takes the time from an edit that puts the old shape back, as a restore does, where only a rule tells of the move. Such an edit has
 * chosen no value, so `latest` must not prefer it to a concurrent one.
 */
export function withUntimedRestores(
  parent: VersionedField,
  edit: VersionedField,
  { digest, rules }: { readonly digest: DigestFunction; readonly rules?: FieldRules | undefined },
): VersionedField {
  const isOnlyIn = (own: VersionedField, other: VersionedField) => (path: Path) =>
    fieldAt(own, path).value !== undefined && fieldAt(other, path).value === undefined;
  const moves = listDeclaredMoves(rules).filter((move) => !matchesNewShapeToo(move));
  const restored = listMovedPaths(moves, [edit]).flatMap(({ from, to }) => {
    const [added, removed] = [from.filter(isOnlyIn(edit, parent)), to.filter(isOnlyIn(parent, edit))];
    return added.length > 0 && removed.length > 0 ? [...added, ...removed] : [];
  });
  if (restored.length === 0) return edit;
  // Between the names of a linked rename, an old app's other value keeps its time (renamed-fields.ts).
  const timed = findLinkedFields(edit, digest).flatMap(({ from, isTimed, to }) => (isTimed ? [from[0], to] : []));
  const untimed = (vector: FieldVersionVector) => withUntimed(vector.heads)(vector);
  const paths = restored.filter(([name]) => !timed.includes(name));
  return withChangedVectors(
    edit,
    paths.map((path) => [reachablePathOf(edit, path), untimed]),
  );
}
