/** Hands the lines of a backup's databases to the writers of restore-backup.ts, and bounds the memory that they take. */

import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { type RereadableBackupFile, readBackupFileLines } from '../format/backup-file.ts';
import { type BackupDatabaseHeader, type BackupLine, parseBackupLine } from '../format/lines.ts';

/** Databases up to this size are read into memory and restored side by side, so that they share the waits for disks and peers. */
const smallBytesMax = 262_144;
const smallAtOnce = 32;

interface DatabaseLineWriter {
  addLine(line: BackupLine): Promise<void>;
  end(): Promise<void>;
}

interface PartlyReadDatabase {
  readonly settings: BackupDatabaseHeader;
  /** The lines so far, as long as the database is small. */
  readonly held: BackupLine[];
  bytes: number;
  large?: DatabaseLineWriter;
}

export async function forEachDatabaseInBackup(
  file: RereadableBackupFile,
  names: readonly string[],
  openWriter: (settings: BackupDatabaseHeader) => Promise<DatabaseLineWriter>,
): Promise<void> {
  if (names.length === 0) return;
  const begin = async ({ held, settings }: PartlyReadDatabase) => {
    const writer = await openWriter(settings);
    for (const line of held.splice(0)) await writer.addLine(line);
    return writer;
  };
  const ending = new BoundedTaskGroup(smallAtOnce * smallBytesMax);
  const end = (read: PartlyReadDatabase) =>
    ending.begin(Math.max(read.bytes, smallBytesMax), async () => (read.large ?? (await begin(read))).end());
  const wanted = new Set(names);
  let left = names.length;
  let current: PartlyReadDatabase | undefined;
  try {
    for await (const line of readBackupFileLines(file)) {
      if (line.kind === 'database' || line.kind === 'end') {
        if (current !== undefined) await end(current);
        if (left === 0) break;
        const settings = line.kind === 'database' ? parseBackupLine<BackupDatabaseHeader>(line) : undefined;
        current = settings && wanted.has(settings.database) ? { settings, held: [], bytes: 0 } : undefined;
        if (current !== undefined) left -= 1;
      } else if (current !== undefined) {
        current.bytes += line.text.length;
        if (current.bytes > smallBytesMax) current.large ??= await begin(current);
        if (current.large === undefined) current.held.push(line);
        else await current.large.addLine(line);
      }
    }
  } finally {
    await ending.allDone();
  }
}
