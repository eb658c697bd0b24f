/**
 * All documents of a database as they are at one moment, for a backup: each leaf with its history.
 *
 * The call takes a snapshot of the heads. Snapshots of several databases show one moment when they are taken in one turn
 * of the event loop. The bodies are read later. That is safe because revisions never change, and because compaction is
 * held back, so no leaf is forgotten.
 */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import { treeLeaves } from '../../document/graph/tree-projection.ts';
import { keyKinds, textOf } from '../../store/keys.ts';
import type { DocumentRevision } from '../model.ts';
import { decodeHead, decodeSoleLeaf } from '../storage/records.ts';
import { openRevisions, type ReadContext } from './reads.ts';

export interface DatabaseSnapshot {
  /** The leaves of each document come one after the other. */
  readonly documents: AsyncIterable<DocumentRevision>;
  /** Must be called at the end, even when nothing was read. */
  close(): Promise<void>;
}

export function snapshotOf(context: ReadContext, release: () => void): DatabaseSnapshot {
  const heads = context.store.scan(context.keys.range(keyKinds.head))[Symbol.asyncIterator]();
  let hasBegun = false;
  async function* documents() {
    hasBegun = true;
    for (let chunk = await heads.next(); chunk.done !== true; chunk = await heads.next()) {
      for (const { key, value } of chunk.value) {
        const id = textOf(key);
        for (const leaf of openRevisions(context, id, leavesIn(id, value, context.digest), {
          path: true,
        })) {
          // A leaf that was purged in the meantime is left out.
          if (leaf.kind === 'found') yield leaf.document;
        }
      }
    }
  }
  return {
    documents: documents(),
    async close() {
      release();
      // A scan can only be ended after its first read.
      if (!hasBegun) await heads.next();
      await heads.return?.();
    },
  };
}

function leavesIn(id: string, head: Uint8Array, digest: Digest): readonly Revision[] {
  const sole = decodeSoleLeaf(head);
  return sole === undefined
    ? treeLeaves(decodeHead(id, head).graph, digest).map(({ revision }) => revision)
    : [sole];
}
