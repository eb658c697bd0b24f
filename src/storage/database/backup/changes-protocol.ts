/** The request and the answer of `POST /_backup/changes`, for the node and for the command. backup/capture/README.md explains them. */

/** `all`: every database of the cluster. `listed`: only those with a position. `once`: the same, and the node keeps no session. */
export const captureScopes = ['all', 'listed', 'once'] as const;
export type CaptureScope = (typeof captureScopes)[number];

/** A database and its position. An empty text lists a database that has no piece yet, and null takes it off the list. */
export type PositionUpdate = readonly [database: string, position: string | null];

export interface BackupChangesRequest {
  readonly scope: CaptureScope;
  /** From the node's last answer. With it, `positions` has only those that may have changed since. */
  readonly cursor?: string | undefined;
  readonly positions: readonly PositionUpdate[];
  /** Asks for whole pieces, whatever the positions are. */
  readonly whole: boolean;
  /** The node refuses with `no_leader` unless a leader confirms that it knows all databases. */
  readonly needs_leader: boolean;
}

export interface BackupChangesHeader {
  readonly tercet_changes: 1;
  readonly made_at: string;
  readonly version: string;
  readonly node: string;
  readonly cluster: string;
  /**
   * A digest of the disks that founded the cluster's log. Nodes that were all wiped have the same `cluster` again, but not this.
   * Undefined while the node is no member.
   */
  readonly founding?: string | undefined;
  /** It counts for one request, and only if this answer has reached its end. */
  readonly cursor: string;
  /** The URLs of the members that keep documents, by name. */
  readonly members: Readonly<Record<string, string | null>>;
  readonly behind: readonly string[];
}

/** The lines between the header and the end, but for those inside a piece. */
export type BackupChangesEntry =
  | { readonly piece: string; readonly extent: 'whole' | 'changes' }
  | { readonly deleted: string }
  | { readonly elsewhere: string; readonly holders: readonly string[]; readonly reason: string }
  | { readonly lacks: string; readonly database: string };

/** A node sends an empty line so often while it has nothing else to send. */
export const backupChangesHeartbeatMs = 5_000;

/** The line of a piece after which all local documents follow. The earlier ones then count no more. */
export const allLocalsLine = '{"all_locals":true}';
