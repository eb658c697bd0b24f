/**
 * Maps one batch of changed documents to rows and writes them to a view or Mango index, for index-request-handler.ts in
 * the index worker thread. A batch may need several time slices, so that other databases get the thread in between. The
 * header of the index records the documents for which the map function failed.
 */

import type { IndexerFeedPosition } from '../../../storage/database/feed/index-feed.ts';
import { designFunctionErrorLengthMax } from '../../functions/sandbox.ts';
import { isUnderMapFailureLimit, type MapFunctionFailures, requireUnderMapFailureLimit } from '../map-failures.ts';
import {
  IndexNotOpenError,
  type IndexProgressCallback,
  type IndexThreadRequestOf,
  indexTimeSliceMs,
  revisionOfDocumentToIndex,
} from '../thread-messages.ts';
import type { IndexSizeTracker } from './index-size-tracker.ts';
import type { IndexRowMapper, MapFunctionResult } from './mappers.ts';
import type { DocumentIndexRows, IndexRowStore } from './row-store.ts';

/** A longer key is nearly always a mistake. */
const keyBytesMax = 32_768;
const writtenAtOnce = 20_000;
const timedOut: MapFunctionResult = {
  error: 'it does not come to an end, or takes too much memory',
  isOverLimit: true,
};

export type StoredIndexHeader = IndexerFeedPosition & Partial<MapFunctionFailures>;

export class IndexBatchJob {
  readonly #steps: AsyncGenerator<undefined, void>;
  /** These two belong to the request in which the batch goes on. */
  #reportProgress: IndexProgressCallback | undefined;
  #endsAt = 0;

  constructor(
    batch: IndexThreadRequestOf<'take'>,
    rows: IndexRowStore<StoredIndexHeader>,
    mapper: IndexRowMapper,
    sizes: IndexSizeTracker,
  ) {
    this.#steps = this.#indexBatch(batch, rows, mapper, sizes);
  }

  /** Works for one time slice. @returns whether the batch is written */
  async runTimeSlice(reportProgress: IndexProgressCallback): Promise<boolean> {
    this.#reportProgress = reportProgress;
    this.#endsAt = performance.now() + indexTimeSliceMs;
    return (await this.#steps.next()).done === true;
  }

  /** Pauses only while it maps documents, so queries in between see no part of the batch. */
  async *#indexBatch(
    { after, areNew, blamed, changed, documents, size, through }: IndexThreadRequestOf<'take'>,
    rows: IndexRowStore<StoredIndexHeader>,
    mapper: IndexRowMapper,
    sizes: IndexSizeTracker,
  ): AsyncGenerator<undefined, void> {
    const { header } = rows;
    if ((header?.place ?? 0) !== after) throw new IndexNotOpenError();
    let { failures = 0, lastFailure } = header ?? {};
    const known = (header?.overLimit ?? []).filter(({ id }) => !changed.includes(id));
    requireUnderMapFailureLimit({ lastFailure, overLimit: known });
    // A document that is known to be over a limit is not mapped again, and has no rows.
    const others = documents.filter(
      (document) =>
        !known.some(({ id, revision }) => id === document.id && revision === revisionOfDocumentToIndex(document)),
    );
    const overLimit = known.filter(({ id }) => !others.some((document) => document.id === id));
    const present = new Set(others.filter(({ text }) => text !== undefined));
    const together = blamed ? undefined : mapper.mapAll?.([...present].map(({ text }) => text!))?.values();
    const alone = ({ id, text }: (typeof documents)[number]): MapFunctionResult => {
      if (blamed?.has(id) && blamed.get(id) === revisionOfDocumentToIndex({ id, text })) return timedOut;
      // The main thread learns which document is to blame if the thread has to be ended.
      if (blamed !== undefined || mapper.mapAll !== undefined) this.#reportProgress?.(id);
      return mapper.mapOne(text!);
    };
    const indexed: DocumentIndexRows[] = [];
    for (const document of documents) {
      const { id } = document;
      if (performance.now() > this.#endsAt) yield;
      const found = present.has(document) ? rejectLongKeys(together?.next().value ?? alone(document)) : [];
      indexed.push({ id, rows: 'error' in found ? [] : found });
      if (!('error' in found)) continue;
      failures += 1;
      lastFailure = { id, reason: found.error.slice(0, designFunctionErrorLengthMax) };
      if (found.isOverLimit !== true) continue;
      overLimit.push({ id, revision: revisionOfDocumentToIndex(document) });
      if (isUnderMapFailureLimit({ overLimit })) continue;
      // The batch is taken again once some of these documents have changed.
      const before = header ?? { place: 0, purged: through.purged };
      await rows.apply([], { ...before, failures, lastFailure, overLimit });
      requireUnderMapFailureLimit({ lastFailure, overLimit });
    }
    if (size !== undefined) await sizes.admit(indexed, size);
    const parts = partsOf(indexed);
    for (const part of parts.slice(0, -1)) await rows.apply(part, rows.header, { areNew });
    await rows.apply(parts.at(-1) ?? [], { ...through, failures, lastFailure, overLimit }, { areNew });
  }
}

/** Splits a batch into parts whose rows are written at once, since a batch may have millions of rows. */
function partsOf(documents: readonly DocumentIndexRows[]): readonly (readonly DocumentIndexRows[])[] {
  const parts: DocumentIndexRows[][] = [];
  let rows = Number.POSITIVE_INFINITY;
  for (const document of documents) {
    if (rows >= writtenAtOnce) {
      parts.push([]);
      rows = 0;
    }
    parts.at(-1)!.push(document);
    rows += document.rows.length;
  }
  return parts;
}

/** A long key counts as a failure of its document. */
function rejectLongKeys(mapped: MapFunctionResult): MapFunctionResult {
  if ('error' in mapped) return mapped;
  return mapped.some(({ key }) => isLong(key)) ? { error: `it emits a key of more than ${keyBytesMax} bytes` } : mapped;
}

function isLong(key: unknown): boolean {
  // Most keys are short values, which need no measuring.
  const isShort = typeof key === 'string' ? key.length < keyBytesMax / 8 : typeof key === 'number';
  return !isShort && Buffer.byteLength(JSON.stringify(key)) > keyBytesMax;
}
