/** Runs `tercet backup` and `tercet restore` in the process of the test, as the admin of a sharing world. */

import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import type { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { createProxyServer } from '../network/proxy-server.ts';

/**
 * A way to a node, on which `pass` gets each answer and passes it on. It may throw to break the connection.
 * @param lost the paths whose requests never reach the node
 */
export async function wayTo(
  node: TercetNode,
  pass: (answer: Response, out: ServerResponse, method: string) => Promise<unknown>,
  lost?: RegExp,
) {
  const server = createProxyServer(async (incoming, out) => {
    const { method = 'GET', url = '' } = incoming;
    if (lost?.test(url)) return void out.destroy();
    const body = method === 'GET' || method === 'DELETE' ? null : Buffer.concat(await incoming.toArray());
    const headers = { authorization: incoming.headers.authorization!, 'content-type': 'application/json' };
    const answer = await node.fetch(url, { method, headers, body });
    await pass(answer, out.writeHead(answer.status), method).then(
      () => out.end(),
      () => out.destroy(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

export async function runOn(
  file: string,
  command: typeof runRestoreCommand,
  { url }: { readonly url: string },
  ...words: readonly string[]
) {
  let text = '';
  const printing = vi.spyOn(process.stderr, 'write').mockImplementation((line) => {
    text += line;
    return true;
  });
  try {
    return { code: await command([file, '--url', url, '--user', 'root:word', ...words]), text };
  } finally {
    printing.mockRestore();
  }
}
