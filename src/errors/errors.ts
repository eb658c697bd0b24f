/**
 * The table of all errors that a client can get, with `TercetError`, `failure` and `assert`. Every subsystem throws
 * these, and the HTTP server turns them into responses.
 *
 * Statuses, `error` words and default reasons are CouchDB's, because its clients act on them. A failed write also
 * says whether it definitely did not happen, so that a caller knows if a plain retry is safe.
 */

interface ErrorShape {
  readonly status: number;
  readonly error: string;
  readonly reason: string;
  /** The limit behind every such error. Other nodes and threads pass on only the code and the reason. */
  readonly limit?: string;
}

const table = {
  bad_request: { status: 400, error: 'bad_request', reason: 'The request could not be understood.' },
  illegal_docid: { status: 400, error: 'illegal_docid', reason: 'Illegal document id.' },
  illegal_database_name: { status: 400, error: 'illegal_database_name', reason: 'Illegal database name.' },
  invalid_design_doc: { status: 400, error: 'invalid_design_doc', reason: 'The design document is malformed.' },
  compilation_error: {
    status: 400,
    error: 'compilation_error',
    reason: 'A function of the design document does not compile.',
  },
  doc_validation: { status: 400, error: 'doc_validation', reason: 'Bad special document member.' },
  query_parse_error: { status: 400, error: 'query_parse_error', reason: 'Invalid query parameter.' },
  invalid_operator: { status: 400, error: 'invalid_operator', reason: 'Invalid operator.' },
  bad_arg: { status: 400, error: 'bad_arg', reason: 'Bad argument for a selector operator.' },
  invalid_selector: {
    status: 400,
    error: 'invalid_selector',
    reason: 'One or more conditions is missing a field name.',
  },
  invalid_selector_json: { status: 400, error: 'invalid_selector_json', reason: 'Selector must be a JSON object.' },
  missing_required_key: { status: 400, error: 'missing_required_key', reason: 'The request lacks a field.' },
  invalid_key: { status: 400, error: 'invalid_key', reason: 'The request has an unknown field.' },
  invalid_fields: { status: 400, error: 'invalid_fields', reason: 'Fields must be an array of strings.' },
  invalid_sort_json: { status: 400, error: 'invalid_sort_json', reason: 'Sort must be an array of sort specs.' },
  invalid_sort_field: { status: 400, error: 'invalid_sort_field', reason: 'Invalid sort field.' },
  unsupported_mixed_sort: {
    status: 400,
    error: 'unsupported_mixed_sort',
    reason: 'Sorts currently only support a single direction for all fields.',
  },
  no_usable_index: {
    status: 400,
    error: 'no_usable_index',
    reason: 'No index exists for this sort, try indexing by the sort fields.',
  },
  invalid_index: { status: 400, error: 'invalid_index', reason: 'There is no such index, or it does not fit.' },
  invalid_bookmark: { status: 400, error: 'invalid_bookmark', reason: 'Invalid bookmark value.' },
  invalid_ddoc_lang: {
    status: 400,
    error: 'invalid_ddoc_lang',
    reason: 'Existing design doc has an invalid language.',
  },
  unauthorized: { status: 401, error: 'unauthorized', reason: 'You are not authorized to access this db.' },
  forbidden: { status: 403, error: 'forbidden', reason: 'You are not allowed to do this.' },
  not_found: { status: 404, error: 'not_found', reason: 'missing' },
  db_not_found: { status: 404, error: 'db_not_found', reason: 'The database could not be opened.' },
  method_not_allowed: { status: 405, error: 'method_not_allowed', reason: 'Method not allowed.' },
  request_timeout: { status: 408, error: 'request_timeout', reason: 'The request took too long to arrive.' },
  conflict: { status: 409, error: 'conflict', reason: 'Document update conflict.' },
  file_exists: {
    status: 412,
    error: 'file_exists',
    reason: 'The database could not be created, the file already exists.',
  },
  missing_stub: { status: 412, error: 'missing_stub', reason: 'Invalid attachment stub.' },
  precondition_failed: { status: 412, error: 'precondition_failed', reason: 'A precondition was not met.' },
  too_large: { status: 413, error: 'too_large', reason: 'The request entity is too large.' },
  document_too_large: { status: 413, error: 'document_too_large', reason: 'The document is too large.' },
  temporary_view: { status: 410, error: 'gone', reason: 'Temporary views are not supported in CouchDB' },
  bad_content_type: { status: 415, error: 'bad_content_type', reason: 'Content-Type must be application/json.' },
  requested_range_not_satisfiable: {
    status: 416,
    error: 'requested_range_not_satisfiable',
    reason: 'Requested range not satisfiable.',
  },
  too_many_requests: {
    status: 429,
    error: 'too_many_requests',
    reason: 'Too many failed attempts; wait and try again.',
  },
  headers_too_large: { status: 431, error: 'headers_too_large', reason: 'The request headers are too large.' },
  internal_server_error: { status: 500, error: 'internal_server_error', reason: 'An internal error occurred.' },
  damaged_data: { status: 500, error: 'damaged_data', reason: 'The disk gives back other bytes than were written.' },
  function_failed: { status: 500, error: 'function_failed', reason: 'A function of a design document failed.' },
  unknown_error: { status: 500, error: 'unknown_error', reason: 'A function of a design document threw an error.' },
  invalid_value: {
    status: 500,
    error: 'invalid_value',
    reason: 'A reduce function got a value that it does not take.',
  },
  not_implemented: { status: 501, error: 'not_implemented', reason: 'This node does not offer that yet.' },
  replication_failed: { status: 502, error: 'replication_failed', reason: 'The other end of the replication failed.' },
  service_unavailable: { status: 503, error: 'service_unavailable', reason: 'The node cannot serve this right now.' },
  not_leader: { status: 503, error: 'not_leader', reason: 'This node does not lead; the write did not happen.' },
  no_leader: { status: 503, error: 'no_leader', reason: 'Nobody leads at the moment; the write did not happen.' },
  still_filling: {
    status: 503,
    error: 'still_filling',
    reason: 'Other nodes do not have everything yet; nothing was changed.',
  },
  removed_from_cluster: {
    status: 503,
    error: 'removed_from_cluster',
    reason: 'This node was removed from the cluster: ask another one.',
  },
  consistency_unavailable: {
    status: 503,
    error: 'consistency_unavailable',
    reason: 'This node cannot read that consistently right now.',
  },
  disk_failure: { status: 503, error: 'disk_failure', reason: 'The disk refused the write; it did not happen.' },
  insufficient_storage: {
    status: 507,
    error: 'insufficient_storage',
    reason: 'The disk is full; the write did not happen.',
  },
  quota_exceeded: {
    status: 507,
    error: 'quota_exceeded',
    reason: 'The database is full; the write did not happen.',
    limit: 'bytes_max',
  },
  write_outcome_unknown: {
    status: 503,
    error: 'write_outcome_unknown',
    reason: 'The disk failed while the write was on its way; it may or may not have happened.',
  },
} as const satisfies Record<string, ErrorShape>;

