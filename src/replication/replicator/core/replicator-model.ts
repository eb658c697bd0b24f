/** The options, events, effects and state of the CouchDB-style replicator's core, which `ReplicationJob` drives. */

import type { CheckpointHistoryEntry, ReplicationCheckpoint } from './checkpoint.ts';
import type { MissingDocument, MissingDocuments } from './missing-documents.ts';

export interface ReplicationJobCoreOptions {
  /** Whether to wait for more changes at the end of the feed, instead of ending. */
  readonly continuous: boolean;
  /** Whether to read no new changes, and to end when no document is missing any more. */
  readonly onlyMissing: boolean;
  readonly batchRows: number;
  readonly batchesInFlightMax: number;
  readonly atWorkMax: { readonly comparing: number; readonly fetching: number; readonly writing: number };
  readonly checkpointIntervalMs: number;
  readonly useCheckpoints: boolean;
  /** A sequence to start from, whatever earlier sessions reached. */
  readonly since: string | undefined;
  readonly backOff: { readonly firstMs: number; readonly maxMs: number };
  /** The pauses between the retries of missing documents. */
  readonly retryBackOff: { readonly firstMs: number; readonly maxMs: number };
  /** The number of failures in a row after which the replication ends; undefined: it never gives up. */
  readonly failuresMax: number | undefined;
  /** Formats wall-clock milliseconds for a checkpoint. */
  readonly formatTime: (wallMs: number) => string;
}

/** Counts of the whole session, including repeated work. */
export interface ReplicationJobStats {
  readonly revisionsChecked: number;
  readonly missingRevisionsFound: number;
  readonly documentsRead: number;
  readonly documentsWritten: number;
  readonly documentWriteFailures: number;
}

/**
 * The events that the driver reports. `now` is in wall-clock milliseconds; `attempt` is that of the effect that the
 * event answers. Trying again does not help after a `fatal` fault, for example a missing database or refused
 * credentials.
 */
export type ReplicationJobCoreEvent =
  | { readonly kind: 'start'; readonly now: number }
  | { readonly kind: 'stop'; readonly now: number }
  | { readonly kind: 'tick'; readonly now: number }
  | (ReplicationJobEffectResult & { readonly attempt: number; readonly now: number });

export interface ReplicationFeedPage {
  readonly rows: number;
  readonly lastSequence: string;
  /** The number of changes after these, if the source reports it. */
  readonly pending: number | undefined;
  /** Whether a one-shot replication or a retry has read enough; the driver decides that. */
  readonly goalReached: boolean;
}

/** `skipped` has an item for each revision that could not be copied. */
export type ReplicationJobEffectResult =
  | {
      readonly kind: 'checkpoints_read';
      readonly source: ReplicationCheckpoint | undefined;
      readonly target: ReplicationCheckpoint | undefined;
    }
  | (ReplicationFeedPage & {
      readonly kind: 'changes_read';
      readonly batch: number;
      readonly ids: readonly string[];
      /** Revisions whose names no node can accept. */
      readonly skipped: readonly MissingDocument[];
    })
  | {
      readonly kind: 'compared';
      readonly batch: number;
      readonly revisionsChecked: number;
      readonly revisionsMissing: number;
    }
  | {
      readonly kind: 'fetched';
      readonly batch: number;
      readonly documentsRead: number;
      /** Documents that were written while fetching went on, to limit memory. */
      readonly documentsWritten: number;
      readonly skipped: readonly MissingDocument[];
    }
  | {
      readonly kind: 'written';
      readonly batch: number;
      readonly documentsWritten: number;
      readonly skipped: readonly MissingDocument[];
    }
  | (ReplicationFeedPage &
      Partial<ReplicationJobStats> & { readonly kind: 'retried'; readonly skipped: readonly MissingDocument[] })
  | { readonly kind: 'committed' }
  | { readonly kind: 'checkpoint_written' }
  | {
      readonly kind: 'failed';
      readonly fault: 'fatal' | 'transient';
      readonly reason: string;
      /** A random number in [0, 1), for the length of the pause. */
      readonly random: number;
    };

export type ReplicationEndReason =
  | { readonly kind: 'completed' }
  | { readonly kind: 'stopped' }
  | { readonly kind: 'failed'; readonly fault: 'fatal' | 'transient'; readonly reason: string };

