/** HTTP handlers (routes.ts) that serve the static files of the web console to anybody, and redirect browsers there. */

import { readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { failure } from '../../../core/errors/errors.ts';
import { cachePolicies } from '../../../core/runtime/cache-control.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { clientAcceptsGzip, sendEmptyResponse, writeResponseHead } from '../exchange/respond.ts';
import { proxyPathPrefixOf } from '../request/browser-guard.ts';

const typeOfExtension: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.json': 'application/json',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.txt': 'text/plain; charset=utf-8',
};
/** No such name leads out of the directory. */
const fileName = /^[\w-][\w.-]{0,200}$/;
/** A content policy has no form for other hosts, such as IPv6 addresses. */
const policyOrigin = /^https?:\/\/[a-z\d.-]+(:\d+)?$/;

export async function handleConsoleAssets(exchange: HttpExchange): Promise<void> {
  const directory = exchange.services.http.consoleDirectory;
  if (directory === undefined) throw failure('not_found', 'missing');
  const isPage = exchange.segments.length === 1;
  // The page names its files and the API relative to its own address.
  if (isPage && !endsWithSlash(exchange)) return redirectToConsole(exchange);
  const names = isPage ? ['index.html'] : exchange.segments.slice(1);
  const path = join(directory, ...names);
  const type = typeOfExtension[extname(path)];
  if (type === undefined || !names.every((name) => fileName.test(name))) throw failure('not_found', 'missing');
  const compressed = clientAcceptsGzip(exchange) ? await readIfPresent(`${path}.gz`) : undefined;
  const content = compressed ?? (await readIfPresent(path));
  if (content === undefined)
    throw failure('not_found', isPage ? 'The console is not built: run "npm run build".' : 'missing');
  const headers = {
    'Content-Type': type,
    'Content-Length': String(content.length),
    ...(compressed && { 'Content-Encoding': 'gzip' }),
    Vary: 'Accept-Encoding',
    'Content-Security-Policy': contentPolicy(exchange),
    'X-Content-Type-Options': 'nosniff',
    'Referrer-Policy': 'no-referrer',
  };
  const cachePolicy = names[0] === 'assets' ? cachePolicies.publicAsset : cachePolicies.unstored;
  // A shared cache must not keep a session together with the file.
  exchange.loginRenewal = undefined;
  writeResponseHead(exchange, 200, [...Object.entries(headers), cachePolicy].flat());
  const { response, shared } = exchange;
  await shared.responseMemory.end({ response, target: response }, [content]);
}

/** `/_utils`, where CouchDB has its console. */
export function handleFauxtonRedirect(exchange: HttpExchange): void {
  const rest = exchange.segments.slice(1).join('/');
  if (!shouldRedirectToConsole(exchange) || !['', 'index.html'].includes(rest)) throw failure('not_found', 'missing');
  redirectToConsole(exchange);
}

/**
 * Whether a person opens the address in a browser. Some programs name HTML too: beside JSON, or beside GIF as Java's
 * `HttpURLConnection` does by default.
 */
export function shouldRedirectToConsole(exchange: HttpExchange): boolean {
  const accepted = exchange.header('accept') ?? '';
  const isBrowser = /^text\/html\s*(,|$)/i.test(accepted) && !/application\/json|image\/gif/i.test(accepted);
  return isBrowser && exchange.services.http.consoleDirectory !== undefined;
}

/** The address is relative, so that it holds behind a proxy that does not tell its prefix. */
export function redirectToConsole(exchange: HttpExchange): void {
  const { length } = exchange.segments;
  const prefix = proxyPathPrefixOf(exchange);
  // A proxy passes both `/db` and `/db/` on as `/`, and no relative address fits both.
  const ofRoot = prefix === undefined ? '' : `${prefix}/`;
  const root = length === 0 ? ofRoot : '../'.repeat(endsWithSlash(exchange) ? length : length - 1);
  const location = `${root}_console/`;
  sendEmptyResponse(exchange, 302, ['Location', location, 'Content-Length', '0']);
}

function endsWithSlash({ request }: HttpExchange): boolean {
  return /^[^?]*\/(\?|$)/.test(request.url ?? '');
}

/** The page may ask each node at its own address, because the node or the proxy that served it may die. */
function contentPolicy({ services: { node } }: HttpExchange): string {
  const nodes = [...node.peers, node].map(({ url = '' }) => url).filter((url) => policyOrigin.test(url));
  return [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self' blob:",
    ["connect-src 'self'", ...nodes].join(' '),
    "worker-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');
}

async function readIfPresent(path: string): Promise<Buffer | undefined> {
  try {
    return await readFile(path);
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (['ENOENT', 'ENOTDIR', 'EISDIR', 'ENAMETOOLONG'].includes(code)) return undefined;
    throw error;
  }
}
