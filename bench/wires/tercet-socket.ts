/** A light client of Tercet's WebSocket for calls. All wires to one node share a socket, as those of gRPC share a channel. */

import { once } from 'node:events';
import { WebSocket } from 'ws';
import type { HostAndPort } from '../http-connection.ts';
import { groupDatabase } from './http.ts';
import type { WireConnection } from './wire.ts';

const separator = '\x1e';
const wires = new Map<string, Promise<WireConnection>>();

export function openSocketWire({ host, port }: HostAndPort): Promise<WireConnection> {
  const url = `ws://${host}:${port}/_calls`;
  const wire =
    wires.get(url) ??
    open(url).catch((error) => {
      wires.delete(url);
      throw error;
    });
  wires.set(url, wire);
  return wire;
}

async function open(url: string): Promise<WireConnection> {
  const socket = new WebSocket(url, 'tercet.calls.1');
  await once(socket, 'open');
  const waiting = new Map<number, (status?: number) => void>();
  const records: string[] = [];
  let lastId = 0;
  socket.on('message', (message) => {
    const parts = String(message).split(separator);
    for (let at = 0; at < parts.length; at += 2) {
      const [id, status] = JSON.parse(parts[at]!);
      waiting.get(id)!(status);
      waiting.delete(id);
    }
  });
  socket.on('close', () => {
    for (const answer of waiting.values()) answer();
  });
  const call = async (method: string, key: string, body = '') => {
    if (records.length === 0) setImmediate(() => socket.send(records.splice(0).join(separator)));
    records.push(`[${++lastId},"${method}","/${groupDatabase}/${key}",{}]${separator}${body}`);
    const status = await new Promise<number | undefined>((resolve) => waiting.set(lastId, resolve));
    if (status === undefined || status >= 300) throw new Error(`${method} ${key} was answered ${status}`);
  };
  return {
    put: (key, value) => call('PUT', key, value),
    get: (key) => call('GET', key),
    close: () => {
      wires.delete(url);
      socket.terminate();
    },
  };
}