/** The driver answers every effect that has an `attempt` by one event with the same attempt, or by `failed`. */
export type ReplicationJobEffect =
  /** Check that both databases exist (and create the target if that was requested), then read both checkpoints. */
  | { readonly kind: 'read_checkpoints'; readonly attempt: number }
  | {
      readonly kind: 'read_changes';
      readonly attempt: number;
      readonly batch: number;
      readonly since: string;
      readonly limit: number;
      /** Whether to answer only when there is a change. */
      readonly wait: boolean;
    }
  | { readonly kind: 'compare'; readonly attempt: number; readonly batch: number }
  | { readonly kind: 'fetch'; readonly attempt: number; readonly batch: number }
  | { readonly kind: 'write'; readonly attempt: number; readonly batch: number }
  /** Read a page of the feed, and copy what the target lacks of it. */
  | ({ readonly kind: 'retry'; readonly attempt: number; readonly limit: number } & MissingDocumentsRetryPosition)
  /** Make all writes to the target durable. */
  | { readonly kind: 'commit'; readonly attempt: number }
  | { readonly kind: 'write_checkpoint'; readonly attempt: number; readonly checkpoint: ReplicationCheckpoint }
  /** The driver may cancel the tick that was requested before. */
  | { readonly kind: 'tick_after'; readonly delayMs: number }
  /** Cancel what is under way and forget all batches. */
  | { readonly kind: 'abandon' }
  | { readonly kind: 'end'; readonly outcome: ReplicationEndReason };

/** The progress of a batch. A batch in the past tense waits for its next step. */
export type ReplicationBatchStage = 'read' | 'comparing' | 'compared' | 'fetching' | 'fetched' | 'writing' | 'finished';

export interface ReplicationBatch {
  readonly number: number;
  readonly since: string;
  readonly through: string;
  readonly ids: readonly string[];
  readonly skipped: readonly MissingDocument[];
  readonly stage: ReplicationBatchStage;
}

interface MissingDocumentsRetryPosition {
  readonly since: string;
  /** The retry may end at this sequence. Undefined: it ends at the end of the feed. */
  readonly through: string | undefined;
  /** The documents that are tried. Undefined: all. */
  readonly ids: readonly string[] | undefined;
}

/** The facts that a checkpoint states. */
export interface ReplicationProgress {
  readonly sequence: string;
  readonly missing: MissingDocuments | undefined;
}

/** One attempt that has begun to read changes. Sequences are the source's. */
export interface ReplicationAttemptState {
  readonly attempt: number;
  readonly startedFrom: string;
  readonly batches: readonly ReplicationBatch[];
  readonly nextBatch: number;
  readonly reading: { readonly batch: number } | undefined;
  readonly readThrough: string;
  readonly finishedThrough: string;
  /** Undefined: the two ends share no checkpoint yet. */
  readonly saved: ReplicationProgress | undefined;
  readonly savedAt: number;
  /** The time of the next tick that was requested. */
  readonly wakeAt: number | undefined;
  readonly saving:
    | { readonly kind: 'none' }
    | { readonly kind: 'committing' | 'committed' | 'writing'; readonly progress: ReplicationProgress };
  /** The retry that is under way. `found` is the record that it builds. */
  readonly retry:
    | (MissingDocumentsRetryPosition & { readonly found: MissingDocuments; readonly isAtWork: boolean })
    | undefined;
  readonly feed: 'behind' | 'caught_up';
  readonly pending: number | undefined;
  readonly olderHistory: readonly CheckpointHistoryEntry[];
}

export interface ReplicationJobCoreState {
  readonly options: ReplicationJobCoreOptions;
  readonly sessionId: string;
  readonly startedAt: number;
  readonly attempt: number;
  /** The number of failures in a row, since the last success. */
  readonly failures: number;
  /** The number of checkpoints that this session has written. */
  readonly ordinal: number;
  readonly statistics: ReplicationJobStats;
  /** The end of the finished prefix of the latest run. Without checkpoints, the next attempt continues there. */
  readonly reached: string | undefined;
  /** The documents of the finished prefix that the target lacks. */
  readonly missing: MissingDocuments | undefined;
  /** The retries since the record was last empty. */
  readonly retries: { readonly count: number; readonly nextAt: number | undefined };
  readonly phase:
    | { readonly kind: 'idle' }
    | { readonly kind: 'reading_checkpoints'; readonly since: number }
    | { readonly kind: 'running'; readonly run: ReplicationAttemptState }
    | { readonly kind: 'backing_off'; readonly until: number; readonly reason: string }
    /** Has the last run, if there was one. */
    | {
        readonly kind: 'ended';
        readonly outcome: ReplicationEndReason;
        readonly run: ReplicationAttemptState | undefined;
      };
}
