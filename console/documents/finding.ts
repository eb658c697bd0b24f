/** One page of documents. It has ids, revisions and the fields that the person named, and never whole bodies. */

import { parseFieldPath, valueAt } from '../../src/document/json/field-paths.ts';
import { writeJsonText } from '../../src/document/json/json-text.ts';
import { isJsonObject, type JsonObject } from '../../src/document/json/json-values.ts';
import { endOfPrefix, pathOf, rangeOf } from '../api/paths.ts';
import { ask, request } from '../api/requests.ts';
import { readObject } from '../json/reading.ts';
import { pageOf, type Rows, rowsPerPage } from '../parts/listing.tsx';

export interface Search {
  readonly db: string;
  readonly prefix: string;
  /** A Mango selector, or a whole query. */
  readonly selector: string;
  readonly fields: readonly string[];
  readonly from: string | undefined;
}

export interface DocumentRow {
  readonly id: string;
  readonly rev: string;
  /** In the order of the fields. */
  readonly values: readonly unknown[];
}

type Found = Rows<DocumentRow> & {
  readonly fields: readonly string[];
  readonly warning?: string | undefined;
};

export function isQuery({ selector, fields }: Search): boolean {
  return selector !== '' || fields.length > 0;
}

export function findDocuments(search: Search, signal: AbortSignal): Promise<Found> {
  return isQuery(search) ? byQuery(search, signal) : byId(search, signal);
}

async function byId({ db, prefix, from }: Search, signal: AbortSignal): Promise<Found> {
  const query = { ...rangeOf(prefix, from), limit: rowsPerPage + 1 };
  const { rows } = await ask<Rows<{ id: string; value: { rev: string } }>>(pathOf(db, '_all_docs'), {
    query,
    signal,
  });
  const found = rows.map(({ id, value }) => ({ id, rev: value.rev, values: [] }));
  return { ...pageOf(found, ({ id }) => id), fields: [] };
}

async function byQuery(search: Search, signal: AbortSignal): Promise<Found> {
  const { db, prefix, selector, from } = search;
  const typed = readObject(selector || '{}');
  const query: JsonObject = isJsonObject(typed.selector) ? typed : { selector: typed };
  const fields = [...new Set([...search.fields, ...(Array.isArray(query.fields) ? query.fields : [])])];
  const body = writeJsonText({
    ...query,
    ...(prefix !== '' && {
      selector: { $and: [query.selector, { _id: { $gte: prefix, $lt: endOfPrefix(prefix) } }] },
    }),
    ...(from !== undefined && { bookmark: from, skip: 0 }),
    fields: ['_id', '_rev', ...fields],
    limit: rowsPerPage,
  });
  const answer = await request(pathOf(db, '_find'), { method: 'POST', isRead: true, body, signal });
  const { docs, bookmark, warning } = readObject(await answer.text()) as {
    docs: JsonObject[];
    bookmark: string;
    warning?: string;
  };
  const rows = docs.map((found) => ({
    id: String(found._id),
    rev: String(found._rev),
    values: fields.map((field) => valueAt(found, parseFieldPath(field))),
  }));
  return {
    rows,
    fields,
    next: rows.length === rowsPerPage ? bookmark : undefined,
    warning: selector && warning,
  };
}
