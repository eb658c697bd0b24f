/** HTTP handler (routes.ts) of `_all_docs`, `_design_docs` and `_local_docs`: lists documents by id range or keys. */

import type { Database } from '../../database/database.ts';
import type { AllDocumentsQuery, AllDocumentsRow } from '../../database/model.ts';
import { yieldIfTimeSliceOver } from '../../runtime/time-slices.ts';
import { attachmentStubsOnly, type DocumentResponseOptions, streamDocument } from '../documents/document-response.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readMultiQueryParameters, readQueryParameters } from '../exchange/read-query-parameters.ts';
import { type StreamedResponse, startStreamedResponse } from '../exchange/streamed-response.ts';
import { type AllDocsQuery, parseAllDocsQuery } from '../input/all-docs-query.ts';
import { clampIdRange, type DocumentIdRange } from '../input/id-range.ts';
import type { QueryParameters } from '../input/query-parameters.ts';
import { renderLocalDocument } from './local-documents.ts';

const designIds = { startKey: '_design/', endKey: '_design0' } as const;

export type AllDocsScope = 'all' | 'design' | 'local';

interface ListOutput {
  readonly exchange: HttpExchange;
  readonly database: Database;
  readonly stream: StreamedResponse;
}

type WriteList = (list: ListOutput) => Promise<void>;

export async function handleAllDocs(exchange: HttpExchange, database: Database, scope: AllDocsScope): Promise<void> {
  const write = prepareList(database, await readQueryParameters(exchange, 'list'), scope);
  const stream = startStreamedResponse(exchange);
  if (stream === undefined) return;
  await write({ exchange, database, stream });
  stream.text('\n');
  stream.end();
}

/** `…/queries`: several lists in one answer. */
export async function handleAllDocsQueries(
  exchange: HttpExchange,
  database: Database,
  scope: AllDocsScope,
): Promise<void> {
  const lists = (await readMultiQueryParameters(exchange)).map((query) => prepareList(database, query, scope));
  const stream = startStreamedResponse(exchange);
  if (stream === undefined) return;
  stream.text('{"results":[\n');
  let separator = '';
  for (const write of lists) {
    stream.text(separator);
    await write({ exchange, database, stream });
    separator = ',\n';
  }
  stream.text('\n]}\n');
  stream.end();
}

/** Checks a list's parameters and returns a function that writes it, so that no byte is sent before all lists are checked. */
function prepareList(database: Database, query: QueryParameters, scope: AllDocsScope): WriteList {
  const wanted = parseAllDocsQuery(query);
  if (scope === 'local') return (list) => writeLocalList(list, wanted);
  const isDesign = scope === 'design';
  const { keys, range: requestedRange, skip } = wanted;
  const head = async (offsetWithin: (total: number) => number | null): Promise<string> => {
    const total = isDesign ? await designCount(database) : database.documentCount();
    const sequence = wanted.showsSequence ? `"update_seq":"${database.currentSequence()}",` : '';
    return `{"total_rows":${total},${sequence}"offset":${offsetWithin(total)},"rows":[\n`;
  };
  if (keys !== undefined) {
    const named = isDesign ? keys.filter((key) => hasPrefix(key, '_design/')) : keys;
    return async (list) => {
      list.stream.text(await head(() => null));
      await writeByKeys(list, named, wanted);
    };
  }
  const range = isDesign ? clampIdRange(requestedRange, designIds) : requestedRange;
  // The number of documents before an id is not stored, and counting them would read them all.
  const isFromTheFirst = requestedRange.kind === 'range' && requestedRange.startKey === undefined;
  return async (list) => {
    list.stream.text(await head((total) => (isFromTheFirst ? Math.min(skip, total) : null)));
    await writeRange(list, range, wanted);
  };
}

function hasPrefix(key: unknown, prefix: string): key is string {
  return typeof key === 'string' && key.startsWith(prefix);
}

async function designCount(database: Database): Promise<number> {
  let total = 0;
  for await (const rows of database.allDocuments({ ...designIds, inclusiveEnd: false })) total += rows.length;
  return total;
}

async function writeRange(list: ListOutput, range: DocumentIdRange, wanted: AllDocsQuery): Promise<void> {
  const { stream } = list;
  let separator = '';
  if (range.kind === 'range') {
    for await (const rows of list.database.allDocuments(toAllDocumentsQuery(range, wanted))) {
      for (const row of rows) {
        stream.text(separator);
        separator = ',\n';
        const pending = writeRow(list, row, wanted);
        if (pending !== undefined) await pending;
        if (stream.isFull) await stream.flush();
      }
    }
  }
  stream.text('\n]}');
}

