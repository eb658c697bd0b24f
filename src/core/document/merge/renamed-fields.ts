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
 * Any other field that an upgrade removes is linked to the fields that it fills, without times. So their concurrent edits conflict.
 */

import type { DigestFunction } from '../graph/revision.ts';
import {
  digestOfString,
  type FieldVersionVector,
  type FieldWriteId,
  isMovedWrite,
  listVersionVectorWriteIds,
  splitFieldWriteId,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import { isUnverifiedWrite } from './unverified-writes.ts';
import type { WriteTimes } from './write-times.ts';

/** Both are fields of the document itself. */
export interface RenamedField {
  readonly from: string;
  readonly to: string;
  /** The rule of the new name is `latest`. Otherwise times must decide nothing under the old name either. */
  readonly isTimed: boolean;
}

/** Part of the stored format. A link has the form of a moved write, which all releases pass on, and a generation that no truncation drops. */
const linkPrefix = '999999999-';
/** Links share the past of a field with its writes. */
const linksMax = 16;

const isLink = (writeId: FieldWriteId) => writeId.startsWith(linkPrefix);
const linkTo = (name: string, isTimed: boolean, digest: DigestFunction) =>
  asMovedWrite(linkPrefix + digestOfString(name, digest).slice(0, 10), isTimed);

/** Part of the stored format: `_` takes the place of one digit, or of two for a write that gets no time. */
function asMovedWrite(writeId: FieldWriteId, isTimed: boolean): FieldWriteId {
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

/** The renames that a revision's links tell of. Of two links between the same names, the one without times comes last. */
export function findLinkedFields(revision: VersionedField, digest: DigestFunction): RenamedField[] {
  const linked = Object.entries(revision.vector.members ?? {}).filter(([, { past }]) => past.some(isLink));
  if (linked.length === 0) return [];
  return [true, false].flatMap((isTimed) => {
    const names = new Map(Array.from(versionedFieldNamesOf([revision]), (to) => [linkTo(to, isTimed, digest), to]));
    return linked.flatMap(([from, { past }]) =>
      past.filter((each) => names.has(each)).map((link) => ({ from, isTimed, to: names.get(link)! })),
    );
  });
}

/** The vectors of the fields that an upgrade has removed, with links to those that it has filled. Renamed fields have no write of it. */
export function vectorsOfRemovedFields(upgrade: VersionedField, writeId: FieldWriteId, digest: DigestFunction) {
  const written = Array.from(versionedFieldNamesOf([upgrade]), (name) => ({
    name,
    ...versionedSubfieldOf(upgrade, name),
  })).filter(({ vector }) => vector.heads.some((head) => head.startsWith(writeId)));
  const filled = written.filter(({ value }) => value !== undefined).slice(0, linksMax);
  const links = filled.map(({ name }) => linkTo(name, false, digest));
  return written
    .filter(({ value }) => value === undefined)
    .map(
      ({ name, vector }) => [name, { ...vector, past: truncateFieldWriteHistory([...links, ...vector.past]) }] as const,
    );
}

/**
 * The vectors that the names of a renamed field get in place of those from an edit's difference.
 * @param edit the new revision with the vectors of that difference
 * @param writeId undefined for an upgrade
 */
export function vectorsOfRenamedField(
  { from, isTimed, to }: RenamedField,
  parents: readonly VersionedField[],
  edit: VersionedField,
  writeId: FieldWriteId | undefined,
  digest: DigestFunction,
): (readonly [name: string, FieldVersionVector])[] {
  const old = parents.map((parent) => versionedSubfieldOf(parent, from));
  const seen = old.flatMap(({ vector }) => listVersionVectorWriteIds(vector));
  const past = truncateFieldWriteHistory(seen.filter((each) => !isMovedWrite(each)));
  const others = seen.filter((each) => isLink(each) && each !== linkTo(to, !isTimed, digest));
  const linkedPast = truncateFieldWriteHistory([linkTo(to, isTimed, digest), ...others, ...past]);
  const moved = (heads: readonly FieldWriteId[]) => heads.map((head) => asMovedWrite(head, isTimed));
  if (writeId === undefined) {
    const { value, vector } = old[0]!;
    if (value === undefined || vector.heads.some(isUnverifiedWrite)) return [];
    const heads = moved(vector.heads);
    return [
      [from, { heads, past: linkedPast }],
      [to, { heads, past }],
    ];
  }
  const written = versionedSubfieldOf(edit, to).vector.heads.filter((head) => head.startsWith(writeId));
  if (written.length === 0 || versionedSubfieldOf(edit, from).value !== undefined) return [];
  // A validation function is asked about the real write. The moved one tells this removal from that of an old app.
  return [[from, { heads: [...written, ...moved(written)], past: linkedPast }]];
}
