/** Parses and stores the documents of an app's `put`, `bulk` and similar calls in the browser's offline replica. */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { removedSyncedDocument } from '../../../core/sync/synced-document.ts';
import type { RequestError } from '../../client/client-errors.ts';
import type { RemovedSides } from '../../client/documents/removal.ts';
import { generateAscendingId } from '../../client/ids/random-ids.ts';
import { attachmentUrlPath } from '../../client/requests/url-paths.ts';
import type { New, Written } from '../../client/types/client-types.ts';
import {
  type DeviceDocumentEntry,
  deviceEntryLiveLeaves,
  findRevisionInDeviceEntry,
  presentRevisionOf,
} from '../core/document-entry.ts';
import { applyDeviceEdit, parentRevisionsForEdit } from '../core/edits.ts';
import { applyOwnEdit, changesNothing } from '../core/own-edits.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import {
  checkDeviceDocumentId,
  missingAttachmentError,
  updateConflictError,
  validateAndSerializeDocument,
} from './input-checks.ts';

export interface IncomingDocumentWrite {
  readonly id: string;
  readonly base: string | undefined;
  readonly body: string;
  readonly deleted: boolean;
  readonly attachments: readonly (readonly [name: string, given: GivenAttachment<Blob>])[];
  /** The id was made here, so no deleted document has had it. */
  readonly isNew?: boolean;
  /** The document comes from another database, so its counters are not this person's edits. */
  readonly isCopy?: boolean;
  /** Of a write that resolves a conflict: its parents. Undefined when the entry has other sides than the person saw. */
  readonly seenSidesOf?: typeof parentRevisionsForEdit;
  /** Of a call of `remove`. */
  readonly sides?: RemovedSides;
  /** A write that changes nothing makes no revision. */
  readonly ifChanged?: boolean;
}

interface GivenAttachment<Data> {
  readonly content_type?: string;
  readonly data?: Data | undefined;
  readonly digest?: string;
}

type Outcome = Written | { readonly id: string; readonly failure: RequestError };

/** Copies the document, so that the program may change it at once. */
export function parseDocumentWrite(document: New<object>): IncomingDocumentWrite {
  const body = validateAndSerializeDocument(document);
  const { _attachments, _deleted, _id: id = generateAscendingId(), _rev: base } = document;
  checkDeviceDocumentId(id);
  const attachments = Object.entries<GivenAttachment<Blob | string>>({ ...(_attachments as object) }).map(
    ([name, { data, ...given }]) => {
      attachmentUrlPath(id, name);
      const content = typeof data === 'string' ? Uint8Array.from(atob(data), (byte) => byte.charCodeAt(0)) : data;
      return [name, { ...given, data: content && new Blob([content]) }] as const;
    },
  );
  return { id, base, body, deleted: _deleted === true, attachments, isNew: !document._id };
}

/** Each document succeeds or fails alone. */
export async function writeDeviceDocuments(
  replica: DeviceReplica,
  documents: readonly IncomingDocumentWrite[],
): Promise<Outcome[]> {
  const added: AttachmentStub[][] = [];
  for (const document of documents) added.push(await storeAttachmentContents(replica, document));
  let outcomes: Outcome[] = [];
  await replica.change((pages, context) => {
    const changed = new Map<string, DeviceDocumentEntry>();
    outcomes = documents.map((document, at) => {
      const { deleted, id, seenSidesOf, sides = 'one' } = document;
      let before: DeviceDocumentEntry =
        changed.get(id) ?? (document.isNew ? removedSyncedDocument(id) : pages.entry(id));
      // The counters of two first revisions add up. Those of two revisions that follow a deletion conflict.
      if (document.isCopy && context.rules && !before.history)
        before = applyDeviceEdit(before, { parents: [], body: '{}', deleted: true }, context).entry;
      const base = presentRevisionOf(before, document.base);
      const live = deviceEntryLiveLeaves(before).map(({ rev }) => rev);
      // A program that deletes sides one by one may come to a side that its earlier write has taken along.
      const ender = deleted && before.versions.find(({ ends }) => ends?.some((rev) => rev === base));
      if (ender && (sides !== 'all' || live.length === 0)) return { id, rev: ender.rev };
      const isWinner = base === live[0];
      if (sides === 'all' && live.length > 0 && !isWinner) return { id, failure: updateConflictError() };
      const parents = sides !== 'one' && isWinner ? live : (seenSidesOf ?? parentRevisionsForEdit)(before, base);
      if (!parents || (deleted && !base)) return { id, failure: updateConflictError() };
      const inherited = parents.flatMap((parent) => findRevisionInDeviceEntry(before, parent)?.attachments ?? []);
      const attachments: AttachmentStub[] = [];
      for (const [name, { digest }] of document.attachments) {
        const named = [...added[at]!, ...inherited].filter((stub) => stub.name === name);
        const isMeant = (each: AttachmentStub) =>
          each.name === name && (each.digest === digest || digest?.endsWith(each.blob));
        const stub =
          (seenSidesOf && named.find(isMeant)) ?? named[0] ?? before.beforeDeletion?.attachments.find(isMeant);
        if (!stub) return { id, failure: missingAttachmentError(name) };
        attachments.push(stub);
      }
      const edit = { ...document, parents, attachments };
      if (document.ifChanged && changesNothing(before, edit)) return { id, rev: base! };
      const { entry, rev } = applyOwnEdit(before, edit, context);
      changed.set(id, entry);
      return { id, rev };
    });
    return { entries: [...changed.values()] };
  });
  return outcomes;
}

export async function storeAttachmentContents(
  { files }: DeviceReplica,
  { attachments }: IncomingDocumentWrite,
): Promise<AttachmentStub[]> {
  const stubs: AttachmentStub[] = [];
  for (const [name, { content_type, data }] of attachments)
    if (data) stubs.push(await files.add(name, data, content_type));
  return stubs;
}
