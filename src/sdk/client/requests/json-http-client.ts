/** Sends JSON requests with credentials to one node, without retries, for the client library and the admin commands. */

import { stringifyLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import { type AuthHeaderAcrossRetries, sendWithBearerToken, type TokenSource } from './tokens.ts';
import { basicAuthorization, errorFromResponse, isInBrowser, normalizeBaseUrl } from './wire.ts';

export type HttpRequestContent = string | Blob | ReadableStream<Uint8Array> | undefined;

export interface HttpRequestOptions {
  /** Parameters without a value are left out. */
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>> | undefined;
  /** Sent as JSON. */
  readonly body?: object | undefined;
  /** Sent as it is. The `headers` must name its `content-type`. A function gives a stream anew for each request. */
  readonly content?: HttpRequestContent | (() => HttpRequestContent);
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal;
  /** Counts only with the option `token`. */
  readonly login?: AuthHeaderAcrossRetries | undefined;
}

interface HttpClientSettings {
  readonly exactNumbers?: boolean;
  readonly credentials?: { readonly name: string; readonly password: string };
  readonly headers?: Readonly<Record<string, string>>;
  readonly token?: TokenSource;
  readonly fetch?: typeof fetch;
}

export class JsonHttpClient {
  readonly #base: string;
  readonly #settings: HttpClientSettings;

  constructor(url: string, settings: HttpClientSettings) {
    this.#base = normalizeBaseUrl(url);
    this.#settings = settings;
  }

  /** The answer's JSON. @throws RequestError */
  async json<Answer>(method: string, path: string, options: HttpRequestOptions = {}): Promise<Answer> {
    const response = await this.send(method, path, options);
    return this.parse(await response.text()) as Answer;
  }

  parse(text: string): unknown {
    return this.#settings.exactNumbers ? parseStoredJson(text) : JSON.parse(text);
  }

  stringify(body: object): string {
    return this.#settings.exactNumbers ? stringifyLosslessJson(body) : JSON.stringify(body);
  }

  /** The answer with its body unread. @throws RequestError */
  async send(method: string, path: string, options: HttpRequestOptions = {}): Promise<Response> {
    const response = await this.respond(method, path, options);
    if (!response.ok) throw await errorFromResponse(response);
    return response;
  }

  /** The answer, whatever its status. */
  respond(method: string, path: string, options: HttpRequestOptions): Promise<Response> {
    const { token } = this.#settings;
    if (token === undefined || options.headers?.authorization !== undefined)
      return this.#request(method, path, options);
    const sendWith = (authorization: string | undefined) =>
      this.#request(method, path, {
        ...options,
        headers: { ...options.headers, ...(authorization && { authorization }) },
      });
    return sendWithBearerToken(token, sendWith, options.login);
  }

  #request(method: string, path: string, options: HttpRequestOptions): Promise<Response> {
    const { body, headers: own, query, signal } = options;
    const content = typeof options.content === 'function' ? options.content() : options.content;
    const url = `${this.#base}${path}${query === undefined ? '' : queryText(query)}`;
    const type = body === undefined ? undefined : { 'content-type': 'application/json' };
    // Browsers refuse a `fetch` that is called as a method of another object.
    const { credentials, fetch: send = fetch, headers, token } = this.#settings;
    const signed = credentials && { authorization: basicAuthorization(credentials.name, credentials.password) };
    return send(url, {
      method,
      headers: { accept: 'application/json', ...signed, ...headers, ...type, ...own },
      // A node would let a cookie go before the request's own name and password, and take it in place of a missing token.
      ...((token !== undefined || own?.authorization !== undefined) && { credentials: 'omit' }),
      ...(body !== undefined && { body: this.stringify(body) }),
      // The answer may begin while a stream is still being sent. Browsers require `duplex` for that.
      ...(content !== undefined && { body: content, duplex: 'half' }),
      ...(signal !== undefined && { signal }),
      // A browser's cache makes equal requests wait for each other.
      ...(isInBrowser && { cache: 'no-store' }),
    });
  }
}

function queryText(query: NonNullable<HttpRequestOptions['query']>): string {
  const parameters = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return parameters.length === 0 ? '' : `?${parameters.join('&')}`;
}
