/**
 * Leads the S3 client's connections through the proxy of `HTTPS_PROXY` or `HTTP_PROXY`. As in Node's own clients, these variables count
 * only with `NODE_USE_ENV_PROXY=1`: many machines have them for other programs, and a proxy that cannot reach an inner store.
 */

import { type Agent, request as httpRequest } from 'node:http';
import { unescape as percentDecoded } from 'node:querystring';
import { connect as connectTls } from 'node:tls';
import { OptionsError } from '../../core/config/config.ts';
import { sharedDnsLookup } from '../../core/runtime/dns-lookups.ts';
import type { Clock } from '../../core/runtime/ports.ts';

export interface S3Proxy {
  /** Messages name the variable, because its value may have a password. */
  readonly variable: string;
  /** Undefined: the variable is set, but does not count. */
  readonly url: URL | undefined;
}

/** The connection has failed before it reached the store. */
export class ProxyTunnelError extends Error {
  /** Of the proxy's answer, if there was one. */
  readonly status: number | undefined;

  constructor(message: string, status?: number) {
    super(message);
    this.status = status;
  }
}

/** Undefined: no variable names a proxy for this store. @throws OptionsError */
export function findS3Proxy(store: URL, environment: NodeJS.ProcessEnv): S3Proxy | undefined {
  const findSet = (name: string) => [name, name.toUpperCase()].find((each) => environment[each]?.trim());
  const variable = findSet(store.protocol === 'https:' ? 'https_proxy' : 'http_proxy');
  const exceptions = environment[findSet('no_proxy') ?? '']?.toLowerCase().split(/[\s,]+/) ?? [];
  if (variable === undefined || exceptions.some((exception) => isExcepted(store, exception))) return undefined;
  if (environment.NODE_USE_ENV_PROXY !== '1') return { variable, url: undefined };
  const text = environment[variable]!.trim().replace(/^(?!\w+:\/\/)/, 'http://');
  if (URL.canParse(text) && new URL(text).protocol === 'http:') return { variable, url: new URL(text) };
  throw new OptionsError(`${variable} is no URL of a proxy: write http://[USER:PASSWORD@]HOST:PORT.`);
}

/** An entry of `NO_PROXY` is `*`, or a host or one of its domains, with or without the port. */
function isExcepted(store: URL, exception: string): boolean {
  const suffix = exception.replace(/^\*?\.?/, '.');
  return exception === '*' || [store.hostname, authorityOf(store)].some((name) => `.${name}`.endsWith(suffix));
}

/** Makes each connection of the agent a tunnel (CONNECT). TLS runs inside it, so the proxy sees no object and no key. */
export function tunnelThroughProxy(
  agent: Agent,
  { clock, proxy, silenceMs, store }: { proxy: URL; store: URL; clock: Clock; silenceMs: number },
): void {
  const { origin, password, username } = proxy;
  const login = Buffer.from(percentDecoded(`${username}:${password}`)).toString('base64');
  const path = authorityOf(store);
  const headers = { host: path, ...(username !== '' && { 'proxy-authorization': `Basic ${login}` }) };
  agent.createConnection = (options, callback) => {
    const tunnel = httpRequest(origin, { method: 'CONNECT', path, headers, agent: false, lookup: sharedDnsLookup });
    // The request that waits for the tunnel has its own limit, but cannot close this socket.
    const cancelTimer = clock.after(silenceMs, () => tunnel.destroy());
    const fail = (reason: string, status?: number) => callback!(new ProxyTunnelError(reason, status), tunnel.socket!);
    tunnel.once('close', cancelTimer);
    tunnel.once('error', ({ code }: NodeJS.ErrnoException) => fail(`cannot be reached (${code})`));
    tunnel.once('connect', ({ statusCode }, socket) => {
      if (statusCode === 200)
        return callback!(null, store.protocol === 'https:' ? connectTls({ ...(options as object), socket }) : socket);
      socket.destroy();
      fail(`answered HTTP ${statusCode}`, statusCode);
    });
    tunnel.end();
    return undefined;
  };
}

const authorityOf = ({ hostname, port, protocol }: URL) => `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
