/**
 * Begins the streams of a new `_news` connection with a batch without changes, in place of the database's name (news-endpoint.ts).
 * A client renews its connection for each new subscription. Its other feeds see by this batch that they have missed nothing.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import type { NewsLine } from '../../../core/sync/change-batches.ts';
import type { NodeServices } from '../../../replication/services/node-services.ts';
import { type StreamTopic, streamNameOf } from '../sync-position.ts';
import type { BatchConnection } from './change-stream.ts';
import { readBroadcastPosition } from './database-broadcast.ts';

/** False if the connection needs the name. @param topics those of one database, by their indexes in the request */
export function sendFirstBatches(
  services: NodeServices,
  connection: BatchConnection,
  name: string,
  topics: ReadonlyMap<number, StreamTopic>,
): boolean {
  if (!connection.isReaderOf(name) || [...topics.values()].some(({ format }) => format !== 'changes')) return false;
  try {
    const at = readBroadcastPosition(services, name);
    if (at === undefined) return false;
    const { database, place: to, sequence: position, version } = at;
    const lines = [...topics].flatMap(([subscription, topic]): NewsLine[] => {
      const stream = streamNameOf(topic, version);
      return [
        { subscription, stream, to, position },
        { stream, to, position: [], changes: [], purges: database.counters.purgeSequence },
      ];
    });
    return connection.sendBatch(database, [Buffer.from(lines.map((line) => `${JSON.stringify(line)}\n`).join(''))]);
  } catch (cause) {
    // The client hears the cause from `_changes`.
    if (cause instanceof TercetError) return false;
    throw cause;
  }
}
