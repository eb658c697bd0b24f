/**
 * Decides what a page of changes does to the rows of a live query (live-query.ts). The node has matched each changed document
 * against the selector, and has named the fields of the result's order. So only order and limit are left to the client.
 *
 * The law: the outcome is exactly what `_find` would give at the end of the page, or nothing.
 */

import { valueAtFieldPath } from '../../../core/document/json/field-paths.ts';
import { compareCodeUnits } from '../../../core/query/code-units.ts';
import { compareCollated } from '../../../core/query/collation.ts';
import type { LiveQueryStart, QueryOrder } from '../../../core/sync/change-batches.ts';
import type { Stored } from '../types/client-types.ts';
import type { ChangesPage } from './feeds.ts';
import type { CouchQuery, LiveRow } from './live-query.ts';

interface LiveQueryTerms {
  readonly query: CouchQuery;
  /** From the last answer of `_find`. CouchDB and nodes of 0.4.0 give none. */
  readonly start: LiveQueryStart | undefined;
  /** The client's position in the database, which includes that of the page. */
  readonly session: string | undefined;
  readonly limit: number;
  rowsOf(documents: readonly Stored[]): readonly LiveRow[];
}

/** Browsers and nodes may know different versions of Unicode, an index leaves out a very long key, and objects have no fixed order. */
const textWithCertainOrder = /^[ -[\]-z]{0,1000}$/;

/** The selector of the documents whose change may alter the result, for a read of `_changes`. Undefined: all. */
export function touchingSelector(query: CouchQuery, rows: readonly LiveRow[]): object | undefined {
  if (isTouchedByAll(query)) return undefined;
  const designs = { _id: { $gt: '_design/', $lt: '_design0' } };
  return { $or: [{ _id: { $gt: '' }, ...query.selector }, { _id: { $in: rows.map(({ id }) => id) } }, designs] };
}

/** A skipped row or one without its id may leave unseen, and a feed's selector does not see conflicts. */
function isTouchedByAll({ fields, selector, skip }: CouchQuery): boolean {
  return Boolean(skip) || fields?.includes('_id') === false || JSON.stringify([selector]).includes('"_conflicts');
}

/** Undefined: the query has to ask again. */
export function rowsAfterPage(
  rows: readonly LiveRow[],
  { batches, last_seq, purges, rows: changes }: ChangesPage<object>,
  { limit, query, rowsOf, session, start }: LiveQueryTerms,
): readonly LiveRow[] | undefined {
  // After a purge, or in a feed that was put back, a document may be gone without a change.
  if (start && ((purges ?? start.purges) !== start.purges || !last_seq.includes(feedOf(start.seq)))) return undefined;
  if (!batches) return changes.length > 0 ? undefined : rows;
  const ids = new Set([...changes.map(({ id }) => id), ...batches.otherIds]);
  if (ids.size > 0 && isTouchedByAll(query)) return undefined;
  // Another index may give another order.
  if ([...ids].some((id) => id.startsWith('_design/'))) return undefined;
  if (changes.length === 0 && !rows.some(({ id }) => ids.has(id))) return rows;
  // A query is no snapshot, so its rows may have a part of the changes that came while it ran.
  if (!start?.order || batches.from < start.through || feedOf(last_seq) !== feedOf(start.seq)) return undefined;
  // The client has written or read something that the batches may lack.
  if (session !== batches.session) return undefined;
  const matching = rowsOf(changes.flatMap(({ deleted, doc }) => (deleted ? [] : doc!)));
  return replaceRows(rows, { ids, matching }, start.order, limit);
}

/** @param ids all changed documents @param matching those of them that exist and match the selector */
function replaceRows(
  rows: readonly LiveRow[],
  { ids, matching }: { readonly ids: ReadonlySet<string>; readonly matching: readonly LiveRow[] },
  order: QueryOrder,
  limit: number,
): readonly LiveRow[] | undefined {
  // An index leaves out a document that lacks one of its fields.
  const indexed = matching.filter((row) => !keyOf(row, order).includes(undefined));
  const unplaced = new Map(indexed.map((row) => [row.id, row]));
  const keyTextOf = (row: LiveRow) => JSON.stringify(keyOf(row, order));
  const result = rows.flatMap((row) => {
    if (!ids.has(row.id)) return row;
    const now = unplaced.get(row.id);
    if (!now || keyTextOf(now) !== keyTextOf(row)) return [];
    unplaced.delete(row.id);
    return now;
  });
  // Behind the last row of a full result there may be documents that the client does not know.
  const last = rows[limit - 1];
  if (unplaced.size > 0) {
    if (![...rows, ...unplaced.values()].every((row) => textWithCertainOrder.test(keyTextOf(row) + row.id)))
      return undefined;
    const sign = order.descending ? -1 : 1;
    const compare = (a: LiveRow, b: LiveRow) =>
      sign * (compareCollated(keyOf(a, order), keyOf(b, order)) || compareCodeUnits(a.id, b.id));
    for (const row of unplaced.values()) if (!last || compare(row, last) <= 0) result.push(row);
    result.sort(compare);
  }
  return last && result.length < limit ? undefined : result.slice(0, limit);
}

/** A query that asks again makes new rows, so a row meets only one order. */
const keys = new WeakMap<LiveRow, readonly unknown[]>();

function keyOf(row: LiveRow, { fields }: QueryOrder): readonly unknown[] {
  if (!keys.has(row)) {
    const document: unknown = fields.length > 0 && JSON.parse(row.json);
    keys.set(
      row,
      fields.map((path) => valueAtFieldPath(document, path)),
    );
  }
  return keys.get(row)!;
}

/** The part of a token that names the replica's feed and its chapter. */
function feedOf(sequence: string): string {
  return sequence.replace(/^\d+|~\d+-.*/g, '');
}
