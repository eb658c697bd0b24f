/**
 * The line format of backup files, and the reader with which `tercet backup` and `tercet restore` verify them. Each
 * part ends with the number of its lines and their digest. The parts together must have every database that the first
 * one names, or say that they lack it (docs/reference/formats.md). No more than one line is in memory.
 *
 * Editors and transfers add carriage returns, empty lines and a byte-order mark. These stand outside of the JSON, and are ignored.
 */

import { createHash, type Hash } from 'node:crypto';
import { OptionsError } from '../../../core/config/config.ts';
import type { SecurityObject } from '../../../storage/database/model.ts';

const lineFeed = 0x0a;
const formatMax = 1;
/** A file without line ends must not fill the memory. JavaScript allows no string that is much longer. */
const lineBytesMax = 500_000_000;

export interface BackupHeader {
  readonly tercet_backup: number;
  readonly made_at: string;
  readonly node: string;
  /** The uuid of the cluster. */
  readonly cluster?: string;
  readonly databases: readonly string[];
  /** Databases that this part does not have, with the nodes that hold them. */
  readonly elsewhere: Readonly<Record<string, readonly string[]>>;
  /** Says what the backup may lack, because nodes did not answer. */
  readonly behind: readonly string[];
  /** Those of `databases` that had been deleted when the command asked another node for them. */
  readonly deleted?: readonly string[];
}

export type BackupReplicationSettings = Readonly<Record<string, unknown>>;

export interface BackupDatabaseHeader {
  readonly database: string;
  readonly replication?: BackupReplicationSettings;
  /** The number of owners that the database should have. Backups of releases before 0.5.0 lack it. */
  readonly n_wanted?: number;
  readonly security?: SecurityObject;
  readonly revs_limit?: number;
  readonly purged_infos_limit?: number;
  readonly documents?: number;
}

/** Data that no node could read. A leaf of that database may have incomplete contents, and then does not count. */
export interface BackupMissingData {
  /** Describes the data, and gives the reason. */
  readonly lacks: string;
  readonly database: string;
}

export interface BackupLine {
  /** The name of the line's first field. */
  readonly kind: 'header' | 'database' | 'attachments' | 'doc' | 'data' | 'local' | 'lacks' | 'end';
  /** Counted from 1. */
  readonly number: number;
  /** The line without its line feed. */
  readonly text: string;
}

const kinds: readonly (readonly [start: string, kind: BackupLine['kind']])[] = [
  ['{"doc":', 'doc'],
  ['{"data":', 'data'],
  ['{"attachments":', 'attachments'],
  ['{"local":', 'local'],
  ['{"database":', 'database'],
  ['{"lacks":', 'lacks'],
  ['{"end":', 'end'],
  ['{"tercet_backup":', 'header'],
];

export function backupLineKindOf(text: string): BackupLine['kind'] | undefined {
  return kinds.find(([start]) => text.startsWith(start))?.[1];
}

/**
 * @param extent `part`: the answer of one node; other nodes may have more databases
 * @throws OptionsError when the backup is damaged, ends too early, or is no backup
 */
export async function* readVerifiedBackupLines(
  source: AsyncIterable<Uint8Array>,
  extent: 'whole' | 'part' = 'whole',
): AsyncGenerator<BackupLine> {
  const missing = new Set<string>();
  let isEmpty = true;
  let part: { readonly digest: Hash; lines: number } | undefined;
  let number = 0;
  for await (const bytes of splitBackupLines(source)) {
    number += 1;
    const text = bytes.toString().trim();
    if (text === '') continue;
    const kind = backupLineKindOf(text);
    if (isEmpty && kind !== 'header')
      throw new OptionsError(
        'This is no backup of Tercet: it does not begin with {"tercet_backup":. "tercet import DB FILE" reads JSON and CSV.',
      );
    isEmpty = false;
    if (kind === 'header' && text.includes('\r'))
      throw new OptionsError('The lines of the backup end with CR alone: save it with LF or CRLF.');
    if (kind !== 'end' && bytes.at(-1) !== lineFeed) throw interrupted();
    if (kind === undefined || (part === undefined) !== (kind === 'header')) throw damagedAt(number);
    const line = { kind, number, text };
    if (line.kind === 'header') {
      const { databases, elsewhere } = checkedHeader(line);
      for (const name of Object.keys(elsewhere)) missing.add(name);
      for (const name of databases) missing.delete(name);
      part = { digest: createHash('sha256'), lines: 0 };
    }
    if (line.kind === 'lacks') missing.delete(parseBackupLine<BackupMissingData>(line).database);
    if (line.kind === 'end') {
      const { end, sha256 } = parseBackupLine<{ readonly end: number; readonly sha256: string }>(line);
      if (part?.lines !== end || part.digest.digest('hex') !== sha256)
        throw new OptionsError(
          'The backup is damaged: its content does not match its checksum. Saving it in another encoding than UTF-8 does that, too.',
        );
      part = undefined;
    } else if (part !== undefined) {
      part.digest.update(text).update('\n');
      part.lines += 1;
    }
    yield line;
  }
  if (isEmpty) throw new OptionsError('This is no backup of Tercet: it is empty.');
  if (part !== undefined || (missing.size > 0 && extent === 'whole')) throw interrupted();
}

/** The JSON of a line whose checksum may not have been checked yet. @throws OptionsError */
export function parseBackupLine<Value>({ number, text }: BackupLine): Value {
  try {
    return JSON.parse(text) as Value;
  } catch {
    throw damagedAt(number);
  }
}

function checkedHeader(line: BackupLine): BackupHeader {
  const header = parseBackupLine<BackupHeader>(line);
  if (header.tercet_backup > formatMax) {
    throw new OptionsError(
      `A newer version of Tercet wrote this backup (format ${header.tercet_backup}): use that one.`,
    );
  }
  if (!Array.isArray(header.databases) || !header.elsewhere) throw damagedAt(line.number);
  return header;
}

function damagedAt(line: number): OptionsError {
  return new OptionsError(`The backup is damaged: line ${line} is not as Tercet writes it.`);
}

function interrupted(): OptionsError {
  return new OptionsError('The backup is incomplete: it was interrupted. Use another one.');
}

/** Gives each line with its line feed, which the last one may lack. */
export async function* splitBackupLines(source: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let partial: Uint8Array[] = [];
  let partialBytes = 0;
  for await (const chunk of source) {
    let from = 0;
    for (let at = chunk.indexOf(lineFeed); at >= 0; at = chunk.indexOf(lineFeed, from)) {
      yield Buffer.concat([...partial, chunk.subarray(from, at + 1)]);
      partial = [];
      partialBytes = 0;
      from = at + 1;
    }
    if (from < chunk.length) partial.push(chunk.subarray(from));
    partialBytes += chunk.length - from;
    if (partialBytes > lineBytesMax) throw new OptionsError('This is no backup of Tercet: a line has no end.');
  }
  if (partial.length > 0) yield Buffer.concat(partial);
}
