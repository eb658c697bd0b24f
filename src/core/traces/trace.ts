/** The types of write tracing: each node's record, and the response of `GET /_cluster/traces/{id}`. Times are in µs. */

export type TracedMessageKind =
  /** A node passes the client's request on, and gets the answer for the client. */
  | 'forward'
  | 'reply'
  /** The leader of a log sends the entry, a member confirms it, and the leader tells that it is committed. */
  | 'append'
  | 'accepted'
  | 'commit'
  /** The coordinator of a leaderless write sends the revision, and a replica answers. */
  | 'insert'
  | 'stored'
  | 'refused'
  /** The stream between leaders carries the revision, or only its name. */
  | 'copy'
  | 'news';

export interface TracedMessage {
  readonly kind: TracedMessageKind;
  readonly epoch?: number;
  /** The size of the frame, which may carry other writes too. */
  readonly bytes?: number;
}

export type WriteTraceStep =
  | { readonly kind: 'request' | 'persisted' | 'applied' }
  | { readonly kind: 'answered'; readonly status: number; readonly revision: string | undefined }
  | { readonly kind: 'sent' | 'arrived' | 'lost'; readonly peer: string; readonly message: TracedMessage };

export type TimedTraceStep = WriteTraceStep & {
  readonly at: number;
  /**
   * Which write of the document the step belongs to: a revision, or {@link tracedPendingWritePrefix} and the digest of an edit that has made
   * none. Undefined: the traced request itself.
   */
  readonly write: string | undefined;
};

export const tracedPendingWritePrefix = 'edit ';

export interface TracedDocument {
  readonly database: string;
  readonly document: string;
}

/** How far the clock of a node is ahead of the first node's. */
export interface ClockOffset {
  readonly ahead: number;
  readonly uncertainty: number;
}

export interface NodeTraceRecord extends TracedDocument {
  readonly node: string;
  readonly sightings: readonly TimedTraceStep[];
  /** `cut`: the node stopped early, and steps may be missing. */
  readonly state: 'listening' | 'ended' | 'cut';
  /** Only the node that got the request has these, for all nodes. Null: that one did not answer. */
  readonly clocks: readonly (readonly [node: string, ClockOffset | null])[] | undefined;
}

/** The fields are named like those of the events that the console's laboratory shows. */
export interface WriteTraceEvent {
  /** The index in the list, which is ordered by time. */
  readonly id: number;
  /** Since the request. */
  readonly at: number;
  readonly node: string;
  readonly kind: WriteTraceStep['kind'];
  /** For an arrival its `sent`. Otherwise the last step at the same node that leads to such a step. */
  readonly cause?: number | undefined;
  readonly from?: string;
  readonly to?: string;
  readonly message?: TracedMessage;
  /** Absent when the other end has not recorded the message, as `sent` is. */
  readonly arrivesAt?: number | undefined;
  readonly sent?: number | undefined;
  readonly status?: number;
}

export interface WriteTrace extends TracedDocument {
  readonly revision: string | null;
  /** Whether more events may come. */
  readonly listening: boolean;
  /** The times of another node may differ by so much from the clock of the node that got the request. */
  readonly uncertainty_us: number;
  readonly nodes: readonly { readonly name: string; readonly recorded: 'all' | 'part' | 'nothing' }[];
  readonly events: readonly WriteTraceEvent[];
}
