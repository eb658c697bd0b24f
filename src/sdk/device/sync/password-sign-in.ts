/**
 * Signs a device in with a password, and chooses whether a cookie or a token keeps the login. No script can read the cookie,
 * so it is the choice wherever it lasts. It does not last in these cases:
 *
 * - The page is of another site than the node, and the browser drops the cookie.
 * - The nodes have several host names. Each gets a cookie of its own, which expires while the device uses another node.
 * - The program is no browser, and forgets its cookies when it ends.
 */

import { RequestError } from '../../client/client-errors.ts';
import { isInBrowser } from '../../client/requests/wire.ts';
import type { DeviceHttpClient } from './device-http-client.ts';

/** Gives the token, if the device needs one. @throws RequestError 401; NoAnswerError */
export async function signInWithPassword(
  nodes: DeviceHttpClient,
  { name, password }: { readonly name: string; readonly password: string | undefined },
  onAccepted: () => void,
): Promise<string | undefined> {
  const body = { name, password, token: !nodes.hasOwnAuthorization };
  const { token } = await nodes.json<{ token?: string }>('/_session', { body });
  onAccepted();
  const { url } = nodes;
  const others = (await nodes.urls()).filter((each) => cookieScopeOf(each) !== cookieScopeOf(url));
  // The app's own requests may need the cookies, and nodes before 0.6.0 know no token.
  await nodes.requestSessionAt(others, { body });
  if (!isInBrowser || (token && others.length > 0)) return token;
  if ((await fetchCookieUser(nodes)) === name) return undefined;
  if (token) return token;
  const remedy = body.token ? 'upgrade the nodes to 0.6.0' : 'take `authorization` out of the option `headers`';
  const reason = `The password is right, but the browser keeps no cookie for ${url}. Serve the page from that site, or ${remedy}.`;
  throw new RequestError(401, 'no_cookie', reason, 'did_not_happen');
}

/** The user whom a node sees in a request without the token. */
export async function fetchCookieUser(nodes: DeviceHttpClient): Promise<string | null> {
  return (await nodes.json<{ userCtx: { name: string | null } }>('/_session', { withoutToken: true })).userCtx.name;
}

/** A browser keeps a cookie for each host name, and for each path of a proxy. */
function cookieScopeOf(url = ''): string {
  const address = new URL(url, 'http://localhost');
  return address.hostname + address.pathname;
}
