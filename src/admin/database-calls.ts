/** The short requests with which restores, imports and `tercet dev` read and set up a database. Each is repeated after a 503. */

import type { SecurityObject } from '../database/model.ts';
import type { Post } from '../files/stored-documents.ts';
import { patiently, type RunningNode, unlessRefused } from './running-node.ts';

export const callMsMax = 120_000;

export function pathOf(database: string): string {
  return `/${encodeURIComponent(database)}`;
}

export function call<Answer>(
  node: RunningNode,
  method: 'GET' | 'PUT' | 'POST' | 'DELETE',
  path: string,
  body?: unknown,
) {
  const options = { timeoutMs: callMsMax, ...(body !== undefined && { content: JSON.stringify(body) }) };
  return patiently(() => node.json<Answer>(method, path, options));
}

export function unlessMissing<Answer>(answer: Promise<Answer>): Promise<Answer | undefined> {
  return unlessRefused([404], answer);
}

/** Undefined: there is no such database. */
export function securityOf(node: RunningNode, database: string): Promise<SecurityObject | undefined> {
  return unlessMissing(call(node, 'GET', `${pathOf(database)}/_security`));
}

/** It asks first, because a member may write into a database and may not make one. @returns whether it has made the database */
export async function makeIfMissing(node: RunningNode, path: string, query = ''): Promise<boolean> {
  if ((await unlessMissing(call(node, 'GET', path))) !== undefined) return false;
  return (await unlessRefused([412], call(node, 'PUT', path + query))) !== undefined;
}

export function postTo(node: RunningNode, database: string): Post {
  const headers = { 'content-type': 'application/json' };
  return (path, content) => patiently(() => node.send('POST', database + path, { content, headers }));
}
