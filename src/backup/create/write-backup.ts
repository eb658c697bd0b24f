/** Writes the backup of a running cluster into a stream, packed with gzip. `tercet backup` calls it. */

import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { type RunningNode, RunningNodeError } from '../../admin/running-node.ts';
import { OptionsError } from '../../config/config.ts';
import type { Progress } from '../../reporting/progress.ts';
import { codeOf } from '../../store/data-directory.ts';
import { askMsMax, BackupParts, type Gathered } from './parts.ts';

interface BackupOptions {
  /** Undefined: all databases. */
  readonly database: string | undefined;
  readonly target: Writable;
  readonly endsTarget: boolean;
  readonly progress: Progress;
}

/** @throws RunningNodeError, and OptionsError when the target fails */
export async function writeBackup(node: RunningNode, options: BackupOptions): Promise<Gathered> {
  const { database, endsTarget, progress, target } = options;
  const packed = createGzip({ level: 6 });
  const isWritten = pipeline(packed, target, { end: endsTarget }).catch((cause: Error) => {
    throw unwritableBackup(cause);
  });
  const parts = new BackupParts(node, packed, progress).gather(database);
  // The first failure says why; the other one follows from it.
  const told = await Promise.race([parts, isWritten.then(() => parts)]).catch((error: unknown) => {
    packed.destroy();
    isWritten.catch(() => undefined);
    throw codeOf(error) === undefined ? error : unwritableBackup(error as Error);
  });
  packed.end();
  await isWritten;
  return told;
}

/**
 * Tells the node to count a backup in its metric. Only the caller knows whether all parts are in the file.
 * @returns the reason when that fails
 */
export async function confirmBackup(node: RunningNode, { madeAt }: Gathered): Promise<string | undefined> {
  try {
    await node.json('POST', '/_backup', { timeoutMs: askMsMax, body: { made_at: madeAt } });
    return undefined;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    // A node of 0.4.0 lacks the method, and has counted the backup by itself.
    return error.status === 405 ? undefined : error.message;
  }
}

export function unwritableBackup(cause: Error): OptionsError {
  return new OptionsError(`The backup cannot be written: ${cause.message}.`);
}
