/**
 * Keeps the two names of a field that an app's `upgrade` renames in one order of writes. edit-field-versions.ts records them, and
 * any replica then merges the old shape with the new one, without knowing the upgrade.
 *
 *     {name: milk} ── {title: milk} ── {title: milk, done}      Anna's upgrade, and her edit
 *                └─── {name: oat}                               Ben's old app. The merge has name: oat, which the upgrade shows as title
 *
 * An upgrade does not write the value, but *moves* its writes. Under both names, a moved write has the time of the real one, and loses
 * to whoever has replaced that. An edit of the new name also writes the removal of the old one, where it meets the edits of old apps.
 *
 * A moved write has an id of its own. With the real id, a revision that has seen the write and lacks the new name would remove that.
 *
 * A writer without the upgrade, such as a node, learns of the rename from a *link*: a hash of the new name in the past of the old one.
 * An old field whose value moves in any other way is linked to the fields that it fills, without times. So their concurrent edits conflict.
 */

import type { DigestFunction } from '../graph/revision.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { documentRuleScope, type FieldRules } from './field-rules.ts';
import {
  createSeenWritePredicate,
  digestOfString,
  emptyVersionVector,
  type FieldVersionVector,
  type FieldWriteId,
  isMovedWrite,
  listVersionVectorWriteIds,
  splitFieldWriteId,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
  withMemberVectors,
} from './field-versions.ts';
import { isUnverifiedWrite } from './unverified-writes.ts';
import type { WriteTimes } from './write-times.ts';

type Path = readonly string[];

/** A field of an old shape. An upgrade makes `to` from its value, so that value would hide the one that is stored there. */
export interface MovedField {
  readonly from: Path;
  /** A field of the document itself. */
  readonly to: string;
  /** Any value of `from` becomes that of `to`, and nothing else depends on it. */
  readonly isRename: boolean;
}

export interface FieldLink extends MovedField {
  /** Only of a rename: the rule of the new name is `latest`. Otherwise times must decide nothing under the old name either. */
  readonly isTimed: boolean;
}

/** What the author of an edit knows of an app's upgrade. */
export interface MovedFieldOptions {
  readonly moved?: readonly MovedField[] | undefined;
  readonly rules?: FieldRules | undefined;
  /** A validation function has judged only the edit's difference. A false rename must not defeat the writes of a protected field. */
  readonly isValidated?: boolean | undefined;
}

/** Part of the stored format. A link has the form of a moved write, which all releases pass on, and a generation that no truncation drops. */
const linkPrefix = '999999999-';
/** Links share the past of a field with its writes. */
const linksMax = 16;

export const isLink = (writeId: FieldWriteId) => writeId.startsWith(linkPrefix);
const linkTo = (name: string, isTimed: boolean, digest: DigestFunction) =>
  asMovedWrite(linkPrefix + digestOfString(name, digest).slice(0, 10), isTimed);

/** Part of the stored format: `_` takes the place of one digit, or of two for a write that gets no time. */
export function asMovedWrite(writeId: FieldWriteId, isTimed: boolean): FieldWriteId {
  return splitFieldWriteId(writeId)[0].replace(isTimed ? /-./ : /-../, isTimed ? '-_' : '-__');
}

export function withMovedWriteTimes(times: WriteTimes): WriteTimes {
  return new Map([...times, ...Array.from(times, ([writeId, ms]) => [asMovedWrite(writeId, true), ms] as const)]);
}

/** The real writes behind those of `heads` that are moved. */
export function realWritesOf(vector: FieldVersionVector, heads = vector.heads): FieldWriteId[] {
  return heads
    .filter(isMovedWrite)
    .flatMap((head) =>
      listVersionVectorWriteIds(vector).filter(
        (each) => !isMovedWrite(each) && asMovedWrite(each, false) === asMovedWrite(head, false),
      ),
    );
}

/** Many links may name one large value, so each value is serialized once. A missing one equals `null`. */
function createSameValuePredicate(): (one: unknown, other: unknown) => boolean {
  const texts = new Map<unknown, string>();
  const textOf = (value: unknown) =>
    texts.get(value) ?? texts.set(value, canonicalStoredJson([value ?? null])).get(value);
  return (one, other) => textOf(one) === textOf(other);
}

export const fieldAt = (revision: VersionedField, path: Path) => path.reduce(versionedSubfieldOf, revision);

/** A merge looks only into objects that both sides have. So the first missing object stands for the fields inside it. */
export function reachablePathOf(revision: VersionedField, path: Path): Path {
  const end = path.findIndex((_, at) => !isJsonObject(fieldAt(revision, path.slice(0, at + 1)).value));
  return end < 0 ? path : path.slice(0, end + 1);
}

