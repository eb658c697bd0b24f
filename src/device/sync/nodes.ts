/** The requests of a device. It stays with one node, and goes to the next one when that fails or falls silent. */

import { NoAnswerError } from '../../client/client-errors.ts';
import {
  failOver,
  leave,
  type Reader,
  type Route,
  textOf,
  type WholeReader,
  whole,
} from '../../client/failover.ts';
import { baseUrl, basic } from '../../client/http-requests.ts';
import { News } from '../../client/news.ts';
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
  /** A program's own request, which is sent as it is. An answer of any status ends it. */
  readonly init?: RequestInit;
}

const silenceMsDefault = 15_000;
/** A page sees no progress of an upload, so it waits as long as a slow line would need. */
const slowBytesPerMs = 16;
/** A quiet line is renewed after five minutes. That renews the session, and finds a node that is cut off from the others. */
const newsPath = '/_news?heartbeat=20000&timeout=300000';
const newsSilenceMs = 45_000;

export class Nodes {
  /** The node that answered last. */
  url: string | undefined;
  user: string | undefined;
  readonly news = new News({
    open: (body, signal, read) => this.#items(newsPath, { body, signal, silenceMs: newsSilenceMs }, read),
    outlasts: (error) => {
      this.#options.onFault?.(error);
      return true;
    },
  });
  readonly #addresses: Addresses;
  readonly #options: DeviceOptions;
  #urls: string[] = [];
  /** Only outside a browser, which keeps cookies to itself. */
  #cookie: string | undefined;

  constructor(addresses: Addresses, options: DeviceOptions) {
    this.#addresses = addresses;
    this.#options = options;
  }

  /** The present node first. */
  async urls(): Promise<readonly string[]> {
    const given = this.#addresses;
    if (this.#urls.length === 0)
      this.#urls = [typeof given === 'function' ? await given() : given].flat().map(baseUrl);
    return this.#urls;
  }

  async #fetch(url: string, init: RequestInit): Promise<Response> {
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
    return this.ask(path, asking, async (chunks) => JSON.parse(await textOf(chunks)));
  }

  /** Tries each node once, until an answer begins. @throws RequestError, NoAnswerError, the errors of `read` */
  ask<Result>(path: string, asking: Asking, read: WholeReader<Result>): Promise<Result> {
    return whole((reader) => this.#items(path, asking, reader), read);
  }

  /** A program's own request. It may be a long poll, so only its signal ends the wait. */
  async request(path: string, init: RequestInit = {}): Promise<Response> {
    const signal = init.signal ?? undefined;
    const [first, second] = await this.urls();
    // A browser does not say whether a failed write has arrived. So a read finds a node first, and the write reports any failure.
    if (isWrite(init) && second && first !== this.url)
      await this.json('/_session', { signal }).catch((error) => this.#options.onFault?.(error));
    return this.ask(path, { init, signal, silenceMs: Infinity }, async (_, response) => response);
  }

  async *#items<Item>(path: string, asking: Asking, read: Reader<Item>): AsyncIterable<Item> {
    const { body: given, init, method = given ? 'POST' : 'GET', silenceMs = silenceMsDefault } = asking;
    // Other calls move the device's list on meanwhile, and this call must still ask each node.
    const nodes = asking.url ? [asking.url] : [...(await this.urls().catch(noAddress))];
    let untried = nodes.length || noAddress('there is no address');
    const body = given instanceof Blob ? given : JSON.stringify(given);
    const own = { method, body, headers: { 'content-type': 'application/json' }, cache: 'no-store' as const };
    const route: Route<string> = {
      nodes,
      readsRefusals: init !== undefined,
      send: (url, signal) => this.#fetch(url + path, init ?? { ...own, signal }),
      patienceMs: () => silenceMs + (body instanceof Blob ? body.size / slowBytesPerMs : 0),
      onFault: (_, url) => {
        leave(this.#urls, url);
        if (--untried === 0 && !asking.url) this.#urls = [];
      },
    };
    const write = init && isWrite(init) ? 'once' : 'idempotent';
    yield* failOver({ signal: asking.signal, write }, route, (chunks, response) => {
      if (response.ok && !asking.url) this.url = nodes[0];
      return read(chunks, response);
    });
  }
}

function isWrite({ method = 'GET' }: RequestInit): boolean {
  return !/^(get|head)$/i.test(method);
}

function noAddress(cause: unknown): never {
  throw new NoAnswerError(cause, 'did_not_happen');
}
