/**
 * Splits long lists of writes into write batches by their CPU cost, so that the write paths, compaction and conflict
 * resolution never block the event loop for long. The number of writes says little: a write takes time for each
 * revision and attachment that its document has, and only the batch that reads the document finds that out.
 *
 * The unit is the time to read and store one revision of a graph, about a microsecond. It is counted, not measured, so the same
 * writes are always cut alike.
 */

import { toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import type { DocumentEdit } from '../model.ts';
import type { RevisionBodyRecord } from '../storage/records.ts';
import type { WriteBatch } from './write-batch.ts';

/** A batch takes no further task after this cost, and a task no further write. */
export const writeBatchCostMax = 16_000;

export const writeCostWeights = {
  /** Looking at a document, or changing it, however small it is. */
  document: 8,
  attachment: 8,
  byte: 1 / 400,
  /** A byte of one side of a merge, for each side. */
  mergedByte: 1 / 6,
  /** A byte and a field of a revision that is compared with another one for its field versions. */
  versionedByte: 1 / 16,
  versionedField: 12,
  /** A name on the path of a field that an app's `upgrade` moves. */
  movedName: 100,
  /** A step of the search for the old fields of moves, with the comparison of what it finds. */
  searchStep: 2,
  /** A byte of a long string in a compared revision. */
  versionedTextByte: 1 / 96,
  /** An id is a part of several keys. */
  idCharacter: 1 / 40,
  /** A revision of a graph that is read and stored, or of a path that arrives. */
  revision: 1,
  /** A revision of a graph that is in memory already and changes once more. */
  passedRevision: 1 / 12,
  /** A revision of a graph whose leaves have to be found anew. */
  comparedRevision: 1 / 2,
  /** A revision that gets a fingerprint as it leaves its graph. */
  stemmedRevision: 4,
} as const;

export function writeCostOfDocument(content: DocumentEdit | RevisionBodyRecord | undefined): number {
  const { attachment, byte, document } = writeCostWeights;
  return content === undefined ? 0 : document + content.attachments.length * attachment + content.body.length * byte;
}

/**
 * Gives items until the work on them has filled a batch, and at least one. The caller works on each before it takes the
 * next.
 * @param belongsTo whether an item must be in the same batch as the one before it
 */
export function* takeUntilBatchFull<Item>(
  batch: WriteBatch,
  items: Iterable<Item>,
  belongsTo?: (item: Item, before: Item) => boolean,
): Generator<Item> {
  const full = batch.cost + writeBatchCostMax;
  let before: Item | undefined;
  for (const item of items) {
    if (before !== undefined && batch.cost >= full && belongsTo?.(item, before) !== true) return;
    before = item;
    yield item;
  }
}

/**
 * Works through items in as many batches as they need, in their order.
 * @param takeSome works on the first items of the rest, and resolves with one result for each of these
 */
export async function processInWriteBatches<Item, Result>(
  items: readonly Item[],
  takeSome: (rest: readonly Item[]) => Promise<readonly Result[]>,
): Promise<Result[]> {
  const results: Result[] = [];
  try {
    do {
      const rest = items.slice(results.length, results.length + writeBatchCostMax / writeCostWeights.document);
      for (const result of await takeSome(rest)) results.push(result);
    } while (results.length < items.length);
  } catch (cause) {
    throw results.length > 0 ? toUnknownOutcomeError(cause) : cause;
  }
  return results;
}
