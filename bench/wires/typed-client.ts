/** Tercet through its typed client over HTTP. All wires to one node share a client, as those of etcd's npm client do. */

import { connect, type Database } from '../../src/sdk/client/client.ts';
import type { HostAndPort } from '../http-connection.ts';
import { groupDatabase } from './http.ts';
import type { WireConnection } from './wire.ts';

const databases = new Map<string, Database<object>>();

export async function openClientWire({ host, port }: HostAndPort): Promise<WireConnection> {
  const url = `http://${host}:${port}`;
  const database = databases.get(url) ?? connect(url, { strict: true }).database<object>(groupDatabase);
  databases.set(url, database);
  return {
    put: async (_key, value) => {
      await database.put(JSON.parse(value));
    },
    get: async (key) => {
      if ((await database.get(key)) === undefined) throw new Error(`${key} is missing`);
    },
    close: () => databases.delete(url),
  };
}
