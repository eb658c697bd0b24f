/** Sends the sync and login requests of a browser device to one node, and fails over to the next node. */

import { describeProxyAnswer, isHtmlPage } from '../../../core/errors/proxy-answers.ts';
import type { ChangeSubscription } from '../../../core/sync/change-batches.ts';
import { NoAnswerError, type RequestError } from '../../client/client-errors.ts';
import { type ChangeListener, ChangeNotificationStream } from '../../client/live/change-notification-stream.ts';
import {
  type FailoverNodesAndSender,
  type FullResponseReader,
  moveFailedNodeToEndOfList,
  type ResponseStreamReader,
  readFullResponse,
  requestWithFailover,
} from '../../client/requests/failover.ts';
import { readResponseText } from '../../client/requests/response-lines.ts';
import { sendWithBearerToken } from '../../client/requests/tokens.ts';
import { queryText, withAppParameter } from '../../client/requests/url-paths.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import { basicAuthorization, isInBrowser, normalizeBaseUrl } from '../../client/requests/wire.ts';
import type { Addresses, DeviceOptions } from '../ports/device-types.ts';
import type { StoredLogin } from '../storage/stored-login.ts';
import { ConcurrencyLimiter } from './concurrency-limiter.ts';
import { crossTabStreamOf } from './cross-tab-notifications.ts';
import { DeviceLoginState } from './login-state.ts';
import { PasswordRetries } from './password-retries.ts';

export interface DeviceRequestOptions {
  readonly method?: string;
  /** JSON, or a value that is sent as JSON. */
  readonly body?: Blob | object | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The longest wait for a sign of life. */
  readonly silenceMs?: number | undefined;
  /** Goes in place of the person's credentials and session. */
  readonly authorization?: string | undefined;
  /** The person for whom the device asks. A node answers 401 if the session or token is somebody else's. */
  readonly user?: string | undefined;
  /** Finds out whether the cookie alone is enough. */
  readonly withoutToken?: boolean;
  /** Asks this node and no other. */
  readonly url?: string;
  /** A program's own request, which is sent as it is. An answer of any status ends it. */
  readonly init?: RequestInit;
}

const silenceMsDefault = 15_000;
const sessionSilenceMs = 3_000;
/** A page sees no progress of an upload, so it waits as long as a slow line would need. */
const slowBytesPerMs = 16;
/** A quiet connection is renewed after five minutes. That renews the session, and finds a node that is cut off from the others. */
const newsTiming = { heartbeatMs: 20_000, pollMs: 20_000, renewalMs: 300_000 };
const newsSilenceMs = 45_000;
/** Selectors and positions must leave space for the names in the body that `_news` takes. */
const optionalLengthMax = 150_000;
/** A browser opens six connections to a host, and notifications and edits need theirs. */
const pullsMax = 4;

export class DeviceHttpClient {
  /** The node that answered last. */
  url: string | undefined;
  /** That node, if the first line of the last pull said that it takes deltas in a push. */
  deltasUrl: string | undefined;
  /** As the first line of the last pull has named it. Zero: no version is retired. */
  appVersionMin = 0;
  readonly login = new DeviceLoginState();
  readonly pulls = new ConcurrencyLimiter(pullsMax);
  readonly #passwordRetries = new PasswordRetries();
  readonly #positions = new Map<string, () => string | undefined>();
  readonly #notifications = new ChangeNotificationStream({
    timing: newsTiming,
    open: ({ databases, subscriptions }, signal, { continuations, query, read }) => {
      let length = 0;
      const ifFits = <Part>(part: Part) => {
        length += JSON.stringify([part]).length;
        return length < optionalLengthMax ? part : undefined;
      };
      const body = {
        databases,
        continuations,
        app_version_min: this.#options.app && this.appVersionMin,
        // As a text, because nodes of 0.4.0 refuse a body with objects in a list.
        subscriptions: JSON.stringify(subscriptions.map((each) => ifFits(each) ?? { database: each.database })),
        // A node leaves out the first line of a database that has not changed since its position.
        positions: Object.fromEntries(databases.map((name) => [name, ifFits(this.#positions.get(name)?.())])),
      };
      const { url, user } = this;
      const hasMoved = () => this.url !== url;
      const path = `/_news${queryText({ ...query, timeout: newsTiming.renewalMs })}`;
      return this.#stream(path, { body, signal, silenceMs: newsSilenceMs, user }, async function* (chunks) {
        // Each database has to pull at a node that it has not asked yet.
        if (hasMoved()) yield* databases.map((name) => ({ db_name: name }));
        yield* read(chunks);
      });
    },
    shouldReconnect: (error) => {
      this.#options.onFault?.(error);
      return true;
    },
  });
  readonly #addresses: Addresses;
  readonly #options: DeviceOptions;
  readonly #stored: StoredLogin;
  readonly #device: string | undefined;
  #urls: string[] = [];
  /** `name=value` by name, because a proxy may set cookies too. Only outside a browser, which keeps cookies to itself. */
  readonly #cookies = new Map<string, string>();

