/** Requests with JSON to a node in the process of the test. */

import type { TercetNode } from '../../src/node.ts';

/** @param line the method and the path, as in `PUT /shop/lamp` */
export async function ask(node: TercetNode, line: string, body?: unknown, headers: Record<string, string> = {}) {
  const [method = '', path = ''] = line.split(' ');
  const answer = await node.fetch(path, {
    method,
    headers: { 'content-type': 'application/json', ...headers },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
  const position = answer.headers.get('tercet-position') ?? '';
  return { status: answer.status, headers: answer.headers, position, json: JSON.parse(await answer.text()) };
}
