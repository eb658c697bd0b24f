/**
 * The static web server of `tercet dev` for the example apps of a checkout, their start page, and the list of their
 * nodes. The apps run on the same port in every start, because a browser keeps their offline data by address. The
 * published package has no apps.
 */

import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { networkInterfaces } from 'node:os';
import { extname, join, normalize } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { isLoopbackHost } from '../../core/config/config.ts';
import { cachePolicies } from '../../core/runtime/cache-control.ts';

export interface ExampleAppLink {
  readonly name: string;
  readonly url: string;
}

export interface ExampleAppServerOptions {
  /** The folder of the built apps. It need not exist. */
  readonly directory: string;
  readonly port: number;
  readonly nodes: readonly { readonly name: string; readonly url: string }[];
  /** The link for phones, which the start page shows. */
  readonly invitation?: string | undefined;
}

const contentTypes: Readonly<Record<string, string>> = {
  '.css': 'text/css',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript',
  '.json': 'application/json',
  '.png': 'image/png',
  '.svg': 'image/svg+xml',
  '.webmanifest': 'application/manifest+json',
};

/** @returns the apps with their addresses; none when they are not built. They are served until the process ends. */
export async function serveExampleApps(options: ExampleAppServerOptions): Promise<readonly ExampleAppLink[]> {
  const { directory, port, nodes, invitation } = options;
  const names = listBuiltExampleApps(directory);
  if (names.length === 0) return [];
  const server = createServer((request, response) => {
    response.setHeader(...cachePolicies.unstored);
    // A foreign page can point its own host name to this machine. It must not learn the invitation.
    const isLocal = isLoopbackHost(request.headers.host?.replace(/:\d+$/, '') ?? '');
    if (requestPathWithoutQuery(request) === '/dev.json' && isLocal) {
      sendJson(response, { node: nodes[0]?.url, invitation, addresses: listLocalNetworkAddresses() });
    } else void sendExampleAppFile(response, { directory, nodes });
  });
  // The nodes keep the process running, and the apps end with them.
  await once(server.listen(port, '127.0.0.1').unref(), 'listening');
  return names.map((name) => ({ name, url: `http://127.0.0.1:${port}/${name}/` }));
}

export function listBuiltExampleApps(directory: string): readonly string[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory).filter((name) => existsSync(join(directory, name, 'index.html')));
}

/** The addresses at which other machines may reach this one. */
export function listLocalNetworkAddresses(): readonly string[] {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return all.filter(({ family, internal }) => family === 'IPv4' && !internal).map(({ address }) => address);
}

export function requestPathWithoutQuery({ url = '/' }: IncomingMessage): string {
  return url.split('?', 1)[0]!;
}

export async function sendExampleAppFile(
  response: ServerResponse,
  { directory, nodes }: Pick<ExampleAppServerOptions, 'directory' | 'nodes'>,
): Promise<void> {
  const requestPath = requestPathWithoutQuery(response.req);
  if (requestPath === '/nodes.json')
    return sendJson(
      response,
      nodes.map(({ name, url }) => ({ name, url })),
    );
  // From the root, `..` cannot lead out of the folder.
  const path = join(directory, normalize(`/${requestPath.replace(/\/$/, '/index.html').replace(/^[/\\]+/, '')}`));
  try {
    const content = await readFile(path);
    const takesGzip = /\bgzip\s*(,|$)/.test(response.req.headers['accept-encoding'] ?? '');
    const body = takesGzip ? await promisify(gzip)(content) : content;
    const isAsset = requestPath.startsWith('/assets/');
    const [header, policy] = isAsset ? cachePolicies.privateAsset : cachePolicies.revalidated;
    response
      .writeHead(200, {
        'Content-Type': contentTypes[extname(path)] ?? 'application/octet-stream',
        [header]: policy,
        Vary: 'Accept-Encoding',
        ...(takesGzip && { 'Content-Encoding': 'gzip' }),
      })
      .end(body);
  } catch {
    if (listBuiltExampleApps(directory).includes(requestPath.slice(1)))
      response.writeHead(302, { Location: `${requestPath}/` }).end();
    else response.writeHead(404, { 'Content-Type': 'text/plain' }).end('There is no such file.\n');
  }
}

function sendJson(response: ServerResponse, value: unknown): void {
  response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(value));
}
