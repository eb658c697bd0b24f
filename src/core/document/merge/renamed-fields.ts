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
 */

import {
  type FieldVersionVector,
  type FieldWriteId,
  isMovedWrite,
  listVersionVectorWriteIds,
  splitFieldWriteId,
  truncateFieldWriteHistory,
  type VersionedField,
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
): (readonly [name: string, FieldVersionVector])[] {
  const old = parents.map((parent) => versionedSubfieldOf(parent, from));
  const seen = old.flatMap(({ vector }) => listVersionVectorWriteIds(vector));
  const past = truncateFieldWriteHistory(seen.filter((each) => !isMovedWrite(each)));
  const moved = (heads: readonly FieldWriteId[]) => heads.map((head) => asMovedWrite(head, isTimed));
  if (writeId === undefined) {
    const { value, vector } = old[0]!;
    if (value === undefined || vector.heads.some(isUnverifiedWrite)) return [];
    return [from, to].map((name) => [name, { heads: moved(vector.heads), past }]);
  }
  const written = versionedSubfieldOf(edit, to).vector.heads.filter((head) => head.startsWith(writeId));
  if (written.length === 0 || versionedSubfieldOf(edit, from).value !== undefined) return [];
  // A validation function is asked about the real write. The moved one tells this removal from that of an old app.
  return [[from, { heads: [...written, ...moved(written)], past }]];
}
