/**
 * The server of a node with a certificate. One port takes both protocols, so the server looks at the first byte of each
 * connection: a TLS handshake begins with 22, and an HTTP request with a letter.
 *
 *   TLS           ──► handshake ──► `secureConnection` ──► requests
 *   HTTP          ──► where TLS is optional: `secureConnection` at once ──► requests
 *                 ──► otherwise: an answer that says to use https://
 */

import { Server as HttpsServer, type ServerOptions } from 'node:https';
import type { Socket } from 'node:net';
import { failure } from '../../errors.ts';
import type { TlsServices } from '../../services/tls-services.ts';
import { endWith } from './client-errors.ts';

const handshake = 22;

export class TlsServer extends HttpsServer {
  /** Connections that have not reached HTTP yet, by the address of the client. */
  readonly #arriving = new Map<string, Socket>();
  readonly #heardMsMax: number;

  constructor(options: ServerOptions & { readonly headersTimeout: number }, tls: TlsServices) {
    const { cert, key } = tls.shown ?? {};
    super({ ...options, cert, key, handshakeTimeout: options.headersTimeout, allowHalfOpen: true });
    this.#heardMsMax = options.headersTimeout;
    tls.onRenewed((renewed) => this.setSecureContext({ cert: renewed.cert, key: renewed.key }));
    const [startHandshake] = this.listeners('connection');
    this.removeAllListeners('connection');
    this.on('connection', (socket: Socket) => {
      const address = addressOf(socket);
      this.#arriving.set(address, socket);
      socket.once('close', () => {
        if (this.#arriving.get(address) === socket) this.#arriving.delete(address);
      });
      this.#onFirstByte(socket, (byte) => {
        if (byte === handshake) startHandshake?.call(this, socket);
        else if (tls.isOptional) this.emit('secureConnection', socket);
        else endWith(socket, failure('bad_request', 'This node speaks HTTPS: begin the URL with https://.'));
      });
    });
  }

  /** Returns the TCP connection under a new HTTP connection, once. With plain HTTP both are the same. */
  arrived(socket: Socket): Socket | undefined {
    const address = addressOf(socket);
    const before = this.#arriving.get(address);
    this.#arriving.delete(address);
    return before;
  }

  override closeIdleConnections(): void {
    super.closeIdleConnections();
    for (const socket of this.#arriving.values()) socket.destroy();
  }

  #onFirstByte(socket: Socket, heard: (byte: number) => void): void {
    const giveUp = (): void => void socket.destroy();
    const timer = setTimeout(giveUp, this.#heardMsMax);
    const forget = () => clearTimeout(timer);
    socket.once('error', giveUp).once('close', forget);
    socket.once('readable', () => {
      forget();
      socket.off('error', giveUp).off('close', forget);
      const bytes = socket.read() as Buffer | null;
      const first = bytes?.[0];
      if (bytes === null || first === undefined) return giveUp();
      socket.unshift(bytes);
      heard(first);
    });
  }
}

function addressOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
