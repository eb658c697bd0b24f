/** A TCP relay that breaks its connections at given bytes. It knows no protocol, so it serves HTTP, TLS, WebSockets and peers alike. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';

export interface Fault {
  /** What the node sees. A stall ends by itself; the other kinds end the client's bytes. */
  readonly kind: 'reset' | 'close' | 'half-close' | 'stall';
  /** Whose bytes are counted. */
  readonly of: 'client' | 'node';
  readonly afterBytes: number;
  /** How long nothing passes in that direction, before the last `lateBytes` do and the fault strikes. */
  readonly pauseMs: number;
  readonly lateBytes: number;
}

/** Each power of two between the limits is equally likely, so handshakes and heads get as many faults as large bodies. */
export function anyFault(bytes: { readonly min: number; readonly max: number }): fc.Arbitrary<Fault> {
  const exponent = {
    min: Math.ceil(100 * Math.log2(bytes.min)),
    max: Math.floor(100 * Math.log2(bytes.max)),
  };
  return fc.record({
    kind: fc.constantFrom('reset', 'reset', 'reset', 'close', 'half-close', 'stall'),
    of: fc.constantFrom('client', 'client', 'node'),
    afterBytes: fc.integer(exponent).map((hundredths) => Math.round(2 ** (hundredths / 100))),
    pauseMs: fc.constantFrom(0, 1, 1, 2, 30),
    lateBytes: fc.constantFrom(0, 1, 50, 5_000),
  });
}

export interface FaultyRelay {
  readonly port: number;
  /** The number of faults that have struck. */
  readonly struck: () => number;
  /** Ends all connections, so that their successors get faults. */
  cut(): void;
  close(): Promise<void>;
}

/** @param nextFault called for each new connection */
export async function openFaultyRelay(nodePort: number, nextFault: () => Fault | undefined): Promise<FaultyRelay> {
  const sockets = new Set<Socket>();
  let struck = 0;
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
    const node = connect({ host: '127.0.0.1', port: nodePort, allowHalfOpen: true, noDelay: true });
    const fault = nextFault();
    const cut = () => {
      client.destroy();
      node.destroy();
    };
    for (const socket of [client, node]) {
      sockets.add(socket);
      socket.on('error', cut).on('close', () => sockets.delete(socket));
    }
    const strike = ({ kind }: Fault) => {
      struck += 1;
      if (kind === 'half-close') {
        client.unpipe(node).removeAllListeners('data').resume();
        node.end();
      }
      // A socket that has begun to close cannot be reset.
      if (kind === 'reset' && node.writable) node.resetAndDestroy();
      if (kind === 'reset' || kind === 'close') cut();
    };
    pass(client, node, fault?.of === 'client' ? fault : undefined, strike);
    pass(node, client, fault?.of === 'node' ? fault : undefined, strike);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cutAll = () => {
    for (const socket of sockets) socket.destroy();
  };
  return {
    port: (server.address() as AddressInfo).port,
    struck: () => struck,
    cut: cutAll,
    async close() {
      cutAll();
      await once(server.close(), 'close');
    },
  };
}

function pass(from: Socket, to: Socket, fault: Fault | undefined, strike: (fault: Fault) => void): void {
  if (fault === undefined) return void from.pipe(to);
  let left = fault.afterBytes;
  const end = () => to.end();
  const write = (bytes: Buffer) => new Promise((resolve) => (to.writable ? to.write(bytes, resolve) : resolve(null)));
  const count = async (bytes: Buffer) => {
    if (bytes.length < left) {
      left -= bytes.length;
      return void write(bytes);
    }
    from.off('data', count).off('end', end).pause();
    await write(bytes.subarray(0, left));
    if (fault.pauseMs > 0) await sleep(fault.pauseMs);
    await write(bytes.subarray(left, left + fault.lateBytes));
    strike(fault);
    if (!to.writable) return void from.resume();
    to.write(bytes.subarray(left + fault.lateBytes));
    from.pipe(to);
  };
  from.on('data', count).on('end', end);
}
