/** The entry `tercet/client` in Node, whose clients make their frequent calls over a WebSocket. */

import { connect as connectAnywhere } from '../client/client.ts';
import { executorOfClient, isInBunOrDeno } from '../client/requests/client-call-executor.ts';
import { isInWorkerd } from '../client/requests/waiting.ts';
import { isInBrowser } from '../client/requests/wire.ts';
import { CallSocketPool } from './call-socket-pool.ts';
import { SocketRouter } from './socket-router.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export * from '../client/client.ts';

/** These runtimes may get this entry too. An open WebSocket would keep their scripts from ending. */
const isInNode = !(isInBunOrDeno || isInWorkerd || isInBrowser);

/** A web server may connect once for each of its requests, so all clients share their sockets. */
const pool = new CallSocketPool({ callsBeforeOpening: 8 });

const connectInNode: typeof connectAnywhere = (to, options = {}) => {
  const client = connectAnywhere(to, options);
  // A program's own `fetch` gets every call, and a proxy may need to see the program's headers.
  const needsHttp =
    options.socket === false ||
    options.fetch !== undefined ||
    [to].flat().some((address) => typeof address !== 'string') ||
    Object.keys(options.headers ?? {}).some((name) => name !== 'authorization');
  if (isInNode && !needsHttp) executorOfClient.get(client)!.transport = new SocketRouter(pool);
  return client;
};

export { connectInNode as connect };
