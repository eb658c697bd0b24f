/** Reads a document in the form for devices. */

import type { Revision } from '../../document/graph/revision.ts';
import { authorOf } from '../../document/stamp.ts';
import { goneDocument, type SyncedDocument, syncedDocument } from '../../document/synced-document.ts';
import type { DocumentContext } from './reads.ts';
import { headOf, horizonIn, marksOf, recordIn } from './reads.ts';

const decoder = new TextDecoder();

export function readSynced(context: DocumentContext, id: string, generations?: number): SyncedDocument {
  const head = headOf(context, id);
  if (head === undefined) return goneDocument(id);
  const versionOf = (rev: Revision) => {
    const record = recordIn(context, head, rev);
    if (record === undefined) return undefined;
    const { attachments, body, stamp } = record;
    const author = stamp && authorOf(stamp);
    return {
      rev,
      body: decoder.decode(body),
      attachments: attachments.length > 0 ? attachments : undefined,
      node: author?.node,
      user: author?.user,
      ms: stamp?.ms,
      marks: marksOf(context, id, rev),
    };
  };
  return syncedDocument(id, head.graph, versionOf, generations, horizonIn(context, head.graph));
}
