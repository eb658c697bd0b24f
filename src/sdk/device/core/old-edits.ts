/**
 * Gives the edits that an earlier version of the app has left on the device the shape of the present one, so that a validation function
 * judges the document that the app shows. The device calls it when it opens a database, and for a retry.
 *
 *     base ── {name: oat}     becomes     base ── {name: oat} ── {title: oat}
 *
 * The edit itself stays, because a node may have it already.
 */

import { isDefaultRevision } from '../../../core/document/merge/yielding-roots.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  recordsFieldVersions,
} from './document-entry.ts';
import type { DraftSave } from './draft-saves.ts';
import { applyOwnEdit } from './own-edits.ts';
import { unrounded } from './save-merge.ts';
import { canUpgrade, upgraded } from './upgraded-parents.ts';

/** An edit without field versions is left alone once it was offered: under a rule that comes later, its upgrade would count as the person's. */
export function upgradeUnsentEdits(entry: DeviceDocumentEntry, context: DeviceWriteContext): DeviceDocumentEntry {
  return deviceEntryLiveLeaves(entry)
    .filter(({ unoffered }) => unoffered || recordsFieldVersions(context))
    .reduce((before, side) => upgradeUnsentEdit(before, side, context), entry);
}

export function upgradeUnsentEdit(
  entry: DeviceDocumentEntry,
  side: DeviceDocumentVersion,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const { attachments, isLost, isMerge, ms = context.ms, rev } = side;
  const isEdit = entry.unsent?.includes(rev) && !isLost && !isMerge && !isDefaultRevision(rev);
  const body = isEdit && changedByUpgrade(entry.id, side, context);
  return body ? applyOwnEdit(entry, { parents: [rev], body, attachments }, { ...context, ms }).entry : entry;
}

/** A save from the journal of a closed tab. In its old shape, it would clash with the upgraded document. */
export function upgradeDraftSave(save: DraftSave, context: DeviceWriteContext): DraftSave {
  const { earlier, id, rev } = save;
  const changed = (body: string) => rev && changedByUpgrade(id, { rev, body }, context);
  const seen = changed(save.seen);
  if (!seen) return save;
  const first = earlier && { ...earlier, first: changed(earlier.first) ?? earlier.first };
  return { ...save, seen, wanted: changed(save.wanted) ?? save.wanted, earlier: first };
}

function changedByUpgrade(id: string, version: DeviceDocumentVersion, context: DeviceWriteContext): string | undefined {
  if (!context.upgradedBodyOf || !canUpgrade(id, [version], context)) return undefined;
  const { body } = upgraded(id, version, context);
  return body === unrounded(version.body, version.body) ? undefined : body;
}