function toAllDocumentsQuery(
  range: Extract<DocumentIdRange, { kind: 'range' }>,
  wanted: AllDocsQuery,
): AllDocumentsQuery {
  const { kind: _kind, ...bounds } = range;
  const { conflicts, includeDocuments, limit, skip } = wanted;
  return { ...bounds, conflicts, includeDocuments, limit, skip, showsLost: true };
}

async function writeByKeys(list: ListOutput, keys: readonly unknown[], wanted: AllDocsQuery): Promise<void> {
  const { stream, database } = list;
  let separator = '';
  // Documents are read one at a time, so that many large ones are never in memory together.
  for (const key of keys) {
    const throttled = stream.throttle();
    if (throttled !== undefined) await throttled;
    const named = typeof key === 'string' ? key : '';
    const [row] = database.allDocumentsByIds([named], { ...wanted, showsLost: true });
    stream.text(separator);
    separator = ',\n';
    if (row === undefined) stream.text(missingRow(key));
    else {
      const pending = writeRow(list, row, wanted);
      if (pending !== undefined) await pending;
    }
    if (stream.isFull) await stream.flush();
    const pause = yieldIfTimeSliceOver(list.exchange.tenant);
    if (pause !== undefined) await pause;
  }
  stream.text('\n]}');
}

function missingRow(key: unknown): string {
  return JSON.stringify({ key, error: 'not_found' });
}

/** Synchronous unless attachments have to be read. */
function writeRow(
  { exchange, database, stream }: ListOutput,
  row: AllDocumentsRow,
  { attachments, includeDocuments }: AllDocsQuery,
): Promise<void> | undefined {
  const id = JSON.stringify(row.id);
  if (row.error !== undefined) {
    stream.text(`{"id":${id},"key":${id},"error":"${row.error.error}"}`);
    return undefined;
  }
  const deleted = row.deleted ? ',"deleted":true' : '';
  const head = `{"id":${id},"key":${id},"value":{"rev":"${row.revision}"${deleted}}`;
  if (!includeDocuments) {
    stream.text(`${head}}`);
    return undefined;
  }
  if (row.document === undefined) {
    stream.text(`${head},"doc":null}`);
    return undefined;
  }
  stream.text(`${head},"doc":`);
  const view: DocumentResponseOptions = { ...attachmentStubsOnly, content: attachments ? 'all' : 'stubs' };
  const pending = streamDocument(exchange, database, stream, row.document, view);
  if (pending !== undefined) return pending.then(() => stream.text('}'));
  stream.text('}');
  return undefined;
}

/** Local documents have no totals, as in CouchDB. */
async function writeLocalList({ stream, database }: ListOutput, wanted: AllDocsQuery): Promise<void> {
  stream.text('{"total_rows":null,"offset":null,"rows":[\n');
  let separator = '';
  for await (const rows of localRows(database, wanted)) {
    for (const row of rows) {
      stream.text(`${separator}${localRow(row, wanted.includeDocuments)}`);
      separator = ',\n';
      if (stream.isFull) await stream.flush();
    }
  }
  stream.text('\n]}');
}

type LocalRow =
  | { readonly id: string; readonly revision: string; readonly body: Uint8Array }
  | { readonly missing: string };

async function* localRows(
  database: Database,
  { keys, limit, range, skip }: AllDocsQuery,
): AsyncGenerator<readonly LocalRow[]> {
  if (keys === undefined) {
    if (range.kind === 'nothing') return;
    const { kind: _kind, ...bounds } = range;
    yield* database.localDocuments({ ...bounds, skip, limit });
    return;
  }
  for (const id of keys) {
    if (!hasPrefix(id, '_local/')) continue;
    const local = database.readLocal(id);
    yield [local === undefined ? { missing: id } : { id, revision: local.revision, body: local.body }];
  }
}

function localRow(row: LocalRow, withDocument: boolean): string {
  if ('missing' in row) return missingRow(row.missing);
  const id = JSON.stringify(row.id);
  const document = withDocument ? `,"doc":${Buffer.from(renderLocalDocument(row.id, row)).toString('utf8')}` : '';
  return `{"id":${id},"key":${id},"value":{"rev":"${row.revision}"}${document}}`;
}
