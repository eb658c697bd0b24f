/**
 * Runs an app's `all`, `find` and `live` queries over the in-memory documents of the browser's offline replica.
 * `ofView` is the selector with which the app has opened the database.
 */

import type { Call, Doc, Found, ListOptions, Query } from '../../client/client-types.ts';
import { checkCallOptions, listCallOptionNames, refuseMisplacedOptions } from '../../client/options.ts';
import { abortableSleep } from '../../client/waiting.ts';
import { compareCodeUnits } from '../../query/code-units.ts';
import { deviceEntryLiveLeaves } from '../core/document-entry.ts';
import { watchChangedDocumentIds } from './changed-document-ids.ts';
import type { CompiledDeviceQuery, QuerySortKey } from './compiled-query.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';

interface Row<Body> {
  readonly key: QuerySortKey;
  readonly document: Doc<Body>;
}

/** A query for all documents needs none of the code that comes on demand. */
const byId: CompiledDeviceQuery = {
  compare: ([a], [b]) => compareCodeUnits(a as string, b as string),
  keyOf: ({ _id }) => [_id],
};

const pageSize = 200;
/** A long search lets the page draw after this time. */
const sliceMs = 12;

export async function* listDeviceDocuments<Body>(
  database: OpenedDeviceDatabase<Body>,
  options: ListOptions,
  ofView: object | undefined,
): AsyncIterable<Doc<Body>> {
  checkCallOptions(options, listCallOptionNames);
  const { descending, endKey, inclusiveEnd = true, limit, skip, startKey } = options;
  const compare = (a: string, b: string) => (descending ? -1 : 1) * compareCodeUnits(a, b);
  const view = ofView && (await database.onDemand()).query({}, ofView);
  const entries = [...(await database.loaded()).pages.entries.values()].filter(
    ({ id, sides, versions }) =>
      sides > 0 &&
      compare(id, startKey ?? id) >= 0 &&
      (endKey === undefined || compare(id, endKey) < Number(inclusiveEnd)) &&
      (!view || view.keyOf(database.documentOf(id, versions[0]!))),
  );
  for (const { id, versions } of entries
    .sort((a, b) => compare(a.id, b.id))
    .slice(skip)
    .slice(0, limit)) {
    options.signal?.throwIfAborted();
    yield database.sideReads.noteWhole(database.documentOf(id, versions[0]!));
  }
}

export function findDeviceDocuments<Body>(
  database: OpenedDeviceDatabase<Body>,
  query: Query<Body>,
  call: Call,
  ofView: object | undefined,
): Found<Body> {
  async function first(limit: number | undefined): Promise<readonly Row<Body>[]> {
    for await (const rows of matchingRows(database, query, call, ofView)) return rows.slice(0, limit);
    throw call.signal?.reason ?? new Error('The device is closed.');
  }
  return {
    async *[Symbol.asyncIterator]() {
      for (const { document } of await first(query.limit)) yield document;
    },
    async page() {
      const { limit = pageSize } = query;
      const rows = await first(limit);
      return { documents: rows.map(({ document }) => document), next: JSON.stringify(rows[limit - 1]?.key) };
    },
  };
}

export async function* followDeviceQuery<Body>(
  database: OpenedDeviceDatabase<Body>,
  query: Query<Body>,
  call: Call,
  ofView: object | undefined,
): AsyncIterable<readonly Doc<Body>[]> {
  let previous: readonly Doc<Body>[] | undefined;
  for await (const rows of matchingRows(database, query, call, ofView)) {
    const documents = rows.slice(0, query.limit).map(({ document }) => document);
    if (previous?.length === documents.length && previous.every((each, at) => each === documents[at])) continue;
    previous = documents;
    yield documents;
  }
}

/** All rows in their order, again after each change. Only changed documents are parsed and compared again. */
async function* matchingRows<Body>(
  database: OpenedDeviceDatabase<Body>,
  query: Query<Body>,
  call: Call,
  ofView: object | undefined,
): AsyncIterable<readonly Row<Body>[]> {
  refuseMisplacedOptions(query, 'selector sort limit after');
  const isPlain = !ofView && query.selector === undefined && !query.sort && !query.after;
  const { compare, keyOf } = isPlain ? byId : (await database.onDemand()).query(query, ofView);
  const present = new Map<string, Row<Body>>();
  const outdated = new Set<Row<Body>>();
  const added: Row<Body>[] = [];
  let rows: readonly Row<Body>[] = [];
  const sortIn = () => {
    if (outdated.size > 0) rows = rows.filter((row) => !outdated.has(row));
    if (added.length > 0) rows = withRows(rows, added.splice(0), (a, b) => compare(a.key, b.key));
    outdated.clear();
  };
  for await (const [pages, ids] of watchChangedDocumentIds(database, call)) {
    let sliceEnd = performance.now() + sliceMs;
    for (const id of ids) {
      const [winner] = deviceEntryLiveLeaves(pages.entry(id));
      const former = present.get(id);
      if (former?.document._rev === winner?.rev) continue;
      if (former && present.delete(id)) outdated.add(former);
      const document = winner && database.documentOf(id, winner);
      const key = document && keyOf(document);
      if (key) {
        added.push({ key, document: database.sideReads.noteWhole(document) });
        present.set(id, added.at(-1)!);
      }
      if (performance.now() < sliceEnd) continue;
      sortIn();
      await abortableSleep(0);
      sliceEnd = performance.now() + sliceMs;
    }
    sortIn();
    yield rows;
  }
}

/** Finds the position of each new row by binary search, because comparing texts is slow. */
function withRows<Item>(sorted: readonly Item[], added: Item[], compare: (a: Item, b: Item) => number): Item[] {
  const all: Item[] = [];
  let copied = 0;
  for (const item of added.sort(compare)) {
    let low = copied;
    for (let high = sorted.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (compare(sorted[middle]!, item) < 0) low = middle + 1;
      else high = middle;
    }
    while (copied < low) all.push(sorted[copied++]!);
    all.push(item);
  }
  return all.concat(sorted.slice(copied));
}
