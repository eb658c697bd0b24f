/**
 * etcd by its npm client, with one channel to each node. The client takes more of the processor than etcd's three nodes, so its
 * figures stand only beside those of Tercet's typed client.
 */

import { createRequire } from 'node:module';
import type { HostAndPort } from '../http-connection.ts';
import { cachedPackage } from '../npm-cache.ts';
import type { WireConnection } from './wire.ts';

const etcdClientVersion = '1.1.2';

/** The part of `etcd3` that is used. */
interface EtcdClient {
  readonly kv: {
    put(request: { key: Buffer; value: Buffer }): Promise<unknown>;
    range(request: { key: Buffer }): Promise<{ readonly kvs: readonly unknown[] }>;
  };
  watch(): { prefix(prefix: string): { create(): Promise<EtcdWatcher> } };
  close(): void;
}
interface EtcdWatcher {
  on(event: 'put', listener: (pair: { readonly value: Buffer }) => void): void;
  on(event: 'error', listener: (error: Error) => void): void;
  cancel(): Promise<void>;
}
type EtcdModule = { readonly Etcd3: new (options: { hosts: string }) => EtcdClient };

/** Installs the client once. @throws Error when npm cannot */
export function etcdClientDirectory(): string {
  return cachedPackage('etcd3', etcdClientVersion);
}

const clients = new Map<string, EtcdClient>();

export async function openNpmWire({ host, port }: HostAndPort): Promise<WireConnection> {
  const hosts = `http://${host}:${port}`;
  const client = clients.get(hosts) ?? newEtcdClient(hosts);
  clients.set(hosts, client);
  return {
    put: async (key, value) => {
      await client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) });
    },
    get: async (key) => {
      const { kvs } = await client.kv.range({ key: Buffer.from(key) });
      if (kvs.length !== 1) throw new Error(`${key} is missing`);
    },
    close: () => {
      if (clients.delete(hosts)) client.close();
    },
  };
}

export function newEtcdClient(hosts: string): EtcdClient {
  const home = etcdClientDirectory();
  const { Etcd3 } = createRequire(`${home}/package.json`)('etcd3') as EtcdModule;
  return new Etcd3({ hosts });
}
