/** Tells what a remote server means by an error status, and who sent it, for the replicator's HTTP client and its callers. */

import type { IncomingHttpHeaders } from 'node:http';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { isProxyErrorBody } from '../../core/errors/proxy-answers.ts';
import { parseRetryAfterMs } from '../../core/runtime/retry-after.ts';
import { PassingRequestError } from './request-retrier.ts';

export interface RemoteJsonResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: unknown;
}

export function isDatabaseErrorBody(body: unknown): body is JsonObject {
  return isJsonObject(body) && !isProxyErrorBody(body);
}

/** A firewall refuses a request for a word in it, such as a piece of SQL in one document. */
export function isFirewallRefusal({ status, body }: RemoteJsonResponse): boolean {
  return (status === 403 || status === 406) && !isDatabaseErrorBody(body);
}

/** A proxy has no route while its server restarts. Some never have one for an id with an encoded slash. */
export function isProxyWithoutRoute({ status, body }: RemoteJsonResponse): boolean {
  return status === 404 && !isDatabaseErrorBody(body);
}

export function describeErrorResponse({ status, headers, body }: RemoteJsonResponse, action: string): string {
  const wait = headers['retry-after'] === undefined ? '' : ` (Retry-After: ${headers['retry-after']})`;
  const answered = `${action} was answered ${status}${wait}`;
  if (isDatabaseErrorBody(body)) return `${answered}: ${String(body.error)}, ${String(body.reason)}`.slice(0, 500);
  const name = headers.server === undefined ? '' : ` (${headers.server})`;
  const advice = status === 413 ? "; raise the proxy's limit on the size of a request" : '';
  return `${answered} by a proxy${name}, not by the database${advice}`.slice(0, 500);
}

/** 501 says that the server lacks a feature. */
export function isPassingStatus(status: number): boolean {
  return status === 408 || status === 425 || status === 429 || (status >= 500 && status !== 501);
}

/** For a reply with a passing status, or with such an error in one of its rows as `body`. */
export function passingResponseError(response: RemoteJsonResponse, action: string, nowMs: number): PassingRequestError {
  const { status, headers, body } = response;
  const isLimited = status === 429 || (isJsonObject(body) && body.error === 'too_many_requests');
  const isUnavailable = status === 503 && !isDatabaseErrorBody(body);
  return new PassingRequestError({
    kind: isLimited ? 'rate_limited' : isUnavailable ? 'unavailable' : 'failed',
    error: 'failed',
    reason: describeErrorResponse(response, action),
    retryAfterMs: parseRetryAfterMs(headers, nowMs),
    response,
  });
}
