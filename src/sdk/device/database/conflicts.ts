/** Lists the unresolved conflicts of the browser's offline replica, for an app's `conflicts` and `liveConflicts`. */

import { createAttachmentDescriber } from '../../../core/document/attachment-values.ts';
import { formatFieldPath } from '../../../core/document/json/field-paths.ts';
import { diffDocumentFields, type FieldValueOrMissing } from '../../../core/document/merge/field-differences.ts';
import { conflictAncestorOf, parseRevisionHistory, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import type { Database } from '../../client/client.ts';
import { invalidCallError } from '../../client/client-errors.ts';
import { attachmentsForMerged } from '../../client/documents/merged-attachments.ts';
import { checkSpreadIsJson } from '../../client/input/json-checks.ts';
import { checkIsDocument } from '../../client/input/whole-documents.ts';
import type { Call, Conflict } from '../../client/types/client-types.ts';
import { type DeviceDocumentEntry, deviceEntryLiveLeaves, findRevisionInDeviceEntry } from '../core/document-entry.ts';
import { distinctSidesOf } from '../core/equal-sides.ts';
import type { DeviceSyncMetadata } from '../core/pages.ts';
import { upgraded } from '../core/upgraded-parents.ts';
import { watchChangedDocumentIds } from './changed-document-ids.ts';
import { compileDeviceSelector } from './compiled-query.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import { type IncomingDocumentWrite, parseDocumentWrite } from './writes.ts';

/** The latest conflict first. */
export async function* followDeviceConflicts<Body>(
  database: OpenedDeviceDatabase<Body>,
  call: Call,
  ofView: object | undefined,
): AsyncIterable<readonly Conflict<Body>[]> {
  const matches = compileDeviceSelector(ofView);
  const isInView = (entry: DeviceDocumentEntry) =>
    !ofView || deviceEntryLiveLeaves(entry).some((side) => matches(database.documentOf(entry.id, side)));
  let previous: Map<DeviceDocumentEntry, Conflict<Body>> | undefined;
  for await (const [{ facts, pending }] of watchChangedDocumentIds(database, call)) {
    const entries = [...pending.values()]
      .filter((entry) => distinctSidesOf(entry, facts).length > 1 && isInView(entry))
      .sort((a, b) => b.sequence! - a.sequence!);
    if (previous?.size === entries.length && entries.every((entry) => previous?.has(entry))) continue;
    previous = new Map(entries.map((entry) => [entry, previous?.get(entry) ?? conflictOf(database, entry, facts)]));
    yield [...previous.values()];
  }
}

function conflictOf<Body>(
  database: OpenedDeviceDatabase<Body>,
  entry: DeviceDocumentEntry,
  facts: DeviceSyncMetadata,
): Conflict<Body> {
  const { id } = entry;
  database.sideReads.noteSides(id);
  const sides = distinctSidesOf(entry, facts);
  const base = findRevisionInDeviceEntry(entry, conflictAncestorOf(parseRevisionHistory(entry.history))[0]);
  const describeAttachments = createAttachmentDescriber(sides.map(({ attachments }) => attachments));
  const toComparable = (version: SyncedRevision) => ({
    ...JSON.parse(JSON.stringify({ ...database.parseDocument(id, version), _id: undefined, _rev: undefined })),
    _attachments: describeAttachments(version.attachments),
  });
  const toPublicValue = ({ kind, ...field }: FieldValueOrMissing) => field;
  return {
    id,
    sides: sides.map((side) => {
      const { ms, node, rev, user } = side;
      const origin = { ...(node && { node }), ...(user && { user }), ...(ms && { time: new Date(ms).toISOString() }) };
      return { rev, document: database.documentOf(id, side), ...origin };
    }),
    ancestor: base && database.documentOf(id, base),
    differences: [...diffDocumentFields(base ? toComparable(base) : {}, sides.map(toComparable))].map(
      ({ before, path, values }) => ({
        field: formatFieldPath(path),
        ancestor: toPublicValue(before),
        sides: values.map(toPublicValue),
      }),
    ),
  };
}

/** The write that resolves a conflict as the person has chosen. It fails when the sides have changed since. */
export async function resolvingWriteOf<Body extends object>(
  database: OpenedDeviceDatabase<Body>,
  ...[conflict, choice]: Parameters<Database<Body>['settle']>
): Promise<IncomingDocumentWrite> {
  const { id, sides } = conflict;
  const document = 'merged' in choice ? choice.merged : sides.find(({ rev }) => rev === choice.keep)?.document;
  if (!document) throw invalidCallError('`keep` must be one of the sides.');
  checkIsDocument(document, '`merged`');
  checkSpreadIsJson(document, database.strictness);
  const _attachments = 'merged' in choice ? attachmentsForMerged(document, conflict) : undefined;
  const incoming = parseDocumentWrite({ _attachments, ...document, _id: id, _rev: sides[0]?.rev }, database.strictness);
  const replica = await database.loaded();
  const { pages } = replica;
  const kept = 'keep' in choice ? findRevisionInDeviceEntry(pages.entry(id), choice.keep) : undefined;
  // The stored text of a side has its long numbers unrounded.
  const { body } = kept ? upgraded(id, kept, replica.writeContext()) : incoming;
  const keyOf = (some: readonly { readonly rev: string }[]) => String(some.map(({ rev }) => rev).sort());
  const seen = keyOf(sides);
  const seenSidesOf = (present: DeviceDocumentEntry) =>
    keyOf(distinctSidesOf(present, pages.facts)) === seen
      ? deviceEntryLiveLeaves(present).map(({ rev }) => rev)
      : undefined;
  return { ...incoming, body, seenSidesOf };
}
