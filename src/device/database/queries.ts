/** Lists and queries over the entries in memory, with the selectors and the order of the nodes. */

import type { Call, Doc, Found, ListOptions, Query } from '../../client/shapes.ts';
import { pause } from '../../client/waiting.ts';
import { parseFieldPath, valueAt } from '../../document/json/field-paths.ts';
import { compareCodeUnits, compareCollated } from '../../query/collation.ts';
import { sidesIn } from '../core/entry.ts';
import { asRefusal, matcherOf } from './input.ts';
import type { OpenDatabase } from './open-database.ts';
import { watch } from './watching.ts';

/** The values by which a document is sorted. The last one is its id. */
type Key = readonly unknown[];

interface Row<Body> {
  readonly key: Key;
  readonly document: Doc<Body>;
}

const pageSize = 200;
/** A long search lets the page draw after this time. */
const sliceMs = 12;

export async function* listDocuments<Body>(
  database: OpenDatabase<Body>,
  options: ListOptions,
): AsyncIterable<Doc<Body>> {
  const { descending, endKey, inclusiveEnd = true, limit, skip, startKey } = options;
  const compare = (a: string, b: string) => (descending ? -1 : 1) * compareCodeUnits(a, b);
  const entries = [...(await database.loaded()).pages.entries.values()].filter(
    ({ id, sides }) =>
      sides > 0 &&
      compare(id, startKey ?? id) >= 0 &&
      (endKey === undefined || compare(id, endKey) < Number(inclusiveEnd)),
  );
  for (const { id, versions } of entries
    .sort((a, b) => compare(a.id, b.id))
    .slice(skip)
    .slice(0, limit)) {
    options.signal?.throwIfAborted();
    yield database.documentOf(id, versions[0]!);
  }
}

export function findDocuments<Body>(
  database: OpenDatabase<Body>,
  query: Query<Body>,
  call: Call,
): Found<Body> {
  async function first(limit: number | undefined): Promise<readonly Row<Body>[]> {
    for await (const rows of matchingRows(database, query, call)) return rows.slice(0, limit);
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

export async function* followQuery<Body>(
  database: OpenDatabase<Body>,
  query: Query<Body>,
  call: Call,
): AsyncIterable<readonly Doc<Body>[]> {
  let shown: readonly Doc<Body>[] | undefined;
  for await (const rows of matchingRows(database, query, call)) {
    const documents = rows.slice(0, query.limit).map(({ document }) => document);
    if (shown?.length === documents.length && shown.every((each, at) => each === documents[at])) continue;
    shown = documents;
    yield documents;
  }
}

/** All rows in their order, again after each change. Only changed documents are parsed and compared again. */
async function* matchingRows<Body>(
  database: OpenDatabase<Body>,
  query: Query<Body>,
  call: Call,
): AsyncIterable<readonly Row<Body>[]> {
  const matches = await matcherOf(query.selector);
  const { compare, keyOf } = asRefusal(() => compileOrder(query));
  const present = new Map<string, Row<Body>>();
  const outdated = new Set<Row<Body>>();
  const added: Row<Body>[] = [];
  let rows: readonly Row<Body>[] = [];
  const sortIn = () => {
    if (outdated.size > 0) rows = rows.filter((row) => !outdated.has(row));
    if (added.length > 0) rows = withRows(rows, added.splice(0), (a, b) => compare(a.key, b.key));
    outdated.clear();
  };
  for await (const [pages, ids] of watch(database, call)) {
    let sliceEnd = performance.now() + sliceMs;
    for (const id of ids) {
      const [winner] = sidesIn(pages.entry(id));
      const former = present.get(id);
      if (former?.document._rev === winner?.rev) continue;
      if (former && present.delete(id)) outdated.add(former);
      const document = winner && database.documentOf(id, winner);
      const key = document && matches(document) && keyOf(document);
      if (key) {
        added.push({ key, document });
        present.set(id, added.at(-1)!);
      }
      if (performance.now() < sliceEnd) continue;
      sortIn();
      await pause(0);
      sliceEnd = performance.now() + sliceMs;
    }
    sortIn();
    yield rows;
  }
}

function compileOrder<Body>({ after, sort = [] }: Query<Body>) {
  const named = sort.flatMap((field): [string, unknown][] =>
    typeof field === 'string' ? [[field, 'asc']] : Object.entries(field),
  );
  const fields = [...named, ['_id', named.at(-1)?.[1]] as const].map(([name, direction]) => ({
    path: parseFieldPath(name),
    sign: direction === 'desc' ? -1 : 1,
    order: (name === '_id' ? compareCodeUnits : compareCollated) as typeof compareCollated,
  }));
  const compare = (a: Key, b: Key) =>
    fields.reduce((found, { order, sign }, at) => found || sign * order(a[at], b[at]), 0);
  const last: Key | undefined = after ? JSON.parse(after) : undefined;
  /** Undefined for a document outside the result. As in an index, that includes one without a field to sort by. */
  function keyOf(document: unknown): Key | undefined {
    const key = fields.map(({ path }) => valueAt(document, path));
    return key.includes(undefined) || (last && compare(key, last) <= 0) ? undefined : key;
  }
  return { compare, keyOf };
}

/** Finds the place of each new row by halving, because comparing texts is slow. */
function withRows<Item>(
  sorted: readonly Item[],
  added: Item[],
  compare: (a: Item, b: Item) => number,
): Item[] {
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
