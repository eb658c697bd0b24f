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

/** The `error` that a client gets is the key of its row, unless the row names another one. */
const table = {
  bad_request: { status: 400, reason: 'The request could not be understood.' },
  illegal_docid: { status: 400, reason: 'Illegal document id.' },
  illegal_database_name: { status: 400, reason: 'Illegal database name.' },
  invalid_design_doc: { status: 400, reason: 'The design document is malformed.' },
  compilation_error: { status: 400, reason: 'A function of the design document does not compile.' },
  doc_validation: { status: 400, reason: 'Bad special document member.' },
  wrong_type: { status: 400, reason: 'A field of the document has another type than the patch needs.' },
  query_parse_error: { status: 400, reason: 'Invalid query parameter.' },
  invalid_operator: { status: 400, reason: 'Invalid operator.' },
  bad_arg: { status: 400, reason: 'Bad argument for a selector operator.' },
  invalid_selector: { status: 400, reason: 'One or more conditions is missing a field name.' },
  invalid_selector_json: { status: 400, reason: 'Selector must be a JSON object.' },
  missing_required_key: { status: 400, reason: 'The request lacks a field.' },
  invalid_key: { status: 400, reason: 'The request has an unknown field.' },
  invalid_fields: { status: 400, reason: 'Fields must be an array of strings.' },
  invalid_sort_json: { status: 400, reason: 'Sort must be an array of sort specs.' },
  invalid_sort_field: { status: 400, reason: 'Invalid sort field.' },
  unsupported_mixed_sort: { status: 400, reason: 'Sorts currently only support a single direction for all fields.' },
  no_usable_index: { status: 400, reason: 'No index exists for this sort, try indexing by the sort fields.' },
  invalid_index: { status: 400, reason: 'There is no such index, or it does not fit.' },
  invalid_bookmark: { status: 400, reason: 'Invalid bookmark value.' },
  invalid_ddoc_lang: { status: 400, reason: 'Existing design doc has an invalid language.' },
  unauthorized: { status: 401, reason: 'You are not authorized to access this db.' },
  forbidden: { status: 403, reason: 'You are not allowed to do this.' },
  not_found: { status: 404, reason: 'missing' },
  db_not_found: { status: 404, reason: 'The database could not be opened.' },
  method_not_allowed: { status: 405, reason: 'Method not allowed.' },
  request_timeout: { status: 408, reason: 'The request took too long to arrive.' },
  conflict: { status: 409, reason: 'Document update conflict.' },
  file_exists: { status: 412, reason: 'The database could not be created, the file already exists.' },
  missing_base: {
    status: 412,
    reason: 'The node lacks the base of this delta, or the checksum does not match. Send the revision whole.',
  },
  missing_stub: { status: 412, reason: 'Invalid attachment stub.' },
  precondition_failed: { status: 412, reason: 'A precondition was not met.' },
  too_large: { status: 413, reason: 'The request entity is too large.' },
  document_too_large: { status: 413, reason: 'The document is too large.' },
  app_outdated: { status: 410, reason: 'This version of the app is retired.' },
  temporary_view: { status: 410, error: 'gone', reason: 'Temporary views are not supported in CouchDB' },
  bad_content_type: { status: 415, reason: 'Content-Type must be application/json.' },
  requested_range_not_satisfiable: { status: 416, reason: 'Requested range not satisfiable.' },
  upgrade_required: {
    status: 426,
    reason:
      'A proxy has dropped the Upgrade header of this WebSocket request. Let it pass Upgrade and Connection on, over HTTP/1.1.',
  },
  too_many_requests: { status: 429, reason: 'Too many failed attempts; wait and try again.' },
  headers_too_large: { status: 431, reason: 'The request headers are too large.' },
  internal_server_error: { status: 500, reason: 'An internal error occurred.' },
  damaged_data: { status: 500, reason: 'The disk gives back other bytes than were written.' },
  function_failed: { status: 500, reason: 'A function of a design document failed.' },
  unknown_error: { status: 500, reason: 'A function of a design document threw an error.' },
  invalid_value: { status: 500, reason: 'A reduce function got a value that it does not take.' },
  not_implemented: { status: 501, reason: 'This node does not offer that yet.' },
  replication_failed: { status: 502, reason: 'The other end of the replication failed.' },
  service_unavailable: { status: 503, reason: 'The node cannot serve this right now.' },
  not_leader: { status: 503, reason: 'This node does not lead; the write did not happen.' },
  no_leader: { status: 503, reason: 'Nobody leads at the moment; the write did not happen.' },
  still_filling: { status: 503, reason: 'Other nodes do not have everything yet; nothing was changed.' },
  removed_from_cluster: { status: 503, reason: 'This node was removed from the cluster: ask another one.' },
  consistency_unavailable: { status: 503, reason: 'This node cannot read that consistently right now.' },
  disk_failure: { status: 503, reason: 'The disk refused the write; it did not happen.' },
  insufficient_storage: { status: 507, reason: 'The disk is full; the write did not happen.' },
  quota_exceeded: { status: 507, reason: 'The database is full; the write did not happen.', limit: 'bytes_max' },
  write_outcome_unknown: {
    status: 503,
    reason: 'The disk failed while the write was on its way; it may or may not have happened.',
  },
} as const satisfies Record<string, Partial<ErrorShape>>;

export type ErrorCode = keyof typeof table;
export const errorCodes = Object.keys(table) as readonly ErrorCode[];

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(table, text);
}

/** The effect of a failed request on the data: `did_not_happen` is a promise, `unknown` asks the caller to look. */
export type FailedWriteOutcome = 'did_not_happen' | 'unknown';

/**
 * Tells refusals with the same `error` apart, so that no caller has to read the sentence. Nodes send it as `Tercet-Subcode`.
 * CouchDB has `missing` and `deleted` as the whole `reason`, so these two need no header. The client gives `proxy` to an
 * answer that is not a node's.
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
  | 'already_member'
  | 'history_too_short'
  | 'switched'
  | 'proxy';

/** The fault of a node's disk, as `disk_code` in the node's status. */
export type DiskErrorCode = 'disk_full' | 'disk_failure' | 'disk_silent' | 'too_many_open_files' | 'lost_writes';

export interface TercetErrorDetails {
  readonly subcode?: ErrorSubcode | undefined;
  readonly retryAfterSeconds?: number;
  /** The name of the limit that refuses the request, as the table of limits has it. */
  readonly limit?: string;
  /** The refusal also proves that no earlier attempt with the same idempotency key has made the write. */
  readonly coversEarlierAttempts?: boolean;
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
  readonly limit: string | undefined;
  readonly subcode: ErrorSubcode | undefined;
  readonly coversEarlierAttempts?: boolean | undefined;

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
    this.coversEarlierAttempts = details.coversEarlierAttempts;
    this.writeOutcome = code === 'write_outcome_unknown' ? 'unknown' : 'did_not_happen';
  }
}

/** `reason` replaces the default sentence of the table. */
export function failure(code: ErrorCode, reason?: string, details?: TercetErrorDetails): TercetError {
  return new TercetError(code, { error: code, ...table[code] }, reason, details);
}

export function databaseNotFoundError(): TercetError {
  return failure('not_found', 'Database does not exist.', { subcode: 'no_database' });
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
