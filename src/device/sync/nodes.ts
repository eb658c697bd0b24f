/** The requests of a device. It stays with one node, and goes to the next one when that fails or falls silent. */

import { isPassing, NoAnswerError, RequestError } from '../../client/client-errors.ts';
import { baseUrl, basic, errorOf } from '../../client/http-requests.ts';
import { onAbort } from '../../client/waiting.ts';
import type { Addresses, DeviceOptions } from '../ports/shapes.ts';

export interface Asking {
  readonly method?: string;
  /** JSON, or a value that is sent as JSON. */
  readonly body?: Blob | object;
  readonly signal?: AbortSignal | undefined;
  /** The longest wait for a sign of life. */
  readonly silenceMs?: number | undefined;
  /** Asks this node and no other. */
  readonly url?: string;
}

type Read<Result> = (chunks: AsyncIterable<Uint8Array>, response: Response) => Promise<Result>;

const silenceMsDefault = 15_000;
/** A page sees no progress of an upload, so it waits as long as a slow line would need. */
const slowBytesPerMs = 16;

export class Nodes {
  /** The node that answered last. */
  url: string | undefined;
  user: string | undefined;
  readonly #addresses: Addresses;
  readonly #options: DeviceOptions;
  #urls: readonly string[] | undefined;
  /** Only outside a browser, which keeps cookies to itself. */
  #cookie: string | undefined;

  constructor(addresses: Addresses, options: DeviceOptions) {
    this.#addresses = addresses;
    this.#options = options;
  }

  /** The present node first. */
  async urls(): Promise<readonly string[]> {
    const given = this.#addresses;
    this.#urls ??= [typeof given === 'function' ? await given() : given].flat().map(baseUrl);
    return this.#urls;
  }

  async fetch(url: string, init: RequestInit = {}): Promise<Response> {
    const { credentials, fetch: send = fetch } = this.#options;
    const headers = new Headers(this.#options.headers);
    if (credentials && credentials.name === this.user)
      headers.set('authorization', basic(credentials.name, credentials.password));
    // A replica without an owner must not fill with the data of a session that is still open.
    const hasSession = this.user !== undefined || url.endsWith('/_session');
    if (hasSession && this.#cookie) headers.set('cookie', this.#cookie);
    new Headers(init.headers).forEach((value, name) => void headers.set(name, value));
    const response = await send(url, { credentials: hasSession ? 'include' : 'omit', ...init, headers });
    this.#cookie = response.headers.get('set-cookie')?.split(';')[0] ?? this.#cookie;
    return response;
  }

  json<Answer>(path: string, asking: Asking): Promise<Answer> {
    return this.ask(path, asking, (_, response) => response.json().catch(noAnswer) as Promise<Answer>);
  }

  /** Tries each node once, until an answer begins. @throws RequestError, NoAnswerError, the errors of `read` */
  async ask<Result>(path: string, asking: Asking, read: Read<Result>): Promise<Result> {
    let failure: unknown = new NoAnswerError('there is no address', 'did_not_happen');
    for (const url of asking.url ? [asking.url] : await this.urls().catch(noAnswer)) {
      let hasBegun = false;
      try {
        return await this.#askOne(url + path, asking, (chunks, response) => {
          hasBegun = true;
          if (!asking.url) this.url = url;
          return read(chunks, response);
        });
      } catch (error) {
        asking.signal?.throwIfAborted();
        if (!isOfNode(error, path)) throw error;
        if (this.#urls?.[0] === url) this.#urls = [...this.#urls.slice(1), url];
        if (hasBegun || asking.url) throw error;
        failure = error;
      }
    }
    this.#urls = undefined;
    throw failure;
  }

  async #askOne<Result>(url: string, asking: Asking, read: Read<Result>): Promise<Result> {
    const { body: given, method = given ? 'POST' : 'GET', signal, silenceMs = silenceMsDefault } = asking;
    signal?.throwIfAborted();
    const line = new AbortController();
    const release = onAbort(signal, () => line.abort());
    let timer: ReturnType<typeof setTimeout> | undefined;
    const expectLife = (laterMs = 0) => {
      clearTimeout(timer);
      timer = setTimeout(() => line.abort('the node is silent'), silenceMs + laterMs);
    };
    async function* chunksOf({ body }: Response): AsyncIterable<Uint8Array> {
      for (const reader = body!.getReader(); ; expectLife()) {
        const { done, value } = await reader.read().catch(noAnswer);
        if (done) return;
        yield value;
      }
    }
    try {
      const body = given instanceof Blob ? given : JSON.stringify(given);
      expectLife(body instanceof Blob ? body.size / slowBytesPerMs : 0);
      const init = {
        method,
        body,
        headers: { 'content-type': 'application/json' },
        signal: line.signal,
        cache: 'no-store' as const,
      };
      const response = await this.fetch(url, init).catch(noAnswer);
      if (!response.ok) throw await errorOf(response).catch(noAnswer);
      return await read(chunksOf(response), response);
    } finally {
      line.abort();
      clearTimeout(timer);
      release();
    }
  }
}

export function noAnswer(cause: unknown): never {
  throw new NoAnswerError(cause, 'unknown');
}

/** Whether another node may do better. A node of an earlier release takes `_sync` for the id of a document. */
function isOfNode(error: unknown, path: string): boolean {
  if (isPassing(error)) return true;
  return (
    error instanceof RequestError &&
    (error.status >= 500 ||
      (path.endsWith('/_sync') && /illegal_docid|method|content_type/.test(error.error)))
  );
}
