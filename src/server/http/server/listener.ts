/**
 * The TCP listener of a node's HTTP server (http-server.ts). With a certificate it takes both TLS and plain HTTP, so it
 * looks at the first byte of each connection: a TLS handshake begins with 22, and an HTTP request with a letter.
 *
 *   TLS           ──► handshake ──► `onReady`
 *   HTTP          ──► without a certificate, or where TLS is optional: `onReady` at once
 *                 ──► otherwise: an answer that says to use https://
 */

import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { failure } from '../../../core/errors/errors.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { TlsServices } from '../../../replication/services/tls-services.ts';
import { endSocketWithError } from './client-errors.ts';

const handshake = 22;
const useHttpsMessage = 'This node speaks HTTPS: begin the URL with https://.';

export interface TcpListenerOptions {
  readonly clock: Clock;
  readonly tls: TlsServices | undefined;
  /** The time that a client has for its first byte, and again for its handshake. */
  readonly timeoutMs: number;
  /** Called for a TCP connection that has to show its protocol first. */
  readonly onArriving: (socket: Socket) => void;
  /** Called when a socket carries HTTP. @param arrived its TCP connection, if `onArriving` got that */
  readonly onReady: (socket: Socket, arrived?: Socket) => void;
}

export function createTcpListener(context: TcpListenerOptions): Server {
  const { onReady, tls } = context;
  const accept = tls?.serverCertificate === undefined ? onReady : tlsAcceptor(context, tls);
  // A client may close its half after its last request, and still wait for the answer.
  return createServer({ allowHalfOpen: true, noDelay: true }, accept);
}

function tlsAcceptor(
  { clock, onArriving, onReady, timeoutMs }: TcpListenerOptions,
  tls: TlsServices,
): (socket: Socket) => void {
  /** Connections in their handshake, by their addresses. A TLS socket does not tell which one it wraps. */
  const handshaking = new Map<string, Socket>();
  const { cert, key } = tls.serverCertificate ?? {};
  const options = { cert, key, handshakeTimeout: timeoutMs, ALPNProtocols: ['http/1.1'] };
  const server = createTlsServer(options, (socket) => {
    socket.allowHalfOpen = true;
    onReady(socket, handshaking.get(addressesOf(socket)));
  });
  server.on('tlsClientError', (_error, socket) => socket.destroy());
  tls.onRenewed((renewed) => server.setSecureContext({ cert: renewed.cert, key: renewed.key }));
  const shakeHands = (socket: Socket): void => {
    const addresses = addressesOf(socket);
    handshaking.set(addresses, socket);
    socket.once('close', () => handshaking.get(addresses) === socket && handshaking.delete(addresses));
    // A client that closes its half cannot finish the handshake.
    socket.allowHalfOpen = false;
    server.emit('connection', socket);
  };
  return (socket) => {
    socket.on('error', () => socket.destroy());
    onArriving(socket);
    onFirstByte(clock, socket, timeoutMs, (byte) => {
      if (byte === handshake) shakeHands(socket);
      else if (tls.isOptional) onReady(socket, socket);
      else endSocketWithError(clock, socket, failure('bad_request', useHttpsMessage));
    });
  };
}

function onFirstByte(clock: Clock, socket: Socket, timeoutMs: number, onByte: (byte: number) => void): void {
  const forget = clock.after(timeoutMs, () => socket.destroy());
  socket.once('close', forget);
  socket.once('readable', () => {
    forget();
    socket.off('close', forget);
    const bytes = socket.read() as Buffer | null;
    const first = bytes?.[0];
    if (bytes === null || first === undefined) return void socket.destroy();
    socket.unshift(bytes);
    onByte(first);
  });
}

function addressesOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
