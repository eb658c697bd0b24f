/**
 * Keeps the batches that `_news` has brought for one live feed, until its loop is ready (database-change-watcher.ts). It turns them
 * into the rows that `_changes` would have given from the feed's `since`.
 *
 *     since 41-5f1c…   batch 41 to 43   its rows            since 42-5f1c…   batch 41 to 43   its rows after 42
 *     since 43-5f1c…   batch 41 to 43   nothing             since 40-5f1c…   batch 41 to 43   a gap: the feed reads
 *
 * Numbers are comparable only in one chapter of one replica's feed. Any other batch counts as a gap.
 */

import {
  feedPositionsInToken,
  formatFeedPosition,
  mergeFeedPositions,
  parseSinceToken,
} from '../../../core/replication/feed-position.ts';
import type { ChangeBatch, ChangesBatchFields } from '../../../core/sync/change-batches.ts';
import type { Change } from '../types/client-types.ts';

/** As much as one read of a feed may bring. */
const lengthMax = 262_144;

/** The changes of several batches, with the latest one of each document. */
export interface MergedBatches<Body> extends ChangesBatchFields {
  readonly rows: readonly Change<Body>[];
  /** The changed documents that do not match the selector, if the subscription asks for them. */
  readonly otherIds: readonly string[];
  /** The number of the sequence after which the changes begin. */
  readonly from: number;
  readonly last_seq: string;
}

export class BatchInbox {
  /** As JSON, so that each feed gets documents of its own, which its program may change. */
  #batches: string[] = [];
  #length = 0;

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  /** False if the batch does not fit. */
  add(batch: ChangeBatch): boolean {
    if (this.#length > lengthMax) return false;
    const text = JSON.stringify(batch);
    this.#length += text.length;
    this.#batches.push(text);
    return true;
  }

  clear(): void {
    this.#batches = [];
    this.#length = 0;
  }

  /** Empties the inbox. Undefined: a batch does not follow on `since`. */
  take<Body>(since: string): MergedBatches<Body> | undefined {
    const batches = this.#batches.map((text): ChangeBatch<Change<Body> | string> => JSON.parse(text));
    this.clear();
    const [start, ...seenElsewhere] = positionsIn(since);
    if (!start) return undefined;
    // The tokens of a batch are for all receivers. `_changes` would keep what this reader has seen at other replicas.
    const forReader = (token: string) => {
      const [own, ...others] = positionsIn(token);
      return formatFeedPosition(own!, mergeFeedPositions(others, seenElsewhere));
    };
    const latest = new Map<string, Change<Body> | undefined>();
    let { place } = start;
    let end: ChangesBatchFields & { last_seq: string } = { last_seq: since };
    for (const { changes, from, position, purges = end.purges, session, to } of batches) {
      const [own] = positionsIn(position);
      if (!own || from > place || formatFeedPosition({ ...own, place: start.place }) !== formatFeedPosition(start))
        return undefined;
      end = { ...end, purges };
      if (to <= place) continue;
      for (const change of changes) {
        const row = typeof change === 'string' ? undefined : change;
        if (row && Number.parseInt(row.seq, 10) <= place) continue;
        const id = row?.id ?? (change as string);
        latest.delete(id);
        latest.set(id, row && { ...row, seq: forReader(row.seq) });
      }
      place = to;
      end = { last_seq: forReader(position), purges, session };
    }
    const rows = [...latest.values()].filter((row) => row !== undefined);
    return { ...end, from: start.place, rows, otherIds: [...latest.keys()].filter((id) => !latest.get(id)) };
  }
}

function positionsIn(token: string) {
  return feedPositionsInToken(parseSinceToken(token));
}
