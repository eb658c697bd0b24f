/**
 * The peer requests and responses with which nodes find out how far they have copied each other's multi-leader
 * databases. The removal of a node and the tracker of copy progress send them.
 */

/** How far a database goes at a node, or how far another node has copied it from there. */
export interface DatabaseFeedProgress {
  readonly database: string;
  readonly place: number;
  readonly error?: string | undefined;
  /** Documents that the copy passed over. `place` is then 0. */
  readonly passedOver?: SkippedDocumentsNotice | undefined;
  /** The cluster does not have the database, so only nodes with one of the same name copy it. */
  readonly isOwn?: true;
  /** Stands for no database: `error` says why the node cannot leave now. */
  readonly isNeeded?: true;
}

export interface SkippedDocumentsNotice {
  /** Continues a sentence that begins with the name of the node that passed over them. */
  readonly text: string;
  /** The documents cannot be copied: it does not help to ask again. */
  readonly isMissing: boolean;
}

/** Undefined: the node does not answer. */
export type PeerCopyProgressReply = readonly DatabaseFeedProgress[] | undefined;

/** Databases by their names, all of them, or those that are known to lack something of a peer. */
export type DatabaseSelection = readonly string[] | 'all' | 'incomplete';

/** Only these databases are wanted. A node before release 0.5.0 ignores that, and names all. */
interface NamedDatabases {
  readonly databases?: readonly string[] | undefined;
}

export type CopyProgressRequest =
  /** What do you have? `region` is that of the node that asks, whose replicas need not be compared. */
  | ({ readonly op: 'extent'; readonly region?: string | undefined } & NamedDatabases)
  /** How far have you copied this node? `isAsked`: another node of the region asks, because this one leads. */
  | ({ readonly op: 'copied'; readonly from: string; readonly isAsked?: true | undefined } & NamedDatabases)
  /** How far have you applied the cluster's log? */
  | { readonly op: 'applied' };

/** The requests to a node that shall leave. A node of release 0.3.0 neither sends nor reads an `attempt`. */
type LeavingNodeRequest =
  /** What would you take with you? With `attempt`: have you also refused all writes since that one closed you? */
  | { readonly op: 'extent'; readonly leaves: true; readonly attempt?: string | undefined }
  /** `close`: refuse writes, and say what you have then. `open`: you stay after all. */
  | { readonly op: 'close' | 'open'; readonly attempt?: string | undefined };

export type FeedProgressOrLeaveRequest = CopyProgressRequest | LeavingNodeRequest;

/** With more changes to go, a node counts as far behind. */
export const caughtUpLagChangesMax = 2_000;
export const copyProgressRequestTimeoutMs = 5_000;
export const peerCatchUpPollMs = 50;
