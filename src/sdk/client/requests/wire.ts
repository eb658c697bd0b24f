/** Base URLs, Basic authentication and the parsing of HTTP errors, for the client library and the browser device. */

import { errorSubcodeFromReason } from '../../../core/errors/error-messages.ts';
import type { ErrorSubcode } from '../../../core/errors/errors.ts';
import { parseRefusalBody } from '../../../core/errors/proxy-answers.ts';
import { ConflictError, RequestError } from '../client-errors.ts';

/** Whether a browser runs this code, in a page or in one of its workers. */
export const isInBrowser = 'isSecureContext' in globalThis;

/** `fetch` refuses a URL with a password, and repeats the password in its error. */
export function normalizeBaseUrl(url: string): string {
  if (/\/\/[^/]*@/.test(url)) throw new TypeError('Give name and password as `credentials`, not in the URL.');
  return url.replace(/\/+$/, '');
}

/** An answer whose body has arrived with its head, as over a WebSocket. */
interface WholeResponse extends Pick<Response, 'ok' | 'status'> {
  readonly headers: Pick<Headers, 'get'>;
  readonly wholeText: string;
}

export type NodeResponse = Response | WholeResponse;

export async function errorFromResponse(response: NodeResponse): Promise<RequestError> {
  const { headers, status } = response;
  const text = 'wholeText' in response ? response.wholeText : await response.text();
  const { error, isFromProxy, reason } = parseRefusalBody(response, text);
  // CouchDB does not send `tercet-write`. A 4xx status shows that nothing was done; after any other error the outcome
  // is unknown.
  const refused = status >= 400 && status < 500;
  const said = headers.get('tercet-write');
  const outcome = said === 'did_not_happen' || (said === null && refused) ? 'did_not_happen' : 'unknown';
  const Refusal = status === 409 && outcome === 'did_not_happen' ? ConflictError : RequestError;
  const subcode = isFromProxy ? 'proxy' : (headers.get('tercet-subcode') as ErrorSubcode | null);
  return new Refusal(status, error, reason, outcome, subcode ?? errorSubcodeFromReason(status, reason));
}

export function basicAuthorization(name: string, password: string): string {
  const bytes = new TextEncoder().encode(`${name}:${password}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}
