/**
 * Base URLs, Basic authentication and the parsing of HTTP errors, for the client library and the browser device. They
 * stand apart from json-http-client.ts, because esbuild would put all imports of that file into the first chunk of a
 * device.
 */

import { errorSubcodeFromReason } from '../errors/error-messages.ts';
import type { ErrorSubcode } from '../errors/errors.ts';
import { ConflictError, RequestError } from './client-errors.ts';

/** Whether a browser runs this code, in a page or in one of its workers. */
export const isInBrowser = 'isSecureContext' in globalThis;

/** `fetch` refuses a URL with a password, and repeats the password in its error. */
export function normalizeBaseUrl(url: string): string {
  if (/\/\/[^/]*@/.test(url)) throw new TypeError('Give name and password as `credentials`, not in the URL.');
  return url.replace(/\/+$/, '');
}

export async function errorFromResponse(response: Response): Promise<RequestError> {
  const { headers, status } = response;
  const text = await response.text();
  // This throws for a node's 404 that was cut short, which must not pass for a proxy's.
  if (status === 404 && text[0] === '{') JSON.parse(text);
  const { error, reason } = parseErrorBody(text);
  // CouchDB does not send `tercet-write`. A 4xx status shows that nothing was done; after any other error the outcome
  // is unknown.
  const refused = status >= 400 && status < 500;
  const said = headers.get('tercet-write');
  const outcome = said === 'did_not_happen' || (said === null && refused) ? 'did_not_happen' : 'unknown';
  const Refusal = status === 409 && outcome === 'did_not_happen' ? ConflictError : RequestError;
  const subcode = headers.get('tercet-subcode') as ErrorSubcode | null;
  return new Refusal(status, error, reason, outcome, subcode ?? errorSubcodeFromReason(status, reason));
}

/** A proxy in between may answer something other than CouchDB's JSON: a page, or nothing at all. */
function parseErrorBody(text: string): { readonly error: string; readonly reason: string } {
  try {
    const { error, reason } = JSON.parse(text) as { error?: unknown; reason?: unknown };
    return { error: String(error ?? 'unknown'), reason: String(reason ?? '') };
  } catch {
    return { error: 'unknown', reason: text.slice(0, 200) };
  }
}

export function basicAuthorization(name: string, password: string): string {
  const bytes = new TextEncoder().encode(`${name}:${password}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}
