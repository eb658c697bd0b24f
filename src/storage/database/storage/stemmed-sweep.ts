/**
 * Deletes the records of stemmed revisions (stemmed-revisions.ts) that no node needs, as a step of compaction. A record goes when
 * every other node has named its live leaves, and the record has none of them. So records stay while a node is away.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds, parseRevisionKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import { countRevisions } from '../reading/reads.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { processInWriteBatches, takeUntilBatchFull, writeCostWeights } from '../writing/write-batch-cost.ts';
import type { ContentSweepContext } from './content-sweep.ts';
import { stemmedRecordHas, stemmedRecordTimeMs } from './stemmed-revisions.ts';

/** Gives the live leaves that all other nodes have of these documents, by id. Undefined: a node has not answered. */
export type PeerLeavesFetcher = (
  database: string,
  ids: readonly string[],
) => Promise<ReadonlyMap<string, readonly RevisionId[]> | undefined>;

/** A revision that no node has as its leaf may still be in a message. */
export const stemmedRecordAgeMsMin = 600_000;

/** @param isErasing the keys have ids, so the records of a document that has left no other trace go without a node's answer */
export async function sweepStemmedRevisions(
  context: ContentSweepContext,
  { isErasing }: { readonly isErasing: boolean },
): Promise<void> {
  const { clock, digest, fetchPeerLeaves, keys, name, stopped, store, writer } = context;
  const oldThroughMs = clock.now() - stemmedRecordAgeMsMin;
  const isOld = (record: Uint8Array) => stemmedRecordTimeMs(record) <= oldThroughMs;
  let leaves: Awaited<ReturnType<PeerLeavesFetcher>> = new Map();
  const sweep = (batch: WriteBatch, { key }: StoreEntry) => {
    const { id } = parseRevisionKey(key);
    // A write may have added to the record since the scan.
    const record = readUnlessDamaged(() => store.get(key));
    if (record === undefined) return;
    const isUnneeded = isOld(record) && leaves?.get(id)?.every((leaf) => !stemmedRecordHas(record, leaf, digest));
    const isErased = () => countRevisions(context, id) === 0 && batch.purgeFencesOf(id).length === 0;
    if (isUnneeded || (isErasing && isErased())) batch.add({ kind: 'delete', key });
    batch.spend(writeCostWeights.document);
  };
  for await (const entries of store.scan(keys.range(databaseKeyKinds.stemmed), { onLost: () => {} })) {
    const old = entries.filter(({ value }) => isOld(value));
    const ids = new Set(old.map(({ key }) => parseRevisionKey(key).id));
    if (ids.size > 0) leaves &&= await fetchPeerLeaves(name, [...ids]);
    if (stopped() || (leaves === undefined && !isErasing)) return;
    await processInWriteBatches(isErasing ? entries : old, (rest) =>
      writer.submit((batch) => Array.from(takeUntilBatchFull(batch, rest), (entry) => sweep(batch, entry))),
    );
  }
}
