/** The indexes of queries, and how far the index of a design document is. */

import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { documentPath, pathOf } from '../api/paths.ts';
import { ask, request } from '../api/requests.ts';
import { readObject } from '../json/reading.ts';

export interface Index {
  readonly ddoc: string;
  readonly name: string;
  readonly def: { readonly fields: readonly JsonObject[]; readonly partial_filter_selector?: JsonObject };
}

export interface IndexState {
  readonly updater_running: boolean;
  readonly updates_pending: { readonly total: number };
  readonly sizes: { readonly file: number };
  readonly failures?: readonly {
    readonly view: string;
    readonly count: number;
    readonly last: { readonly id: string; readonly reason: string };
  }[];
}

export function fieldsOfIndex({ def }: Index): readonly string[] {
  return def.fields.flatMap(Object.keys);
}

/** Without the index of ids, which every database has. */
export async function listIndexes(db: string, signal: AbortSignal): Promise<readonly Index[]> {
  const { indexes } = readObject(await (await request(pathOf(db, '_index'), { signal })).text());
  return (indexes as Index[]).filter(({ ddoc }) => ddoc !== null);
}

export async function readIndexState(db: string, design: string, signal: AbortSignal): Promise<IndexState> {
  return (await ask<{ view_index: IndexState }>(`${documentPath(db, design)}/_info`, { signal })).view_index;
}

interface CreateIndexOptions {
  readonly fields: readonly string[];
  /** Empty: the fields name it. */
  readonly name?: string;
  readonly filter?: JsonObject | undefined;
}

export async function createIndex(db: string, { fields, name, filter }: CreateIndexOptions): Promise<void> {
  const index = { fields, ...(filter && { partial_filter_selector: filter }) };
  const body = stringifyLosslessJson({ index, name: name || `by-${fields.join('-')}` });
  await ask(pathOf(db, '_index'), { method: 'POST', body });
}

export async function deleteIndex(db: string, { ddoc, name }: Index): Promise<void> {
  await ask(pathOf(db, '_index', ddoc, 'json', name), { method: 'DELETE' });
}
