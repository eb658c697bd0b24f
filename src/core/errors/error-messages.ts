/**
 * Derives error codes from the message texts of parties that send no code: CouchDB, old nodes, LevelDB, SQLite and QuickJS. The
 * client, the device, the health overview, the store and the sandbox call it. No other file reads the text of an error.
 */

import type { DiskErrorCode, ErrorSubcode } from './errors.ts';

/** The `reason` of an answer without `Tercet-Subcode`. CouchDB fixes the first three, and nodes of 0.3.0 send the others. */
export function errorSubcodeFromReason(status: number, reason: string): ErrorSubcode | undefined {
  if (status === 404 && (reason === 'missing' || reason === 'deleted')) return reason;
  if (status === 404 && reason.startsWith('Database')) return 'no_database';
  if (status === 412 && reason.includes('caught up')) return 'learner_lags';
  if (status === 400 && reason.includes('Tercet-After')) return 'session_unreadable';
  return status === 503 && reason.includes('Tercet-After') ? 'session_not_reached' : undefined;
}

/** The field `disk` in the status of a node of 0.3.0, which has no `disk_code`. */
export function diskErrorCodeFromMessage(message: string): DiskErrorCode | undefined {
  if (message.includes('not answered')) return 'disk_silent';
  if (message.includes('lost writes')) return 'lost_writes';
  return /^read-only: (\w+)/.exec(message)?.[1] as DiskErrorCode | undefined;
}

/** A peer refuses a request that its release does not know, and one for which it is too busy, with the same kind of frame. */
export function isUnknownPeerRequestMessage(message: string): boolean {
  return message.includes('does not know requests of kind');
}

/** LevelDB passes on the operating system's messages, never its error numbers. */
export function errnoFromMessage(message: string): 'ENOSPC' | 'EMFILE' | 'EACCES' | undefined {
  if (/no space left|quota exceeded|file too large|not enough space/i.test(message)) return 'ENOSPC';
  if (/too many open files/i.test(message)) return 'EMFILE';
  return /permission denied|not permitted|read-only file/i.test(message) ? 'EACCES' : undefined;
}

export type SqliteFailure = 'full' | 'busy';

/** Some drivers of SQLite pass on no result code, but all pass on its message. */
export function sqliteFailureFromMessage(message: string): SqliteFailure | undefined {
  if (message.includes('database or disk is full')) return 'full';
  return /is locked|(within|inside) a transaction|connection is busy/.test(message) ? 'busy' : undefined;
}

/** QuickJS throws the same kind of error for both of its limits. */
export function exceededSandboxLimitFromMessage(message: unknown): 'time' | 'memory' | undefined {
  if (message === 'interrupted') return 'time';
  return message === 'out of memory' ? 'memory' : undefined;
}