export type ErrorCode = keyof typeof table;
export const errorCodes = /* @__PURE__ */ Object.keys(table) as readonly ErrorCode[];

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(table, text);
}

/** The effect of a failed request on the data: `did_not_happen` is a promise, `unknown` asks the caller to look. */
export type FailedWriteOutcome = 'did_not_happen' | 'unknown';

/**
 * Tells refusals with the same `error` apart, so that no caller has to read the sentence. Nodes send it as `Tercet-Subcode`.
 * CouchDB has `missing` and `deleted` as the whole `reason`, so these two need no header.
 */
export type ErrorSubcode =
  | 'missing'
  | 'deleted'
  | 'no_database'
  | 'no_access'
  | 'read_only'
  | 'not_admin'
  | 'wrong_password'
  | 'invalid_token'
  | 'session_unreadable'
  | 'session_not_reached'
  | 'learner_lags'
  | 'switched';

/** The fault of a node's disk, as `disk_code` in the node's status. */
export type DiskErrorCode = 'disk_full' | 'disk_failure' | 'disk_silent' | 'too_many_open_files' | 'lost_writes';

export interface TercetErrorDetails {
  readonly subcode?: ErrorSubcode | undefined;
  readonly retryAfterSeconds?: number;
  /** The name of the limit that refuses the request, as the table of limits has it. */
  readonly limit?: string;
}

/** An operating error on its way to a client: one row of the table, with a reason of its own if it has a better one. */
export class TercetError extends Error {
  readonly code: ErrorCode;
  readonly status: number;
  readonly error: string;
  readonly reason: string;
  readonly writeOutcome: FailedWriteOutcome;
  /** After this time another attempt may help. It becomes the response's `Retry-After`. */
  readonly retryAfterSeconds: number | undefined;
  /** The limit that refused the request. The metrics count refusals by it. */
  declare readonly limit: string | undefined;
  declare readonly subcode: ErrorSubcode | undefined;

  constructor(code: ErrorCode, row: ErrorShape, reason?: string, details: TercetErrorDetails = {}) {
    super(`${row.error}: ${reason ?? row.reason}`);
    this.name = 'TercetError';
    this.code = code;
    this.status = row.status;
    this.error = row.error;
    this.reason = reason ?? row.reason;
    this.retryAfterSeconds = details.retryAfterSeconds;
    this.limit = details.limit ?? row.limit;
    this.subcode = details.subcode;
    this.writeOutcome = code === 'write_outcome_unknown' ? 'unknown' : 'did_not_happen';
  }
}

/** `reason` replaces the default sentence of the table. */
export function failure(code: ErrorCode, reason?: string, details?: TercetErrorDetails): TercetError {
  return new TercetError(code, table[code], reason, details);
}

export function databaseNotFoundError(): TercetError {
  return failure('not_found', 'Database does not exist.', { subcode: 'no_database' });
}

/** The same as `failure(code, …)`, for code that pages load: their bundles then do without the table. */
export function badRequestError(
  reason: string,
  code: 'bad_request' | 'bad_arg' | 'invalid_operator' = 'bad_request',
): TercetError {
  return new TercetError(code, { status: 400, error: code, reason });
}

/**
 * Changes an error if something of its request is written already, or on its way. A caller that took the request for not begun
 * would send it a second time.
 */
export function toUnknownOutcomeError(cause: unknown): unknown {
  if (!(cause instanceof TercetError) || cause.writeOutcome === 'unknown') return cause;
  const why = `A part or all of the request was on its way when it failed (${cause.error})`;
  return failure('write_outcome_unknown', `${why}; it may or may not have happened.`);
}

/** Throws a programmer error: a broken invariant inside Tercet, never a client's mistake. */
export function assert(condition: unknown, invariant: string): asserts condition {
  if (!condition) throw new Error(`invariant broken: ${invariant}`);
}
