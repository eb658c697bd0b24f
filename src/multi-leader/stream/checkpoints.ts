/**
 * The checkpoint of a stream in a replica. It is a local document, so the log of a region brings it to the next leader. Data of a
 * release without streams has the checkpoint of a replication over HTTP under the same id, and a stream goes on from that one.
 */

import type { Database } from '../../database/database.ts';
import { TercetError } from '../../errors/errors.ts';
import { chapterAt } from '../../replication/chapters.ts';
import { formatPosition, namedPositions, parsePosition } from '../../replication/position.ts';
import { parseCheckpoint } from '../../replicator/core/checkpoint.ts';
import type { StreamCheckpoint } from '../core/stream-model.ts';

const none: StreamCheckpoint = { reach: undefined, passedOver: 0 };

/** A checkpoint that cannot be read counts as none: all revisions are then compared. */
export function readCheckpoint(replica: Database, id: string): StreamCheckpoint {
  const stored = storedIn(replica, id);
  const ofHttp = parseCheckpoint(stored);
  if (ofHttp !== undefined) {
    const passedOver = ofHttp.history.reduce((sum, entry) => sum + entry.doc_write_failures, 0);
    return checkpointOf({ sequence: ofHttp.source_last_seq, end: ofHttp.source_last_seq, passedOver });
  }
  // Clients can bring local documents to another replica, of which they are not true.
  if (stored?.session_id !== replica.incarnation) return sinceSwitch(replica);
  const { doc_write_failures: passedOver, source_end_seq: end, source_last_seq: sequence } = stored;
  const isWhole = typeof sequence === 'string' && typeof end === 'string' && typeof passedOver === 'number';
  return isWhole ? checkpointOf({ sequence, end, passedOver }) : none;
}

/** After a switch all replicas begin with the feed of its base, which they need not compare. */
function sinceSwitch({ feed: { baseFeed } }: Database): StreamCheckpoint {
  if (baseFeed?.end === undefined) return none;
  const { chapters, end: place, incarnation } = baseFeed;
  const end = formatPosition({ incarnation, place, chapter: chapterAt(chapters, place) });
  return checkpointOf({ sequence: end, end, passedOver: 0 });
}

export async function writeCheckpoint(
  replica: Database,
  id: string,
  { passedOver, reach }: StreamCheckpoint,
): Promise<void> {
  // A backup knows a checkpoint by CouchDB's names for these members, and leaves it out.
  const stored = {
    doc_write_failures: passedOver,
    session_id: replica.incarnation,
    source_end_seq: reach && formatPosition(reach.end),
    source_last_seq: reach?.sequence,
  };
  await replica.replaceLocal({
    id: `_local/${id}`,
    named: undefined,
    body: Buffer.from(JSON.stringify(stored)),
  });
}

function storedIn(replica: Database, id: string): Readonly<Record<string, unknown>> | undefined {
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
}): StreamCheckpoint {
  const { passedOver, sequence } = stored;
  const [reached, end] = [sequence, stored.end].map((token) => namedPositions(parsePosition(token))[0]);
  if (reached === undefined || end === undefined || reached.place > end.place) return none;
  return { reach: { place: reached.place, sequence, end }, passedOver };
}
