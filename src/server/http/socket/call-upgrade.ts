/** HTTP handler (routes.ts) of `/_calls`: opens the WebSocket of a server program. The connection has no rights, only its calls do. */

import { WebSocketServer } from 'ws';
import { callSocketProtocol } from '../../../core/calls/socket-protocol.ts';
import { failure } from '../../../core/errors/errors.ts';
import { clientConnectionOf } from '../exchange/client-connection.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { CallConnection } from './call-connection.ts';

const { messageBytesMax, name, nodeHeader, offerHeader } = callSocketProtocol;

export function handleCallSocketUpgrade(exchange: HttpExchange): void {
  const { headers, request, services, shared, takeOver } = exchange;
  if (takeOver === undefined || headers['sec-websocket-protocol'] !== name)
    throw failure('upgrade_required', `This path takes only a WebSocket with the protocol ${name}.`);
  // A proxy that signs its clients in could not do so for their calls. After this refusal they stay on HTTP.
  if (headers.origin !== undefined || headers.cookie !== undefined || headers.authorization !== undefined)
    throw failure(
      'forbidden',
      'This WebSocket takes no Origin, Cookie or Authorization. Each call brings its own login.',
    );
  if (shared.connections.isLeaving)
    throw failure('service_unavailable', 'This node is being stopped: ask another one.');
  const server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    autoPong: false,
    maxPayload: messageBytesMax,
  });
  server.on('headers', (lines) =>
    lines.push(`${offerHeader}: ${services.node.clusterUuid}`, `${nodeHeader}: ${services.node.name}`),
  );
  const { head, socket } = takeOver();
  server.handleUpgrade(request, socket, head, (webSocket) => {
    const connection = new CallConnection(exchange, webSocket);
    shared.callConnections.add(connection);
    webSocket.once('close', () => shared.callConnections.delete(connection));
    // A node that stops waits for the open calls.
    shared.connections.add(clientConnectionOf(request));
  });
}
