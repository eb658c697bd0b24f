/** The short requests with which a restore reads and sets up a database. Each is safe to repeat. */

import type { SecurityObject } from '../database/model.ts';
import { patiently, type RunningNode, RunningNodeError } from './running-node.ts';

export const callMsMax = 120_000;

export function pathOf(database: string): string {
  return `/${encodeURIComponent(database)}`;
}

export function call<Answer>(
  node: RunningNode,
  method: 'GET' | 'PUT' | 'DELETE',
  path: string,
  body?: unknown,
) {
  const options = { timeoutMs: callMsMax, ...(body !== undefined && { content: JSON.stringify(body) }) };
  return patiently(() => node.json<Answer>(method, path, options));
}

export function unlessMissing<Answer>(answer: Promise<Answer>): Promise<Answer | undefined> {
  return answer.catch((error: unknown) => {
    if (error instanceof RunningNodeError && error.status === 404) return undefined;
    throw error;
  });
}

/** Undefined: there is no such database. */
export function securityOf(node: RunningNode, database: string): Promise<SecurityObject | undefined> {
  return unlessMissing(call(node, 'GET', `${pathOf(database)}/_security`));
}
