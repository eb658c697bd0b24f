/** `_all_docs`, `_design_docs` and `_local_docs`: documents in the order of their ids, by range or by name. */

import type { Database } from '../../database/database.ts';
import type { AllDocumentsQuery, AllDocumentsRow } from '../../database/model.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { type DocumentView, stubsOnly, writeDocument } from '../documents/document-answer.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { requestedQueries, requestedQuery } from '../exchange/requested-queries.ts';
import { type StreamedAnswer, startStream } from '../exchange/streamed-answer.ts';
import { type IdRange, narrowed } from '../input/id-range.ts';
import { type ListQuery, listQuery } from '../input/list-query.ts';
import type { Query } from '../input/query.ts';
import { renderLocal } from './local-documents.ts';

const designIds = { startKey: '_design/', endKey: '_design0' } as const;

/** The documents that a list covers. */
export type Listed = 'all' | 'design' | 'local';

interface List {
  readonly exchange: Exchange;
  readonly database: Database;
  readonly answer: StreamedAnswer;
}

type WriteList = (list: List) => Promise<void>;

export async function listDocuments(exchange: Exchange, database: Database, listed: Listed): Promise<void> {
  const write = prepareList(database, await requestedQuery(exchange, 'list'), listed);
  const answer = startStream(exchange);
  if (answer === undefined) return;
  await write({ exchange, database, answer });
  answer.text('\n');
  answer.end();
}

/** `…/queries`: several lists in one answer. */
export async function listByQueries(exchange: Exchange, database: Database, listed: Listed): Promise<void> {
  const lists = (await requestedQueries(exchange)).map((query) => prepareList(database, query, listed));
  const answer = startStream(exchange);
  if (answer === undefined) return;
  answer.text('{"results":[\n');
  let separator = '';
  for (const write of lists) {
    answer.text(separator);
    await write({ exchange, database, answer });
    separator = ',\n';
  }
  answer.text('\n]}\n');
  answer.end();
}

/** Checks a list's parameters and returns a function that writes it, so that no byte is sent before all lists are checked. */
function prepareList(database: Database, query: Query, listed: Listed): WriteList {
  const wanted = listQuery(query);
  if (listed === 'local') return (list) => writeLocalList(list, wanted);
  const isDesign = listed === 'design';
  const { keys, range: asked, skip } = wanted;
  const head = async (offsetWithin: (total: number) => number | null): Promise<string> => {
    const total = isDesign ? await designCount(database) : database.documentCount();
    const sequence = wanted.showsSequence ? `"update_seq":"${database.currentSequence()}",` : '';
    return `{"total_rows":${total},${sequence}"offset":${offsetWithin(total)},"rows":[\n`;
  };
  if (keys !== undefined) {
    const named = isDesign ? keys.filter((key) => isBelow(key, '_design/')) : keys;
    return async (list) => {
      list.answer.text(await head(() => null));
      await writeByKeys(list, named, wanted);
    };
  }
  const range = isDesign ? narrowed(asked, designIds) : asked;
  // The number of documents before an id is not stored, and counting them would read them all.
  const isFromTheFirst = asked.kind === 'range' && asked.startKey === undefined;
  return async (list) => {
    list.answer.text(await head((total) => (isFromTheFirst ? Math.min(skip, total) : null)));
    await writeRange(list, range, wanted);
  };
}

function isBelow(key: unknown, prefix: string): key is string {
  return typeof key === 'string' && key.startsWith(prefix);
}

async function designCount(database: Database): Promise<number> {
  let total = 0;
  for await (const rows of database.allDocuments({ ...designIds, inclusiveEnd: false })) total += rows.length;
  return total;
}

async function writeRange(list: List, range: IdRange, wanted: ListQuery): Promise<void> {
  const { answer } = list;
  let separator = '';
  if (range.kind === 'range') {
    for await (const rows of list.database.allDocuments(within(range, wanted))) {
      for (const row of rows) {
        answer.text(separator);
        separator = ',\n';
        const pending = writeRow(list, row, wanted);
        if (pending !== undefined) await pending;
        if (answer.isFull) await answer.flush();
      }
    }
  }
  answer.text('\n]}');
}

