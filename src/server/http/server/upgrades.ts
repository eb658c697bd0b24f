/**
 * Tells the HTTP server whether a request asks to upgrade to a peer's stream or to a WebSocket. The server
 * has no listener for `upgrade`, so Node parses every such request as an ordinary one, and an editor passes the same
 * checks as everybody.
 */

import type { IncomingMessage } from 'node:http';
import { callSocketProtocol } from '../../../core/calls/socket-protocol.ts';
import { isPeerUpgradeHeader } from '../../../replication/peers/peer-handshake.ts';
import { hasRequestBody } from '../exchange/request-body.ts';

const editorPath = /^\/[^/?]+\/_collaborate\//;

/** Undefined: the request is answered as if it had not asked (RFC 9110 §7.8). curl asks for HTTP/2 like this. */
export function requestedProtocolUpgrade(request: IncomingMessage): 'peer' | 'editor' | 'calls' | undefined {
  const { headers, method, url = '' } = request;
  const { upgrade } = headers;
  if (upgrade === undefined || !/\bupgrade\b/i.test(headers.connection ?? '') || hasRequestBody(request))
    return undefined;
  if (isPeerUpgradeHeader(upgrade)) return 'peer';
  if (method !== 'GET' || upgrade.toLowerCase() !== 'websocket') return undefined;
  if (url === callSocketProtocol.path) return 'calls';
  return editorPath.test(url) ? 'editor' : undefined;
}
