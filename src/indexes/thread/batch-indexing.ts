/**
 * Adds one batch of changed documents to an index, for index-work.ts. A batch may need several time slices, so that other
 * databases get the thread in between. The header of the index records the documents for which the map function failed.
 */

import type { IndexedPlace } from '../../database/feed/index-feed.ts';
import { reasonLengthMax } from '../../functions/sandbox.ts';
import { isRunning, type MapFailures, requireRunning } from '../map-failures.ts';
import { type GiveSign, IndexClosed, type IndexRequest, revisionIn, turnMs } from '../questions.ts';
import type { IndexSizes } from './index-sizes.ts';
import type { Mapped, Mapper } from './mappers.ts';
import type { IndexedDocument, RowIndex } from './row-index.ts';

/** A longer key is nearly always a mistake. */
const keyBytesMax = 32_768;
const writtenAtOnce = 20_000;
const endless: Mapped = { error: 'it does not come to an end, or takes too much memory', isOverLimit: true };

export type Header = IndexedPlace & Partial<MapFailures>;

export class BatchIndexing {
  readonly #steps: AsyncGenerator<undefined, void>;
  /** These two belong to the request in which the batch goes on. */
  #giveSign: GiveSign | undefined;
  #endsAt = 0;

  constructor(batch: IndexRequest<'take'>, rows: RowIndex<Header>, mapper: Mapper, sizes: IndexSizes) {
    this.#steps = this.#take(batch, rows, mapper, sizes);
  }

  /** Works for one time slice. @returns whether the batch is written */
  async goOn(giveSign: GiveSign): Promise<boolean> {
    this.#giveSign = giveSign;
    this.#endsAt = performance.now() + turnMs;
    return (await this.#steps.next()).done === true;
  }

  /** Pauses only while it maps documents, so queries in between see no part of the batch. */
  async *#take(
    { after, areNew, blamed, changed, documents, size, through }: IndexRequest<'take'>,
    rows: RowIndex<Header>,
    mapper: Mapper,
    sizes: IndexSizes,
  ): AsyncGenerator<undefined, void> {
    const { header } = rows;
    if ((header?.place ?? 0) !== after) throw new IndexClosed();
    let { failures = 0, lastFailure } = header ?? {};
    const known = (header?.overLimit ?? []).filter(({ id }) => !changed.includes(id));
    requireRunning({ lastFailure, overLimit: known });
    // A document that is known to be over a limit is not mapped again, and has no rows.
    const others = documents.filter(
      (document) => !known.some(({ id, revision }) => id === document.id && revision === revisionIn(document)),
    );
    const overLimit = known.filter(({ id }) => !others.some((document) => document.id === id));
    const present = new Set(others.filter(({ text }) => text !== undefined));
    const together = blamed ? undefined : mapper.mapAll?.([...present].map(({ text }) => text!))?.values();
    const alone = ({ id, text }: (typeof documents)[number]): Mapped => {
      if (blamed?.has(id) && blamed.get(id) === revisionIn({ id, text })) return endless;
      // The main thread learns which document is to blame if the thread has to be ended.
      if (blamed !== undefined || mapper.mapAll !== undefined) this.#giveSign?.(id);
      return mapper.mapOne(text!);
    };
    const taken: IndexedDocument[] = [];
    for (const document of documents) {
      const { id } = document;
      if (performance.now() > this.#endsAt) yield;
      const found = present.has(document) ? checked(together?.next().value ?? alone(document)) : [];
      taken.push({ id, rows: 'error' in found ? [] : found });
      if (!('error' in found)) continue;
      failures += 1;
      lastFailure = { id, reason: found.error.slice(0, reasonLengthMax) };
      if (found.isOverLimit !== true) continue;
      overLimit.push({ id, revision: revisionIn(document) });
      if (isRunning({ overLimit })) continue;
      // The batch is taken again once some of these documents have changed.
      const before = header ?? { place: 0, purged: through.purged };
      await rows.apply([], { ...before, failures, lastFailure, overLimit });
      requireRunning({ lastFailure, overLimit });
    }
    if (size !== undefined) await sizes.admit(taken, size);
    const parts = partsOf(taken);
    for (const part of parts.slice(0, -1)) await rows.apply(part, rows.header, { areNew });
    await rows.apply(parts.at(-1) ?? [], { ...through, failures, lastFailure, overLimit }, { areNew });
  }
}

/** Splits a batch into parts whose rows are written at once, since a batch may have millions of rows. */
function partsOf(documents: readonly IndexedDocument[]): readonly (readonly IndexedDocument[])[] {
  const parts: IndexedDocument[][] = [];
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
function checked(mapped: Mapped): Mapped {
  if ('error' in mapped) return mapped;
  return mapped.some(({ key }) => isLong(key)) ? { error: `it emits a key of more than ${keyBytesMax} bytes` } : mapped;
}

function isLong(key: unknown): boolean {
  // Most keys are short values, which need no measuring.
  const isShort = typeof key === 'string' ? key.length < keyBytesMax / 8 : typeof key === 'number';
  return !isShort && Buffer.byteLength(JSON.stringify(key)) > keyBytesMax;
}
