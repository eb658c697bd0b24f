/**
 * Computes CouchDB's `instance_start_time` for database info and sync responses. It shows a replicator that a database
 * was deleted and created again, so that old checkpoints do not count. In CouchDB it is the time of creation. Here it
 * is a number of the same form that is equal on all nodes, whose clocks may differ.
 */

import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { Database } from '../../../storage/database/database.ts';
import {
  couchInstanceStartTimeOf,
  identityForInstanceStartTime,
} from '../../../storage/database/instance-start-time.ts';
import type { HttpExchange } from '../exchange/exchange.ts';

export function databaseInstanceStartTime(
  { services }: Pick<HttpExchange, 'services'>,
  { incarnation, name }: Database,
): string {
  const replication = services.databases.replication(name);
  // Where each replica counts its changes by itself, incarnations differ between nodes, so the identity is used.
  const identity = 'identity' in replication ? replication.identity : incarnation;
  return couchInstanceStartTimeOf(identityForInstanceStartTime(identity, replication), sha256Digest128);
}
