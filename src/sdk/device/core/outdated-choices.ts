/**
 * Keeps `settle` from dropping what its person has written since the last pull. A `put` or `patch` reaches one side of a conflict, and
 * only the rule's next merge gives it to the others:
 *
 *     {note: cold, count: 100} ── {note: cold, count: 95}      the person's write
 *     {note: warm, count: 100} ── {note: warm, count: 95}      the merge. Until it is made, the choice of `warm` has the former count
 *
 * Such a choice does not tell whether it means to undo the write. So it fails, as it does after a pull, and the merge is stored for the
 * next one. Neither the write nor the list of conflicts makes that merge, because the program may go on with the revisions that it has read.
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
import { isShared } from './own-values.ts';
import { upgraded } from './upgraded-parents.ts';

/** The entry after the rule's merge, if that gives a side a value which the choice lacks. */
export function findMergeBeyondChoice(
  entry: DeviceDocumentEntry,
  choice: DeviceEdit,
  context: DeviceWriteContext,
): DeviceDocumentEntry | undefined {
  const hasOwnWrite = deviceEntryLiveLeaves(entry).some(({ isMerge, isOwn }) => isOwn && !isMerge);
  // The sides of a stale entry are unmerged also if the person has written nothing.
  if (choice.deleted || (entry.isStale && !hasOwnWrite)) return undefined;
  const merged = resolveDeviceConflict(entry, context);
  if (merged === entry) return undefined;
  const shownFieldsOf = (side: DeviceDocumentVersion) => writableFieldsOf(upgraded(entry.id, side, context));
  const takesLackingValue = (side: DeviceDocumentVersion) => {
    const next = shownFieldsOf(findDescendantLeaf(merged, side.rev) ?? side);
    const former = new Map(listChangedFields(shownFieldsOf(side), next).map(([path, value]) => [path, value]));
    // A new value replaces the write on purpose, but a count, list or text may have been made from the former one.
    return listChangedFields(writableFieldsOf(choice), next).some(
      ([path, chosen]) =>
        former.has(path) && (chosen === former.get(path) || Array.isArray(chosen) || isShared(path, context)),
    );
  };
  return deviceEntryLiveLeaves(entry).some(takesLackingValue) ? merged : undefined;
}
