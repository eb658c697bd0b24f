/** The client library's `all` and `find`: reads long results from a node, and resumes a list that breaks off. */

import type { LiveQueryStart } from '../../../core/sync/change-batches.ts';
import { RequestError } from '../client-errors.ts';
import { checkArgumentsAreJson, checkSelectorIsJson } from '../input/json-checks.ts';
import { checkCallOptions, listCallOptionNames, refuseMisplacedOptions } from '../input/options.ts';
import type { ClientCallExecutor, ClientLibraryRequest } from '../requests/client-call-executor.ts';
import { readResponseLines } from '../requests/response-lines.ts';
import type { Doc, FindOptions, Found, ListOptions, Page, Query } from '../types/client-types.ts';
import type { DocumentUpgrader } from './document-upgrader.ts';
import type { SideReads } from './removal.ts';

export interface DatabaseNameAndCallExecutor {
  readonly calls: ClientCallExecutor;
  readonly database: string;
  /** Present with the option `upgrade`. */
  readonly upgrader?: DocumentUpgrader | undefined;
  /** Present for a list with the option `conflicts`, whose rows may show sides. */
  readonly shownSides?: SideReads;
}

const pageDocuments = 200;
/** CouchDB's parameters, which go to the node as they are. */
const couchListOptions = 'attachments conflicts key startkey endkey inclusive_end';
const couchQueryFields = 'conflicts fields skip use_index';

/**
 * The rows of `_all_docs` or `_changes` with their lengths. Each row is a line. The fields behind the rows come last, as one
 * more row. Only rows that pass `isNew` count as progress, so a list that always breaks at one place meets its deadline.
 */
export function fetchRowsAsStream<Row>(
  calls: ClientCallExecutor,
  request: ClientLibraryRequest,
  isNew = (_row: Row) => true,
): AsyncIterable<readonly [Row, number]> {
  return calls.stream({ ...request, isLong: true }, async function* (chunks) {
    let tail = '';
    for await (const line of readResponseLines(chunks)) {
      if (tail !== '' || line.startsWith(']')) tail += line;
      else if (/^{"(id|seq)":/.test(line)) {
        const row = calls.parse<Row>(line.replace(/,\r?$/, ''));
        if (isNew(row)) yield [row, line.length] as const;
      }
    }
    // This fails if the answer lacks its end.
    yield [calls.parse<Row>(`{"rows":[${tail}`), 0] as const;
  });
}

export async function* listRemoteDocuments<Body>(
  target: DatabaseNameAndCallExecutor,
  options: ListOptions,
): AsyncIterable<Doc<Body>> {
  checkCallOptions(options, `${listCallOptionNames} ${couchListOptions}`);
  const { designs = !target.calls.options.strict, ...range } = options;
  const { limit, skip, ...unlimited } = range;
  // The node counts design documents too. So the client skips and limits a list without them by itself.
  const requested = designs ? range : unlimited;
  const skippedMax = designs ? 0 : (skip ?? 0);
  const givenMax = limit ?? Infinity;
  let skipped = 0;
  let given = 0;
  for await (const { doc, error, id } of listedRows<Body>(target, requested)) {
    // After a break the node counts its limit anew, and may send too many rows.
    if (given >= givenMax) return;
    if (!designs && isDesignDocumentId(id)) continue;
    if (skipped < skippedMax) {
      skipped += 1;
      continue;
    }
    if (error) throw new RequestError(500, error, `The node cannot read "${id}".`, 'did_not_happen');
    target.shownSides?.noteRow(doc);
    yield target.upgrader?.upgrade(doc) ?? doc;
    given += 1;
    // A list that the node limits is read to its end, which keeps the connection open.
    if (given >= givenMax && !designs) return;
  }
}

/** The rows of `_all_docs`, each once, however often the answer breaks. A damaged document has `error` in place of `doc`. */
async function* listedRows<Body>(
  { calls, database }: DatabaseNameAndCallExecutor,
  { deadlineMs, endKey, inclusiveEnd, signal, startKey, ...rest }: ListOptions,
) {
  checkArgumentsAreJson({ startKey, endKey }, calls.options);
  const query = {
    startkey: JSON.stringify(startKey),
    endkey: JSON.stringify(endKey),
    inclusive_end: inclusiveEnd,
    ...rest,
    include_docs: true,
  };
  let lastId: string | undefined;
  const request = { database, path: '/_all_docs', query, deadlineMs, signal };
  type Row = { id?: string; doc: Doc<Body>; error?: string };
  for await (const [{ doc, error, id }] of fetchRowsAsStream<Row>(calls, request, ({ id }) => id !== lastId)) {
    if (id === undefined) continue;
    lastId = id;
    // The next attempt begins with this row again. `skip=1` would miss a row if this one was deleted meanwhile.
    query.startkey = JSON.stringify(id);
    delete query.skip;
    yield { doc, error, id };
  }
}

export function isDesignDocumentId(id: string): boolean {
  return id.startsWith('_design/');
}

/** One answer of `_find`. */
export function fetchQueryPage<Body>(
  { calls, database, upgrader }: DatabaseNameAndCallExecutor,
  query: Query<Body>,
  request: ClientLibraryRequest,
): Promise<{ docs: Doc<Body>[]; bookmark: string; live?: LiveQueryStart }> {
  refuseMisplacedOptions(query, `selector sort limit after ${couchQueryFields}`);
  checkSelectorIsJson(query.selector, calls.options);
  checkArgumentsAreJson({ limit: query.limit }, calls.options);
  upgrader?.checkQuery(query as Query<object>);
  const from = query.after !== undefined && { bookmark: query.after, skip: undefined };
  const body = { selector: {}, ...query, after: undefined, ...from };
  return calls.json({ ...request, database, path: '/_find', body, isLong: true });
}

export function findRemoteDocuments<Body>(
  target: DatabaseNameAndCallExecutor,
  query: Query<Body>,
  options: FindOptions,
): Found<Body> {
  async function page(limit: number, after: string | undefined): Promise<Page<Body>> {
    checkCallOptions(options, 'consistency');
    const { consistency, deadlineMs, signal } = { ...options };
    const call = {
      deadlineMs,
      signal,
      query: { consistency, if_strategy: consistency === 'linearizable' ? 'single-leader' : undefined },
      mayBeOld: consistency === 'eventual',
    };
    const { bookmark, docs } = await fetchQueryPage(target, { ...query, limit, after }, call);
    const upgrader = 'fields' in query && query.fields ? undefined : target.upgrader;
    for (const doc of docs) target.shownSides?.noteRow(doc);
    const documents = docs.map((doc) => upgrader?.upgrade(doc) ?? doc);
    return { documents, next: docs.length < limit ? undefined : bookmark };
  }
  return {
    // JSON has no Infinity, and a node takes null as its default limit.
    page: () => page(Math.min(query.limit ?? pageDocuments, Number.MAX_SAFE_INTEGER), query.after),
    async *[Symbol.asyncIterator]() {
      let { after, limit = Infinity } = query;
      do {
        const { documents, next } = await page(Math.min(limit, pageDocuments), after);
        yield* documents;
        limit -= documents.length;
        after = next;
      } while (after !== undefined && limit > 0);
    },
  };
}