export type VectorChange = readonly [path: Path, change: (vector: FieldVersionVector) => FieldVersionVector];

/** Copies the vectors of each object once, however many of its fields change. */
export function withChangedVectors(field: VersionedField, changes: readonly VectorChange[]): VersionedField {
  const byName = new Map<string, VectorChange[]>();
  let { vector } = field;
  for (const [[name, ...below], change] of changes)
    if (name === undefined) vector = change(vector);
    else (byName.get(name) ?? byName.set(name, []).get(name)!).push([below, change]);
  const members = Array.from(
    byName,
    ([name, inner]) => [name, withChangedVectors(versionedSubfieldOf(field, name), inner).vector] as const,
  );
  return { ...field, vector: withMemberVectors(vector, members) };
}

const withVectorAt = (field: VersionedField, path: Path, vector: FieldVersionVector) =>
  withChangedVectors(field, [[path, () => vector]]);

/** A counter or a set is not one value, so it is never renamed. */
export function linksOfAuthor(
  parent: VersionedField,
  edited: JsonObject,
  { isValidated, moved = [], rules }: MovedFieldOptions,
): FieldLink[] {
  if (moved.length === 0) return [];
  const [scope, isSame] = [documentRuleScope(rules), createSameValuePredicate()];
  const ruleOf = (name: string) => scope.inside(name).rule;
  const isOneValue = (name: string) => !['counter', 'set'].includes(ruleOf(name));
  return moved.map(({ from, isRename: isClaimed, to }) => {
    const isJudged = () =>
      fieldAt(parent, from).value !== undefined &&
      !isSame(fieldAt(parent, [to]).value, ownFieldIfJsonObject(edited, to));
    const isTrusted = isClaimed && (!isValidated || isJudged());
    const isRename = isTrusted && from.length === 1 && [...from, to].every(isOneValue);
    return { from, to, isRename, isTimed: isRename && ruleOf(to) === 'latest' };
  });
}

/** The links that a revision's vectors have. Of two links between the same names, the one without times comes last. */
export function findLinkedFields(revision: VersionedField, digest: DigestFunction): FieldLink[] {
  const linked = listLinkedVectors(revision.vector, []);
  if (linked.length === 0) return [];
  return [true, false].flatMap((isTimed) => {
    const names = new Map(Array.from(versionedFieldNamesOf([revision]), (to) => [linkTo(to, isTimed, digest), to]));
    return linked.flatMap(([from, { past }]) =>
      past
        .filter((each) => names.has(each))
        .map((link) => ({ from, isRename: isTimed, isTimed, to: names.get(link)! })),
    );
  });
}

/** The moved writes whose real ones an old app has replaced. As `dropped` writes, they contest no value of the new name. */
export function findOutdatedMoves(sides: readonly VersionedField[], digest: DigestFunction): FieldVersionVector[] {
  return sides.flatMap((side) =>
    findLinkedFields(side, digest).flatMap(({ from, to }) => {
      const holders = sides.map((other) => fieldAt(other, from)).filter(({ value }) => value !== undefined);
      const isReplaced = createSeenWritePredicate(holders.flatMap(({ vector }) => vector.past));
      const { vector } = fieldAt(side, [to]);
      const heads = vector.heads.filter((head) => realWritesOf(vector, [head]).some(isReplaced));
      return heads.length > 0 ? withMemberVectors(emptyVersionVector, [[to, { heads, past: [] }]]) : [];
    }),
  );
}

function listLinkedVectors({ members = {} }: FieldVersionVector, path: Path): [Path, FieldVersionVector][] {
  return Object.entries(members).flatMap(([name, vector]) => {
    const inner = vector.members ? listLinkedVectors(vector, [...path, name]) : [];
    return vector.past.some(isLink) ? [[[...path, name], vector], ...inner] : inner;
  });
}

/** The real writes that the parents know of an old field. */
function pastOf(parents: readonly VersionedField[], from: Path): readonly FieldWriteId[] {
  const seen = parents.flatMap((parent) => listVersionVectorWriteIds(fieldAt(parent, from).vector));
  return truncateFieldWriteHistory(seen.filter((each) => !isMovedWrite(each)));
}

