/**
 * HTTP handlers (routes.ts) that query map/reduce views: `/{db}/_design/{ddoc}/_view/{view}`, several queries in one
 * request below `…/queries`, and the state of the indexes at `/{db}/_design/{ddoc}/_info`.
 *
 *     rows         {"total_rows":3,"offset":0,"rows":[{"id":"a","key":2001,"value":1}, …]}
 *     reductions   {"rows":[{"key":2001,"value":7}, …]}
 */

import { createHash } from 'node:crypto';
import { parseRevision } from '../../../core/document/graph/revision.ts';
import { failure } from '../../../core/errors/errors.ts';
import type {
  DesignDocumentIndexes,
  IndexService,
  IndexSnapshot,
  ReducedViewRow,
  ReduceFunctionSource,
} from '../../../replication/services/indexes.ts';
import type { Database } from '../../../storage/database/database.ts';
import {
  type DocumentResponseContext,
  responseOptionsForIncludeDocs,
  streamDocumentToResponse,
} from '../documents/document-response.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readMultiQueryParameters, readQueryParameters } from '../exchange/read-query-parameters.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { type StreamedResponse, startStreamedResponse } from '../exchange/streamed-response.ts';
import type { QueryParameters } from '../input/query-parameters.ts';
import { parseViewQuery, type ViewQuery } from '../input/view-query.ts';
import { loadDesignDocumentViews, type MapReduceView } from '../views/design-views.ts';

/** CouchDB lists the versions of the sort order that an index has seen. Tercet brings its own order, which has one version. */
const collatorVersions = ['1'];

export async function handleQueryView(exchange: HttpExchange, database: Database): Promise<void> {
  const { segments } = exchange;
  const [, , design = '', , name, ...rest] = segments;
  if (name === undefined || (rest.length > 0 && rest.join('/') !== 'queries')) throw failure('not_found', 'missing');
  const { allDefinitions, views } = await loadDesignDocumentViews(exchange, database, design);
  const view = views.get(name);
  if (view === undefined) throw failure('not_found', 'missing_named_view');
  const isOne = rest.length === 0;
  if (!isOne && exchange.method !== 'POST') throw failure('method_not_allowed', 'Only POST allowed');
  const queries = isOne ? [await readQueryParameters(exchange, 'view')] : await readMultiQueryParameters(exchange);
  const prepared: PreparedResponse[] = [];
  try {
    for (const query of queries) prepared.push(await prepare(exchange, database, allDefinitions, view, query));
    const stream = startStreamedResponse(exchange);
    if (stream === undefined) return;
    if (!isOne) stream.text('{"results":[\n');
    for (const [at, { write }] of prepared.entries()) {
      if (at > 0) stream.text(',\n');
      await write(stream);
    }
    stream.text(isOne ? '\n' : '\n]}\n');
    stream.end();
  } finally {
    for (const { close } of prepared) await close();
  }
}

/** CouchDB has one index for a design document, Tercet one for each view. This shows the one furthest behind. */
export async function handleViewIndexInfo(exchange: HttpExchange, database: Database): Promise<void> {
  const [, , name = ''] = exchange.segments;
  const { definitions, language, views } = await loadDesignDocumentViews(exchange, database, name);
  const indexes = indexesOf(exchange);
  const names = new Set(definitions.map((one) => JSON.stringify(one)));
  const running = indexes
    .activeTasks()
    .filter((task) => task.database === database.name && names.has(JSON.stringify(task.definition)));
  const stats = await indexes.describe(database, definitions);
  // An index that no request has used yet lacks all changes.
  const sequence = Math.min(database.place, ...stats.map((one) => one?.place ?? 0));
  const pending = await database.feed.changesAfter(sequence);
  const bytes = stats.reduce((sum, one) => sum + (one?.fileBytes ?? 0), 0);
  const failures = [...views.keys()].flatMap((view, at) => {
    const { failures: count = 0, lastFailure: last } = stats[at] ?? {};
    return count === 0 ? [] : [{ view, count, last }];
  });
  sendJsonResponse(exchange, 200, {
    name,
    view_index: {
      updates_pending: { minimum: pending, preferred: pending, total: pending },
      waiting_commit: false,
      waiting_clients: running.reduce((sum, { waiting }) => sum + waiting, 0),
      updater_running: running.length > 0,
      update_seq: database.feed.sequenceAt(sequence),
      purge_seq: (await database.info()).purgeSequence,
      sizes: { file: bytes, active: bytes, external: bytes },
      signature: createHash('md5')
        .update(JSON.stringify([...names].sort()))
        .digest('hex'),
      compact_running: false,
      language,
      collator_versions: collatorVersions,
      ...(failures.length > 0 && { failures }),
    },
  });
}

