/**
 * The reverse proxy behind `tercet dev --share ADDRESS`, which offers the example apps to phones in the same network.
 *
 * Everybody is admin on these nodes, so they stay on loopback. This server passes `/nodes/KEY/NAME/…` on to them. The key is
 * in the path, because a device sends no cookies while nobody is signed in. A browser gets the pages and these paths after it
 * has opened the invitation, `/join/KEY`.
 */

import { createHash, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import {
  type ClientRequest,
  createServer,
  type IncomingMessage,
  type ServerResponse,
  request as send,
} from 'node:http';
import { type Duplex, pipeline } from 'node:stream';
import { OptionsError } from '../../core/config/config.ts';
import { cachePolicies } from '../../core/runtime/cache-control.ts';
import {
  type ExampleAppServerOptions,
  listBuiltExampleApps,
  listLocalNetworkAddresses,
  requestPathWithoutQuery,
  sendExampleAppFile,
} from './example-apps.ts';

interface ProxyOptions extends ExampleAppServerOptions {
  readonly address: string;
  readonly key: string;
}

const cookieSeconds = 365 * 86_400;
const uninvitedText =
  'Scan the code on the start page of "npm start" first.\n"npm start" 시작 페이지의 QR 코드를 먼저 스캔하세요.\n';

/** @throws OptionsError */
export function checkDevProxyOptions({ address, directory }: Pick<ProxyOptions, 'address' | 'directory'>): void {
  const own = [...listLocalNetworkAddresses(), '127.0.0.1'];
  if (!own.includes(address))
    throw new OptionsError(`--share must be an address of this machine (${own.join(', ')}), not "${address}".`);
  if (listBuiltExampleApps(directory).length === 0)
    throw new OptionsError('--share needs the example apps: run "npm start" in a checkout of Tercet.');
}

/** @returns the invitation. The apps are served until the process ends. */
export async function startDevLanProxy(options: ProxyOptions): Promise<string> {
  const { address, port, key } = options;
  const server = createServer((request, response) => handleRequest(request, response, options));
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    socket.on('error', () => socket.destroy()).unshift(head);
    const upstream = openUpstreamRequest(request, options);
    if (upstream === undefined) socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    else proxyUpgrade(socket, upstream);
  });
  await once(server.listen(port, address).unref(), 'listening');
  return `http://${address}:${port}/join/${key}`;
}

function handleRequest(request: IncomingMessage, response: ServerResponse, options: ProxyOptions): void {
  const upstream = openUpstreamRequest(request, options);
  if (upstream !== undefined) return proxyRequest(response, upstream);
  response.setHeader(...cachePolicies.unstored);
  const { key, directory, nodes } = options;
  const path = requestPathWithoutQuery(request);
  if (equalsSecret(path, `/join/${key}`)) {
    const cookie = `TercetShare=${key}; Path=/; Max-Age=${cookieSeconds}; HttpOnly; SameSite=Lax`;
    response.writeHead(302, { Location: '/', 'Set-Cookie': cookie }).end();
    return;
  }
  // Browsers ask for an app's manifest and icon without cookies.
  const isPublic = /^\/[\w-]+\/(manifest\.webmanifest|icon\.(svg|png))$/.test(path);
  if (!isPublic && !isInvited(request, key)) {
    response.writeHead(403, { 'Content-Type': 'text/plain; charset=utf-8' }).end(uninvitedText);
    return;
  }
  void sendExampleAppFile(response, {
    directory,
    nodes: nodes.map(({ name }) => ({ name, url: `/nodes/${key}/${name}` })),
  });
}

function isInvited({ headers: { cookie = '' } }: IncomingMessage, key: string): boolean {
  return equalsSecret(/\bTercetShare=(\w+)/.exec(cookie)?.[1] ?? '', key);
}

function equalsSecret(given: string, secret: string): boolean {
  const digestOf = (text: string) => createHash('sha256').update(text).digest();
  return timingSafeEqual(digestOf(given), digestOf(secret));
}

function openUpstreamRequest(
  { url = '', method, headers }: IncomingMessage,
  { nodes, key }: ProxyOptions,
): ClientRequest | undefined {
  const [, given = '', name, path] = /^\/nodes\/(\w+)\/(\w+)(\/[!-~]*)$/.exec(url) ?? [];
  if (!equalsSecret(given, key)) return undefined;
  const node = nodes.find((each) => each.name === name);
  const { host: _host, origin: _origin, ...passed } = headers;
  return node && send(node.url, { method, path, headers: passed });
}

/** When one side breaks off, the other loses its connection too. A device then asks the next node. */
function proxyRequest(response: ServerResponse, upstream: ClientRequest): void {
  response.on('close', () => response.writableFinished || upstream.destroy());
  upstream.on('error', () => response.destroy());
  upstream.on('response', (reply) => {
    // The node's headers would promise that an idle connection lasts longer than this server keeps it.
    const { connection: _connection, 'keep-alive': _keepAlive, ...headers } = reply.headers;
    response.writeHead(reply.statusCode!, headers).flushHeaders();
    reply.on('error', () => response.destroy()).pipe(response);
  });
  response.req.pipe(upstream);
}

function proxyUpgrade(socket: Duplex, upstream: ClientRequest): void {
  socket.on('close', () => upstream.destroy());
  upstream.on('error', () => socket.destroy());
  upstream.on('response', ({ statusCode, statusMessage }) =>
    socket.end(`HTTP/1.1 ${statusCode} ${statusMessage}\r\n\r\n`),
  );
  upstream.on('upgrade', ({ headers }, upstreamSocket, head) => {
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`);
    upstreamSocket.unshift(head);
    pipeline(socket, upstreamSocket, socket, () => upstreamSocket.destroy());
  });
  upstream.end();
}
