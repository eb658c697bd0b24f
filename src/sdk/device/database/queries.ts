/**
 * Answers an app's `all`, `find` and `live` on the browser's offline replica. query-search.ts finds the rows, and this file makes
 * documents of them. `ofView` is the selector with which the app has opened the database.
 */

import { compareCodeUnits } from '../../../core/query/code-units.ts';
import { checkCallOptions, listCallOptionNames, refuseMisplacedOptions } from '../../client/input/options.ts';
import type { Call, Doc, Found, ListOptions, Query } from '../../client/types/client-types.ts';
import { watchChangedDocumentIds } from './changed-document-ids.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import { mapInPageTimeSlices } from './page-time-slices.ts';
import { DeviceQuerySearch, searchDeviceIdRange } from './query-search.ts';
import type { DeviceQueryRow } from './query-table.ts';

const pageSize = 200;

export async function* listDeviceDocuments<Body>(
  database: OpenedDeviceDatabase<Body>,
  options: ListOptions,
  ofView: object | undefined,
): AsyncIterable<Doc<Body>> {
  checkCallOptions(options, listCallOptionNames);
  const { descending, endKey, inclusiveEnd = true, limit, skip, startKey } = options;
  const compare = (a: string, b: string) => (descending ? -1 : 1) * compareCodeUnits(a, b);
  const { pages } = await database.loaded();
  const rows = await searchDeviceIdRange(database, options, ofView).rows(pages, []);
  const listed = rows.filter(
    ({ id }) =>
      compare(id, startKey ?? id) >= 0 && (endKey === undefined || compare(id, endKey) < Number(inclusiveEnd)),
  );
  for (const row of listed.slice(skip).slice(0, limit)) {
    options.signal?.throwIfAborted();
    yield documentOf(database, row);
  }
}

export function findDeviceDocuments<Body>(
  database: OpenedDeviceDatabase<Body>,
  query: Query<Body>,
  call: Call,
  ofView: object | undefined,
): Found<Body> {
  async function first(limit: number | undefined) {
    for await (const [rows, search] of matchingRows(database, query, limit, call, ofView)) {
      const last = rows[limit! - 1];
      return {
        documents: await mapInPageTimeSlices(rows.slice(0, limit), (row) => documentOf(database, row)),
        next: JSON.stringify(last && search.keyOf(last)),
      };
    }
    throw call.signal?.reason ?? new Error('The device is closed.');
  }
  return {
    async *[Symbol.asyncIterator]() {
      yield* (await first(query.limit)).documents;
    },
    page() {
      const { limit = pageSize } = query;
      return first(limit);
    },
  };
}

export async function* followDeviceQuery<Body>(
  database: OpenedDeviceDatabase<Body>,
  query: Query<Body>,
  call: Call,
  ofView: object | undefined,
): AsyncIterable<readonly Doc<Body>[]> {
  type Shown = readonly [rev: string, document: Doc<Body>, id: string];
  // The program may change its documents and its array, so the comparisons use neither.
  let byId = new Map<string, Shown>();
  let previous: readonly Shown[] | undefined;
  let previousRows: unknown;
  let upgrade: unknown;
  const show = (row: DeviceQueryRow): Shown => {
    const { id, version } = row;
    if (byId.get(id)?.[0] !== version.rev) byId.set(id, [version.rev, documentOf(database, row), id]);
    return byId.get(id)!;
  };
  for await (const [rows] of matchingRows(database, query, query.limit, call, ofView)) {
    if (rows === previousRows) continue;
    previousRows = rows;
    if (upgrade !== database.link.upgrade) byId.clear();
    ({ upgrade } = database.link);
    const shown = await mapInPageTimeSlices(rows.slice(0, query.limit), show);
    if (byId.size > 2 * shown.length) byId = new Map(shown.map((each) => [each[2], each]));
    if (previous?.length === shown.length && previous.every((each, at) => each === shown[at])) continue;
    previous = shown;
    yield shown.map(([, document]) => document);
  }
}

/** The rows in their order, at least up to the limit, and again after each change. */
async function* matchingRows<Body>(
  database: OpenedDeviceDatabase<Body>,
  query: Query<Body>,
  limit: number | undefined,
  call: Call,
  ofView: object | undefined,
): AsyncIterable<readonly [readonly DeviceQueryRow[], DeviceQuerySearch<Body>]> {
  refuseMisplacedOptions(query, 'selector sort limit after');
  let search: DeviceQuerySearch<Body> | undefined;
  for await (const [pages, ids] of watchChangedDocumentIds(database, call)) {
    search ??= new DeviceQuerySearch(database, { ...query, limit: limit! }, ofView);
    yield [await search.rows(pages, ids), search];
  }
}

function documentOf<Body>(database: OpenedDeviceDatabase<Body>, { id, version }: DeviceQueryRow): Doc<Body> {
  return database.sideReads.noteWhole(database.documentOf(id, version));
}
