/**
 * The worker thread that sends a busy leader's heartbeats to the other nodes; HeartbeatSender starts it. When its lease
 * is not renewed it closes its connections, which tells the peers to stop watching.
 */

import { request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import { isIP, type Socket } from 'node:net';
import { toDnsLookupFunction } from '../../../core/runtime/dns-lookups.ts';
import { serveThreadRequests } from '../../../core/runtime/thread-server.ts';
import { createTlsContextWithCa } from '../../../core/runtime/tls-certificates.ts';
import {
  type HeartbeatTarget,
  type HeartbeatThreadRequest,
  heartbeatRenewalIntervalMs,
  heartbeatThreadIntervalMs,
} from './heartbeat-sender.ts';

const connectMsMax = 3_000;
const leaseMs = 3 * heartbeatRenewalIntervalMs;
/** A peer that refuses heartbeats says so in its log each time. */
const afterRefusalMs = 60_000;
const beat = Buffer.of(0);

const sockets = new Map<string, Socket>();
const nextDialAtMs = new Map<string, number>();
let renewedAtMs = 0;
let timer: NodeJS.Timeout | undefined;

serveThreadRequests<HeartbeatThreadRequest>(({ authorities, dials }) => {
  renewedAtMs = performance.now();
  for (const dial of dials)
    if (!sockets.has(dial.peer) && renewedAtMs >= (nextDialAtMs.get(dial.peer) ?? 0)) open(dial, authorities);
}, String);

function open({ address, headers, peer, url }: HeartbeatTarget, authorities: Uint8Array | undefined): void {
  nextDialAtMs.set(peer, renewedAtMs + connectMsMax);
  const request = (url.startsWith('https:') ? requestHttps : requestHttp)(url, {
    ...(authorities && { secureContext: createTlsContextWithCa('--tls-ca', Buffer.from(authorities)) }),
    agent: false,
    lookup: toDnsLookupFunction(async () => [{ address, family: isIP(address) }]),
    headers,
    timeout: connectMsMax,
  });
  // The node's own link to the peer meets the same faults, and reports them.
  for (const fault of ['error', 'timeout']) request.on(fault, () => request.destroy());
  request.on('response', () => {
    nextDialAtMs.set(peer, performance.now() + afterRefusalMs);
    request.destroy();
  });
  request.on('upgrade', (_response, socket) => keep(peer, socket));
  request.end();
}

function keep(peer: string, socket: Socket): void {
  sockets.get(peer)?.destroy();
  sockets.set(peer, socket);
  socket.setNoDelay(true).setTimeout(0).resume();
  socket.on('error', () => socket.destroy());
  socket.on('close', () => sockets.get(peer) === socket && sockets.delete(peer));
  timer ??= setInterval(send, heartbeatThreadIntervalMs);
}

function send(): void {
  if (performance.now() - renewedAtMs < leaseMs) {
    for (const socket of sockets.values()) if (!socket.writableNeedDrain) socket.write(beat);
    return;
  }
  for (const socket of sockets.values()) socket.destroy();
  clearInterval(timer);
  timer = undefined;
}
