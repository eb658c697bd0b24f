/**
 * Types of the replication stream between multi-leader nodes, shared by its reader (stream-reader.ts), driver and server. A
 * `database` is always the identity of one. `Rows` is the driver's form of changes, which the core passes on unread.
 */

import type { FeedPosition } from '../../../core/replication/feed-position.ts';
import type { MultiLeaderRevisionCounts } from '../../../core/replication/stream-progress.ts';
import type { MissingDocument, MissingDocuments } from '../../replicator/core/missing-documents.ts';

/** The range of a source's list of changed databases that a reader has been told; see changed-database-list.ts. */
export interface ChangedDatabasesCursor {
  readonly run: string;
  readonly after: number;
  readonly through: number;
}

/** How far the source's feed of one database has been read. */
export interface SourceFeedCursor {
  readonly place: number;
  /** The position token of that place. */
  readonly sequence: string;
  /**
   * The end of the feed at the time of reading. Documents had moved from before `place` up to there. So the place counts only in a
   * feed that still has this end.
   */
  readonly end: FeedPosition;
  /** The changes up to `place` include all entries of the source region's log through this one. */
  readonly entry?: number | undefined;
  /** The source's last purge at the time of reading. Absent: it has had none, or runs a release before 0.5.0. */
  readonly purges?: string | undefined;
}

/** The record in a replica that says how much of a source's replica it has. */
export interface MultiLeaderStreamCheckpoint {
  /** Undefined: nothing has been copied. */
  readonly reach: SourceFeedCursor | undefined;
  /** The number of documents within the reach that could not be copied, and may still be missing. */
  readonly passedOver: number;
}

export interface MissingStreamDocuments {
  readonly missing: MissingDocuments;
  /** Whether a recheck runs, or waits for its turn. */
  readonly isRechecking: boolean;
  /** Why the last recheck had no result. */
  readonly recheckFailure: string | undefined;
}

/** All changes of one database between two places of its feed. */
export interface ChangeFeedBatch<Rows> {
  readonly after: number;
  readonly reach: SourceFeedCursor;
  readonly rows: Rows;
  readonly rowCount: number;
  /** The number of changes between the batch and the end of the feed. */
  readonly pending: number;
  /**
   * The ids and revisions of the source's validation functions. The reader takes them before the rows: batches overtake each other,
   * and a replica without the functions would merge a conflict that they keep open. Nodes before 0.5.0 name none.
   */
  readonly functions?: readonly (readonly [id: string, revision: string])[];
}

export interface DatabaseFeedUpdate<Rows> {
  readonly database: string;
  /** The end of its feed. */
  readonly end: FeedPosition;
  /** Its last purge; see SourceFeedCursor. */
  readonly purges?: string | undefined;
  /** Its last changes, if they are few. */
  readonly batch: ChangeFeedBatch<Rows> | undefined;
}

export interface FeedUpdatesResponse<Rows> {
  readonly position: ChangedDatabasesCursor;
  readonly databases: readonly DatabaseFeedUpdate<Rows>[];
  readonly hasMore: boolean;
  /** False: the batches only name revisions, because the reader probably has them from elsewhere. */
  readonly hasBodies: boolean;
}

export interface FeedUpdatesRequest {
  readonly position: ChangedDatabasesCursor | undefined;
  /** Whether the source may keep the request open until it has updates. */
  readonly mayWait: boolean;
}

export interface ChangeBatchRequest {
  readonly database: string;
  readonly since: SourceFeedCursor | undefined;
  readonly size: 'short' | 'long';
  /** Whether small revisions should come with their bodies, and not only by name. */
  readonly wantsBodies: boolean;
}

export type MultiLeaderStreamTimer = 'ask' | 'save' | 'retry' | 'recheck';

export type MultiLeaderStreamEvent<Rows> =
  | { readonly kind: 'start' }
  | { readonly kind: 'woken'; readonly timer: MultiLeaderStreamTimer }
  | { readonly kind: 'news'; readonly news: FeedUpdatesResponse<Rows> }
  | { readonly kind: 'no_news'; readonly reason: string }
  /** The replica here was created, deleted, or replaced by another one. */
  | { readonly kind: 'replaced'; readonly database: string }
  /** A caller waits for a recheck of the missing documents, which then begins without a pause. */
  | { readonly kind: 'recheck_wanted'; readonly database: string }
  /** Without a batch: the source does not have the database. */
  | { readonly kind: 'read'; readonly task: number; readonly batch: ChangeFeedBatch<Rows> | undefined }
  | {
      readonly kind: 'written';
      readonly task: number;
      readonly counts: MultiLeaderRevisionCounts;
      readonly skipped: readonly MissingDocument[];
    }
  /** `end`: that of the feed in which the recheck has looked. */
  | {
      readonly kind: 'rechecked';
      readonly task: number;
      readonly missing: MissingDocuments;
      readonly end: FeedPosition;
    }
  | { readonly kind: 'saved'; readonly task: number }
  | { readonly kind: 'failed'; readonly task: number; readonly reason: string };

/** The driver answers `ask`, `wake` and each task with exactly one event. */
export type MultiLeaderStreamEffect<Rows> =
  | { readonly kind: 'ask'; readonly request: FeedUpdatesRequest }
  | { readonly kind: 'wake'; readonly timer: MultiLeaderStreamTimer; readonly delayMs: number }
  | { readonly kind: 'read'; readonly task: number; readonly request: ChangeBatchRequest }
  /** Copy new purges, compare the rows, fetch missing revisions that did not come along, and commit them to the present replica. */
  | {
      readonly kind: 'write';
      readonly task: number;
      readonly database: string;
      readonly batch: ChangeFeedBatch<Rows>;
      readonly purgesAfter: string | undefined;
    }
  | {
      readonly kind: 'save';
      readonly task: number;
      readonly database: string;
      readonly checkpoint: MultiLeaderStreamCheckpoint;
    }
  /** Compare these documents, or all, from the start of the source's feed to its end, and commit the revisions that the replica lacks. */
  | {
      readonly kind: 'recheck';
      readonly task: number;
      readonly database: string;
      readonly ids: readonly string[] | undefined;
    }
  /** The replica has everything up to this sequence of the source. */
  | {
      readonly kind: 'reached';
      readonly database: string;
      readonly sequence: string;
      readonly entry: number | undefined;
    };

/** A batch came along with updates, or was read in one of two sizes. */
export type ChangeBatchSizeClass = 'carried' | ChangeBatchRequest['size'];

export interface MultiLeaderStreamPacing {
  /** The batches of all databases that may be on their way or in memory. */
  readonly batchesMax: Readonly<Record<ChangeBatchSizeClass, number>>;
  readonly batchesOfOneMax: number;
  readonly savesMax: number;
  readonly rechecksMax: number;
  /** The pause after updates, in which writes collect that then share a message and an fsync. */
  readonly restMs: number;
  /** The pause after updates without bodies. */
  readonly longRestMs: number;
  readonly saveMs: number;
  readonly retryMs: number;
  /** The pause before each round of rechecks, which doubles while documents are missing. */
  readonly recheckBackOff: { readonly firstMs: number; readonly maxMs: number };
}

export const defaultMultiLeaderStreamPacing: MultiLeaderStreamPacing = {
  batchesMax: { carried: 256, short: 64, long: 4 },
  batchesOfOneMax: 3,
  savesMax: 64,
  rechecksMax: 4,
  restMs: 10,
  longRestMs: 50,
  saveMs: 5_000,
  retryMs: 1_000,
  recheckBackOff: { firstMs: 2_000, maxMs: 600_000 },
};
