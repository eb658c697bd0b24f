/** The client's requests over HTTP: URLs, credentials, JSON in and out, failures as errors. */

import { writeJsonText } from '../document/json/json-text.ts';
import { readStoredJson } from '../document/json/stored-json.ts';
import { subcodeInWords } from '../error-words.ts';
import type { Subcode } from '../errors.ts';
import { ConflictError, RequestError } from './client-errors.ts';

/** Whether a browser runs this code, in a page or in one of its workers. */
export const isInPage = 'isSecureContext' in globalThis;

export interface RequestOptions {
  /** Parameters without a value are left out. */
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>> | undefined;
  /** Sent as JSON. */
  readonly body?: object | undefined;
  /** Sent as it is. The `headers` must name its `content-type`. */
  readonly content?: string | Blob | ReadableStream<Uint8Array> | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal;
}

interface Settings {
  readonly exactNumbers?: boolean;
  readonly credentials?: { readonly name: string; readonly password: string };
  readonly headers?: Readonly<Record<string, string>>;
  readonly fetch?: typeof fetch;
}

export class HttpRequests {
  readonly #base: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #fetch: typeof fetch;
  readonly #exactNumbers: boolean;

  constructor(url: string, { credentials, exactNumbers = false, fetch: ownFetch, headers }: Settings) {
    this.#base = baseUrl(url);
    // Browsers refuse a `fetch` that is called as a method of another object.
    this.#fetch = (input, init) => (ownFetch ?? fetch)(input, init);
    this.#exactNumbers = exactNumbers;
    this.#headers = {
      accept: 'application/json',
      ...(credentials !== undefined && { authorization: basic(credentials.name, credentials.password) }),
      ...headers,
    };
  }

  /** The answer's JSON. @throws RequestError */
  async json<Answer>(method: string, path: string, options: RequestOptions = {}): Promise<Answer> {
    const response = await this.send(method, path, options);
    return this.parse(await response.text()) as Answer;
  }

  parse(text: string): unknown {
    return this.#exactNumbers ? readStoredJson(text) : JSON.parse(text);
  }

  stringify(body: object): string {
    return this.#exactNumbers ? writeJsonText(body) : JSON.stringify(body);
  }

  /** The answer with its body unread. @throws RequestError */
  async send(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
    const response = await this.respond(method, path, options);
    if (!response.ok) throw await errorOf(response);
    return response;
  }

  /** The answer, whatever its status. */
  respond(method: string, path: string, options: RequestOptions): Promise<Response> {
    const { body, content, headers: own, query, signal } = options;
    const url = `${this.#base}${path}${query === undefined ? '' : queryText(query)}`;
    const type = body === undefined ? undefined : { 'content-type': 'application/json' };
    return this.#fetch(url, {
      method,
      headers: { ...this.#headers, ...type, ...own },
      ...(body !== undefined && { body: this.stringify(body) }),
      // The answer may begin while a stream is still being sent. Browsers require `duplex` for that.
      ...(content !== undefined && { body: content, duplex: 'half' }),
      ...(signal !== undefined && { signal }),
      // A browser's cache makes equal requests wait for each other.
      ...(isInPage && { cache: 'no-store' }),
    });
  }
}

/** `fetch` refuses a URL with a password, and repeats the password in its error. */
export function baseUrl(url: string): string {
  if (/\/\/[^/]*@/.test(url)) throw new TypeError('Give name and password as `credentials`, not in the URL.');
  return url.replace(/\/+$/, '');
}

export async function errorOf(response: Response): Promise<RequestError> {
  const text = await response.text();
  const { error, reason } = shapeOf(text);
  // CouchDB does not send `tercet-write`. A 4xx status shows that nothing was done; after any other error the outcome
  // is unknown.
  const refused = response.status >= 400 && response.status < 500;
  const said = response.headers.get('tercet-write');
  const outcome = said === 'did_not_happen' || (said === null && refused) ? 'did_not_happen' : 'unknown';
  const Refusal = response.status === 409 && outcome === 'did_not_happen' ? ConflictError : RequestError;
  const subcode = response.headers.get('tercet-subcode') as Subcode | null;
  return new Refusal(
    response.status,
    error,
    reason,
    outcome,
    subcode ?? subcodeInWords(response.status, reason),
  );
}

/** A proxy in between may answer something other than CouchDB's JSON: a page, or nothing at all. */
function shapeOf(text: string): { readonly error: string; readonly reason: string } {
  try {
    const { error, reason } = JSON.parse(text) as { error?: unknown; reason?: unknown };
    return { error: String(error ?? 'unknown'), reason: String(reason ?? '') };
  } catch {
    return { error: 'unknown', reason: text.slice(0, 200) };
  }
}

function queryText(query: NonNullable<RequestOptions['query']>): string {
  const members = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return members.length === 0 ? '' : `?${members.join('&')}`;
}

export function basic(name: string, password: string): string {
  const bytes = new TextEncoder().encode(`${name}:${password}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}
