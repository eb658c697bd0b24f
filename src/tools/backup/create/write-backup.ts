/** Writes the backup of a running cluster into a stream, packed with gzip. The command `tercet backup` calls it. */

import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { OptionsError } from '../../../core/config/config.ts';
import { systemErrorCodeOf } from '../../../storage/store/data-directory.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../../admin/running-node-client.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { type BackupSummary, backupRequestTimeoutMs, ClusterBackupDownloader } from './backup-collector.ts';

interface BackupOptions {
  /** Undefined: all databases. */
  readonly database: string | undefined;
  readonly target: Writable;
  readonly endsTarget: boolean;
  readonly progress: CliProgressReporter;
}

/** @throws NodeAdminRequestError, and OptionsError when the target fails */
export async function writeBackup(node: RunningNodeClient, options: BackupOptions): Promise<BackupSummary> {
  const { database, endsTarget, progress, target } = options;
  const gzip = createGzip({ level: 6 });
  const isWritten = pipeline(gzip, target, { end: endsTarget }).catch((cause: Error) => {
    throw backupWriteError(cause);
  });
  const collecting = new ClusterBackupDownloader(node, gzip, progress).collect(database);
  // The first failure says why; the other one follows from it.
  const summary = await Promise.race([collecting, isWritten.then(() => collecting)]).catch((error: unknown) => {
    gzip.destroy();
    isWritten.catch(() => undefined);
    throw systemErrorCodeOf(error) === undefined ? error : backupWriteError(error as Error);
  });
  gzip.end();
  await isWritten;
  return summary;
}

/**
 * Tells the node to count a backup in its metric. Only the caller knows whether all parts are in the file.
 * @returns the reason when that fails
 */
export async function reportBackupCompleted(
  node: RunningNodeClient,
  { madeAt }: BackupSummary,
): Promise<string | undefined> {
  try {
    await node.json('POST', '/_backup', { timeoutMs: backupRequestTimeoutMs, body: { made_at: madeAt } });
    return undefined;
  } catch (error) {
    if (!(error instanceof NodeAdminRequestError)) throw error;
    // A node of 0.4.0 lacks the method, and has counted the backup by itself.
    return error.isFromNodeWith(405) ? undefined : error.message;
  }
}

export function backupWriteError(cause: Error): OptionsError {
  return new OptionsError(`The backup cannot be written: ${cause.message}.`);
}
