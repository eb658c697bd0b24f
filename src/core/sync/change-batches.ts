/**
 * The lines in which `_news` carries changes to a device or a client that has subscribed to them.
 *
 *     {"db_name":"tea","cursors":{"0":{"stream":"5f1c09a2b3d4","to":41}}}   read by an ordinary request
 *     {"subscription":0,"stream":"5f1c09a2b3d4","to":41,"position":"…"}     a stream begins, or begins again
 *     {"stream":"5f1c09a2b3d4","to":42,"position":[15,-1,"2"],"changes":[…]}
 *
 * A batch says what a request from the former position would have brought. It is the same for all receivers, so the node does not
 * know whether one has come that far. The receiver decides that, and reads by an ordinary request if it has not.
 */

import type { TextDelta } from './text-delta.ts';

export interface ChangeSubscription {
  readonly database: string;
  /** `sync`: changes as in document-delta.ts, positions as in `_sync`. `changes`: the rows and sequences of `_changes`. Without it, only names. */
  readonly format?: 'changes' | 'sync' | undefined;
  readonly selector?: unknown;
  /** For the format `changes`. */
  readonly include_docs?: boolean | undefined;
  /** For the format `changes`: a changed document that does not match the selector is among the changes too, as its bare id. */
  readonly other_ids?: boolean | undefined;
}

/** The number of a change in one stream. Equal cursors stand for equal data, at whichever node. */
export interface StreamCursor {
  /** Changes with all that a batch cannot tell: a purge, other rules, another selector, replica or chapter of the feed. */
  readonly stream: string;
  readonly to: number;
}

export interface StreamStartLine extends StreamCursor {
  /** The index in the request's `subscriptions`. */
  readonly subscription: number;
  readonly position: string;
}

/**
 * Further fields of a batch in the format `changes`. With `first_batches` in the request, a connection begins such a stream with
 * a batch without changes, in place of the database's name.
 */
export interface ChangesBatchFields {
  /** A `Tercet-Position` that includes these changes, and no later one. */
  readonly session?: string | undefined;
  /** Only in a connection's first batch: the replica's number of purges. */
  readonly purges?: number | undefined;
}

export interface StreamBatchLine extends StreamCursor, ChangesBatchFields {
  /** From the position in the stream's former line on this connection. */
  readonly position: TextDelta;
  readonly changes: readonly unknown[];
}

export interface NameLine {
  readonly db_name: string;
  /** Where the node is, by the index of each subscription in the format `sync`. Absent if the node keeps no replica. */
  readonly cursors?: Readonly<Record<number, StreamCursor>> | undefined;
}

export type NewsLine = NameLine | StreamBatchLine | StreamStartLine;

/** A batch line, completed from the lines before it. It has all changes after `from`. */
export interface ChangeBatch<Change = unknown> extends StreamCursor, ChangesBatchFields {
  readonly from: number;
  readonly position: string;
  readonly changes: readonly Change[];
}

/** The field `live` in the answer of `_find?live=true`. A live query applies batches to the result from there. */
export interface LiveQueryStart {
  /** The result includes all changes up to this sequence, and none after the number `through`. */
  readonly seq: string;
  readonly through: number;
  /** The replica's number of purges, which `_changes?purges=true` tells too. */
  readonly purges: number;
  /** Absent unless the result is the first matching documents in this order, as the rows of `_changes` show them. */
  readonly order?: QueryOrder | undefined;
}

export interface QueryOrder {
  /** The paths of the index's fields. Ids decide between equal values. */
  readonly fields: readonly (readonly string[])[];
  readonly descending: boolean;
}
