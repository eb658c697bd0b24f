/**
 * Makes the revision for an edit of the person at this device, for `put`, `save` and drafts, and remembers which fields it wrote.
 * A revision tells nobody who wrote each of its values. With this memory the device can tell the person's own values from those
 * of others, under every resolver; own-values.ts asks it.
 */

import { generationOf } from '../../../core/document/graph/revision.ts';
import { isJsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
} from './document-entry.ts';
import { applyDeviceEdit, type DeviceEdit, type DeviceEditResult, encodeUtf8 } from './edits.ts';

/** The field versions of a revision have no room for more writes. */
const ownWritesMax = 2_000;

export function applyOwnEdit(
  stored: DeviceDocumentEntry,
  given: DeviceEdit,
  context: DeviceWriteContext,
): DeviceEditResult {
  const { merger } = context;
  const [entry, edit] = merger.upgrade(merger.recordReturned(stored, context), given, context);
  const { deleted, parents } = edit;
  const parent = findRevisionInDeviceEntry(entry, parents[0]);
  const changes = parent && !deleted ? listChangedFields(writableFieldsOf(parent), writableFieldsOf(edit)) : [];
  const overwritten = parents.length === 1 ? merger.overwrittenSides(entry, parent, changes, context) : [];
  const ends = deleted ? parents.slice(1) : overwritten;
  const made = applyDeviceEdit(entry, { ...edit, parents: [...parents, ...overwritten] }, context);
  const writes = new Map(entry.ownWrites);
  for (const [path, ...values] of changes.slice(-ownWritesMax)) {
    const [before, after] = values.map((value) => hashOfFieldValue(value, context)) as [string, string];
    const former = writes.get(path);
    const start = former?.after === before ? former : { before, since: generationOf(parent!.rev) };
    writes.delete(path);
    writes.set(path, { ...start, after, rev: made.rev });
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
  const { attachments = [], body, deleted, parents } = edit;
  const parent = findRevisionInDeviceEntry(entry, parents[0]);
  const kept = parent?.attachments ?? [];
  return (
    entry.sides > 0 &&
    !deleted &&
    parents.length === 1 &&
    body === parent?.body &&
    attachments.length === kept.length &&
    attachments.every((stub) => kept.includes(stub))
  );
}

/** Attachments count as one more object, as they do in a merge. */
export function writableFieldsOf({ attachments = [], body }: Pick<DeviceEdit, 'attachments' | 'body'>): unknown {
  return { ...JSON.parse(body), _attachments: Object.fromEntries(attachments.map(({ blob, name }) => [name, blob])) };
}

/** The path is the JSON of each name, joined by commas. */
export type ChangedField = readonly [path: string, before: unknown, after: unknown];

/** Looks inside objects, also inside those that only one of the two has. */
export function listChangedFields(before: unknown, after: unknown, path = ''): ChangedField[] {
  if (![before, after].every(isObjectOrMissing))
    return JSON.stringify(before) === JSON.stringify(after) ? [] : [[path, before, after]];
  return Object.keys({ ...(before as object), ...(after as object) }).flatMap((name) =>
    listChangedFields(ownFieldIfJsonObject(before, name), ownFieldIfJsonObject(after, name), pathInside(path, name)),
  );
}

export function pathInside(path: string, name: string): string {
  return (path && `${path},`) + JSON.stringify(name);
}

export function isObjectOrMissing(value: unknown): boolean {
  return value === undefined || isJsonObject(value);
}

export function hashOfFieldValue(value: unknown, { digest }: DeviceWriteContext): string {
  return digest(encodeUtf8(JSON.stringify(value) ?? '')).slice(0, 12);
}
