/** Finds free TCP ports on this machine, for the nodes of `tercet dev` and of a test cluster. */

import { createServer } from 'node:net';
import { OptionsError } from '../config/config.ts';

export interface FreePortSearchResult {
  readonly ports: readonly number[];
  /** Ports that were wanted but are in use. */
  readonly taken: readonly number[];
}

const portMax = 65_535;
/** With so many taken ports in a row, something else must be wrong. */
const triesMax = 200;

/** The first `count` free ports, searched from `first` on; any free ports when `first` is 0. @throws OptionsError */
export async function findFreePorts(first: number, count: number): Promise<FreePortSearchResult> {
  const ports: number[] = [];
  const taken: number[] = [];
  for (let tries = 0; ports.length < count; tries += 1) {
    const wanted = first === 0 ? 0 : first + tries;
    if (wanted > portMax || tries === triesMax) {
      throw new OptionsError(`Found no ${count} free ports from ${first} on: choose others with --port PORT.`);
    }
    const port = await tryPort(wanted);
    if (port === undefined) taken.push(wanted);
    else if (!ports.includes(port)) ports.push(port);
  }
  return { ports, taken };
}

/** The port, if it is free now. Another program may still take it before the node does; the node then reports that. */
function tryPort(port: number): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const probe = createServer();
    probe.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EADDRINUSE' || error.code === 'EACCES') resolve(undefined);
      else reject(error);
    });
    probe.listen({ port, host: '127.0.0.1', exclusive: true }, () => {
      const address = probe.address();
      const found = typeof address === 'object' && address !== null ? address.port : port;
      probe.close(() => resolve(found));
    });
  });
}