  /** @param device its name, if other tabs may have the same device open */
  constructor(addresses: Addresses, options: DeviceOptions, stored: StoredLogin, device?: string) {
    this.#stored = stored;
    this.#device = device;
    this.#addresses = addresses;
    this.#options = options;
  }

  get user(): string | undefined {
    return this.login.status.user;
  }

  /** Whether the program's `headers` leave no place for the token of a password login. */
  get hasOwnAuthorization(): boolean {
    return new Headers(this.#options.headers).has('authorization');
  }

  get hasToken(): boolean {
    return Boolean(this.#options.token);
  }

  /** Whether a 401 may pass by itself: a provider has a token again, or a rebuilt cluster has the account again. */
  get retriesLogin(): boolean {
    return this.user !== undefined && (!this.#sendsPassword || this.#passwordRetries.wasAccepted);
  }

  get #sendsPassword(): boolean {
    const { credentials, headers } = this.#options;
    return (
      (credentials !== undefined && credentials.name === this.user) ||
      /^basic /i.test(new Headers(headers).get('authorization') ?? '')
    );
  }

  /** Runs a round of a sync, which begins with a request that names the user. See {@link PasswordRetries.run}. */
  runSyncRound<Result>(round: () => Promise<Result>, isAsked: boolean): Promise<Result> {
    return this.login.observe(this.#sendsPassword ? this.#passwordRetries.run(round, isAsked) : round());
  }

  /** Signs in or out at each of these nodes. Gives whether all have answered. */
  async requestSessionAt(urls: readonly string[], request: DeviceRequestOptions): Promise<boolean> {
    const send = (url: string) =>
      this.json('/_session', { ...request, url, silenceMs: sessionSilenceMs }).catch(
        (error) => void this.#options.onFault?.(error),
      );
    return (await Promise.all(urls.map(send))).every(Boolean);
  }

  /** Calls back when the database may have changed at the present node. The signal or the returned function stops that. */
  listen(
    subscription: ChangeSubscription,
    signal: AbortSignal,
    listener: ChangeListener,
    position?: () => string | undefined,
  ): () => void {
    const { database } = subscription;
    const { url } = this;
    const channel = this.#tabsChannel();
    // A position spares a pull only at the node that the database has pulled from. It says nothing of a tab with another storage.
    if (channel === undefined || this.#device !== undefined)
      this.#positions.set(database, () => (url === this.url ? position?.() : undefined));
    const leave = this.#join(channel, JSON.stringify(subscription), listener);
    const stop = () => {
      release();
      this.#positions.delete(database);
      leave();
    };
    const release = onAbort(signal, stop);
    return stop;
  }

  /** Equal for the tabs that may share a connection. A node refuses that of a retired version, so versions share none. */
  #tabsChannel(): string | undefined {
    const { app, fetch, headers } = this.#options;
    const { url, user } = this;
    if (this.#device !== undefined) return JSON.stringify(['changes', this.#device, user, url]) + (app?.version ?? '');
    // An app's `fetch` may add any login, and take one address to any node.
    if (!isInBrowser || !globalThis.BroadcastChannel || fetch) return undefined;
    return JSON.stringify(['changes of own storages', user, url, app?.name, app?.version, [...new Headers(headers)]]);
  }

  #join(channel: string | undefined, topic: string, listener: ChangeListener): () => void {
    if (channel === undefined) return this.#notifications.listen(topic, listener);
    // The connection may have reported a change before this tab joined it.
    queueMicrotask(listener);
    return crossTabStreamOf(this.#notifications, channel).listen(topic, listener);
  }

  /** The present node first. */
  async urls(): Promise<readonly string[]> {
    const given = this.#addresses;
    if (this.#urls.length === 0)
      this.#urls = [typeof given === 'function' ? await given() : given].flat().map(normalizeBaseUrl);
    return this.#urls;
  }

  /** Takes back the move to the next node after a failure. */
  stayAt(url = this.url): void {
    const at = this.#urls.indexOf(url!);
    if (at > 0) this.#urls.push(...this.#urls.splice(0, at));
  }

  async #fetch(url: string, init: RequestInit, { withoutToken }: DeviceRequestOptions): Promise<Response> {
    const { app, credentials, fetch: send = fetch, token } = this.#options;
    const target = withAppParameter(url, app);
    const headers = new Headers(this.#options.headers);
    if (credentials && credentials.name === this.user)
      headers.set('authorization', basicAuthorization(credentials.name, credentials.password));
    // A replica without an owner must not fill with the data of a session that is still open.
    const hasSession = init.credentials !== 'omit' && (this.user !== undefined || url.endsWith('/_session'));
    if (hasSession && this.#cookies.size > 0)
      headers.set('cookie', [...this.#cookies.values(), headers.get('cookie') ?? []].flat().join('; '));
    new Headers(init.headers).forEach((value, name) => void headers.set(name, value));
    if (token) {
      const sendWith = (authorization?: string) => {
        if (authorization) headers.set('authorization', authorization);
        return send(target, { ...init, headers, credentials: 'omit' });
      };
      return hasSession && !headers.has('authorization') ? sendWithBearerToken(token, sendWith) : sendWith();
    }
    const { user } = this;
    const mayHaveLoginToken = hasSession && user !== undefined && !withoutToken && !headers.has('authorization');
    const sent = mayHaveLoginToken && (await this.#stored.tokenOf(user));
    if (sent) headers.set('authorization', `Session ${sent}`);
    const response = await send(target, { credentials: hasSession ? 'include' : 'omit', ...init, headers });
    const renewed = sent && response.headers.get('tercet-login');
    if (renewed) this.#stored.replace(sent, renewed);
    // Older browsers lack the method.
    for (const cookie of response.headers.getSetCookie?.() ?? [])
      this.#cookies.set(cookie.split('=')[0]!, cookie.split(';')[0]!);
    return response;
  }

  json<Answer>(path: string, options: DeviceRequestOptions): Promise<Answer> {
    return this.send(path, options, async (chunks) => JSON.parse(await readResponseText(chunks)));
  }

  /** Tries each node once, until an answer begins. @throws RequestError, NoAnswerError, the errors of `read` */
  send<Result>(path: string, options: DeviceRequestOptions, read: FullResponseReader<Result>): Promise<Result> {
    return readFullResponse((reader) => this.#stream(path, options, reader), read);
  }

  /** A program's own request. It may be a long poll, so only its signal ends the wait. */
  async request(path: string, init: RequestInit = {}): Promise<Response> {
    const signal = init.signal ?? undefined;
    const [first, second] = await this.urls();
    // A browser does not say whether a failed write has arrived. So a read finds a node first, and the write reports any failure.
    if (isWrite(init) && second && first !== this.url)
      await this.json('/_session', { signal }).catch((error) => this.#options.onFault?.(error));
    return this.send(path, { init, signal, silenceMs: Infinity }, async (_, response) => response);
  }

  async *#stream<Item>(
    path: string,
    options: DeviceRequestOptions,
    read: ResponseStreamReader<Item>,
  ): AsyncIterable<Item> {
    const { body, init, silenceMs = silenceMsDefault } = options;
    // Other calls move the device's list on meanwhile, and this call must still ask each node.
    const nodes = options.url ? [options.url] : [...(await this.urls().catch(noAddress))];
    let untried = nodes.length || noAddress('there is no address');
    const own = jsonRequestOf(options);
    const target = this.#withExpectedUser(path, options);
    let noToken: unknown;
    const route: FailoverNodesAndSender<string> = {
      nodes,
      send: async (url, { signal }) => {
        // The provider would keep the device waiting once for each node.
        if (noToken) throw noToken;
        const response = await this.#fetch(url + target, init ?? { ...own, signal }, options);
        // A site's server or a hotspot answers with a page.
        if (body && isHtmlPage(response) && (response.ok || response.status === 405))
          throw new TypeError(describeProxyAnswer(response));
        return response;
      },
      timeoutMs: () => silenceMs + (body instanceof Blob ? body.size / slowBytesPerMs : 0),
      onFault: (error, url) => {
        if ((error as RequestError).error === 'no_token') noToken = error;
        moveFailedNodeToEndOfList(this.#urls, url);
        if (--untried === 0 && !options.url) this.#urls = [];
      },
    };
    const write = init && isWrite(init) ? 'once' : 'idempotent';
    yield* requestWithFailover({ signal: options.signal, write, readsRefusals: !!init }, route, (chunks, response) => {
      if (response.ok && !options.url) this.url = nodes[0];
      return read(chunks, response);
    });
  }

  /** A request with a token always names its person, because the provider may have gone on to another one. */
  #withExpectedUser(path: string, options: DeviceRequestOptions): string {
    const { authorization, init, user = this.hasToken && !init && !authorization ? this.user : undefined } = options;
    return user === undefined
      ? path
      : `${path}${path.includes('?') ? '&' : '?'}device_user=${encodeURIComponent(user)}`;
  }
}

function jsonRequestOf({ authorization, body, method = body ? 'POST' : 'GET' }: DeviceRequestOptions): RequestInit {
  const headers = { 'content-type': 'application/json' };
  const init = {
    method,
    body: body instanceof Blob ? body : JSON.stringify(body),
    headers,
    cache: 'no-store' as const,
  };
  return authorization === undefined ? init : { ...init, headers: { ...headers, authorization }, credentials: 'omit' };
}

function isWrite({ method = 'GET' }: RequestInit): boolean {
  return !/^(get|head)$/i.test(method);
}

function noAddress(cause: unknown): never {
  throw new NoAnswerError(cause, 'did_not_happen');
}
