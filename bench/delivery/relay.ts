/** One person's line to a server: a TCP relay that counts the bytes of both directions, and can delay them. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface Relay {
  readonly port: number;
  /** So far, in both directions, without the headers of TCP and IP. */
  readonly bytes: number;
  close(): void;
}

/** @param delayMs for each direction. The handshake of a new connection is not delayed */
export async function openRelay({ delayMs, to }: { readonly delayMs: number; readonly to: number }): Promise<Relay> {
  const sockets = new Set<Socket>();
  // Timers of one duration run in the order in which they were set.
  const later = (work: () => void) => (delayMs === 0 ? work() : setTimeout(work, delayMs));
  const forward = (from: Socket, onward: Socket) => {
    sockets.add(from);
    from.on('data', (chunk) => {
      relay.bytes += chunk.length;
      later(() => onward.write(chunk));
    });
    from.on('error', () => onward.destroy());
    from.on('close', () => {
      sockets.delete(from);
      later(() => onward.end());
    });
  };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: '127.0.0.1', port: to, noDelay: true });
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const relay = {
    port: (server.address() as AddressInfo).port,
    bytes: 0,
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  return relay;
}