/** `/{db}/_temp_view`, which CouchDB dropped in version 2. */
export function handleUnsupportedTempView(): never {
  throw failure('temporary_view');
}

function indexesOf({ services: { indexes } }: HttpExchange): IndexService {
  if (indexes === undefined) throw failure('not_implemented', 'This node keeps no indexes.');
  return indexes;
}

// --- responses

/** An answer whose first part is read, so that an error of the query or the view still gets its own status. */
interface PreparedResponse {
  readonly write: (stream: StreamedResponse) => Promise<void>;
  /** Ends the reading. The index keeps a snapshot for an answer that is not read to its end. */
  readonly close: () => Promise<unknown>;
}

/** Brings the index up to date and reads the first part of the answer. */
async function prepare(
  exchange: HttpExchange,
  database: Database,
  design: DesignDocumentIndexes,
  { definition, reduce }: MapReduceView,
  query: QueryParameters,
): Promise<PreparedResponse> {
  const isRaw = definition.kind === 'map' && definition.collation === 'raw';
  const wanted = parseViewQuery(query, { hasReduce: reduce !== undefined, isRaw });
  const requester = exchange.principal.isAdmin ? undefined : exchange.tenant;
  const index = await indexesOf(exchange).open(database, definition, wanted.update, { requester, design, reduce });
  const sequence = wanted.showsSequence ? `,"update_seq":"${index.sequence}"` : '';
  if (reduce !== undefined && wanted.groupLevel !== undefined) {
    const groups = groupsOf(index, wanted, reduce);
    const first = await groups.next();
    return {
      write: (stream) => writeGroups(stream, { first, rest: groups }, sequence),
      close: () => groups.return(undefined),
    };
  }
  const pages = pagesOf(index, wanted);
  const begun = Promise.all([pages.next(), offsetOf(index, wanted)]);
  const [first, offset] = await begun.catch(async (cause: unknown) => {
    await pages.return(undefined);
    throw cause;
  });
  return {
    write: async (stream) => {
      stream.text(`{"total_rows":${index.rowCount}${sequence},"offset":${offset},"rows":[\n`);
      await writeRows({ exchange, database, stream }, { first, rest: pages }, wanted);
      stream.text('\n]}');
    },
    close: () => pages.return(undefined),
  };
}

async function offsetOf(index: IndexSnapshot, { ranges, skip }: ViewQuery): Promise<number> {
  const [range] = ranges;
  if (range?.start === undefined) return Math.min(skip, index.rowCount);
  return Math.min((await index.offset(range)) + skip, index.rowCount);
}

async function* pagesOf(
  index: IndexSnapshot,
  { includeDocuments: namesDocuments, limit, ranges, skip }: ViewQuery,
): AsyncGenerator<readonly string[]> {
  const [only, ...others] = ranges;
  if (only !== undefined && others.length === 0) {
    yield* index.rows({ ...only, skip, limit, namesDocuments });
    return;
  }
  let toSkip = skip;
  let left = limit;
  for (const range of ranges) {
    if (left === 0) return;
    for await (const page of index.rows({ ...range, limit: toSkip + left, namesDocuments })) {
      const rows = page.slice(toSkip, toSkip + left);
      toSkip = Math.max(0, toSkip - page.length);
      left -= rows.length;
      yield rows;
    }
  }
}

