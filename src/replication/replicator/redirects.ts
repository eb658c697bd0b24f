/** Decides whether and where the replicator's HTTP client follows a redirect of a remote database. */

import { ReplicationEndpointError } from './replication-endpoint.ts';

export const httpRedirectStatuses: ReadonlySet<number | undefined> = new Set([301, 302, 307, 308]);

const redirectsMax = 5;

interface Redirect {
  /** The path of the request below its database, with the query. */
  readonly path: string;
  readonly location: string;
  /** The number of redirects that this request has followed already. */
  readonly followed: number;
}

/**
 * The new URL of a database. Credentials and documents go there, so it must be on the same host, and keep TLS.
 * @throws ReplicationEndpointError
 */
export function redirectedDatabaseUrl(database: URL, { followed, location, path }: Redirect): URL {
  const refused = (why: string) => new ReplicationEndpointError('fatal', 'bad_request', `${database} redirects ${why}`);
  if (followed >= redirectsMax) throw refused('too often');
  const requestUrl = `${database.origin}${joinUrlPath(database, path)}`;
  if (!URL.canParse(location, requestUrl)) throw refused('to a malformed URL');
  const { hostname, origin, pathname, protocol } = new URL(location, requestUrl);
  if (hostname !== database.hostname)
    throw refused(`to another host: name ${origin} in the replication, if you trust it`);
  if (protocol !== 'https:' && protocol !== database.protocol) throw refused(`to ${origin}, which has no TLS`);
  const [below = ''] = path.split('?');
  if (!pathname.endsWith(below)) throw refused(`${below} to ${pathname}, which is no such path of a database`);
  return new URL(`${origin}${pathname.slice(0, pathname.length - below.length)}`);
}

/** The path is not built as a URL, because a URL would resolve a document called `..` to the parent path. */
export function joinUrlPath({ pathname }: URL, path: string): string {
  return path === '' ? pathname : `${pathname.replace(/\/$/, '')}${path}`;
}
