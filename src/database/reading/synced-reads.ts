/** Reads a document in the form for devices. */

import type { Revision } from '../../document/graph/revision.ts';
import { authorOf } from '../../document/stamp.ts';
import { goneDocument, type SyncedDocument, syncedDocument } from '../../document/synced-document.ts';
import { keyKinds } from '../../store/keys.ts';
import { recordIn } from '../conflicts/explained-conflict.ts';
import { decodeHead } from '../storage/records.ts';
import type { DocumentContext } from './reads.ts';

const decoder = new TextDecoder();

export function readSynced(context: DocumentContext, id: string, generations?: number): SyncedDocument {
  const stored = context.store.get(context.keys.ofText(keyKinds.head, id));
  if (stored === undefined) return goneDocument(id);
  const head = decodeHead(id, stored);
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
    };
  };
  return syncedDocument(id, head.graph, versionOf, generations);
}
