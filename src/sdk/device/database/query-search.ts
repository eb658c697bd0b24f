/**
 * Finds the rows of a query on a device, for queries.ts: at first in an index, and after a change from the changed ids alone.
 *
 * Rows lie all over the memory, so reading them in the order of an index is several times slower than a scan. A search that would
 * read much of an index for few matches, as for a rare word, leaves it for a scan. So does a search whose index is not built yet.
 *
 * A search keeps its result, which ends at the limit. A changed row leaves it, and enters it if it matches and does not lie behind
 * the last row. The rows behind that one are unknown, so a full result that loses rows is read from the index again.
 */

import { valueAtFieldPath } from '../../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { checkSelectorIsJson } from '../../client/input/json-checks.ts';
import type { ListOptions, Query } from '../../client/types/client-types.ts';
import type { DeviceReplicaPageIndex } from '../core/pages.ts';
import {
  compareByDeviceSortFields,
  compareWithDeviceSortKey,
  type DeviceIndexRange,
  type DeviceIndexRead,
} from '../core/query-plan.ts';
import { type InterruptibleWork, partitionPoint, rowsPerStep, updateSortedRows } from '../core/sorted-rows.ts';
import { type CompiledDeviceQuery, compileDeviceQuery } from './compiled-query.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import { mapInPageTimeSlices, runInPageTimeSlices } from './page-time-slices.ts';
import {
  type DeviceQueryIndex,
  type DeviceQueryRow,
  type DeviceQueryTable,
  deviceQueryTableOf,
} from './query-table.ts';

type Rows = readonly DeviceQueryRow[];

/** The positions `from` up to `to` of an array of rows. */
interface Span {
  readonly from: number;
  readonly to: number;
  /** 1 or -1: read in this direction, the rows are in the order of the query. 0: they are in another order. */
  readonly direction: number;
}

/** So many rows take about a millisecond, and no better way is worth another index. */
const fewRows = 512;
/** A scan reads this many rows in the time of one that an index points to. A match costs about as much again, for its sorting. */
const scanSpeedup = 5;

/** The search for a call of `all`. It includes both ends and the skipped rows, which the caller cuts off. */
export function searchDeviceIdRange<Body>(
  database: OpenedDeviceDatabase<Body>,
  { descending, endKey, limit, skip = 0, startKey }: ListOptions,
  ofView: object | undefined,
): DeviceQuerySearch<Body> {
  const [low, high] = descending ? [endKey, startKey] : [startKey, endKey];
  const _id = { $gte: low ?? '', ...(high !== undefined && high !== null && { $lte: high }) };
  const count = skip >= 0 && limit! >= 0 ? Number(skip) + Number(limit) : Number.POSITIVE_INFINITY;
  const query = { selector: { _id }, sort: [{ _id: descending ? 'desc' : 'asc' }], limit: count };
  return new DeviceQuerySearch(database, query as Query<Body>, ofView);
}

export class DeviceQuerySearch<Body> {
  readonly #database: OpenedDeviceDatabase<Body>;
  readonly #query: CompiledDeviceQuery;
  /** At least the limit. The caller cuts the result as `slice` does, which also gives a meaning to odd limits. */
  readonly #count: number;
  readonly #readsOnlyIds: boolean;
  readonly #hasSelector: boolean;
  #table: DeviceQueryTable | undefined;
  #rows: Rows = [];
  /** The result by id. Only a live query needs it. */
  #members: Map<string, DeviceQueryRow> | undefined;

  /** @throws RequestError 400 */
  constructor(database: OpenedDeviceDatabase<Body>, query: Query<Body>, ofView?: object) {
    this.#database = database;
    checkSelectorIsJson(query.selector, database.strictness);
    this.#query = compileDeviceQuery(query, ofView);
    this.#readsOnlyIds = this.#query.names.every((name) => name === '_id');
    this.#hasSelector = Object.keys(query.selector ?? {}).length > 0;
    this.#count = query.limit! >= 0 ? Math.max(1, Math.ceil(query.limit!)) : Number.POSITIVE_INFINITY;
  }

