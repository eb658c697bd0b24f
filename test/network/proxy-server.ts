import { createServer, type RequestListener, type Server } from 'node:http';
import { httpKeepAliveMsDefault } from '../../src/core/config/config.ts';

/**
 * A server that may pass on a node's headers. Their `Keep-Alive` tells clients how long an idle connection lasts, so this server keeps
 * it as long. Otherwise a request fails that is sent just when Node's own five seconds end.
 */
export function createProxyServer(listener: RequestListener): Server {
  return createServer({ keepAliveTimeout: httpKeepAliveMsDefault }, listener);
}
