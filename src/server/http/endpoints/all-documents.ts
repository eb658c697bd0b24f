/** HTTP handler (routes.ts) of `_all_docs`, `_design_docs` and `_local_docs`: lists documents by id range or keys. */

import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AllDocumentsRow } from '../../../storage/database/model.ts';
import {
  type DocumentResponseContext,
  responseOptionsForIncludeDocs,
  streamDocumentToResponse,
} from '../documents/document-response.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readMultiQueryParameters, readQueryParameters } from '../exchange/read-query-parameters.ts';
import { startStreamedResponse } from '../exchange/streamed-response.ts';
import { type AllDocsQuery, parseAllDocsQuery } from '../input/all-docs-query.ts';
import { clampIdRange, type DocumentIdRange } from '../input/id-range.ts';
import type { QueryParameters } from '../input/query-parameters.ts';
import { renderLocalDocument } from './local-documents.ts';

const designIds = { startKey: '_design/', endKey: '_design0' } as const;

export type AllDocsScope = 'all' | 'design' | 'local';

type WriteList = (list: DocumentResponseContext) => Promise<void>;

/** One list, or several below `…/queries`. */
export async function handleAllDocs(exchange: HttpExchange, database: Database, scope: AllDocsScope): Promise<void> {
  const below = exchange.segments.slice(2).join('/');
  const isOne = below === '';
  if (!isOne && below !== 'queries') throw failure('not_found', 'missing');
  if (!isOne && exchange.method !== 'POST') throw failure('method_not_allowed', 'Only POST allowed');
  const queries = isOne ? [await readQueryParameters(exchange, 'list')] : await readMultiQueryParameters(exchange);
  const lists = queries.map((query) => prepareList(database, query, scope));
  const stream = startStreamedResponse(exchange);
  if (stream === undefined) return;
  if (!isOne) stream.text('{"results":[\n');
  for (const [at, write] of lists.entries()) {
    if (at > 0) stream.text(',\n');
    await write({ exchange, database, stream });
  }
  stream.text(isOne ? '\n' : '\n]}\n');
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

async function writeRange(list: DocumentResponseContext, range: DocumentIdRange, wanted: AllDocsQuery): Promise<void> {
  const { stream } = list;
  let separator = '';
  if (range.kind === 'range') {
    const { kind: _kind, ...bounds } = range;
    const { conflicts, includeDocuments, limit, skip } = wanted;
    const query = { ...bounds, conflicts, includeDocuments, limit, skip, showsLost: true };
    for await (const rows of list.database.allDocuments(query)) {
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

async function writeByKeys(
  list: DocumentResponseContext,
  keys: readonly unknown[],
  wanted: AllDocsQuery,
): Promise<void> {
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
    const pause = list.exchange.yieldWhileConnected();
    if (pause !== undefined) await pause;
  }
  stream.text('\n]}');
}

function missingRow(key: unknown): string {
  return JSON.stringify({ key, error: 'not_found' });
}

/** Synchronous unless attachments have to be read. */
function writeRow(
  { exchange, database, stream }: DocumentResponseContext,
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
  const pending = streamDocumentToResponse(
    exchange,
    database,
    stream,
    row.document,
    responseOptionsForIncludeDocs(attachments),
  );
  if (pending !== undefined) return pending.then(() => stream.text('}'));
  stream.text('}');
  return undefined;
}

/** Local documents have no totals, as in CouchDB. */
async function writeLocalList({ stream, database }: DocumentResponseContext, wanted: AllDocsQuery): Promise<void> {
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
  { readonly id: string; readonly revision: string; readonly body: Uint8Array } | { readonly missing: string };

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
