/** Makes the document of a version as a node has it, before a device's `upgrade`. */

import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import type { Doc } from '../../client/types/client-types.ts';

export function storedDocumentOf<Body>(id: string, version: SyncedRevision): Doc<Body> {
  const { attachments, body, rev } = version;
  const document = { _id: id, _rev: rev, ...JSON.parse(body) };
  if (attachments?.length)
    document._attachments = Object.fromEntries(
      attachments.map(({ contentType, digest, length, name }) => [
        name,
        { content_type: contentType, digest, length, stub: true },
      ]),
    );
  return document;
}
