/**
 * Keeps `settle` from dropping what its person has written since the last pull. A `put` or `patch` reaches one side of a conflict, and
 * only the rule's next merge gives it to the others:
 *
 *     {note: cold, count: 100} ── {note: cold, count: 95}      the person's write
 *     {note: warm, count: 100} ── {note: warm, count: 95}      the merge, which is the side that the choice of `warm` keeps
 *
 * Neither the write nor the list of conflicts makes that merge, because the program may go on with the revisions that it has read.
 */

import { listChangedFields, writableFieldsOf } from './changed-fields.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  findDescendantLeaf,
} from './document-entry.ts';
import type { DeviceEdit } from './edits.ts';
import { upgraded } from './upgraded-parents.ts';

/**
 * The entry to store, and the edit that resolves its conflict. Without an edit, the person has to choose again among the merged
 * sides: a document that the program has put together does not tell whether it means to undo a write.
 * @param kept the chosen side, if the edit has its content
 */
export function catchUpChoice(
  entry: DeviceDocumentEntry,
  choice: DeviceEdit,
  kept: string | undefined,
  context: DeviceWriteContext,
): readonly [DeviceDocumentEntry, DeviceEdit | undefined] {
  // A node may have purged a side of a stale entry, and a merge would bring its content back.
  const merged = entry.isStale || choice.deleted ? entry : resolveDeviceConflict(entry, context);
  if (merged === entry) return [entry, choice];
  const shown = (side: DeviceDocumentVersion) => upgraded(entry.id, side, context);
  const lacksWriteTakenBy = (side: DeviceDocumentVersion) => {
    const next = shown(findDescendantLeaf(merged, side.rev) ?? side);
    const pathsToNext = (from: Pick<DeviceEdit, 'attachments' | 'body'>) =>
      listChangedFields(writableFieldsOf(from), writableFieldsOf(next)).map(([path]) => path);
    const taken = new Set(pathsToNext(shown(side)));
    return pathsToNext(choice).some((path) => taken.has(path));
  };
  if (!deviceEntryLiveLeaves(entry).some(lacksWriteTakenBy)) return [entry, choice];
  // A side that the rule has ended has no descendant.
  const side = kept && merged.sides === entry.sides ? findDescendantLeaf(merged, kept) : undefined;
  if (!side) return [merged, undefined];
  const { attachments, body } = shown(side);
  return [merged, { parents: deviceEntryLiveLeaves(merged).map(({ rev }) => rev), attachments, body }];
}
