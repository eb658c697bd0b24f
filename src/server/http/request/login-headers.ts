/**
 * Reads and writes the headers that carry a password login (access/session-cookie.ts), for access control and `/_session`.
 *
 *             the client sends                 a node renews it by
 *   cookie    Cookie: AuthSession=VALUE        Set-Cookie
 *   token     Authorization: Session VALUE     Tercet-Login
 *
 * Browsers keep no cookie for another site, so a page may ask for the token when it signs in. No browser sends a token by itself, so a
 * forged request has none. A script must never get a token for a cookie, which is `HttpOnly`: a request with a token counts
 * without its cookies.
 */

import { cookieHeaderOf, valueOfSetCookie } from '../../access/session-cookie.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { cookiesIfOriginTrusted, isClientUsingTls, proxyPathPrefixOf } from './browser-guard.ts';

const tokenPattern = /^session +([\w.-]+) *$/i;

function tokenOf({ request }: HttpExchange): string | undefined {
  return tokenPattern.exec(request.headers.authorization ?? '')?.[1];
}

/** The login of a request, in the form of a `Cookie` header. */
export function sentLoginOf(exchange: HttpExchange): string | undefined {
  const token = tokenOf(exchange);
  return token === undefined ? cookiesIfOriginTrusted(exchange) : cookieHeaderOf(token);
}

/**
 * The headers that renew the request's logins, each in the way in which it came. A cookie beside a token is renewed too, because
 * the page's own requests may need it.
 */
export function loginRenewalHeadersOf(exchange: HttpExchange): readonly string[] | undefined {
  const { renewedSessionCookie } = exchange.services.access;
  const token = tokenOf(exchange);
  const ofCookie = renewedSessionCookie?.(cookiesIfOriginTrusted(exchange));
  const ofToken = token && renewedSessionCookie?.(cookieHeaderOf(token));
  if (!ofCookie && !ofToken) return undefined;
  return [
    ...(ofCookie ? ['Set-Cookie', setCookieHeaderFor(exchange, ofCookie)] : []),
    ...(ofToken ? ['Tercet-Login', valueOfSetCookie(ofToken)] : []),
  ];
}

/**
 * A `Set-Cookie` value for this client. A cookie set over TLS is `Secure`. Its path is the proxy's prefix, so that two
 * clusters behind one host name do not replace each other's sessions.
 */
export function setCookieHeaderFor(exchange: HttpExchange, setCookie: string): string {
  const cookie = setCookie.replace('; Path=/;', `; Path=${proxyPathPrefixOf(exchange) ?? '/'};`);
  return isClientUsingTls(exchange) ? `${cookie}; Secure` : cookie;
}
