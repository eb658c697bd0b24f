/** Opens the server's port, and explains why if that fails. */

import { createServer } from 'node:net';
import { type NodeSettings, OptionsError } from '../config/config.ts';
import type { App } from './app.ts';

/** @throws OptionsError when the address is not available */
export async function listen(
  app: Pick<App, 'listen'>,
  { listen: { host, port }, tls }: Pick<NodeSettings, 'listen' | 'tls'>,
): Promise<string> {
  const shown = shownHost(host);
  try {
    return `${schemeOf(tls)}://${shown}:${(await app.listen(host, port)).port}`;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'EADDRINUSE') {
      throw new OptionsError(
        `${shown}:${port} is taken by another program: stop it, or choose another port with --listen ${shown}:PORT.`,
      );
    }
    throw new OptionsError(`Cannot listen on ${shown}:${port} (${message}): choose another address with --listen.`);
  }
}

/**
 * Checks the address before a data directory is created, so that a node that cannot listen creates none. Another process may
 * still take the address afterwards; {@link listen} then reports that.
 * @throws OptionsError when the address is not available
 */
export async function mustBeFree(settings: Pick<NodeSettings, 'listen' | 'tls'>): Promise<void> {
  const tryOut: App['listen'] = (host, port) =>
    new Promise((resolve, reject) => {
      const probe = createServer((socket) => socket.destroy());
      probe.once('error', reject);
      probe.listen({ host, port }, () => probe.close(() => resolve({ port })));
    });
  await listen({ listen: tryOut }, settings);
}

/** The scheme in the URL of a node. */
export function schemeOf({ cert }: NodeSettings['tls']): 'http' | 'https' {
  return cert === undefined ? 'http' : 'https';
}

/** The form of a host in a URL. */
export function shownHost(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/** Whether the server listens on all addresses, so that the host names none that clients can use. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || /^[0:]+$/.test(host);
}
