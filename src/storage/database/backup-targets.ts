/**
 * The cluster's record of the targets of continuous backups, and of the last point in each. Status, metrics and the sweep of
 * attachments read it. It is a local document of `_users`, so the cluster's log brings it to all nodes, also to older releases.
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { Databases } from './databases.ts';

export const backupTargetsId = '_local/tercet-backups';

/** As it is stored, and as `GET /_backup/targets` lists it under `targets`. */
export interface BackupTarget {
  /** `s3://bucket/prefix` or an absolute path. */
  readonly target: string;
  /** The time of the last point. */
  readonly made_at: string;
  /** Absent while no command has run with `--every`. */
  readonly interval_ms?: number | undefined;
  /** Whether the last point lacks nothing. */
  readonly complete: boolean;
  /** The time of the last point that lacks nothing. */
  readonly complete_at?: string | undefined;
  /** The last `--verify` that has told the cluster its result. */
  readonly verified?: { readonly at: string; readonly damaged: boolean } | undefined;
}

/** A point may begin late, and take some time. */
const graceMs = 300_000;

export function isBackupTarget(value: unknown): value is BackupTarget {
  const { complete, complete_at, interval_ms = 1, made_at, target } = (value ?? {}) as Record<string, unknown>;
  const isTime = (text: unknown) => typeof text === 'string' && Date.parse(text) >= 0;
  const isInterval = typeof interval_ms === 'number' && interval_ms > 0;
  const isNamed = typeof target === 'string' && target !== '';
  return isNamed && isInterval && isTime(made_at) && isTime(complete_at ?? made_at) && typeof complete === 'boolean';
}

/** Whether the command has missed two points in a row. */
export function isBackupPointOverdue({ interval_ms: intervalMs, made_at }: BackupTarget, nowMs: number): boolean {
  return intervalMs !== undefined && nowMs - Date.parse(made_at) > 2 * intervalMs + graceMs;
}

/** @throws TercetError when this node cannot read `_users` */
export function readBackupTargets(databases: Databases): readonly BackupTarget[] {
  const record = databases.has('_users') ? databases.get('_users').readLocal(backupTargetsId) : undefined;
  const { targets } = JSON.parse(record === undefined ? '{}' : Buffer.from(record.body).toString());
  // An admin may write any local document.
  return Array.isArray(targets) ? targets.filter(isBackupTarget) : [];
}

/** For status and metrics, which have to answer also while `_users` cannot be read. Other nodes then show the targets. */
export function readBackupTargetsIfReadable(databases: Databases): readonly BackupTarget[] {
  try {
    return readBackupTargets(databases);
  } catch (error) {
    if (error instanceof TercetError) return [];
    throw error;
  }
}
