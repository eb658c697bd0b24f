/** Binds the HTTP port when a node starts, and explains a failure. `tercet serve` also probes the port with it. */

import { createServer } from 'node:net';
import { type NodeSettings, OptionsError } from '../../core/config/config.ts';
import type { HttpApp } from './app.ts';

/** @throws OptionsError when the address is not available */
export async function listenOnHttpPort(
  app: Pick<HttpApp, 'listen'>,
  { listen: { host, port }, tls }: Pick<NodeSettings, 'listen' | 'tls'>,
): Promise<string> {
  const urlHost = formatUrlHost(host);
  try {
    return `${urlSchemeOf(tls)}://${urlHost}:${(await app.listen(host, port)).port}`;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'EADDRINUSE') {
      throw new OptionsError(
        `${urlHost}:${port} is taken by another program: stop it, or choose another port with --listen ${urlHost}:PORT.`,
      );
    }
    throw new OptionsError(`Cannot listen on ${urlHost}:${port} (${message}): choose another address with --listen.`);
  }
}

/**
 * Checks the address before a data directory is created, so that a node that cannot listen creates none. Another process may
 * still take the address afterwards; {@link listenOnHttpPort} then reports that.
 * @throws OptionsError when the address is not available
 */
export async function requireFreePort(settings: Pick<NodeSettings, 'listen' | 'tls'>): Promise<void> {
  const probePort: HttpApp['listen'] = (host, port) =>
    new Promise((resolve, reject) => {
      const probe = createServer((socket) => socket.destroy());
      probe.once('error', reject);
      probe.listen({ host, port }, () => probe.close(() => resolve({ port })));
    });
  await listenOnHttpPort({ listen: probePort }, settings);
}

export function urlSchemeOf({ cert }: NodeSettings['tls']): 'http' | 'https' {
  return cert === undefined ? 'http' : 'https';
}

export function formatUrlHost(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/** Whether the server listens on all addresses, so that the host names none that clients can use. */
export function isWildcardHost(host: string): boolean {
  return host === '0.0.0.0' || /^[0:]+$/.test(host);
}
