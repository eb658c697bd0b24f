/**
 * Reads the rows or reduced groups of a view or Mango query in pages, for index-request-handler.ts in the index worker
 * thread. A cursor keeps the rest until the main thread requests the next page.
 */

import { randomInt } from 'node:crypto';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { ViewReducer } from '../../../core/query/built-in-reduces.ts';
import type { ReducedViewRow } from '../../../replication/services/indexes.ts';
import { type IndexResultPage, type IndexThreadRequestOf, indexTimeSliceMs } from '../thread-messages.ts';
import type { IndexRowStore } from './row-store.ts';
import { isReduceOverflow } from './user-reducer.ts';

/** A longer reduction leaves the thread as text, because the main thread would take long to build its objects. */
const builtLengthMax = 10_000;
const pageBytes = 262_144;
const pageItemsMax = 2_000;

interface Cursor {
  readonly index: number;
  /** Undefined is no item, but lets the page end when its time is over. */
  readonly items: AsyncIterator<unknown>;
  readonly itemsMax?: number;
}

export class IndexQueryPager {
  readonly #cursors = new Map<number, Cursor>();
  /** A query may still have a cursor of an earlier thread, which must not name another query's rows. */
  #lastCursor = randomInt(2 ** 47);

  get isIdle(): boolean {
    return this.#cursors.size === 0;
  }

  isReading(index: number): boolean {
    return [...this.#cursors.values()].some((cursor) => cursor.index === index);
  }

  async rows(
    rows: IndexRowStore<unknown>,
    { index, query }: IndexThreadRequestOf<'rows'>,
  ): Promise<IndexResultPage<unknown>> {
    const { descending, limit = Number.POSITIVE_INFINITY, skip = 0 } = query;
    const range = rows.keys.rangeOf(query);
    const items = skip === 0 ? await rows.shortPage(range, { descending, limit }) : undefined;
    const format = query.namesDocuments === true ? withNamedDocument : (row: string) => row;
    if (items !== undefined) return { items: items.map(format), cursor: undefined };
    async function* formattedRows(): AsyncGenerator<string> {
      let left = limit;
      if (left === 0) return;
      for await (const text of rows.rows(range, { descending, skip })) {
        yield format(text);
        if (--left === 0) return;
      }
    }
    return this.#page({ index, items: formattedRows() });
  }

  scan(
    rows: IndexRowStore<unknown>,
    { index, query }: IndexThreadRequestOf<'scan'>,
  ): Promise<IndexResultPage<unknown>> {
    return this.#page({ index, items: rows.rowsOfRanges(query), itemsMax: query.rowsAtFirst });
  }

  groups(
    rows: IndexRowStore<unknown>,
    { index, level, query }: IndexThreadRequestOf<'groups'>,
    reducer: ViewReducer,
  ): Promise<IndexResultPage<unknown>> {
    const { finish } = reducer;
    async function* finished(): AsyncGenerator<ReducedViewRow> {
      const { descending } = query;
      for await (const { key, value } of rows.groups(rows.keys.rangeOf(query), { descending, level, reducer }))
        yield isReduceOverflow(value)
          ? { key: null, error: 'reduce_overflow_error', reason: value.reduce_overflow_error }
          : toReducedGroup(key, finish === undefined ? value : finish(value));
    }
    return this.#page({ index, items: finished() });
  }

  next(number: number): Promise<IndexResultPage<unknown>> {
    const cursor = this.#cursors.get(number);
    if (cursor === undefined) throw failure('service_unavailable', 'The query was interrupted: ask again.');
    this.#cursors.delete(number);
    return this.#page(cursor);
  }

  async leave(number: number): Promise<void> {
    await this.#cursors.get(number)?.items.return?.();
    this.#cursors.delete(number);
  }

  async #page(cursor: Cursor): Promise<IndexResultPage<unknown>> {
    const { items } = cursor;
    const itemsMax = Math.min(cursor.itemsMax ?? pageItemsMax, pageItemsMax);
    const page: unknown[] = [];
    const endsAt = performance.now() + indexTimeSliceMs;
    let bytes = 0;
    while (bytes < pageBytes && page.length < itemsMax) {
      const { done, value } = await items.next();
      if (done === true) return { items: page, cursor: undefined };
      if (value !== undefined) {
        page.push(value);
        bytes += typeof value === 'string' ? value.length : JSON.stringify(value).length;
      }
      if (performance.now() > endsAt) break;
    }
    this.#lastCursor += 1;
    this.#cursors.set(this.#lastCursor, { ...cursor, itemsMax: itemsMax * 4 });
    return { items: page, cursor: this.#lastCursor };
  }
}

/** See `IndexRowQuery.namesDocuments`. */
function withNamedDocument(row: string): string {
  const { id, value } = JSON.parse(row) as { readonly id: string; readonly value: unknown };
  const { _id, _rev } = isJsonObject(value) ? value : {};
  const named = { id: typeof _id === 'string' ? _id : id, ...(typeof _rev === 'string' && { rev: _rev }) };
  return `${JSON.stringify(named)}\n${row}`;
}

function toReducedGroup(key: unknown, value: unknown): ReducedViewRow {
  const valueJson = JSON.stringify(value);
  return valueJson?.length > builtLengthMax ? { key, valueJson } : { key, value };
}
