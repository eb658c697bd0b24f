/**
 * Recovers a browser replica's push that a node has refused with `missing_stub`, for pushing.ts. The edit keeps an
 * attachment that the device never fetched, and that the node has since replaced and compacted away. Nobody has that
 * content, so the edit goes on without it. A version that the nodes have lost keeps all attachments, because its author
 * may still have the content.
 */

import { undefinedIfNotFound } from '../../client/client-errors.ts';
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
  const lost = new Set<string>();
  for (const stub of revisions.flatMap(({ attachments = [] }) => attachments))
    if (!(await undefinedIfNotFound(loadAttachmentContent(link, id, stub)))) lost.add(stub.blob);
  const offeredIn = ({ refused = [] }: DeviceDocumentEntry) =>
    refused.filter(({ isLost, rev }) => !isLost && unsent.includes(rev));
  const bases = offeredIn(applyPushRefusal(replica.pages.entry(id), offer, refusal)).flatMap(({ base }) => base ?? []);
  const body = { [id]: bases };
  // A node that lacks the edit's base lags behind, and another node may have the content. Then the person decides.
  const isGone =
    lost.size > 0 &&
    bases.length > 0 &&
    !Object.hasOwn(await nodes.json(`${path}/_revs_diff`, { body, url, signal }), id);
  return (before, context) => {
    const entry = applyPushRefusal(before, offer, refusal);
    const offered = offeredIn(entry);
    const refused = entry.refused?.map((version) =>
      offered.includes(version)
        ? { ...version, attachments: version.attachments?.filter(({ blob }) => !lost.has(blob)) }
        : version,
    );
    let next: DeviceDocumentEntry = { ...entry, refused };
    for (const { rev } of isGone ? offered : []) next = retryRefusedEdit(next, rev, context);
    return next;
  };
}
