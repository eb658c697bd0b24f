/**
 * Says where this node is when news-connection.ts names a database. Behind a load balancer the device's pull may reach a replica
 * that lags, and the device pulls again until it has come to this cursor (device/sync/lagging-replicas.ts).
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { NameLine, StreamCursor } from '../../core/sync/change-batches.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import { type StreamTopic, streamNameOf, streamVersionOf, syncEpochOf } from './sync-position.ts';

/** No pull gives this cursor, so the device goes on until the next name. */
const notReady: StreamCursor = { stream: '', to: 0 };

/** @param topics those of one database, by their indexes in the request */
export function announcedCursorsOf(
  services: NodeServices,
  name: string,
  topics: ReadonlyMap<number, StreamTopic>,
): NameLine['cursors'] {
  const ofDevices = [...topics].filter(([, { format }]) => format === 'sync');
  // A node without a replica repeats the name by itself.
  if (ofDevices.length === 0 || services.leaderless?.placementOf(name)?.isOwner === false) return undefined;
  const at = readPlace(services, name);
  return Object.fromEntries(
    ofDevices.map(([index, topic]) => [index, at ? { stream: streamNameOf(topic, at.version), to: at.to } : notReady]),
  );
}

/** A replica that is still filling has a place too. It may become ready without a further change, and so without a further name. */
function readPlace(services: NodeServices, name: string) {
  try {
    const database = services.databases.get(name);
    return { version: streamVersionOf(database, syncEpochOf(services, database)), to: database.place };
  } catch (cause) {
    // The client hears the cause from `_sync`.
    if (cause instanceof TercetError) return undefined;
    throw cause;
  }
}
