/**
 * Answers an app's `all`, `find` and `live` on the browser's offline replica. query-search.ts finds the rows, and this file makes
 * documents of them. `ofView` is the selector with which the app has opened the database.
 */

import { compareCodeUnits } from '../../../core/query/code-units.ts';
import { checkQueryHasNoIgnoredParts } from '../../client/input/json-checks.ts';
import { checkCallOptions, listCallOptionNames, refuseMisplacedOptions } from '../../client/input/options.ts';
import type { Call, Doc, Found, ListOptions, LiveOptions, LiveResult, Query } from '../../client/types/client-types.ts';
import { watchChangedDocumentIds } from './changed-document-ids.ts';
import type { DeviceDatabaseView } from './database-views.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import { mapInPageTimeSlices } from './page-time-slices.ts';
import { DeviceQuerySearch, searchDeviceIdRange } from './query-search.ts';
import type { DeviceQueryRow } from './query-table.ts';
import { conflictingRevisionsOf, readDeviceDocument } from './read-document.ts';

const pageSize = 200;
const queryFieldNames = 'selector sort limit after conflicts';

export async function* listDeviceDocuments<Body>(
  database: OpenedDeviceDatabase<Body>,
  options: ListOptions,
  ofView: object | undefined,
): AsyncIterable<Doc<Body>> {
  checkCallOptions(options, listCallOptionNames);
  checkQueryHasNoIgnoredParts(options, `${listCallOptionNames} signal deadlineMs`, database.strictness);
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
        documents: await mapInPageTimeSlices(rows.slice(0, limit), (row) => documentOf(database, row, query)),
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
  call: LiveOptions,
  view: DeviceDatabaseView,
): AsyncIterable<LiveResult<Body>> {
  type Shown = readonly [revisions: string, document: Doc<Body>, id: string];
  // The program may change its documents and its array, so the comparisons use neither.
  let byId = new Map<string, Shown>();
  let previous: readonly Shown[] | undefined;
  let previousRows: unknown;
  let wasLoading = false;
  let upgrade: unknown;
  const show = (row: DeviceQueryRow): Shown => {
    const { entry, id } = row;
    const revisions = entry.versions[0]!.rev + (query.conflicts ? conflictingRevisionsOf(database, entry) : '');
    if (byId.get(id)?.[0] !== revisions) byId.set(id, [revisions, documentOf(database, row, query), id]);
    return byId.get(id)!;
  };
  const isLoadingNow = () => Boolean(call.includeLoading) && database.isLoading(view);
  for await (const [rows, , isLoading] of matchingRows(
    database,
    query,
    query.limit,
    call,
    view.selector,
    isLoadingNow,
  )) {
    if (isLoading !== wasLoading) previous = undefined;
    // A row stays the same object when only its conflicts change.
    else if (rows === previousRows && !query.conflicts) continue;
    [previousRows, wasLoading] = [rows, isLoading];
    if (upgrade !== database.link.upgrade) byId.clear();
    ({ upgrade } = database.link);
    const shown = await mapInPageTimeSlices(rows.slice(0, query.limit), show);
    if (byId.size > 2 * shown.length) byId = new Map(shown.map((each) => [each[2], each]));
    if (previous?.length === shown.length && previous.every((each, at) => each === shown[at])) continue;
    previous = shown;
    const documents = shown.map(([, document]) => document);
    // The flag is not enumerable, so the result stays a plain array for comparisons and loops.
    yield isLoading ? Object.defineProperty(documents, 'isLoading', { value: true }) : documents;
  }
}

/** The rows in their order, at least up to the limit, and again after each change. */
async function* matchingRows<Body>(
  database: OpenedDeviceDatabase<Body>,
  query: Query<Body>,
  limit: number | undefined,
  call: Call,
  ofView: object | undefined,
  isLoadingNow?: () => boolean,
): AsyncIterable<readonly [readonly DeviceQueryRow[], DeviceQuerySearch<Body>, isLoading: boolean]> {
  refuseMisplacedOptions(query, queryFieldNames);
  checkQueryHasNoIgnoredParts(query, queryFieldNames, database.strictness);
  let search: DeviceQuerySearch<Body> | undefined;
  for await (const [pages, ids, isLoading] of watchChangedDocumentIds(database, call, isLoadingNow)) {
    search ??= new DeviceQuerySearch(database, { ...query, limit: limit! }, ofView);
    yield [await search.rows(pages, ids), search, isLoading];
  }
}

function documentOf<Body>(
  database: OpenedDeviceDatabase<Body>,
  { entry }: DeviceQueryRow,
  query?: Query<Body>,
): Doc<Body> {
  // A row stands for its document, also if it shows conflicts. So `remove` deletes all its sides.
  return database.sideReads.noteWhole(readDeviceDocument(database, entry, { conflicts: query?.conflicts ?? false })!);
}
