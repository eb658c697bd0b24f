/**
 * Protects a node from cross-site requests and DNS rebinding, by which a web page would use the rights of the browser's
 * owner. The HTTP server and access control apply these checks before any handler:
 *
 * - A page of another origin may send simple requests without asking (CORS asks only before others). Such a request carries the
 *   browser's cookies, and some nodes need no credentials at all. Browsers name the page in `Origin`: a page that
 *   `--cors-origins` does not name may not write.
 *   Nor may it open a WebSocket, which the rules of browsers for other origins do not cover.
 * - A page that only `*` allows has no session. The browser's session counts only for pages of the node's own host name, and
 *   for origins that are named. Passwords need no such rule: browsers send only those that a server has asked for, and this one
 *   never asks a browser.
 * - A page may point its own host name to 127.0.0.1 and then share the node's origin (DNS rebinding). On a node where everybody
 *   is admin, requests therefore have to use a host name that only its own machine uses.
 *
 * Proxies report the original host in other headers. A page can send those only after a CORS request, or to its own origin, so
 * they are trusted. Clients that are no browsers send no `Origin`, and these rules do not affect them.
 */

import { failure } from '../../../core/errors/errors.ts';
import { clientConnectionOf } from '../exchange/client-connection.ts';
import { corsAllowanceOf } from '../exchange/cors.ts';
import type { HttpExchange } from '../exchange/exchange.ts';

const readingMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);
const loopbackHost = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d{1,5})?$/i;

/** Limits log lines, so that a client that invents origins cannot fill the log. */
const warningsMax = 100;
const loggedOriginLengthMax = 200;

/** @throws TercetError `forbidden` for a write from a page that is not allowed to */
export function rejectCrossOriginWrite(exchange: HttpExchange): void {
  const origin = exchange.header('origin');
  // No browser sends an empty origin, but the Obsidian plug-in LiveSync does.
  if (!origin || isOwnOrigin(exchange, origin)) return;
  if (corsAllowanceOf(exchange.services.http.cors, origin) !== 'none') return;
  warnOnce(exchange, `a page of ${truncate(origin)} is refused: ${remedy(origin)}`);
  // Browsers ask for no permission before they open a WebSocket, and let every page read what comes.
  if (readingMethods.has(exchange.method) && exchange.takeOver === undefined) return;
  throw failure(
    'forbidden',
    `Pages of this origin may not write here: ${remedy(origin)}. If a proxy serves both, it has to pass the Host header on.`,
  );
}

/** A browser shows neither the status nor the reason of a failed WebSocket, so the log has it too. @throws TercetError */
export function rejectWebSocketWithoutUpgrade(exchange: HttpExchange): void {
  if (exchange.takeOver !== undefined || exchange.header('sec-websocket-key') === undefined) return;
  if (exchange.segments[1] !== '_collaborate') return;
  const refusal = failure('upgrade_required');
  warnOnce(exchange, `a live editor is refused: ${refusal.reason}`);
  throw refusal;
}

function remedy(origin: string): string {
  return origin === 'null'
    ? 'files and sandboxed frames have no origin of their own, and only --cors-origins "*" lets them in'
    : `add ${truncate(origin)} to --cors-origins`;
}

/** The cookies of this request, unless its page may not use the session. */
export function cookiesIfOriginTrusted(exchange: HttpExchange): string | undefined {
  const { cookie } = exchange.request.headers;
  const origin = exchange.header('origin');
  if (cookie === undefined || origin === undefined || isOwnOrigin(exchange, origin)) return cookie;
  if (corsAllowanceOf(exchange.services.http.cors, origin) === 'named') return cookie;
  const page = hostOf(origin);
  if (page !== undefined && hostsAskedFor(exchange).some(({ hostname }) => hostname === page.hostname)) return cookie;
  warnOnce(
    exchange,
    `a page of ${truncate(origin)} asks with a cookie, which "*" gives no rights: add ${truncate(origin)} to --cors-origins`,
  );
  return undefined;
}

