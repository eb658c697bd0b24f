/**
 * Builds CouchDB's `req` argument for the filter functions of a changes feed. The HTTP `_changes` endpoint and the
 * replicator's local endpoint call it.
 */

import { toCouchUserContext } from '../admission/write-validator.ts';
import type { Database } from '../database.ts';
import type { WriteUserContext } from '../model.ts';

export interface ChangesFilterRequest {
  readonly author: WriteUserContext;
  readonly method: string;
  readonly path: readonly string[];
  /** The path and the query as they are on the request line, still encoded. */
  readonly rawPath: string;
  readonly query: Iterable<readonly [name: string, value: string]>;
  readonly headers: Readonly<Record<string, string>>;
  /** Undefined when the request has no body. */
  readonly body: string | undefined;
  readonly peer: string;
}

/** Parameters whose JSON is parsed for the functions. The others stay text. */
const jsonParameters: ReadonlySet<string> = new Set(['key', 'startkey', 'endkey']);

export async function buildFilterFunctionRequest(database: Database, request: ChangesFilterRequest): Promise<object> {
  const { author, body = 'undefined', headers, method, path, peer, query, rawPath } = request;
  const info = await database.info();
  return {
    info: {
      db_name: info.name,
      doc_count: info.documentCount,
      doc_del_count: info.deletedDocumentCount,
      update_seq: info.updateSequence,
      purge_seq: info.purgeSequence,
      compact_running: info.compactRunning,
      sizes: { active: info.activeBytes, external: info.externalBytes, file: info.fileBytes },
    },
    id: null,
    method,
    requested_path: path,
    path,
    raw_path: rawPath,
    query: Object.fromEntries(
      [...query].map(([name, value]) => [name, jsonParameters.has(name) ? jsonOrText(value) : value]),
    ),
    headers,
    body,
    peer,
    form: {},
    cookie: {},
    userCtx: toCouchUserContext(database.name, author),
    secObj: database.security(),
  };
}

function jsonOrText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text; // This may be any text, because nothing has checked it before.
  }
}
