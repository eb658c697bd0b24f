/**
 * The cluster's record of the targets of continuous backups, and of the last point in each. Status, metrics and the sweep of
 * attachments read it. It is a local document of `_users`, so the cluster's log brings it to all nodes, also to older releases.
 */

import type { Databases } from './databases.ts';

export const backupTargetsId = '_local/tercet-backups';

/** As it is stored, and as `GET /_backup/targets` lists it under `targets`. */
export interface BackupTarget {
  /** `s3://bucket/prefix` or a path. */
  readonly target: string;
  /** The time of the last point. */
  readonly made_at: string;
  /** Absent when the command made one point and ended. */
  readonly interval_ms?: number;
  /** Whether the last point lacks nothing. */
  readonly complete: boolean;
}

/** @throws TercetError when this node cannot read `_users` */
export function readBackupTargets(databases: Databases): readonly BackupTarget[] {
  const record = databases.has('_users') ? databases.get('_users').readLocal(backupTargetsId) : undefined;
  return record === undefined ? [] : JSON.parse(Buffer.from(record.body).toString()).targets;
}