  /** Gives the same array if the changes have not touched it. @param ids those that have changed since the last call */
  async rows(pages: DeviceReplicaPageIndex, ids: Iterable<string>): Promise<Rows> {
    const table = deviceQueryTableOf(this.#database, pages);
    const updated = table === this.#table && (await runInPageTimeSlices(this.#update(table, ids)));
    if (!updated) this.#members = undefined;
    this.#table = table;
    this.#rows = updated || (await this.#read(table, pages.entries.size));
    return this.#rows;
  }

  /** The bookmark of the page that ends with this row. */
  keyOf({ fields }: DeviceQueryRow): readonly unknown[] {
    return this.#query.order.map(({ path }) => valueAtFieldPath(fields, path));
  }

  readonly #compare = (a: DeviceQueryRow, b: DeviceQueryRow) =>
    compareByDeviceSortFields(this.#query.order, a.fields, b.fields);

  /** Parses the document only where that is needed. */
  #matches(table: DeviceQueryTable, row: DeviceQueryRow): boolean {
    const { matches, mayMatchText } = this.#query;
    if (this.#readsOnlyIds) return matches(row.fields as JsonObject);
    const body = table.unparsedBodyOf(row);
    return (body === undefined || mayMatchText(body)) && matches(table.fieldsOf(row));
  }

  async #read(table: DeviceQueryTable, size: number): Promise<Rows> {
    const { names, plan } = this.#query;
    table.addNames(names);
    const readAll = async (rows: Rows) =>
      (await runInPageTimeSlices(this.#collect(table, rows, [{ from: 0, to: rows.length, direction: 0 }])))!;
    if (plan.kind === 'ids') return readAll(plan.ids.flatMap((id) => table.row(id) ?? []));
    // A query for all documents has to sort them anyway, so it waits for its index.
    const waitsForIndex = !this.#hasSelector && this.#count >= size;
    const unbuilt: DeviceQueryIndex[] = [];
    const locate = (read: DeviceIndexRead) => {
      const index = table.indexForQuery(read.equal, read.others);
      if (index && (index.isBuilt || waitsForIndex)) return this.#locate(index, read);
      if (index) unbuilt.push(index);
      return undefined;
    };
    let located = await locate(plan.narrow);
    const unordered = located ? lengthOf(located[1].filter(({ direction }) => direction === 0)) : 0;
    // In the order of the query, about one of `size / unordered` rows matches.
    if (plan.ordered && unordered > 2 * fewRows && (this.#count * size) / unordered < unordered)
      located = (await locate(plan.ordered)) ?? located;
    const found = located && (await runInPageTimeSlices(this.#collect(table, ...located, size / scanSpeedup)));
    const rows = found ?? (await readAll(await table.index([], []).rows()));
    for (const index of unbuilt) table.buildInBackground(index);
    return rows;
  }

  async #locate(
    index: DeviceQueryIndex,
    { isReversed, rangesOf }: DeviceIndexRead,
  ): Promise<readonly [Rows, readonly Span[]]> {
    const { isOnEarlierPage } = this.#query;
    const rows = await index.rows();
    const spanOf = ({ high, isOrdered, low }: DeviceIndexRange): Span => {
      const from = partitionPoint(rows, ({ fields }) => compareWithDeviceSortKey(index.fields, fields, low) < 0);
      const to = partitionPoint(rows, ({ fields }) => compareWithDeviceSortKey(index.fields, fields, high) <= 0, from);
      if (!isOrdered) return { from, to, direction: 0 };
      const at = partitionPoint(rows, ({ fields }) => isOnEarlierPage(fields) !== isReversed, from, to);
      return isReversed ? { from, to: at, direction: -1 } : { from: at, to, direction: 1 };
    };
    return [rows, await mapInPageTimeSlices(rangesOf(index.fields), spanOf)];
  }

  /**
   * The first matching rows of the spans. Undefined if the matches are rare, and more than `rowsMax` rows seem to lie ahead.
   */
  *#collect(
    table: DeviceQueryTable,
    rows: Rows,
    spans: readonly Span[],
    rowsMax = Number.POSITIVE_INFINITY,
  ): InterruptibleWork<Rows | undefined> {
    const count = this.#count;
    const total = lengthOf(spans);
    let best: Rows = [];
    let last: DeviceQueryRow | undefined;
    let found: DeviceQueryRow[] = [];
    let isFoundInOrder = true;
    let [read, matched] = [0, 0];
    for (const { direction, from, to } of spans) {
      if (from < to && (direction === 0 || found.length > 0)) isFoundInOrder = false;
      for (let at = from; at < to; at++) {
        if (++read % rowsPerStep === 0) yield;
        if (read % fewRows === 0 && matched * scanSpeedup < read)
          if (Math.min(total, (count * read) / matched) - read > rowsMax) return undefined;
        const row = rows[direction < 0 ? from + to - 1 - at : at]!;
        if (!this.#matches(table, row)) continue;
        matched += 1;
        if (last && this.#compare(row, last) > 0) {
          if (direction !== 0) break;
        } else if (found.push(row) >= count) {
          best = (yield* updateSortedRows(best, { added: found }, this.#compare)).slice(0, count);
          [last, found, isFoundInOrder] = [best.at(-1), [], false];
          if (direction !== 0 && row === last) break;
        }
      }
    }
    return isFoundInOrder ? found : (yield* updateSortedRows(best, { added: found }, this.#compare)).slice(0, count);
  }

  /** Undefined if the result has to be read again. */
  *#update(table: DeviceQueryTable, ids: Iterable<string>): InterruptibleWork<Rows | undefined> {
    this.#members ??= new Map(this.#rows.map((row) => [row.id, row]));
    const members = this.#members;
    const last = this.#rows[this.#count - 1];
    const added: DeviceQueryRow[] = [];
    const removed = new Set<DeviceQueryRow>();
    let steps = 0;
    for (const id of ids) {
      if (++steps % rowsPerStep === 0) yield;
      const [former, row] = [members.get(id), table.row(id)];
      if (former === row) continue;
      if (former && members.delete(id)) removed.add(former);
      if (row && this.#matches(table, row) && (!last || this.#compare(row, last) <= 0)) added.push(row);
    }
    if (added.length + removed.size === 0) return this.#rows;
    if (last && added.length < removed.size) return undefined;
    const rows = yield* updateSortedRows(this.#rows, { added, removed }, this.#compare);
    for (const row of added) members.set(row.id, row);
    for (const { id } of rows.slice(this.#count)) members.delete(id);
    return rows.slice(0, this.#count);
  }
}

function lengthOf(spans: readonly Span[]): number {
  return spans.reduce((sum, { from, to }) => sum + to - from, 0);
}
