/** Parses and stores the documents of an app's `put`, `bulk` and similar calls in the browser's offline replica. */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { hasSameTextContent } from '../../../core/document/same-content.ts';
import { removedSyncedDocument, type SyncedRevision } from '../../../core/sync/synced-document.ts';
import type { RequestError } from '../../client/client-errors.ts';
import type { RemovedSides } from '../../client/documents/removal.ts';
import { generateAscendingId } from '../../client/ids/random-ids.ts';
import type { JsonStrictness } from '../../client/input/json-checks.ts';
import { attachmentUrlPath } from '../../client/requests/url-paths.ts';
import type { New, Written } from '../../client/types/client-types.ts';
import {
  type DeviceDocumentEntry,
  deviceEntryLiveLeaves,
  findRevisionInDeviceEntry,
  presentRevisionOf,
} from '../core/document-entry.ts';
import { applyDeviceEdit, type DeviceEdit, parentRevisionsForEdit } from '../core/edits.ts';
import { hasOnlyEditsOf } from '../core/equal-merges.ts';
import { findMergeBeyondChoice } from '../core/outdated-choices.ts';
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
  /** Of a removal by a program that shows conflicts. A side with another content has arrived since, and stays. */
  readonly shownSides?: readonly SyncedRevision[] | undefined;
  /** A write that changes nothing makes no revision. */
  readonly ifChanged?: boolean;
}

interface GivenAttachment<Data> {
  readonly content_type?: string;
  readonly data?: Data | undefined;
  readonly digest?: string;
}

type Outcome = Written | { readonly id: string; readonly failure: RequestError };

type WritePlan =
  | { readonly kind: 'already_deleted' | 'unchanged'; readonly rev: string }
  | { readonly kind: 'conflict' }
  | { readonly kind: 'missing_attachment'; readonly name: string }
  | { readonly kind: 'edit'; readonly edit: DeviceEdit };

