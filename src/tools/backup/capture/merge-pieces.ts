/**
 * Joins the pieces of one database into the lines that a full backup has for it, for the code that reads points.
 *
 * All pieces have their documents in one order, and a piece has all leaves of each of its documents. So pieces merge as sorted
 * files do, and the newer piece wins. The changes of a long chain are merged into temporary files first, a few at a time.
 */

import type { FileHandle } from 'node:fs/promises';
import { OptionsError } from '../../../core/config/config.ts';
import { assert } from '../../../core/errors/errors.ts';
import { backupOrderKeyOf } from '../../../storage/database/backup/backup-order.ts';
import { allLocalsLine } from '../../../storage/database/backup/changes-protocol.ts';
import { quotedIdOfBackupLine } from '../format/line-contents.ts';
import { splitBackupLines } from '../format/lines.ts';
import { openUnnamedTemporaryFile } from '../format/temporary-file.ts';

/** Opens a stored piece, and gives its lines without line feeds. It is called at most once. */
export type PieceOpener = () => AsyncIterable<string>;

const openChangesMax = 16;
const chunkBytes = 65_536;

/** All lines of one document have the same key. The keys of other lines sort around those of backup-order.ts. */
interface KeyedLine {
  readonly key: string;
  readonly text: string;
}

const keys = { settings: 'a', purges: 'b', allLocals: 'k', lacks: 'z' } as const;

/**
 * Gives the lines from `{"database":…}` on, without a backup's header and end. At most 17 pieces are open at once.
 * @param pieces a whole piece, and then its changes from the oldest to the newest
 * @throws OptionsError
 */
export async function* mergePieces([whole, ...later]: readonly PieceOpener[]): AsyncGenerator<string> {
  if (whole === undefined) return;
  if (later.length === 0) return yield* whole();
  const files: FileHandle[] = [];
  try {
    let changes = later;
    while (changes.length > openChangesMax) {
      files.push(await openUnnamedTemporaryFile());
      changes = await mergeIntoFile(changes, files.at(-1)!);
      if (files.length > 1) await files.shift()!.close();
    }
    for await (const { key, text } of mergeTwo(keyedLinesOf(whole()), mergeAll(changes)))
      if (key !== keys.allLocals && !text.startsWith('{"removed":')) yield text;
  } finally {
    for (const file of files) await file.close();
  }
}

/** Each few pieces become one, which is a range of the file. */
async function mergeIntoFile(pieces: readonly PieceOpener[], file: FileHandle): Promise<PieceOpener[]> {
  const merged: PieceOpener[] = [];
  for (let at = 0; at < pieces.length; at += openChangesMax) {
    const { size: start } = await file.stat();
    let chunk = '';
    for await (const { text } of mergeAll(pieces.slice(at, at + openChangesMax))) {
      chunk += `${text}\n`;
      if (chunk.length < chunkBytes) continue;
      await file.writeFile(chunk);
      chunk = '';
    }
    await file.writeFile(chunk);
    const { size: end } = await file.stat();
    merged.push(async function* () {
      for await (const bytes of splitBackupLines(readRange(file, start, end)))
        yield bytes.toString('utf8', 0, bytes.length - 1);
    });
  }
  return merged;
}

/** A stream would close the file, which other ranges still need. */
async function* readRange(file: FileHandle, start: number, end: number): AsyncGenerator<Uint8Array> {
  for (let position = start; position < end;) {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(Math.min(chunkBytes, end - position)), { position });
    assert(bytesRead > 0, 'a file without a name keeps its length');
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

function mergeAll(pieces: readonly PieceOpener[]): AsyncGenerator<KeyedLine> {
  if (pieces.length === 1) return keyedLinesOf(pieces[0]!());
  const half = Math.ceil(pieces.length / 2);
  return mergeTwo(mergeAll(pieces.slice(0, half)), mergeAll(pieces.slice(half)));
}

/** The result keeps removals, which may concern a still older piece. Only the newer piece says what the database lacks. */
async function* mergeTwo(
  older: AsyncGenerator<KeyedLine>,
  newer: AsyncGenerator<KeyedLine>,
): AsyncGenerator<KeyedLine> {
  try {
    let [old, next] = await Promise.all([older.next(), newer.next()]);
    let replacedKey: string | undefined;
    let replacedFrom: string = keys.lacks;
    while (!old.done || !next.done) {
      if (!next.done && (old.done || next.value.key <= old.value.key)) {
        replacedKey = next.value.key;
        if (replacedKey === keys.allLocals) replacedFrom = keys.allLocals;
        yield next.value;
        next = await newer.next();
      } else {
        if (old.value.key !== replacedKey && old.value.key < replacedFrom) yield old.value;
        old = await older.next();
      }
    }
  } finally {
    await Promise.all([older.return(undefined), newer.return(undefined)]);
  }
}

async function* keyedLinesOf(lines: AsyncIterable<string>): AsyncGenerator<KeyedLine> {
  let key: string = keys.settings;
  /** The attachments of a leaf come before the line that has its id. */
  let attachments: string | undefined;
  for await (const text of lines) {
    if (text.startsWith('{"attachments":') && !text.startsWith('{"attachments":[],"purges":')) {
      attachments = text;
      continue;
    }
    if (!text.startsWith('{"data":')) key = keyOf(text);
    if (attachments !== undefined) yield { key, text: attachments };
    attachments = undefined;
    yield { key, text };
  }
}

function keyOf(text: string): string {
  const id = quotedIdOfBackupLine(text);
  if (id !== undefined) return backupOrderKeyOf(JSON.parse(id));
  if (text.startsWith('{"database":')) return keys.settings;
  if (text.startsWith('{"attachments":')) return keys.purges;
  if (text.startsWith('{"lacks":')) return keys.lacks;
  if (text === allLocalsLine) return keys.allLocals;
  throw new OptionsError(
    'A piece of the backup has a line that this version of Tercet does not know: use a newer one.',
  );
}
