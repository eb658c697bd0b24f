/** The errors that the client library and the browser device throw, and the checks by which their retries decide. */

import type { ErrorSubcode, FailedWriteOutcome } from '../../core/errors/errors.ts';
import type { BulkOutcome, SchemaIssue, Stored } from './types/client-types.ts';

/** Any failure of a call, apart from an abort and from errors of the program's own functions. */
export abstract class TercetError extends Error {
  /**
   * For writes. After `did_not_happen`, a plain retry is safe. After `unknown`, read the document first, or repeat
   * the write with the same idempotency key.
   */
  abstract readonly writeOutcome: FailedWriteOutcome;

  /** A {@link NoAnswerError} counts too, although it has to extend TypeError. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: subclasses inherit this method, and `this` tells them apart.
    return super[Symbol.hasInstance](value) || (this === TercetError && value instanceof NoAnswerError);
  }
}

/** A refusal, with CouchDB's status, `error` and `reason`. */
export class RequestError extends TercetError {
  readonly status: number;
  readonly error: string;
  readonly reason: string;
  readonly writeOutcome: FailedWriteOutcome;
  /** Tells some refusals with the same `error` apart. Decide by it, because the words of `reason` may change. */
  readonly subcode: ErrorSubcode | undefined;

  constructor(status: number, error: string, reason: string, writeOutcome: FailedWriteOutcome, subcode?: ErrorSubcode) {
    // Readers take a conflict for a write that did not happen.
    const doubt =
      error === 'conflict' && writeOutcome === 'unknown' ? ' The write may have happened all the same.' : '';
    super(`${status} ${error}: ${reason}${doubt}`);
    this.name = 'RequestError';
    this.status = status;
    this.error = error;
    this.reason = reason;
    this.subcode = subcode;
    this.writeOutcome = writeOutcome;
  }
}

/** Another write came first, and this one did not happen. Its `name` is `RequestError`, as for every refusal. */
export class ConflictError extends RequestError {
  declare readonly status: 409;
}

/** The schema of the database refuses a document, or JSON cannot hold one of its values. The document was not sent. */
export class SchemaError extends RequestError {
  readonly issues: readonly SchemaIssue[];

  constructor(issues: readonly SchemaIssue[]) {
    const sentences = Array.from(issues, ({ message, path = [] }) => {
      const field = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step)).join('.');
      return field ? `${field}: ${message}` : message;
    });
    super(400, 'invalid_document', sentences.join('; '), 'did_not_happen');
    this.issues = issues;
  }
}

/** The deadline passed, or no address answered. It is a TypeError with the last failure as `cause`, as a failed `fetch` is. */
export class NoAnswerError extends TypeError implements TercetError {
  /** `unknown` once a write may have reached a node. */
  readonly writeOutcome: FailedWriteOutcome;

  constructor(failure: unknown, writeOutcome: FailedWriteOutcome) {
    const cause = (failure as Error | undefined)?.cause ?? failure;
    super(`fetch failed: no node answered (${cause ?? 'the deadline passed'})`, { cause });
    this.name = 'NoAnswerError';
    this.writeOutcome = writeOutcome;
  }
}

/** The client's own refusal of a call that it does not send. */
export function invalidCallError(reason: string, error = 'bad_request'): RequestError {
  return new RequestError(400, error, reason, 'did_not_happen');
}

/** The outcome of a document that cannot be written, in the form that a node gives it. */
export function toFailedBulkWriteOutcome(document: unknown, failure: unknown): BulkOutcome {
  const { error = 'bad_request', message, reason = message } = failure as RequestError;
  return { id: (document as Stored | undefined)?._id ?? '', error, reason };
}

export function hasHttpStatus(error: unknown, ...statuses: number[]): error is RequestError {
  return error instanceof RequestError && statuses.includes(error.status);
}

/** Whether the same request may succeed later, or at another node. */
export function isTransientError(error: unknown): boolean {
  return error instanceof NoAnswerError || hasHttpStatus(error, 408, 429, 502, 503, 504);
}

/** Whether a node has refused the request, and would refuse it again. */
export function isPermanentRequestError(error: unknown): boolean {
  return error instanceof RequestError && !isTransientError(error);
}

/** Whether the fault lies with a node or the network, and not with the request. */
export function isNodeFailure(error: unknown): boolean {
  return isTransientError(error) || (error instanceof RequestError && error.status >= 500);
}

/** Whether a 404 comes from a proxy or another program at the address. Such an answer says nothing about documents. */
export function isNotFoundFromProxy(error: unknown): boolean {
  return hasHttpStatus(error, 404) && !error.error.endsWith('not_found');
}

/**
 * Whether a failed write is certainly stored nowhere. Node reports why a connection failed; browsers do not. The reports of Bun and Deno
 * prove nothing: when a connection breaks after the request, they send it again, and report only that the new one was refused.
 */
export function isDefinitelyNotWritten(error: unknown): boolean {
  if (error instanceof RequestError) return error.writeOutcome === 'did_not_happen';
  const code = (error as { cause?: { code?: unknown } } | undefined)?.cause?.code;
  return code === 'ECONNREFUSED' || code === 'ENOTFOUND';
}

/** Throws the failure of a step that follows a write of the same call. By itself, such a step would say `did_not_happen`. */
export function rethrowAfterWrite(error: unknown): never {
  throw error instanceof TercetError ? Object.assign(error, { writeOutcome: 'unknown' }) : error;
}

/** Undefined in place of a 404. With `needsDatabase`, a missing database stays an error. */
export function undefinedIfNotFound<Result>(
  reading: Promise<Result>,
  needsDatabase = false,
): Promise<Result | undefined> {
  return reading.catch((error) => {
    if (!hasHttpStatus(error, 404) || isNotFoundFromProxy(error)) throw error;
    if (needsDatabase && error.subcode === 'no_database') throw error;
    return undefined;
  });
}
