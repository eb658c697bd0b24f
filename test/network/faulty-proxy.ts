/**
 * A reverse proxy for tests of replications. It refuses, limits, delays and cuts requests as real proxies and hosted services do, by rules
 * that a test may change at any time, and it records each request. The same seed gives the same series of faults.
 */

import { once } from 'node:events';
import { Agent, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import * as fc from 'fast-check';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import type { NodePlatform } from '../../src/server/wiring/host-machine.ts';
import { createProxyServer } from './proxy-server.ts';

/** The request does not reach the server. `429` has no `Retry-After`, and the other two ask for a second. */
export const refusingFaults = ['429', '429-seconds', '429-date', '502', '503', '504'] as const;
/** The connection breaks before the server has the request, after the request has taken effect, or in the middle of the answer. */
export const cuttingFaults = ['cut-request', 'lose-answer', 'cut-answer'] as const;

export type ProxyFault = (typeof refusingFaults)[number] | (typeof cuttingFaults)[number];

export interface ProxyRules {
  /** The share of requests that meet a random one of `faults`. */
  readonly faultRate?: number;
  /** Equal requests meet at most so many random faults in a row, so that no fault lasts by bad luck. */
  readonly faultsInRowMax?: number;
  /** Default: all. */
  readonly faults?: readonly ProxyFault[];
  /** Chooses the fault of a request, in place of the dice. */
  readonly faultOf?: (request: ProxiedRequest) => ProxyFault | undefined;
  /** A request meets `overLimit` when so many have passed within the last second. */
  readonly requestsPerSecond?: number;
  /** Default: `429-seconds`. */
  readonly overLimit?: ProxyFault;
  /** A larger body gets the 413 of nginx. */
  readonly bodyBytesMax?: number;
  /** The 413 goes out as soon as the size is known, and the connection is closed with the rest of the body unread. */
  readonly closesEarly?: boolean;
  /** Each request waits so long, and for a random part of `jitterMs`. */
  readonly delayMs?: number;
  readonly jitterMs?: number;
  /** A request that the server has not answered after this time, such as a long poll, gets a 504. */
  readonly answerMsMax?: number;
}

export interface ProxiedRequest {
  readonly method: string;
  /** With the query. */
  readonly path: string;
  fault?: ProxyFault | '413' | undefined;
  /** The body that went to the server, as Latin-1. */
  text: string;
  /** The size of the server's answer. */
  receivedBytes: number;
}

export interface FaultyProxy {
  readonly url: string;
  /** Assign `{}` to let everything pass. */
  rules: ProxyRules;
  readonly requests: readonly ProxiedRequest[];
  close(): Promise<void>;
}

export interface FaultyProxyOptions {
  readonly seed?: number;
  readonly rules?: ProxyRules;
  /** The clock of the node under test, if that is not the system's. */
  readonly clock?: Clock;
  /** A machine in a simulated network, in place of the sockets of the system. */
  readonly machine?: { readonly url: string } & NonNullable<NodePlatform['network']>;
}

const statusTexts: Readonly<Record<number, string>> = {
  413: 'Request Entity Too Large',
  502: 'Bad Gateway',
  503: 'Service Temporarily Unavailable',
  504: 'Gateway Time-out',
};

/** `upstream` is the origin of a server, or gives one for each request. */
export async function startFaultyProxy(
  upstream: string | (() => string),
  options: FaultyProxyOptions = {},
): Promise<FaultyProxy> {
  const { clock = systemClock, machine, seed = 1 } = options;
  const draws = await fc.sample(fc.noBias(fc.nat(999_999)), { seed, numRuns: 1_009 });
  let drawn = 0;
  const draw = () => draws[drawn++ % draws.length]! / 1e6;
  const agent = machine?.agent ?? new Agent({ keepAlive: true });
  const requests: ProxiedRequest[] = [];
  const faultsInRow = new Map<string, number>();
  let passedAt: number[] = [];

  function chooseFault(seen: ProxiedRequest, size: string | undefined, rules: ProxyRules): ProxyFault | undefined {
    const { faultRate = 0, faults = [...refusingFaults, ...cuttingFaults], requestsPerSecond } = rules;
    if (requestsPerSecond !== undefined) {
      passedAt = passedAt.filter((at) => at > clock.monotonic() - 1_000);
      if (passedAt.length >= requestsPerSecond) return rules.overLimit ?? '429-seconds';
      passedAt.push(clock.monotonic());
    }
    const key = `${seen.method} ${seen.path} ${size}`;
    const inRow = faultsInRow.get(key) ?? 0;
    const isHit = draw() < faultRate && inRow !== rules.faultsInRowMax;
    faultsInRow.set(key, isHit ? inRow + 1 : 0);
    return rules.faultOf?.(seen) ?? (isHit ? faults[Math.floor(draw() * faults.length)] : undefined);
  }

  async function handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { rules } = proxy;
    const seen: ProxiedRequest = {
      method: request.method!,
      path: request.url!,
      text: '',
      receivedBytes: 0,
    };
    requests.push(seen);
    const fault = chooseFault(seen, request.headers['content-length'], rules);
    seen.fault = fault;
    const delayMs = (rules.delayMs ?? 0) + draw() * (rules.jitterMs ?? 0);
    if (delayMs > 0) await new Promise<void>((resolve) => clock.after(delayMs, resolve));
    if (fault === 'cut-request') return void response.destroy();
    if (fault !== undefined && fault !== 'lose-answer' && fault !== 'cut-answer') return refuse(response, fault, clock);
    const body = await readBody(request, rules);
    if (body === undefined) {
      seen.fault = '413';
      if (rules.closesEarly) response.setHeader('connection', 'close').once('finish', () => request.socket.destroy());
      return refuse(response, '413', clock);
    }
    seen.text = body.toString('latin1');
    const { 'transfer-encoding': _, ...headers } = request.headers;
    const origin = typeof upstream === 'string' ? upstream : upstream();
    const forwarded = httpRequest(origin, { agent, headers, method: seen.method, path: seen.path }).end(body);
    const cancel = clock.after(rules.answerMsMax ?? 3_600_000, () => {
      seen.fault = '504';
      forwarded.destroy();
    });
    response.once('close', () => {
      cancel();
      forwarded.destroy();
    });
    forwarded.on('error', () => undefined); // The readers below get the error too.
    try {
      const [answer] = (await once(forwarded, 'response')) as [IncomingMessage];
      // Like nginx, this proxy holds an answer back until it is whole.
      const bytes = await buffer(answer);
      seen.receivedBytes = bytes.byteLength;
      if (fault === 'lose-answer') return void response.destroy();
      response.writeHead(answer.statusCode!, answer.headers);
      if (fault === undefined) response.end(bytes);
      else response.write(bytes.subarray(0, draw() * bytes.byteLength), () => response.destroy());
    } catch {
      refuse(response, seen.fault === '504' ? '504' : '502', clock);
    }
  }

  // A request fails here only when its client has gone.
  const server = createProxyServer((request, response) => handle(request, response).catch(() => response.destroy()));
  const closePort = machine?.listen((socket) => server.emit('connection', socket));
  if (machine === undefined) await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy: FaultyProxy = {
    url: machine?.url ?? `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    rules: options.rules ?? {},
    requests,
    async close() {
      closePort?.();
      server.close().closeAllConnections();
      agent.destroy();
      await once(server, 'close');
    },
  };
  return proxy;
}

/** Undefined: the body is too large. */
async function readBody(request: IncomingMessage, rules: ProxyRules): Promise<Buffer | undefined> {
  const { bodyBytesMax = Number.POSITIVE_INFINITY, closesEarly } = rules;
  if (closesEarly && Number(request.headers['content-length']) > bodyBytesMax) return undefined;
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    bytes += chunk.byteLength;
    if (bytes <= bodyBytesMax) chunks.push(chunk);
    else if (closesEarly) break;
  }
  return bytes > bodyBytesMax ? undefined : Buffer.concat(chunks);
}

/** A 429 has the JSON of a hosted CouchDB service. The other refusals are pages of nginx. */
function refuse(response: ServerResponse, fault: (typeof refusingFaults)[number] | '413', clock: Clock): void {
  const status = Number.parseInt(fault, 10);
  if (status !== 429) {
    const page = `<html><body><h1>${status} ${statusTexts[status]}</h1><hr>nginx</body></html>`;
    return void response.writeHead(status, { server: 'nginx', 'content-type': 'text/html' }).end(page);
  }
  response.setHeader('date', new Date(clock.now()).toUTCString());
  if (fault === '429-seconds') response.setHeader('retry-after', '1');
  if (fault === '429-date') response.setHeader('retry-after', new Date(clock.now() + 1_000).toUTCString());
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ error: 'too_many_requests', reason: 'The limit of requests is exceeded.' }));
}
