/** HTTP requests with which restores, imports and `tercet dev` read or create a database; each retries a 503. */

import type { SecurityObject } from '../../storage/database/model.ts';
import type { PostJsonToDatabase } from '../files/stored-documents.ts';
import { type RunningNodeClient, retryWhileUnavailable, undefinedOnHttpStatuses } from './running-node-client.ts';

export const adminRequestTimeoutMs = 120_000;

export function adminDatabaseUrlPath(database: string): string {
  return `/${encodeURIComponent(database)}`;
}

export function requestJsonWithRetry<Result>(
  node: RunningNodeClient,
  method: 'GET' | 'PUT' | 'POST' | 'DELETE',
  path: string,
  body?: unknown,
) {
  const options = { timeoutMs: adminRequestTimeoutMs, ...(body !== undefined && { content: JSON.stringify(body) }) };
  return retryWhileUnavailable(() => node.json<Result>(method, path, options));
}

export function ignoreNotFound<Result>(response: Promise<Result>): Promise<Result | undefined> {
  return undefinedOnHttpStatuses([404], response);
}

/** Resolves when the node has all of the cluster's log so far, because a read of a single-leader database is linearizable. */
export async function waitUntilNodeIsCurrent(node: RunningNodeClient): Promise<void> {
  await ignoreNotFound(requestJsonWithRetry(node, 'GET', '/_users'));
}

/** Undefined: there is no such database. */
export function fetchDatabaseSecurity(node: RunningNodeClient, database: string): Promise<SecurityObject | undefined> {
  return ignoreNotFound(requestJsonWithRetry(node, 'GET', `${adminDatabaseUrlPath(database)}/_security`));
}

/** Checks first, because a member may write into a database and may not make one. @returns whether it has made the database */
export async function createDatabaseIfMissing(node: RunningNodeClient, path: string, query = ''): Promise<boolean> {
  if ((await ignoreNotFound(requestJsonWithRetry(node, 'GET', path))) !== undefined) return false;
  return (await undefinedOnHttpStatuses([412], requestJsonWithRetry(node, 'PUT', path + query))) !== undefined;
}

export function jsonPosterForDatabase(node: RunningNodeClient, database: string): PostJsonToDatabase {
  return (path, content, more) => {
    const headers = { 'content-type': 'application/json', ...more };
    return retryWhileUnavailable(() => node.send('POST', database + path, { content, headers }));
  };
}
