/** Adds an identity provider's bearer token to requests of the client and the device, and renews it after a 401. */

import { RequestError } from '../client-errors.ts';
import { awaitWithDeadline, isInWorkerd } from './waiting.ts';

/**
 * Gives the present token of an identity provider, or nothing while nobody is signed in. It is called before each request, in
 * the context of the caller, so it should keep its token. `fresh` is true after a node has refused the kept one.
 */
export type TokenSource = (options: {
  readonly fresh: boolean;
}) => string | null | undefined | PromiseLike<string | null | undefined>;

/** The `Authorization` of one request through all its attempts. It is undefined until the source gives one. */
export interface AuthHeaderAcrossRetries {
  authorization?: string | undefined;
}

const silenceMs = 15_000;

/**
 * Requests that are refused with the same token share one renewal, because a provider may take each refresh token only once.
 * Requests without a token share none, because nothing shows that they are of one person.
 */
const renewals = new WeakMap<TokenSource, Map<unknown, Promise<string | undefined>>>();

/**
 * Calls `send` with the value for `Authorization`, or with nothing while nobody is signed in. After a 401 it asks for a fresh
 * token, and sends once more. @throws RequestError 503 `no_token` when the source throws or stays silent
 */
export async function sendWithBearerToken<Answer extends Pick<Response, 'status'>>(
  source: TokenSource,
  send: (authorization: string | undefined) => Promise<Answer>,
  login: AuthHeaderAcrossRetries = {},
): Promise<Answer> {
  const first = login.authorization ?? (await getBearerAuthorization(source, false));
  login.authorization = first;
  const response = await send(first);
  if (response.status !== 401) return response;
  const running = renewals.get(source) ?? new Map<unknown, Promise<string | undefined>>();
  const key = (!isInWorkerd && first) || login;
  const renewal = running.get(key) ?? getBearerAuthorization(source, true).finally(() => running.delete(key));
  renewals.set(source, running.set(key, renewal));
  const fresh = await renewal;
  if (!fresh || fresh === first) return response;
  login.authorization = fresh;
  return send(fresh);
}

/** @throws RequestError 503 `no_token` */
export async function getBearerAuthorization(source: TokenSource, fresh: boolean): Promise<string | undefined> {
  try {
    const token = await awaitWithDeadline(Promise.resolve(source({ fresh })), { deadlineMs: silenceMs });
    // `fetch` would quote a bad header in its error.
    if (token && !/^[\w.~+/=-]+$/.test(token)) throw new TypeError('its result is no token');
    return token ? `Bearer ${token}` : undefined;
  } catch (cause) {
    throw new RequestError(503, 'no_token', `token() failed: ${cause}`, 'did_not_happen');
  }
}
