/** Three nodes that serve the console, and a proxy that offers one of them below a prefix. */

import { request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { openTestCluster, type TestCluster, type TestClusterOptions } from '../../src/testing.ts';
import { makeConsole } from '../end-to-end/sample.ts';
import { createProxyServer } from '../network/proxy-server.ts';

const prefix = '/team/db';
let building: Promise<void> | undefined;

export interface Site extends TestCluster {
  /** The address of the last node, a follower, through the proxy. */
  readonly proxied: string;
  /** Asks as the first admin, and gives the text of the answer. A string in `body` is JSON already. Throws when the node refuses. */
  call(method: string, path: string, body?: unknown, node?: number): Promise<string>;
}

export async function openSite(options: TestClusterOptions = {}): Promise<Site> {
  building ??= makeConsole();
  await building;
  const cluster = await openTestCluster(options);
  const proxy = await startPrefixProxy(cluster.urls.at(-1)!);
  const [admin] = Object.entries(options.admins ?? {});
  const headers = {
    'content-type': 'application/json',
    ...(admin && { authorization: `Basic ${btoa(admin.join(':'))}` }),
  };
  return {
    ...cluster,
    proxied: proxy.url,
    async call(method, path, body, node = 0) {
      const sent = typeof body === 'string' ? body : JSON.stringify(body);
      const answer = await fetch(cluster.urls[node] + path, { method, headers, body: sent });
      const text = await answer.text();
      if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
      return text;
    },
    async close() {
      proxy.close();
      await cluster.close();
    },
  };
}

/** Drops the connection of a request outside of the prefix, so that an absolute path in the page is an error. */
export async function startPrefixProxy(node: string): Promise<{ readonly url: string; close(): void }> {
  const server = createProxyServer((incoming, answer) => {
    const { method, url = '' } = incoming;
    if (!url.startsWith(`${prefix}/`)) return answer.destroy();
    const headers = { ...incoming.headers, 'x-forwarded-prefix': prefix };
    const passed = request(node, { path: url.slice(prefix.length), method, headers }, (response) => {
      answer.writeHead(response.statusCode!, response.headers).flushHeaders();
      response.on('error', () => answer.destroy()).pipe(answer);
    });
    passed.on('error', () => (answer.headersSent ? answer.destroy() : answer.writeHead(502).end()));
    answer.on('close', () => passed.destroy());
    return incoming.pipe(passed);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`,
    close: () => server.close().closeAllConnections(),
  };
}