/** @param past of the old field, in place of its own. The links in that stay, except the former one between these names */
function linkedPastOf(
  { vector }: VersionedField,
  { isTimed, to }: FieldLink,
  past: readonly FieldWriteId[],
  digest: DigestFunction,
): readonly FieldWriteId[] {
  const others = vector.past.filter((each) => isLink(each) && each !== linkTo(to, !isTimed, digest));
  const links = [...new Set([linkTo(to, isTimed, digest), ...others])].slice(0, linksMax);
  return truncateFieldWriteHistory([...links, ...past.filter((each) => !isLink(each))]);
}

/**
 * Moves the writes of the renamed fields, and links the other old fields that the upgrade has removed.
 * @param upgrade the new revision with the vectors of its difference
 */
export function withMovesOfUpgrade(
  parent: VersionedField,
  upgrade: VersionedField,
  links: readonly FieldLink[],
  digest: DigestFunction,
): VersionedField {
  return links.reduce((revision, link) => {
    const from = reachablePathOf(revision, link.from);
    const [old, removed] = [fieldAt(parent, from), fieldAt(revision, from)];
    if (old.value === undefined || removed.value !== undefined) return revision;
    const linked = (vector: FieldVersionVector) =>
      withVectorAt(revision, from, { ...vector, past: linkedPastOf(removed, link, vector.past, digest) });
    if (!link.isRename || old.vector.heads.some(isUnverifiedWrite)) return linked(removed.vector);
    const moved = {
      heads: old.vector.heads.map((head) => asMovedWrite(head, link.isTimed)),
      past: pastOf([parent], from),
    };
    return withVectorAt(linked(moved), [link.to], moved);
  }, upgrade);
}

/**
 * Records the removal of each old field whose new one an edit has written.
 * @param edit the new revision with the vectors of its difference
 * @param own the links of its author. Only a rename takes the place of a recorded link
 */
export function withRemovalsOfOldFields(
  parents: readonly VersionedField[],
  edit: VersionedField,
  own: readonly FieldLink[],
  { digest, writeId }: { readonly digest: DigestFunction; readonly writeId: FieldWriteId },
): VersionedField {
  const recorded = findLinkedFields(edit, digest);
  if (own.length + recorded.length === 0) return edit;
  const all = [...own.filter(({ isRename }) => !isRename), ...recorded, ...own.filter(({ isRename }) => isRename)];
  const links = [...new Map(all.map((link) => [JSON.stringify([link.from, link.to]), link])).values()];
  // If an old field fills several new ones, a link without times must have the last word.
  links.sort((a, b) => Number(b.isTimed) - Number(a.isTimed));
  const ownWritesAt = (path: Path) => fieldAt(edit, path).vector.heads.filter((head) => head.startsWith(writeId));
  const isSame = createSameValuePredicate();
  // A restore puts the old shape back. That chooses no value, so `latest` must not prefer it to a concurrent edit.
  const undoesUpgrade = (parent: VersionedField, { from, isTimed, to }: FieldLink) =>
    fieldAt(parent, from).value === undefined &&
    fieldAt(edit, [to]).value === undefined &&
    (!isTimed || isSame(fieldAt(parent, [to]).value, fieldAt(edit, from).value));
  return links.reduce((revision, link) => {
    const written = ownWritesAt([link.to]);
    if (written.length === 0) return revision;
    if (fieldAt(edit, link.from).value !== undefined)
      return parents[0] && undoesUpgrade(parents[0], link)
        ? [link.from, [link.to]].reduce((before, path) => withoutTime(before, path, ownWritesAt(path)), revision)
        : revision;
    const reachable = reachablePathOf(edit, link.from);
    // A value in the place of the old field's object keeps its own writes.
    if ((fieldAt(edit, reachable).value ?? null) !== null || (reachable.length === 1 && reachable[0] === link.to))
      return revision;
    // A validation function is asked about the real write. The moved one tells this removal from that of an old app.
    const heads = [...written, ...written.map((head) => asMovedWrite(head, link.isTimed))];
    // A missing object may be added later. Its field must have the removal then.
    return (reachable.length < link.from.length ? [reachable, link.from] : [link.from]).reduce((before, path) => {
      const old = fieldAt(before, path);
      const past = linkedPastOf(old, link, pastOf(parents, path), digest);
      return withVectorAt(before, path, { heads, past, members: old.vector.members });
    }, revision);
  }, edit);
}

function withoutTime(revision: VersionedField, path: Path, writes: readonly FieldWriteId[]): VersionedField {
  const { vector } = fieldAt(revision, path);
  const heads = [...new Set([...vector.heads, ...writes.map((head) => asMovedWrite(head, false))])];
  return withVectorAt(revision, path, { ...vector, heads });
}
