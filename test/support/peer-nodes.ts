/** Nodes for tests of the transport: each a real HTTP server on a free port, with a transport behind it. */

import { createServer } from 'node:http';
import {
  type AddressInfo,
  createConnection,
  createServer as createTcpServer,
  type Socket,
  type Server as TcpServer,
} from 'node:net';
import { expect, vi } from 'vitest';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import type { PeerAuthenticator } from '../../src/replication/peers/peer-handshake.ts';
import type { PeerTransportLimits } from '../../src/replication/peers/peer-limits.ts';
import type { PeerLinkState } from '../../src/replication/peers/peer-link.ts';
import {
  createPeerTransport,
  type PeerTransport,
  type PeerTransportOptions,
} from '../../src/replication/peers/peer-transport.ts';
import { createPeerAuthProofVerifier, signPeerRequest } from '../../src/server/access/peer-proof.ts';

export const testClusterUuid = 'c'.repeat(32);

/** Retries quickly, and waits long before it takes a silent peer for dead. */
const testLimits: Partial<PeerTransportLimits> = { retryMsMin: 5, retryMsMax: 20, silentBeatsMax: 1_000 };

export interface ReceivedTestMessage {
  readonly from: string;
  readonly kind: number;
  readonly text: string;
}

export interface PeerTestNode {
  readonly name: string;
  readonly url: string;
  readonly port: number;
  readonly transport: PeerTransport;
  readonly received: ReceivedTestMessage[];
  readonly states: string[];
  readonly logged: { readonly level: string; readonly message: string; readonly reason: unknown }[];
  readonly defects: unknown[];
  /** The server's ends of all connections so far. */
  readonly sockets: Socket[];
  close(): Promise<void>;
}

export interface PeerTestNodeOptions extends Partial<Omit<PeerTransportOptions, 'self' | 'peers'>> {
  readonly secret?: string;
  readonly port?: number;
  readonly peers?: readonly string[];
}

const nodes = new Set<PeerTestNode>();
const closers: (() => Promise<void>)[] = [];

/** Closes all nodes, in `afterEach`. */
export async function closePeerNodes(): Promise<void> {
  for (const close of closers.splice(0)) await close();
  for (const node of [...nodes]) await node.close();
}

export function createTestAuthenticator(name: string, secret = 'the secret of the cluster'): PeerAuthenticator {
  const proofs = createPeerAuthProofVerifier([secret], systemClock);
  return { prove: (request) => signPeerRequest([secret], name, request, systemClock.now()), check: proofs.check };
}

/** Starts a node that listens and knows the names of `peers`. {@link linkPeerNodes} sets their addresses. */
export async function startPeerNode(name: string, options: PeerTestNodeOptions = {}): Promise<PeerTestNode> {
  const { secret, port = 0, peers = [], limits, ...overrides } = options;
  const {
    received,
    states,
    logged,
    defects,
    sockets,
  }: Pick<PeerTestNode, 'received' | 'states' | 'logged' | 'defects' | 'sockets'> = {
    received: [],
    states: [],
    logged: [],
    defects: [],
    sockets: [],
  };
  const logAs = (level: string) => (fields: object, message: string) =>
    logged.push({ level, message, reason: (fields as { reason?: unknown }).reason });
  const transport = createPeerTransport({
    self: name,
    cluster: testClusterUuid,
    prover: createTestAuthenticator(name, secret),
    clock: systemClock,
    random: { next: () => 0.5, hex: systemRandom.hex },
    peers: peers.map((peer) => ({ name: peer, url: 'http://127.0.0.1:1' })),
    log: { info: logAs('info'), warn: logAs('warn'), error: logAs('error') },
    onMessage: (from, kind, bytes) => received.push({ from, kind, text: Buffer.from(bytes).toString() }),
    onRequest: (_from, _kind, bytes) => bytes,
    onState: (peer: string, state: PeerLinkState) => states.push(`${peer} ${state.kind}`),
    onDamage: (_peer, error) => defects.push(error),
    onDefect: (error) => defects.push(error),
    ...overrides,
    limits: { ...testLimits, ...limits },
  });
  const server = createServer((_request, response) => response.writeHead(404).end());
  server.on('upgrade', transport.accept);
  server.on('connection', (socket) => sockets.push(socket));
  const at = await listen(server, port);
  const close = async () => {
    nodes.delete(node);
    const closed = new Promise((resolve) => server.close(resolve));
    await transport.close();
    server.closeAllConnections();
    await closed;
  };
  const url = `http://127.0.0.1:${at}`;
  const node = { name, url, port: at, transport, received, states, logged, defects, sockets, close };
  nodes.add(node);
  return node;
}

/** Makes every node dial every other. */
export function linkPeerNodes(...linked: readonly PeerTestNode[]): void {
  for (const { name, transport } of linked) {
    for (const peer of linked) if (peer.name !== name) transport.addPeer({ name: peer.name, url: peer.url });
  }
  for (const { transport } of linked) transport.start();
}

export async function untilLinkUp(from: PeerTestNode, to: PeerTestNode): Promise<void> {
  await retryUntilPassing(() => expect(from.transport.linkState(to.name).kind).toBe('up'));
}

/** Two nodes with links in both directions. */
export async function startLinkedPair(
  options: { readonly n1?: PeerTestNodeOptions; readonly n2?: PeerTestNodeOptions } = {},
) {
  const [n1, n2] = [await startPeerNode('n1', options.n1), await startPeerNode('n2', options.n2)];
  linkPeerNodes(n1, n2);
  await untilLinkUp(n1, n2);
  await untilLinkUp(n2, n1);
  return { n1, n2 };
}

export function retryUntilPassing(check: () => void | Promise<void>): Promise<void> {
  return vi.waitFor(check, { timeout: 20_000, interval: 5 });
}

export function textToBuffer(text: string): Buffer {
  return Buffer.from(text);
}

/** A proxy to a port that can be paused: bytes then wait, as on the way to a process that is paused. */
export async function startStallableProxy(port: number) {
  const sockets: Socket[] = [];
  let isStalled = false;
  const server = createTcpServer((near) => {
    const far = createConnection({ host: '127.0.0.1', port });
    for (const socket of [near, far]) {
      sockets.push(socket);
      socket.on('error', () => socket.destroy());
    }
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on('data', (chunk) => to.write(chunk));
      from.on('close', () => to.destroy());
      if (isStalled) from.pause();
    }
  });
  closers.push(() => {
    for (const socket of sockets) socket.destroy();
    return new Promise((resolve) => server.close(() => resolve()));
  });
  return {
    url: `http://127.0.0.1:${await listen(server, 0)}`,
    setStalled(stalled: boolean): void {
      isStalled = stalled;
      for (const socket of sockets) {
        if (stalled) socket.pause();
        else socket.resume();
      }
    },
  };
}

async function listen(server: TcpServer, port: number): Promise<number> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, '127.0.0.1', resolve);
  });
  return (server.address() as AddressInfo).port;
}
