/** Reads a backup file as a restore does, for `tercet backup FILE --verify`. */

import { type RereadableBackupFile, readBackupFileLines } from './backup-file.ts';
import { BackupMissingDataTracker } from './gap-tracker.ts';
import { describeUnreadableLine } from './line-contents.ts';
import { type BackupDatabaseHeader, parseBackupLine } from './lines.ts';

export interface BackupFileVerification {
  readonly gaps: BackupMissingDataTracker;
  /** A sentence for each line that a restore cannot read. */
  readonly unreadable: readonly string[];
}

/** @throws OptionsError when the file cannot be read, or is no complete backup */
export async function verifyBackupFile(file: RereadableBackupFile): Promise<BackupFileVerification> {
  const gaps = new BackupMissingDataTracker();
  const unreadable: string[] = [];
  let database = '';
  for await (const line of readBackupFileLines(file)) {
    gaps.addLine(line);
    if (line.kind === 'database') ({ database } = parseBackupLine<BackupDatabaseHeader>(line));
    const place = describeUnreadableLine(line, database);
    if (place !== undefined) unreadable.push(`${place}, in line ${line.number}.`);
  }
  return { gaps, unreadable };
}
