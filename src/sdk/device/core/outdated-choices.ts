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

import { attachmentValuesOf } from '../../../core/document/attachment-values.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { type ChangedField, listChangedFields } from './changed-fields.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import { contextOfDocument } from './document-context.ts';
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
  ofDatabase: DeviceWriteContext,
): DeviceDocumentEntry | undefined {
  const written = deviceEntryLiveLeaves(entry).filter(({ isMerge, isOwn }) => isOwn && !isMerge);
  // The sides of a stale entry are unmerged also if the person has written nothing.
  if (choice.deleted || (entry.isStale && written.length === 0)) return undefined;
  const merged = resolveDeviceConflict(entry, ofDatabase);
  if (merged === entry) return undefined;
  const context = contextOfDocument(ofDatabase, entry);
  const { rule } = context;
  const lacksChange = (chosen: unknown, [path, former, next]: ChangedField) => {
    if (typeof rule === 'object' && path === '"yjs"') {
      // Each merge notes its sources in the state of a text, so only the edits of the written sides count.
      const lacksEdits = ({ body }: DeviceDocumentVersion) =>
        !rule.hasAllTextEditsOf({ yjs: String(chosen) }, JSON.parse(body));
      return (chosen !== undefined || former === undefined) && written.some(lacksEdits);
    }
    if (Array.isArray(chosen)) return !hasChangedItems(chosen, former, next);
    // A new value replaces the write on purpose, but an object, count or text may have been made from the former one.
    return chosen === former || isJsonObject(chosen) || isShared(path, context);
  };
  const chosenFields = comparableFieldsOf(choice, context);
  const shownFieldsOf = (side: DeviceDocumentVersion) =>
    comparableFieldsOf(upgraded(entry.id, side, ofDatabase), context);
  const takesLackingValue = (side: DeviceDocumentVersion) => {
    const next = shownFieldsOf(findDescendantLeaf(merged, side.rev) ?? side);
    const changes = new Map(listChangedFields(shownFieldsOf(side), next).map((change) => [change[0], change]));
    return listChangedFields(chosenFields, next).some(
      ([path, chosen]) => changes.has(path) && lacksChange(chosen, changes.get(path)!),
    );
  };
  return deviceEntryLiveLeaves(entry).some(takesLackingValue) ? merged : undefined;
}

/** Each object gets a member with a value that no document has, so that an empty one differs from a missing one. */
function comparableFieldsOf(
  { attachments, body }: Pick<DeviceEdit, 'attachments' | 'body'>,
  { writer }: DeviceWriteContext,
): unknown {
  const withMember = (_: string, value: unknown) => (isJsonObject(value) ? { '': writer, ...value } : value);
  return { ...JSON.parse(body, withMember), _attachments: attachmentValuesOf(attachments) };
}

/** Whether a list was made from `next`: it has what that one adds to `former`, and lacks what it removes. A new order proves nothing. */
function hasChangedItems(list: readonly unknown[], former: unknown, next: unknown): boolean {
  const itemsOf = (value: unknown) => new Set(Array.isArray(value) ? value.map((item) => JSON.stringify(item)) : []);
  const [items, before, after] = [itemsOf(list), itemsOf(former), itemsOf(next)];
  const changed = [...before, ...after].filter((item) => before.has(item) !== after.has(item));
  return changed.length > 0 && changed.every((item) => items.has(item) === after.has(item));
}
