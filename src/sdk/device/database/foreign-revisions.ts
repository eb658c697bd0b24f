/** Imports revisions with their history from PouchDB or another replica into the browser replica, for `adopt`. */

import { parseRevision, type RevisionId } from '../../../core/document/graph/revision.ts';
import { invalidCallError } from '../../client/client-errors.ts';
import type { JsonStrictness } from '../../client/input/json-checks.ts';
import { resolveDeviceConflict } from '../core/conflict-resolution.ts';
import type { DeviceDocumentEntry } from '../core/document-entry.ts';
import { mergeDeviceDocumentEntries } from '../core/pulled-documents.ts';
import type { ForeignRevision } from '../ports/device-types.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import { parseDocumentWrite, storeAttachmentContents } from './writes.ts';

export async function importPouchDbRevisions(
  replica: DeviceReplica,
  revisions: readonly ForeignRevision[],
  isOwn: boolean,
  strictness: JsonStrictness,
): Promise<void> {
  if (!Object(revisions)[Symbol.iterator]) throw invalidCallError('adopt takes an array of documents with _revisions.');
  const others: DeviceDocumentEntry[] = [];
  for (const revision of revisions) {
    const incoming = parseDocumentWrite(revision, strictness);
    const { body, deleted, id } = incoming;
    const { _rev, _revisions } = revision;
    const path = (_revisions?.ids.map((digest, back) => `${_revisions.start - back}-${digest}`) ?? [
      _rev,
    ]) as RevisionId[];
    const attachments = await storeAttachmentContents(replica, incoming);
    if (path[0] !== _rev || !path.every(parseRevision) || attachments.length < incoming.attachments.length)
      throw new TypeError(`"${id}" needs a history and its attachments.`);
    const versions = [{ rev: path[0], body, attachments, isOwn }];
    others.push({
      id,
      history: (deleted ? '!' : '') + path.join(' '),
      sides: Number(!deleted),
      versions,
      unsent: isOwn ? path : [],
    });
  }
  await replica.change((pages, context) => {
    const changed = new Map<string, DeviceDocumentEntry>();
    for (const other of others)
      changed.set(other.id, mergeDeviceDocumentEntries(changed.get(other.id) ?? pages.entry(other.id), other));
    // No feed tells of an old deletion of these documents, so the device asks for it.
    const entries = [...changed.values()].map((entry) => (entry.cut ? { ...entry, isStale: true } : entry));
    return { entries: entries.map((entry) => resolveDeviceConflict(entry, context)) };
  });
}
