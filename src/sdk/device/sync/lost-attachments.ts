/**
 * Recovers a browser replica's push that a node has refused with `missing_stub`, for pushing.ts. The edit keeps an
 * attachment that the device never fetched, and that the node has since replaced and swept. Nobody has that content, so
 * the edit goes on with its successor, or without it. A version that the nodes have lost keeps all attachments, because
 * its author may still have the content. The undo of a deletion stays refused, because it was meant to bring the attachment back.
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { undefinedIfNotFound } from '../../client/client-errors.ts';
import { readAttachmentDownload } from '../../client/documents/attachment-transfers.ts';
import { attachmentUrlPath } from '../../client/requests/url-paths.ts';
import type { DeviceDocumentEntry, DeviceEntryChange } from '../core/document-entry.ts';
import { applyPushRefusal, type DocumentPushOffer, type PushRefusal } from '../core/push-offers.ts';
import { retryRefusedEdit } from '../core/retry-refused.ts';
import { loadAttachmentContent } from './attachment-contents.ts';
import type { DeviceSyncContext } from './sync-link.ts';

/** The change of an entry whose offer has got `missing_stub`. */
export async function recoverFromLostAttachments(
  link: DeviceSyncContext,
  url: string,
  offer: DocumentPushOffer,
  refusal: PushRefusal,
): Promise<DeviceEntryChange> {
  const { nodes, path, replica, signal } = link;
  const { id, revisions, unsent } = offer;
  /** By name and content: the attachment that the node shows under that name now. */
  const lost = new Map<string, AttachmentStub | undefined>();
  const keyOf = ({ blob, name }: AttachmentStub) => `${blob} ${name}`;
  for (const stub of revisions.flatMap(({ attachments = [] }) => attachments)) {
    if (lost.has(keyOf(stub)) || (await undefinedIfNotFound(loadAttachmentContent(link, id, stub)))) continue;
    // A merge takes the successor from the other side. Under other rules this edit may win as a whole.
    const successor = !replica.writeContext().rule && (await downloadFromWinner(link, id, stub.name));
    lost.set(keyOf(stub), successor ? await replica.files.add(stub.name, successor) : undefined);
  }
  const replace = (stub: AttachmentStub) => (lost.has(keyOf(stub)) ? (lost.get(keyOf(stub)) ?? []) : stub);
  const offeredIn = ({ refused = [] }: DeviceDocumentEntry) =>
    refused.filter(({ isLost, rev }) => !isLost && unsent.includes(rev));
  const bases = offeredIn(applyPushRefusal(replica.pages.entry(id), offer, refusal)).flatMap(({ base }) => base ?? []);
  const body = { [id]: bases };
  // A node that lacks the edit's base lags behind, and another node may have the content. Then the person decides.
  const isUndo = replica.pages.entry(id).beforeDeletion?.attachments.some((stub) => lost.has(keyOf(stub)));
  const isGone =
    !isUndo &&
    lost.size > 0 &&
    bases.length > 0 &&
    !Object.hasOwn(await nodes.json(`${path}/_revs_diff`, { body, url, signal }), id);
  return (before, context) => {
    const entry = applyPushRefusal(before, offer, refusal);
    const offered = offeredIn(entry);
    const refused = entry.refused?.map((version) =>
      offered.includes(version)
        ? { formerAttachments: version.attachments, ...version, attachments: version.attachments?.flatMap(replace) }
        : version,
    );
    let next: DeviceDocumentEntry = { ...entry, refused };
    // The edit keeps its time. Otherwise it would win against all that others have written since.
    for (const { ms = context.ms, rev } of isGone ? offered : [])
      next = retryRefusedEdit(next, rev, { ...context, ms });
    return next;
  };
}

function downloadFromWinner({ nodes, path, signal }: DeviceSyncContext, id: string, name: string) {
  return undefinedIfNotFound(
    nodes.send(`${path}/${attachmentUrlPath(id, name)}`, { signal }, (chunks, response) =>
      readAttachmentDownload(chunks, response, {}),
    ),
  );
}
