/**
 * Reads a document with its conflicting revisions and history in the form that offline-first client devices store. The
 * HTTP sync endpoint calls it through `Database`.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import { withoutDeletedCounts } from '../../../core/document/merge/deleted-counts.ts';
import { buildSyncedDocument, removedSyncedDocument, type SyncedDocument } from '../../../core/sync/synced-document.ts';
import {
  configuredBranchCutoffOf,
  type DocumentReadContext,
  fieldVersionsOfRevision,
  readDocumentHead,
  readRevisionBody,
} from './reads.ts';

const decoder = new TextDecoder();

/** @param tellsTimes the database has `fields`, of which `latest` needs the times of edits */
export function readDocumentForDeviceSync(
  context: DocumentReadContext,
  id: string,
  { generations, tellsTimes }: { readonly generations: number | undefined; readonly tellsTimes: boolean },
): SyncedDocument {
  const head = readDocumentHead(context, id);
  if (head === undefined) return removedSyncedDocument(id);
  const versionOf = (rev: RevisionId) => {
    const record = readRevisionBody(context, head, rev);
    if (record === undefined) return undefined;
    const { attachments, body, stamp } = record;
    const author = stamp && parseHlcStampAuthor(stamp);
    return {
      rev,
      body: decoder.decode(body),
      attachments: attachments.length > 0 ? attachments : undefined,
      node: author?.node,
      user: author?.user,
      ms: stamp?.ms,
      madeMs: tellsTimes && author?.isArrivalTime === false ? stamp?.ms : undefined,
      marks: withoutDeletedCounts(fieldVersionsOfRevision(context, id, rev)),
    };
  };
  return buildSyncedDocument(id, head.graph, versionOf, generations, configuredBranchCutoffOf(context, head.graph));
}
