/** A line to nodes that fails on order. Orders come over the line itself, as `POST /_line`, so that a page can give them. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { createProxyServer } from '../network/proxy-server.ts';

/** The first four stop the request, the next two the answer, and the others its second half. */
export type Fault = 'refuse' | 'busy' | 'swallow' | 'sever' | 'lose' | 'silence' | 'cut' | 'stall' | 'shorten';

export interface Order {
  /** The next requests whose path begins like this meet the faults, one each. */
  readonly path?: string;
  readonly faults?: readonly Fault[];
  /** All answers that are under way fall silent. */
  readonly freeze?: boolean;
}

const open = { 'access-control-allow-origin': '*' };
const never = () => new Promise<never>(() => undefined);

export class FaultyLine {
  readonly #faults = new Map<string, Fault[]>();
  #freezes = 0;

  /** An order is answered with the number of its path's earlier faults that no request has met. */
  to(node: typeof fetch): typeof fetch {
    return async (url, init = {}) => {
      const { pathname } = new URL(String(url));
      if (pathname === '/_line') return this.take((await new Response(init.body).json()) as Order);
      const waiting = [...this.#faults].find(([path, faults]) => pathname.startsWith(path) && faults.length > 0);
      const fault = init.method === 'OPTIONS' ? undefined : waiting?.[1].shift();
      if (fault === 'refuse') throw new TypeError('refused');
      if (fault === 'busy') return new Response('<h1>Busy</h1>', { status: 503, headers: open });
      if (fault === 'swallow') return never();
      if (fault === 'sever') {
        const body = halfOf(new Uint8Array(await new Response(init.body).arrayBuffer()), 'cut');
        return node(url, { ...init, body, duplex: 'half' });
      }
      const answer = await node(url, init);
      if (fault === undefined) return this.#untilFrozen(answer);
      const bytes = new Uint8Array(await answer.arrayBuffer());
      if (fault === 'lose') throw new TypeError('lost');
      if (fault === 'silence') return never();
      const headers = [...answer.headers].filter(([name]) => fault !== 'shorten' || name !== 'content-length');
      return new Response(halfOf(bytes, fault), { status: answer.status, headers });
    };
  }

  take({ faults = [], freeze, path = '' }: Order): Response {
    const unmet = this.#faults.get(path)?.length ?? 0;
    this.#faults.set(path, [...faults]);
    if (freeze) this.#freezes += 1;
    return Response.json(unmet, { headers: open });
  }

  #untilFrozen(answer: Response): Response {
    const freezes = this.#freezes;
    const gate = new TransformStream({
      transform: (chunk, controller) => (freezes === this.#freezes ? controller.enqueue(chunk) : undefined),
    });
    return new Response(answer.body?.pipeThrough(gate) ?? null, answer);
  }
}

function halfOf(bytes: Uint8Array, fault: Fault): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start: (controller) => controller.enqueue(bytes.subarray(0, bytes.length / 2)),
    async pull(controller) {
      // A reader drops the bytes that it has not read when the connection breaks.
      await (fault === 'stall' ? never() : sleep(10));
      if (fault === 'cut') controller.error(new TypeError('cut'));
      else controller.close();
    },
  });
}

/** Offers a `fetch` on a port. Its failures break the connection. */
export async function serve(answer: typeof fetch): Promise<{ readonly url: string; close(): void }> {
  const server = createProxyServer(async (request, response) => {
    const gone = new AbortController();
    response.once('close', () => gone.abort());
    try {
      const sent = await buffer(request);
      const { body, headers, status } = await answer(`http://${request.headers.host}${request.url}`, {
        method: request.method!,
        headers: { ...(request.headers as Record<string, string>), 'accept-encoding': 'identity' },
        body: sent.length > 0 ? sent : null,
        signal: gone.signal,
      });
      response.writeHead(status, [...headers].flat());
      for await (const chunk of body ?? []) response.write(chunk);
      response.end();
    } catch {
      response.destroy();
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, close: () => server.close().closeAllConnections() };
}