function within(range: Extract<IdRange, { kind: 'range' }>, wanted: ListQuery): AllDocumentsQuery {
  const { kind: _kind, ...bounds } = range;
  const { conflicts, includeDocuments, limit, skip } = wanted;
  return { ...bounds, conflicts, includeDocuments, limit, skip, showsLost: true };
}

async function writeByKeys(list: List, keys: readonly unknown[], wanted: ListQuery): Promise<void> {
  const { answer, database } = list;
  let separator = '';
  // Documents are read one at a time, so that many large ones are never in memory together.
  for (const key of keys) {
    const turn = answer.turn();
    if (turn !== undefined) await turn;
    const named = typeof key === 'string' ? key : '';
    const [row] = database.allDocumentsByIds([named], { ...wanted, showsLost: true });
    answer.text(separator);
    separator = ',\n';
    if (row === undefined) answer.text(missingRow(key));
    else {
      const pending = writeRow(list, row, wanted);
      if (pending !== undefined) await pending;
    }
    if (answer.isFull) await answer.flush();
    const pause = yieldIfDue(list.exchange.tenant);
    if (pause !== undefined) await pause;
  }
  answer.text('\n]}');
}

function missingRow(key: unknown): string {
  return JSON.stringify({ key, error: 'not_found' });
}

/** Synchronous unless attachments have to be read. */
function writeRow(
  { exchange, database, answer }: List,
  row: AllDocumentsRow,
  { attachments, includeDocuments }: ListQuery,
): Promise<void> | undefined {
  const id = JSON.stringify(row.id);
  if (row.error !== undefined) {
    answer.text(`{"id":${id},"key":${id},"error":"${row.error.error}"}`);
    return undefined;
  }
  const deleted = row.deleted ? ',"deleted":true' : '';
  const head = `{"id":${id},"key":${id},"value":{"rev":"${row.revision}"${deleted}}`;
  if (!includeDocuments) {
    answer.text(`${head}}`);
    return undefined;
  }
  if (row.document === undefined) {
    answer.text(`${head},"doc":null}`);
    return undefined;
  }
  answer.text(`${head},"doc":`);
  const view: DocumentView = { ...stubsOnly, content: attachments ? 'all' : 'stubs' };
  const pending = writeDocument(exchange, database, answer, row.document, view);
  if (pending !== undefined) return pending.then(() => answer.text('}'));
  answer.text('}');
  return undefined;
}

/** Local documents have no totals, as in CouchDB. */
async function writeLocalList({ answer, database }: List, wanted: ListQuery): Promise<void> {
  answer.text('{"total_rows":null,"offset":null,"rows":[\n');
  let separator = '';
  for await (const rows of localRows(database, wanted)) {
    for (const row of rows) {
      answer.text(`${separator}${localRow(row, wanted.includeDocuments)}`);
      separator = ',\n';
      if (answer.isFull) await answer.flush();
    }
  }
  answer.text('\n]}');
}

type LocalRow =
  | { readonly id: string; readonly revision: string; readonly body: Uint8Array }
  | { readonly missing: string };

async function* localRows(
  database: Database,
  { keys, limit, range, skip }: ListQuery,
): AsyncGenerator<readonly LocalRow[]> {
  if (keys === undefined) {
    if (range.kind === 'nothing') return;
    const { kind: _kind, ...bounds } = range;
    yield* database.localDocuments({ ...bounds, skip, limit });
    return;
  }
  for (const id of keys) {
    if (!isBelow(id, '_local/')) continue;
    const local = database.readLocal(id);
    yield [local === undefined ? { missing: id } : { id, revision: local.revision, body: local.body }];
  }
}

function localRow(row: LocalRow, withDocument: boolean): string {
  if ('missing' in row) return missingRow(row.missing);
  const id = JSON.stringify(row.id);
  const document = withDocument ? `,"doc":${Buffer.from(renderLocal(row.id, row)).toString('utf8')}` : '';
  return `{"id":${id},"key":${id},"value":{"rev":"${row.revision}"}${document}}`;
}
