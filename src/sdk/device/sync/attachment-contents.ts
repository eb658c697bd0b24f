/** Gets attachment contents from the browser replica's cache or from a node, for reads, pushes and prefetching. */

import type { AttachmentStub } from '../../../core/document/document.ts';
import type { Transfer } from '../../client/types/client-types.ts';
import type { DeviceSyncContext } from './sync-link.ts';

/** The content from the device, or else from a node. @throws RequestError 404 when the node lacks it */
export async function loadAttachmentContent(
  link: DeviceSyncContext,
  id: string,
  stub: AttachmentStub,
  transfer: Transfer = {},
): Promise<Blob> {
  const kept = await link.replica.files.get(stub.blob);
  if (!kept) return (await link.onDemand()).download(link, id, stub, transfer);
  transfer.onProgress?.(kept.size, kept.size);
  return kept;
}
