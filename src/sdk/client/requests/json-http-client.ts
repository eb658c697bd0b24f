/** Sends JSON requests with credentials to one node, without retries, for the client library and the admin commands. */

import { stringifyLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { parseStoredJson } from '../../../core/document/json/stored-json.ts';
import type { AppVersion } from '../types/client-types.ts';
import { type AuthHeaderAcrossRetries, sendWithBearerToken, type TokenSource } from './tokens.ts';
import { queryText, withAppParameter } from './url-paths.ts';
import type { NodeResponse } from './wire.ts';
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
  readonly app?: AppVersion | undefined;
  readonly exactNumbers?: boolean;
  readonly credentials?: { readonly name: string; readonly password: string };
  readonly headers?: Readonly<Record<string, string>>;
  readonly token?: TokenSource;
  readonly fetch?: typeof fetch;
}

/** A request with its login, ready for a transport. */
export interface PreparedRequest {
  readonly method: string;
  /** Path and query. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: HttpRequestContent;
  readonly omitsCookies: boolean;
}

export class JsonHttpClient {
  readonly baseUrl: string;
  readonly #settings: HttpClientSettings;

  constructor(url: string, settings: HttpClientSettings) {
    this.baseUrl = normalizeBaseUrl(url);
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
    return this.respondBy((prepared) => this.fetch(prepared, options.signal), method, path, options);
  }

  /** As {@link respond}, over any transport. */
  respondBy<Answer extends NodeResponse>(
    send: (prepared: PreparedRequest) => Promise<Answer>,
    method: string,
    path: string,
    options: HttpRequestOptions,
  ): Promise<Answer> {
    const { token } = this.#settings;
    const sendWith = (bearer?: string) => send(this.#prepare(method, path, options, bearer));
    if (token === undefined || options.headers?.authorization !== undefined) return sendWith();
    return sendWithBearerToken(token, sendWith, options.login);
  }

  fetch(
    { body, headers, method, omitsCookies, url }: PreparedRequest,
    signal: AbortSignal | undefined,
  ): Promise<Response> {
    // Browsers refuse a `fetch` that is called as a method of another object.
    const { fetch: send = fetch } = this.#settings;
    return send(this.baseUrl + url, {
      method,
      headers,
      ...(omitsCookies && { credentials: 'omit' }),
      // The answer may begin while a stream is still being sent. Browsers require `duplex` for that.
      ...(body !== undefined && { body, duplex: 'half' }),
      ...(signal !== undefined && { signal }),
      // A browser's cache makes equal requests wait for each other.
      ...(isInBrowser && { cache: 'no-store' }),
    });
  }

  #prepare(
    method: string,
    path: string,
    { body, content, headers: own, query }: HttpRequestOptions,
    bearer: string | undefined,
  ): PreparedRequest {
    const { app, credentials, headers: common, token } = this.#settings;
    const headers: Record<string, string> = { accept: 'application/json' };
    if (credentials) headers.authorization = basicAuthorization(credentials.name, credentials.password);
    Object.assign(headers, common, body && { 'content-type': 'application/json' }, own);
    if (bearer) headers.authorization = bearer;
    return {
      method,
      url: withAppParameter(query === undefined ? path : path + queryText(query), app),
      headers,
      body: (typeof content === 'function' ? content() : content) ?? (body === undefined ? body : this.stringify(body)),
      // A node would let a cookie go before the request's own name and password, and take it in place of a missing token.
      omitsCookies: token !== undefined || own?.authorization !== undefined,
    };
  }
}