/** Logs why the next request of a page will be anonymous although the page has just signed in. */
export function warnOfCrossSiteCookie(exchange: HttpExchange): void {
  const origin = exchange.header('origin');
  if (origin === undefined || exchange.header('sec-fetch-site') !== 'cross-site') return;
  const host = truncate(exchange.header('host') ?? '');
  warnOnce(
    exchange,
    `a page of ${truncate(origin)} signed in at ${host}, and its browser keeps no cookie for another site: ` +
      'use one host name for both (localhost and 127.0.0.1 are two), or sign in with Basic or a device of 0.6.0',
  );
}

/** Whether the client speaks TLS, to this node or to a proxy. */
export function isClientUsingTls({ request }: HttpExchange): boolean {
  if (clientConnectionOf(request).encrypted) return true;
  const { headers } = request;
  const proto = headers['x-forwarded-proto'] ?? /(?:^|[;,\s])proto="?(\w+)/i.exec(headers.forwarded ?? '')?.[1];
  return /^https\b/i.test(String(proto ?? ''));
}

/** The path below which a proxy offers this node, without a slash at the end. Undefined: no proxy tells a plain path. */
export function proxyPathPrefixOf(exchange: HttpExchange): string | undefined {
  return /^((?:\/[\w.~%@:+-]+)+)\/?$/.exec(exchange.header('x-forwarded-prefix') ?? '')?.[1];
}

/** For nodes where everybody is admin. @throws TercetError `forbidden` */
export function requireLoopbackHost(exchange: HttpExchange): void {
  const hosts = hostHeaders(exchange);
  if (hosts.every((host) => loopbackHost.test(host))) return;
  throw failure(
    'forbidden',
    'A node without an admin answers to localhost and 127.0.0.1 only: add --admin USER:PASSWORD to use other names.',
  );
}

function isOwnOrigin(exchange: HttpExchange, origin: string): boolean {
  if (exchange.header('sec-fetch-site') === 'same-origin') return true;
  const page = hostOf(origin);
  if (page === undefined) return false;
  // The scheme is not compared, because a proxy in front may speak TLS.
  const ports = [page.port, page.port || (page.protocol === 'https:' ? '443' : '80')];
  return hostsAskedFor(exchange).some(
    (own) => own.hostname === page.hostname && (ports.includes(own.port) || isPortLeftOut(exchange, own)),
  );
}

/** Browsers leave out port 80 only. This node has another port, so a proxy has dropped it, as nginx does with `$host`. */
function isPortLeftOut({ request }: HttpExchange, { port }: URL): boolean {
  return port === '' && request.socket.localPort !== 80;
}

function hostOf(origin: string): URL | undefined {
  return /^https?:/i.test(origin) && URL.canParse(origin) ? new URL(origin) : undefined;
}

function hostsAskedFor(exchange: HttpExchange): readonly URL[] {
  return hostHeaders(exchange)
    .map((host) => `http://${host}`)
    .filter((url) => URL.canParse(url))
    .map((url) => new URL(url));
}

/** The host names to which the client sent the request, as reported by a proxy if there is one. */
function hostHeaders({ request: { headers } }: HttpExchange): readonly string[] {
  // Most requests come without a proxy, and a node without an admin asks for each.
  if (headers.forwarded === undefined && headers['x-forwarded-host'] === undefined)
    return headers.host ? [headers.host] : [];
  const forwarded = /(?:^|[;,\s])host="?([^";,\s]+)/i.exec(headers.forwarded ?? '')?.[1];
  const others = String(headers['x-forwarded-host'] ?? '').split(',');
  return [headers.host, forwarded, ...others].map((host) => host?.trim() ?? '').filter((host) => host !== '');
}

function warnOnce({ services, shared: { loggedOriginWarnings } }: HttpExchange, text: string): void {
  if (loggedOriginWarnings.has(text) || loggedOriginWarnings.size >= warningsMax) return;
  loggedOriginWarnings.add(text);
  services.reportBlockedWebPage?.(text);
}

function truncate(text: string): string {
  return text.slice(0, loggedOriginLengthMax);
}
