/**
 * Reads and writes the checkpoint up to which `MultiLeaderReplicationStream` has copied a multi-leader database from a peer.
 * It is a local document, so the log of a region brings it to the next leader. Data of a release without streams has
 * the checkpoint of a replication over HTTP under the same id, and a stream goes on from that one.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { feedChapterAt } from '../../../core/replication/feed-chapters.ts';
import { feedPositionsInToken, formatFeedPosition, parseSinceToken } from '../../../core/replication/feed-position.ts';
import type { Database } from '../../../storage/database/database.ts';
import { parseReplicationCheckpoint } from '../../replicator/core/checkpoint.ts';
import type { MultiLeaderStreamCheckpoint } from '../core/stream-model.ts';

const noCheckpoint: MultiLeaderStreamCheckpoint = { reach: undefined, passedOver: 0 };

/** A checkpoint that cannot be read counts as none: all revisions are then compared. */
export function readMultiLeaderStreamCheckpoint(replica: Database, id: string): MultiLeaderStreamCheckpoint {
  const stored = readStoredJson(replica, id);
  const httpCheckpoint = parseReplicationCheckpoint(stored);
  if (httpCheckpoint !== undefined) {
    const passedOver = httpCheckpoint.history.reduce((sum, entry) => sum + entry.doc_write_failures, 0);
    return checkpointOf({ sequence: httpCheckpoint.source_last_seq, end: httpCheckpoint.source_last_seq, passedOver });
  }
  // Clients can bring local documents to another replica, of which they are not true.
  if (stored?.session_id !== replica.incarnation) return checkpointAfterSwitch(replica);
  const { doc_write_failures: passedOver, source_end_seq: end, source_last_seq: sequence } = stored;
  const isValid = typeof sequence === 'string' && typeof end === 'string' && typeof passedOver === 'number';
  const purges = typeof stored.source_purges === 'string' ? stored.source_purges : undefined;
  return isValid ? checkpointOf({ sequence, end, passedOver, purges }) : noCheckpoint;
}

/** After a switch all replicas begin with the feed of its base, which they need not compare. */
function checkpointAfterSwitch({ feed: { baseFeed } }: Database): MultiLeaderStreamCheckpoint {
  if (baseFeed?.end === undefined) return noCheckpoint;
  const { chapters, end: place, incarnation } = baseFeed;
  const end = formatFeedPosition({ incarnation, place, chapter: feedChapterAt(chapters, place) });
  return checkpointOf({ sequence: end, end, passedOver: 0 });
}

export async function writeMultiLeaderStreamCheckpoint(
  replica: Database,
  id: string,
  { passedOver, reach }: MultiLeaderStreamCheckpoint,
): Promise<void> {
  // A backup knows a checkpoint by CouchDB's names for these fields, and leaves it out.
  const stored = {
    doc_write_failures: passedOver,
    session_id: replica.incarnation,
    source_end_seq: reach && formatFeedPosition(reach.end),
    source_last_seq: reach?.sequence,
    source_purges: reach?.purges,
  };
  await replica.replaceLocal({ id: `_local/${id}`, named: undefined, body: Buffer.from(JSON.stringify(stored)) });
}

function readStoredJson(replica: Database, id: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const found = replica.readLocal(`_local/${id}`);
    return found && JSON.parse(Buffer.from(found.body).toString());
  } catch (error) {
    // The disk has damaged the checkpoint, or the replica is being replaced.
    if (error instanceof TercetError) return undefined;
    throw error;
  }
}

function checkpointOf(stored: {
  readonly sequence: string;
  readonly end: string;
  readonly passedOver: number;
  readonly purges?: string | undefined;
}): MultiLeaderStreamCheckpoint {
  const { passedOver, purges, sequence } = stored;
  const [reached, end] = [sequence, stored.end].map((token) => feedPositionsInToken(parseSinceToken(token))[0]);
  if (reached === undefined || end === undefined || reached.place > end.place) return noCheckpoint;
  return { reach: { place: reached.place, sequence, end, purges }, passedOver };
}
