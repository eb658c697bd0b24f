/**
 * A load balancer as small as one can be: each request goes to the next node that answers, whatever connection it came on, as
 * nginx does it with `round robin`.
 */

import { type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createProxyServer } from '../network/proxy-server.ts';
import type { TestNode } from './harness.ts';

export interface Balancer {
  readonly url: string;
  /** Method and path of every request so far. */
  readonly requests: readonly string[];
  close(): Promise<void>;
}

export async function startBalancer(nodes: readonly TestNode[]): Promise<Balancer> {
  const requests: string[] = [];
  const server = createProxyServer((incoming, answer) => {
    const first = requests.push(`${incoming.method} ${incoming.url}`);
    const body: Buffer[] = [];
    incoming.on('data', (chunk: Buffer) => body.push(chunk));
    incoming.on('end', () => {
      const rotation = nodes.map((_, offset) => nodes[(first + offset) % nodes.length]!);
      passOn(incoming, Buffer.concat(body), answer, rotation);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  return {
    url: `http://127.0.0.1:${port}`,
    requests,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

/** To the first node that takes the connection. */
function passOn(
  { headers, method, url }: IncomingMessage,
  body: Buffer,
  answer: ServerResponse,
  [node, ...others]: readonly TestNode[],
): void {
  if (node === undefined) {
    answer.writeHead(502, { 'content-type': 'application/json' }).end('{"error":"bad_gateway"}');
    return;
  }
  const passed = request(`${node.url}${url}`, { method, headers }, (response) => {
    answer.writeHead(response.statusCode ?? 502, response.headers);
    response.pipe(answer);
    response.on('error', () => answer.destroy());
  });
  passed.on('error', () => {
    if (answer.headersSent) answer.destroy();
    else passOn({ headers, method, url } as IncomingMessage, body, answer, others);
  });
  answer.on('close', () => passed.destroy());
  passed.end(body);
}
