/**
 * The statistics of multi-leader replication: how far a leader has copied one database from a peer. The stream between
 * leaders counts them, and the replicator lists them in `/_scheduler` beside its own jobs.
 */

export interface MultiLeaderRevisionCounts {
  readonly checked: number;
  readonly missing: number;
  readonly written: number;
  readonly passedOver: number;
}

/** The state of copying one database, for people and for the removal of a node. */
export interface MultiLeaderCopyProgress {
  /** Sequences of the source: received, committed here, and in the checkpoint. Undefined while the source has not confirmed them. */
  readonly read: string | undefined;
  readonly through: string | undefined;
  readonly saved: string | undefined;
  /** The changes that are not here yet, at most; undefined while that is not known. */
  readonly pending: number | undefined;
  /** How long ago everything was here, or the stream began; 0: everything is here. */
  readonly lagMs: number;
  readonly error: string | undefined;
  /** Counted since the stream began. `passedOver` includes the checkpoint's number. */
  readonly counts: MultiLeaderRevisionCounts;
}

/** The progress of copying one database from another node or region. */
export interface ReplicationLinkMetrics {
  readonly database: string;
  readonly peer: string;
  /** The changes of the peer that are not here yet; undefined while the peer cannot be asked. */
  readonly pending: number | undefined;
  /** How long ago everything of the peer was here, or copying began; 0: everything is here. */
  readonly lagMs: number;
  /** Why copying does not go on; undefined when it does. */
  readonly error: string | undefined;
}
