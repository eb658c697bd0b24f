/**
 * Reads a consistent snapshot of a database for the backup endpoint: every leaf revision with its history.
 *
 * The call takes a snapshot of the heads. Snapshots of several databases show one moment when they are taken in one
 * tick of the event loop. The bodies are read later. That is safe because revisions never change, and because
 * compaction is held back, so no leaf is forgotten.
 */

import { formatRevisionId, type RevisionId } from '../../document/graph/revision.ts';
import { revisionTreeLeavesOf } from '../../document/graph/tree-projection.ts';
import type { TercetError } from '../../errors/errors.ts';
import { damagedValueError, isDamagedDataError } from '../../store/damaged-values.ts';
import { databaseKeyKinds, documentIdOfKey } from '../../store/keys.ts';
import { type LocalDocument, scanLocalDocuments } from '../local-documents.ts';
import type { DocumentRevision } from '../model.ts';
import { type DocumentHead, decodeDocumentHead } from '../storage/records.ts';
import { documentIdKeyRange } from './all-documents.ts';
import {
  closeUnreadStoreScan,
  type DatabaseScanContext,
  iterateOpenRevisions,
  readOpenRevsEntryFromHead,
} from './reads.ts';

export interface DatabaseSnapshot {
  /** The leaves of each document come one after the other. Design documents come first, so a restore has their rules early. */
  readonly documents: AsyncIterable<DocumentRevision>;
  /** They are read only when the caller iterates over them. */
  readonly localDocuments: AsyncIterable<readonly LocalDocument[]>;
  /** Must be called at the end, even when nothing was read. */
  close(): Promise<void>;
}

/** @param onLost is called for each document that the disk has damaged, which is then left out. Without it, reading throws. */
export function takeDatabaseSnapshot(
  context: DatabaseScanContext,
  release: () => void,
  onLost?: (error: TercetError) => void,
): DatabaseSnapshot {
  const { from, to } = context.keys.range(databaseKeyKinds.head);
  const designs = documentIdKeyRange(context.keys, databaseKeyKinds.head, {
    startKey: '_design/',
    endKey: '_design0',
    inclusiveEnd: false,
  });
  const unread = [designs, { from, to: designs.from }, { from: designs.to, to }].map((range) =>
    context.store.scan(range, onLost && { onLost: ({ key }) => onLost(damagedValueError(key)) }),
  );
  async function* documents() {
    for (let heads = unread.shift(); heads !== undefined; heads = unread.shift()) {
      for await (const chunk of heads) {
        for (const { key, value } of chunk) {
          try {
            yield* leavesOf(context, decodeDocumentHead(documentIdOfKey(key), value));
          } catch (error) {
            if (onLost === undefined || !isDamagedDataError(error)) throw error;
            onLost(error as TercetError);
          }
        }
      }
    }
  }
  const reading = documents();
  return {
    documents: reading,
    localDocuments: scanLocalDocuments(context, {}),
    async close() {
      release();
      await reading.return();
      await Promise.all(unread.splice(0).map(closeUnreadStoreScan));
    },
  };
}

/** The leaves of the tree, with the tombstones that end merged branches. Without these, a merged side would return as a conflict. */
function* leavesOf(context: DatabaseScanContext, head: DocumentHead): Generator<DocumentRevision> {
  const { graph, id } = head;
  const leaves = revisionTreeLeavesOf(graph, context.digest);
  /** A document may have a thousand merged branches, so the path of each ends where it meets an earlier one. */
  const emitted = new Set<RevisionId>();
  const wanted = (areDerived: boolean) =>
    leaves.filter(({ derivedFrom }) => (derivedFrom !== undefined) === areDerived).map(({ revision }) => revision);
  for (const areDerived of leaves.length > graph.leaves.length ? [false, true] : [false]) {
    const options = { path: true, pathUntil: areDerived ? emitted : undefined };
    for (const revision of wanted(areDerived)) {
      // The present head may have forgotten the leaf, after more edits than its history keeps. But it has the body of a leaf that
      // has become the winner.
      const then = readOpenRevsEntryFromHead(context, head, revision, options);
      const [leaf] = then.kind === 'found' ? [then] : iterateOpenRevisions(context, id, [revision], options);
      // A losing leaf that was purged in the meantime is left out.
      if (leaf?.kind !== 'found') continue;
      const { ids, start } = leaf.document.path!;
      if (leaves.length > 1)
        for (const [back, digest] of ids.entries()) emitted.add(formatRevisionId(start - back, digest));
      yield leaf.document;
    }
  }
}
