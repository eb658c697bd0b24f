/**
 * Makes the revision for an edit of the person at this device, for `put`, `save` and drafts, and remembers which fields it wrote.
 * A revision tells nobody who wrote each of its values. With this memory the device can tell the person's own values from those
 * of others, under every resolver; own-values.ts asks it.
 */

import { generationOf } from '../../../core/document/graph/revision.ts';
import { hasSameTextContent } from '../../../core/document/same-content.ts';
import { hashOfFieldValue, listChangedFields, writableFieldsOf } from './changed-fields.ts';
import { contextOfDocument } from './document-context.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
} from './document-entry.ts';
import { applyDeviceEdit, type DeviceEdit, type DeviceEditResult } from './edits.ts';
import { withJoinedParents } from './equal-sides.ts';
import { findOverwrittenSides } from './own-values.ts';
import { recordReturnedValues } from './returned-values.ts';
import { withUpgradedParents } from './upgraded-parents.ts';

/** The field versions of a revision have no room for more writes. */
const ownWritesMax = 2_000;

export function applyOwnEdit(
  stored: DeviceDocumentEntry,
  given: DeviceEdit,
  ofDatabase: DeviceWriteContext,
): DeviceEditResult {
  const context = contextOfDocument(ofDatabase, stored, given.body);
  const joined = withJoinedParents(recordReturnedValues(stored, context), given, context);
  const [entry, edit] = withUpgradedParents(...joined, context);
  const { deleted, parents } = edit;
  const parent = findRevisionInDeviceEntry(entry, parents[0]);
  const changes = parent && !deleted ? listChangedFields(writableFieldsOf(parent), writableFieldsOf(edit)) : [];
  const overwritten = parents.length === 1 ? findOverwrittenSides(entry, parent, changes, context) : [];
  const ends = deleted ? parents.slice(1) : overwritten;
  const made = applyDeviceEdit(entry, { ...edit, parents: [...parents, ...overwritten] }, context);
  context.ownRevisions?.add(stored, { parent: stored.sides > 0 ? given.parents[0] : undefined, rev: made.rev });
  const writes = new Map(entry.ownWrites);
  for (const [path, ...values] of changes.slice(-ownWritesMax)) {
    const [before, after] = values.map((value) => hashOfFieldValue(value, context)) as [string, string];
    const former = writes.get(path);
    const start = former?.after === before ? former : { before, since: generationOf(parent!.rev) };
    writes.delete(path);
    writes.set(path, { ...start, after, rev: made.rev, tab: context.tab });
  }
  const facts: Partial<DeviceDocumentVersion> = {
    ...(ends.length > 0 && { ends }),
    ...(context.isTimed && changesNothing(entry, edit) && timeOfParent(entry, parent!)),
  };
  const versions = made.entry.versions.map((each) => (each.rev === made.rev ? { ...each, ...facts } : each));
  const ownWrites = writes.size > 0 && made.entry.sides > 0 ? [...writes].slice(-ownWritesMax) : undefined;
  return { ...made, entry: { ...made.entry, versions, ownWrites } };
}

/** A node never gets the parent of an edit if that is unsent too, so the edit has to bring its time. */
function timeOfParent({ unsent }: DeviceDocumentEntry, { isUnchanged, ms, rev }: DeviceDocumentVersion) {
  return unsent?.includes(rev) ? { ms, isUnchanged } : { isUnchanged: true };
}

export function changesNothing(entry: DeviceDocumentEntry, edit: DeviceEdit): boolean {
  const { deleted, parents } = edit;
  const parent = findRevisionInDeviceEntry(entry, parents[0]);
  return entry.sides > 0 && !deleted && parents.length === 1 && hasSameTextContent(edit, parent);
}
