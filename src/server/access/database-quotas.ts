/** The quota that a server admin has written for one database, as the setting `database_bytes_max/{db}`. It goes before a template's. */

import { TercetError } from '../../core/errors/errors.ts';
import type { ClusterConfigService } from '../../replication/services/node-services.ts';

export const databaseQuotaSection = 'database_bytes_max';

export function isDatabaseQuota(value: string): boolean {
  return /^[1-9]\d{0,14}$/.test(value);
}

export function writtenQuotaOf(written: Pick<ClusterConfigService, 'sections'>, database: string): number | undefined {
  // A commit of `_users` must not read the settings, which it may be changing.
  if (database.startsWith('_')) return undefined;
  try {
    const value = written.sections().get(databaseQuotaSection)?.get(database);
    return value !== undefined && isDatabaseQuota(value) ? Number(value) : undefined;
  } catch (cause) {
    // The disk may have lost the settings with `_users`. Writes to other databases go on until the leader restores them.
    if (cause instanceof TercetError) return undefined;
    throw cause;
  }
}
