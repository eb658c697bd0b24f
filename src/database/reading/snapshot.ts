/**
 * All documents of a database as they are at one moment, for a backup: each leaf with its history.
 *
 * The call takes a snapshot of the heads. Snapshots of several databases show one moment when they are taken in one turn
 * of the event loop. The bodies are read later. That is safe because revisions never change, and because compaction is
 * held back, so no leaf is forgotten.
 */

import { type Revision, revisionOf } from '../../document/graph/revision.ts';
import { treeLeaves } from '../../document/graph/tree-projection.ts';
import { keyKinds, textOf } from '../../store/keys.ts';
import type { DocumentRevision } from '../model.ts';
import { decodeHead, type Head } from '../storage/records.ts';
import { idRange } from './all-documents.ts';
import { endScan, openRevisions, type ReadContext } from './reads.ts';

export interface DatabaseSnapshot {
  /** The leaves of each document come one after the other. Design documents come first, so a restore has their rules early. */
  readonly documents: AsyncIterable<DocumentRevision>;
  /** Must be called at the end, even when nothing was read. */
  close(): Promise<void>;
}

export function snapshotOf(context: ReadContext, release: () => void): DatabaseSnapshot {
  const { from, to } = context.keys.range(keyKinds.head);
  const designs = idRange(context.keys, keyKinds.head, {
    startKey: '_design/',
    endKey: '_design0',
    inclusiveEnd: false,
  });
  const unread = [designs, { from, to: designs.from }, { from: designs.to, to }].map((range) =>
    context.store.scan(range),
  );
  async function* documents() {
    for (let heads = unread.shift(); heads !== undefined; heads = unread.shift()) {
      for await (const chunk of heads)
        for (const { key, value } of chunk) yield* leavesOf(context, decodeHead(textOf(key), value));
    }
  }
  const reading = documents();
  return {
    documents: reading,
    async close() {
      release();
      await reading.return();
      await Promise.all(unread.splice(0).map(endScan));
    },
  };
}

/** The leaves of the tree, with the tombstones that end merged branches. Without these, a merged side would return as a conflict. */
function* leavesOf(context: ReadContext, { graph, id }: Head): Generator<DocumentRevision> {
  const leaves = treeLeaves(graph, context.digest);
  /** A document may have a thousand merged branches, so the path of each ends where it meets an earlier one. */
  const given = new Set<Revision>();
  const wanted = (areEnds: boolean) =>
    leaves
      .filter(({ derivedFrom }) => (derivedFrom !== undefined) === areEnds)
      .map(({ revision }) => revision);
  for (const areEnds of leaves.length > graph.leaves.length ? [false, true] : [false]) {
    for (const leaf of openRevisions(context, id, wanted(areEnds), {
      path: true,
      pathUntil: areEnds ? given : undefined,
    })) {
      // A leaf that was purged in the meantime is left out.
      if (leaf.kind !== 'found') continue;
      const { ids, start } = leaf.document.path!;
      if (leaves.length > 1)
        for (const [back, digest] of ids.entries()) given.add(revisionOf(start - back, digest));
      yield leaf.document;
    }
  }
}
