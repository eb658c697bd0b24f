/** One page of documents. It has ids, revisions and some fields, and never long bodies. */

import { parseFieldPath, valueAtFieldPath } from '../../src/core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../src/core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { pathOf, rangeOf } from '../api/paths.ts';
import { ask, request } from '../api/requests.ts';
import { readObject } from '../json/reading.ts';
import { pageOf, type Rows, rowsPerPage } from '../parts/listing.tsx';
import { readBeginnings } from './beginnings.ts';
import { columnsOf, fieldsAskedBy, fieldsOf } from './columns.ts';

export interface Search {
  readonly db: string;
  readonly prefix: string;
  /** A Mango selector, or a whole query. */
  readonly selector: string;
  /** Empty: the documents decide. */
  readonly fields: readonly string[];
  /** All fields of the documents have a column, not only the first ones. */
  readonly showsAll?: boolean;
  readonly sort?: { readonly field: string; readonly direction: 'asc' | 'desc' } | undefined;
  readonly from: string | undefined;
}

export interface DocumentRow {
  readonly id: string;
  readonly rev: string;
  /** In the order of the fields. */
  readonly values: readonly unknown[];
}

export interface Effort {
  readonly total_docs_examined: number;
  readonly total_quorum_docs_examined: number;
  readonly results_returned: number;
  readonly execution_time_ms: number;
}

export type Found = Rows<DocumentRow> & {
  readonly fields: readonly string[];
  /** How many further fields the documents have. */
  readonly hidden?: number;
  readonly effort?: Effort;
  readonly warning?: string | undefined;
};

export function isQuery({ selector, fields, sort }: Search): boolean {
  return selector !== '' || fields.length > 0 || sort !== undefined;
}

/** The query for all pages. Throws when the typed text is no JSON object. */
export function queryOf({ prefix, selector, sort }: Search): JsonObject {
  const typed = readObject(selector || '{}');
  const query: JsonObject = isJsonObject(typed.selector) ? typed : { selector: typed };
  return {
    ...query,
    ...(prefix !== '' && {
      selector: { $and: [query.selector, { _id: { $beginsWith: prefix } }] },
    }),
    ...(sort && { sort: [{ [sort.field]: sort.direction }] }),
  };
}

export async function findDocuments(search: Search, signal: AbortSignal): Promise<Found> {
  const { db } = search;
  const found = await (isQuery(search) ? byQuery(search, signal) : byId(search, signal));
  // Passwords and their hashes do not belong in a list.
  if (found.fields.length > 0 || /(^|\/)_(users|replicator)$/.test(db)) return found;
  const documents = await readBeginnings(db, found.rows, signal).catch((error: Error) => error);
  // One damaged document must not hide the others.
  if (documents instanceof Error) return { ...found, warning: documents.message };
  const { selector, sort } = queryOf(search);
  const sorted = Array.isArray(sort) ? sort.flatMap((by) => (isJsonObject(by) ? Object.keys(by) : by)) : [];
  const present = fieldsOf(documents);
  const fields = search.showsAll ? present : columnsOf(present, [...sorted, ...fieldsAskedBy(selector)]);
  const rows = found.rows.map((row, at) => ({ ...row, values: valuesOf(documents[at], fields) }));
  return { ...found, rows, fields, hidden: present.length - fields.length };
}

/** The fields of the first documents of a database. */
export async function sampleFields(db: string, signal: AbortSignal): Promise<readonly string[]> {
  // Design documents stand before ids in small letters, and may fill the first page of all documents.
  const { rows } = await byQuery({ db, prefix: '', selector: '', fields: [], from: undefined }, signal);
  return fieldsOf(await readBeginnings(db, rows, signal));
}

function valuesOf(document: unknown, fields: readonly string[]): readonly unknown[] {
  return fields.map((field) => valueAtFieldPath(document, parseFieldPath(field)));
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
  const { db, from } = search;
  const query = queryOf(search);
  const fields = [...new Set([...search.fields, ...(Array.isArray(query.fields) ? query.fields : [])])];
  const body = stringifyLosslessJson({
    ...query,
    ...(from !== undefined && { bookmark: from, skip: 0 }),
    fields: ['_id', '_rev', ...fields],
    limit: rowsPerPage,
    execution_stats: true,
  });
  const answer = await request(pathOf(db, '_find'), { method: 'POST', isRead: true, body, signal });
  const {
    docs,
    bookmark,
    warning,
    execution_stats: effort,
  } = readObject(await answer.text()) as {
    docs: JsonObject[];
    bookmark: string;
    warning?: string;
    execution_stats: Effort;
  };
  const rows = docs.map((found) => ({
    id: String(found._id),
    rev: String(found._rev),
    values: valuesOf(found, fields),
  }));
  return {
    rows,
    fields,
    effort,
    next: rows.length === rowsPerPage ? bookmark : undefined,
    // The page has its own words for the other warnings.
    warning: query.use_index === undefined ? undefined : warning,
  };
}
