/** Reads a backup file as a restore does, for `tercet backup FILE --verify`. */

import { type RereadableBackupFile, readBackupFileLines } from './backup-file.ts';
import { BackupDamageFinder, describeDamageInFile } from './damage-finder.ts';
import { BackupMissingDataTracker } from './gap-tracker.ts';
import { type BackupDatabaseHeader, parseBackupLine } from './lines.ts';

export interface BackupFileVerification {
  readonly gaps: BackupMissingDataTracker;
  /** A sentence for each line that a restore cannot read, and for each attachment that differs from its digest. */
  readonly unreadable: readonly string[];
}

/** @throws OptionsError when the file cannot be read, or is no complete backup */
export async function verifyBackupFile(file: RereadableBackupFile): Promise<BackupFileVerification> {
  const gaps = new BackupMissingDataTracker();
  const finder = new BackupDamageFinder();
  let database = '';
  for await (const line of readBackupFileLines(file)) {
    gaps.addLine(line);
    if (line.kind === 'database') ({ database } = parseBackupLine<BackupDatabaseHeader>(line));
    finder.addLine(line, database);
  }
  return { gaps, unreadable: finder.end().map(describeDamageInFile) };
}
