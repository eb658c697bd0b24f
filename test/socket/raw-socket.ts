/** A bare client of `/_calls` with its own reading of the format, and the cluster that the tests of this folder use. */

import { once } from 'node:events';
import { onTestFinished } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import { openTestCluster, type TestClusterOptions } from '../../src/testing.ts';

export const root = { name: 'root', password: 'word' };
export const loginOf = (name: string, password = 'word') => ({ authorization: `Basic ${btoa(`${name}:${password}`)}` });

export interface RawCall {
  readonly method: string;
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
}

export function openCluster(options: TestClusterOptions = {}) {
  return openTestCluster({ admins: { root: 'word' }, passwordIterations: 10, ...options });
}

export function byHttp(node: string, { body, headers = loginOf('root'), method, url }: RawCall): Promise<Response> {
  return fetch(node + url, { method, headers: { ...headers, 'content-type': 'application/json' }, body: body ?? null });
}

export async function asRoot(node: string, request: string, body?: object): Promise<Record<string, unknown>> {
  const [method = '', url = ''] = request.split(' ');
  const answer = await byHttp(node, { method, url, body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`${request}: ${await answer.text()}`);
  return (await answer.json()) as Record<string, unknown>;
}

export async function metricAt(node: string, name = 'socket_calls_total'): Promise<number> {
  const lines = (await (await byHttp(node, { method: 'GET', url: '/metrics' })).text()).split('\n');
  return Number(lines.find((line) => line.startsWith(`tercet_${name} `))?.split(' ')[1] ?? 0);
}

export function recordOf(id: number, { body = '', headers = loginOf('root'), method, url }: RawCall): string {
  return `${JSON.stringify([id, method, url, headers])}\x1e${body}`;
}

export async function openRawSocket(node: string, options: ClientOptions = {}) {
  const socket = new WebSocket(`${node}/_calls`, 'tercet.calls.1', options);
  await once(socket, 'open');
  onTestFinished(() => socket.terminate());
  const waiting: ((answer: Response | undefined) => void)[] = [];
  socket.on('message', (message) => {
    const parts = String(message).split('\x1e');
    while (parts.length > 0) {
      const [id, status, flat = []] = JSON.parse(parts.shift()!);
      const [headers, body] = [new Headers(), parts.shift()];
      while (flat.length > 0) headers.append(flat.shift(), flat.shift());
      waiting[id]?.(status && new Response(body, { status, headers }));
    }
  });
  return {
    socket,
    closed: new Promise<number>((resolve) => socket.once('close', resolve)),
    /** Undefined: the node has declined the call. */
    call: (call: RawCall) =>
      new Promise<Response | undefined>((resolve) => socket.send(recordOf(waiting.push(resolve) - 1, call))),
  };
}

/** One call, such as `PUT /shop/lamp`, on a socket of its own. `shown` has the headers and the body. Undefined: declined. */
export async function callOverSocket(node: { readonly url: string }, line: string, body?: unknown, headers = {}) {
  const [method = '', url = ''] = line.split(' ');
  const answer = await (await openRawSocket(node.url)).call({ method, url, headers, body: JSON.stringify(body) });
  return answer && { status: answer.status, shown: JSON.stringify([...answer.headers]) + (await answer.text()) };
}
