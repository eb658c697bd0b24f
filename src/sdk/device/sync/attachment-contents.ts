/** Gets attachment contents from the browser replica's cache or from a node, for reads, pushes and prefetching. */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { RequestError, undefinedIfNotFound } from '../../client/client-errors.ts';
import { readAttachmentDownload } from '../../client/documents/attachment-transfers.ts';
import { attachmentUrlPath } from '../../client/requests/url-paths.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import type { Transfer } from '../../client/types/client-types.ts';
import { deviceEntryLiveLeaves } from '../core/document-entry.ts';
import { attachmentCacheBytesMax, sha256OfBlob } from '../storage/attachment-store.ts';
import type { DeviceSyncContext } from './sync-link.ts';

/** The content from the device, or else from a node. @throws RequestError 404 when the node lacks it */
export async function loadAttachmentContent(
  link: DeviceSyncContext,
  id: string,
  stub: AttachmentStub,
  transfer: Transfer = {},
): Promise<Blob> {
  const kept = await link.replica.files.get(stub.blob);
  if (!kept) return downloadAttachmentContent(link, id, stub, transfer);
  transfer.onProgress?.(kept.size, kept.size);
  return kept;
}

async function downloadAttachmentContent(
  link: DeviceSyncContext,
  id: string,
  { blob, name }: AttachmentStub,
  transfer: Transfer,
): Promise<Blob> {
  const { nodes, path, replica } = link;
  const { beforeDeletion = [], versions } = replica.pages.entry(id);
  const holders = [versions, beforeDeletion]
    .flat()
    .filter(({ attachments }) => attachments?.some((stub) => stub.blob === blob));
  const request = { signal: transfer.signal ?? link.signal, silenceMs: transfer.deadlineMs };
  // The node may lack these revisions or have compacted them. Its winner then often has the same content.
  for (const query of [...holders.map(({ rev }) => `?rev=${rev}`), '']) {
    const content = await undefinedIfNotFound(
      nodes.send(`${path}/${attachmentUrlPath(id, name)}${query}`, request, (chunks, response) =>
        readAttachmentDownload(chunks, response, transfer),
      ),
    );
    if (!content || (await sha256OfBlob(content)) !== blob) continue;
    if (!link.signal.aborted) await replica.files.keep(blob, content).catch(replica.options.onFault);
    return content;
  }
  throw new RequestError(404, 'not_found', `The node lacks the content of "${name}".`, 'did_not_happen');
}

/** Longer contents may be in the cluster's bucket, which can fail while the node works. */
const bucketBytesMin = 262_144;
const retryMs = 10_000;

/**
 * A function that fetches the attachments of all documents that have changed since its last call, as far as they fit.
 * @param callAgain is called some time after a large content has failed
 */
export function createAttachmentPrefetcher(link: DeviceSyncContext, callAgain: () => void): () => Promise<void> {
  const seen = new Set<string>();
  const { replica, signal } = link;
  const changed = new Set(replica.pages.entries.keys());
  onAbort(
    signal,
    replica.subscribe((ids) => {
      for (const id of ids) changed.add(id);
    }),
  );
  let bytes = 0;
  let timer: ReturnType<typeof setTimeout> | undefined;
  onAbort(signal, () => clearTimeout(timer));
  return async () => {
    let failure: unknown;
    for (const id of changed) {
      const entry = replica.pages.entries.get(id);
      let isComplete = true;
      for (const stub of (entry && deviceEntryLiveLeaves(entry)[0]?.attachments) ?? []) {
        if (seen.has(stub.blob) || bytes + stub.length > attachmentCacheBytesMax) continue;
        const isLarge = stub.length > bucketBytesMin;
        if (!failure || !isLarge)
          await undefinedIfNotFound(loadAttachmentContent(link, id, stub)).catch((error) => {
            if (!isLarge) throw error;
            // A damaged content stays damaged, and must not hold up the others.
            if (error.error === 'damaged_data') replica.options.onFault(error);
            else failure = error;
          });
        if (failure && isLarge) {
          isComplete = false;
          continue;
        }
        seen.add(stub.blob);
        bytes += stub.length;
      }
      // After a failure, or a change during the download, the document is looked at again.
      if (isComplete && entry === replica.pages.entries.get(id)) changed.delete(id);
    }
    clearTimeout(timer);
    if (!failure || signal.aborted) return;
    timer = setTimeout(callAgain, retryMs);
    throw failure;
  };
}
