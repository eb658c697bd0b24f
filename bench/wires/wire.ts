/** How the load client speaks to a cluster: one {@link WireConnection} is one connection with one request on its way. */

import type { HostAndPort } from '../http-connection.ts';
import { openGrpcWire } from './etcd-grpc.ts';
import { openNpmWire } from './etcd-npm.ts';
import { openGatewayWire, openTercetWire } from './http.ts';
import { openMongoWire } from './mongodb.ts';
import { openPostgresWire } from './postgres.ts';
import { openRedisWire } from './redis.ts';
import { openSocketWire } from './tercet-socket.ts';
import { openClientWire } from './typed-client.ts';

export type WireProtocol =
  | 'tercet'
  | 'tercet-client'
  | 'tercet-socket'
  | 'etcd-http'
  | 'etcd-grpc'
  | 'etcd-npm'
  | 'mongodb'
  | 'redis'
  | 'postgres';

export interface WireConnection {
  /** Resolves once the cluster says that the value is as durable as it was asked to make it. */
  put(key: string, value: string): Promise<void>;
  /** Rejects when there is no such value. */
  get(key: string): Promise<void>;
  close(): void;
}

export function openWire(protocol: WireProtocol, address: HostAndPort): Promise<WireConnection> {
  switch (protocol) {
    case 'tercet':
      return openTercetWire(address);
    case 'tercet-client':
      return openClientWire(address);
    case 'tercet-socket':
      return openSocketWire(address);
    case 'etcd-http':
      return openGatewayWire(address);
    case 'etcd-grpc':
      return openGrpcWire(address);
    case 'etcd-npm':
      return openNpmWire(address);
    case 'mongodb':
      return openMongoWire(address);
    case 'redis':
      return openRedisWire(address);
    case 'postgres':
      return openPostgresWire(address);
  }
}