/** Items of which the first is read already. */
interface Prefetched<Item> {
  readonly first: IteratorResult<Item, unknown>;
  readonly rest: AsyncIterator<Item, unknown>;
}

async function writeRows(
  output: DocumentResponseContext,
  { first, rest: pages }: Prefetched<readonly string[]>,
  wanted: ViewQuery,
): Promise<void> {
  const { stream } = output;
  let rows = 0;
  for (let page = first; page.done !== true; page = await pages.next()) {
    if (page.value.length === 0) continue;
    if (rows > 0) stream.text(',\n');
    rows += page.value.length;
    if (wanted.includeDocuments) await writeWithDocuments(output, page.value, wanted);
    else stream.text(page.value.join(',\n'));
    if (stream.isFull) await stream.flush();
  }
}

async function writeWithDocuments(
  output: DocumentResponseContext,
  page: readonly string[],
  wanted: ViewQuery,
): Promise<void> {
  const { stream } = output;
  for (const [at, row] of page.entries()) {
    if (at > 0) stream.text(',\n');
    await writeWithDocument(output, row, wanted);
    if (stream.isFull) await stream.flush();
    const pause = output.exchange.yieldWhileConnected();
    if (pause !== undefined) await pause;
  }
}

/** Adds the row's document, or the document that the row's value names. */
async function writeWithDocument(
  { stream, database, exchange }: DocumentResponseContext,
  lines: string,
  { attachments, conflicts }: ViewQuery,
): Promise<void> {
  const throttled = stream.throttle();
  if (throttled !== undefined) await throttled;
  const end = lines.indexOf('\n');
  const row = lines.slice(end + 1);
  const { id, rev } = JSON.parse(lines.slice(0, end)) as { readonly id: string; readonly rev?: string };
  const revision = rev === undefined ? undefined : parseRevision(rev);
  const outcome = database.read(id, { conflicts, ...(revision && { revision }) });
  stream.text(`${row.slice(0, -1)},"doc":`);
  if (outcome.kind === 'found') {
    await streamDocumentToResponse(
      exchange,
      database,
      stream,
      outcome.document,
      responseOptionsForIncludeDocs(attachments),
    );
  } else stream.text('null');
  stream.text('}');
}

async function* groupsOf(
  index: IndexSnapshot,
  { groupLevel, limit, ranges, skip }: ViewQuery,
  reduce: ReduceFunctionSource,
): AsyncGenerator<ReducedViewRow> {
  const level = groupLevel === 'exact' ? undefined : groupLevel;
  let toSkip = skip;
  let left = limit;
  for (const range of ranges) {
    for await (const page of index.groups(range, reduce, level)) {
      for (const group of page) {
        if (left === 0) return;
        if (toSkip > 0) toSkip -= 1;
        else {
          yield 'error' in group ? group : { ...group, key: groupKey(group.key, level) };
          left -= 1;
        }
      }
    }
  }
}

function groupKey(key: unknown, level: number | undefined): unknown {
  if (level === 0) return null;
  return Array.isArray(key) && level !== undefined ? key.slice(0, level) : key;
}

function groupText(group: ReducedViewRow): string {
  return 'valueJson' in group
    ? `{"key":${JSON.stringify(group.key)},"value":${group.valueJson}}`
    : JSON.stringify(group);
}

async function writeGroups(
  stream: StreamedResponse,
  { first, rest: groups }: Prefetched<ReducedViewRow>,
  sequence: string,
): Promise<void> {
  stream.text(`{${sequence === '' ? '' : `${sequence.slice(1)},`}"rows":[\n`);
  let separator = '';
  for (let group = first; group.done !== true; group = await groups.next()) {
    stream.text(separator + groupText(group.value));
    separator = ',\n';
    if (stream.isFull) await stream.flush();
  }
  stream.text('\n]}');
}