/** Copies the document, so that the program may change it at once. */
export function parseDocumentWrite(document: New<object>, strictness: JsonStrictness): IncomingDocumentWrite {
  const body = validateAndSerializeDocument(document, strictness);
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

/** Each document succeeds or fails alone. With `isAtomic`, one failure leaves all of them unwritten. */
export async function writeDeviceDocuments(
  replica: DeviceReplica,
  documents: readonly IncomingDocumentWrite[],
  isAtomic = false,
): Promise<Outcome[]> {
  const added: AttachmentStub[][] = [];
  for (const document of documents) added.push(await storeAttachmentContents(replica, document));
  let outcomes: Outcome[] = [];
  await replica.change((pages, context) => {
    const changed = new Map<string, DeviceDocumentEntry>();
    const write = (document: IncomingDocumentWrite, stubs: readonly AttachmentStub[]): Outcome => {
      const { id } = document;
      let before: DeviceDocumentEntry =
        changed.get(id) ?? (document.isNew ? removedSyncedDocument(id) : pages.entry(id));
      // The counters of two first revisions add up. Those of two revisions that follow a deletion conflict.
      if (document.isCopy && context.rules && !before.history)
        before = applyDeviceEdit(before, { parents: [], body: '{}', deleted: true }, context).entry;
      // Under this rule, the app wants a deletion to end the earlier edits that it has not seen.
      const meant = context.rules?._deleted === 'latest' ? { ...document, shownSides: undefined } : document;
      const plan = planWrite(before, meant, stubs);
      switch (plan.kind) {
        case 'already_deleted':
        case 'unchanged':
          return { id, rev: plan.rev };
        case 'conflict':
          return { id, failure: updateConflictError() };
        case 'missing_attachment':
          return { id, failure: missingAttachmentError(plan.name) };
        case 'edit': {
          const merged = document.seenSidesOf && findMergeBeyondChoice(before, plan.edit, context);
          if (merged) {
            // A node may have purged a side of a stale entry, and a stored merge would bring its content back.
            if (!before.isStale) changed.set(id, merged);
            const remedy = before.isStale ? 'Sync, and list the conflict again' : 'List the conflict again';
            return { id, failure: updateConflictError(`The choice would drop a later write. ${remedy}.`) };
          }
          const { entry, rev } = applyOwnEdit(before, plan.edit, context);
          changed.set(id, entry);
          return { id, rev };
        }
      }
    };
    outcomes = documents.map((document, at) => write(document, added[at]!));
    return isAtomic && outcomes.some((each) => 'failure' in each) ? undefined : { entries: [...changed.values()] };
  });
  return outcomes;
}

/**
 * The first row that fits counts.
 *
 * | The write                                                       | Plan                 |
 * |-----------------------------------------------------------------|----------------------|
 * | deletes a side that an earlier write has taken along            | `already_deleted`    |
 * | names a revision that it may not follow, or deletes without one | `conflict`           |
 * | keeps an attachment that the document does not have             | `missing_attachment` |
 * | has `ifChanged`, equals its parent, and brings no content       | `unchanged`          |
 * | is any other one                                                | `edit`               |
 *
 * @param added the attachments whose contents have come with the write
 */
function planWrite(
  entry: DeviceDocumentEntry,
  document: IncomingDocumentWrite,
  added: readonly AttachmentStub[],
): WritePlan {
  const { deleted, seenSidesOf, sides } = document;
  const base = presentRevisionOf(entry, document.base);
  const ender = deleted && entry.versions.find(({ ends }) => ends?.some((rev) => rev === base));
  if (ender && (sides !== 'all' || deviceEntryLiveLeaves(entry).length === 0))
    return { kind: 'already_deleted', rev: ender.rev };
  const parents = parentsOfWrite(entry, document, base);
  if (!parents || (deleted && !base)) return { kind: 'conflict' };
  const inherited = parents.flatMap((parent) => findRevisionInDeviceEntry(entry, parent)?.attachments ?? []);
  const attachments: AttachmentStub[] = [];
  for (const [name, { content_type, digest }] of document.attachments) {
    const named = [...added, ...inherited].filter((stub) => stub.name === name);
    const isMeant = (each: AttachmentStub) =>
      each.name === name && (each.digest === digest || digest?.endsWith(each.blob));
    // The sides of a conflict may have different contents under one name, so a resolution chooses by the digest and type.
    const meant = seenSidesOf ? named.filter(isMeant) : [];
    const chosen = meant.find(({ contentType }) => contentType === content_type) ?? meant[0];
    const stub = chosen ?? named[0] ?? entry.beforeDeletion?.attachments.find(isMeant);
    if (!stub) return { kind: 'missing_attachment', name };
    attachments.push(stub);
  }
  const edit = { ...document, parents, attachments };
  // A program uploads an equal content again to repair one that the nodes have lost.
  const mayBeSkipped = document.ifChanged && added.length === 0;
  return mayBeSkipped && changesNothing(entry, edit) ? { kind: 'unchanged', rev: base! } : { kind: 'edit', edit };
}

/** Undefined when the write may not follow `base`. Only a removal that names the winner takes the other sides along. */
function parentsOfWrite(
  entry: DeviceDocumentEntry,
  { seenSidesOf, shownSides, sides = 'one' }: IncomingDocumentWrite,
  base: string | undefined,
): DeviceEdit['parents'] | undefined {
  const live = deviceEntryLiveLeaves(entry);
  const wasShown = (side: SyncedRevision) =>
    !shownSides || side.rev === base || shownSides.some((shown) => hasSameTextContent(shown, side));
  if (sides !== 'one' && base === live[0]?.rev) return live.filter(wasShown).map(({ rev }) => rev);
  if (sides === 'all' && live.length > 0) return hasOnlyEditsOf(entry, base) ? live.map(({ rev }) => rev) : undefined;
  return (seenSidesOf ?? parentRevisionsForEdit)(entry, base);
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
