/** Downloads the pieces that a point needs into one temporary file and verifies them, before a restore uses any of them. */

import { createHash } from 'node:crypto';
import { readSync, writeSync } from 'node:fs';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { PieceOpener } from '../capture/merge-pieces.ts';
import { explainTemporaryFileFailure, withUnnamedTemporaryFile } from '../format/temporary-file.ts';
import type { PointDataRange, PointManifest } from './manifest.ts';
import type { PointArchive } from './point-archive.ts';
import {
  changedRangeError,
  linesOfFrames,
  objectPartsOfRange,
  pointReadsAtOnce,
  readPointObjectPart,
} from './point-data.ts';

/** When all databases are read, a request costs more than this many bytes of replaced pieces between two ranges. */
const skippedBytesMax = 262_144;
const hashedBytesMax = 1_000_000;

interface SpooledPiece {
  readonly database: string;
  readonly manifest: PointManifest;
  readonly range: PointDataRange;
  spoolOffset: number;
}

export interface PieceSpoolOptions {
  /** Undefined: all of them. */
  readonly databases: readonly string[] | undefined;
  readonly progress: CliProgressReporter;
}

/**
 * @param manifests a chain up to the point
 * @param use gets the pieces of each database. They last until it ends.
 * @throws DamagedPointError before `use` is called
 */
export async function withSpooledPieces<Result>(
  archive: PointArchive,
  manifests: readonly PointManifest[],
  options: PieceSpoolOptions,
  use: (pieces: ReadonlyMap<string, readonly PieceOpener[]>) => Promise<Result>,
): Promise<Result> {
  const needed = await findNeededPieces(archive, manifests, options.databases);
  return withUnnamedTemporaryFile(async ({ fd }) => {
    await download(archive, [...needed.values()].flat(), fd, options).catch(explainTemporaryFileFailure);
    const openerOf = ({ range, spoolOffset }: SpooledPiece): PieceOpener =>
      async function* () {
        yield* linesOfFrames((offset, bytes) => readAt(fd, spoolOffset + offset, bytes), range[1]);
      };
    return use(new Map([...needed].map(([name, pieces]) => [name, pieces.map(openerOf)])));
  });
}

/** For each database, its last whole piece and the changes after it. */
async function findNeededPieces(
  archive: PointArchive,
  manifests: readonly PointManifest[],
  databases: readonly string[] | undefined,
): Promise<Map<string, SpooledPiece[]>> {
  const needed = new Map<string, SpooledPiece[]>();
  for await (const [manifest, rows] of archive.readTables(manifests, ({ index }) => index, databases)) {
    for (const [database, extent, , range] of rows) {
      if (databases?.includes(database) === false) continue;
      if (range === undefined) needed.delete(database);
      else if (extent === 'whole') needed.set(database, [{ database, manifest, range, spoolOffset: 0 }]);
      else needed.get(database)!.push({ database, manifest, range, spoolOffset: 0 });
    }
  }
  return needed;
}

async function download(
  { request, store }: PointArchive,
  pieces: SpooledPiece[],
  file: number,
  { databases, progress }: PieceSpoolOptions,
): Promise<void> {
  pieces.sort((one, other) => one.manifest.number - other.manifest.number || one.range[0] - other.range[0]);
  const runs = joinIntoRuns(pieces, databases === undefined ? skippedBytesMax : 0);
  const parts = runs.flatMap((run) => objectPartsOfRange(run.manifest, run).map((part) => ({ run, part })));
  let done = 0;
  await forEachConcurrently(parts, pointReadsAtOnce, async ({ part, run }) => {
    const bytes = await readPointObjectPart(store, run.manifest, part, request);
    const position = run.spoolOffset + part.offset - run.start;
    for (let at = 0; at < bytes.length;) at += writeSync(file, bytes, at, bytes.length - at, position + at);
    done += 1;
    if (done % 10 === 0)
      progress.show(`Reading the point: ${formatCount(done)} of ${formatCount(parts.length)} ranges`);
  });
  for (const [index, { database, manifest, range, spoolOffset }] of pieces.entries()) {
    const [, bytes, checksum] = range;
    const digest = createHash('sha256');
    for (let at = 0; at < bytes; at += hashedBytesMax)
      digest.update(readAt(file, spoolOffset + at, Math.min(hashedBytesMax, bytes - at)));
    if (!digest.digest('hex').startsWith(checksum)) throw changedRangeError(manifest, range, `A piece of ${database}`);
    if (index % 1_000 === 999)
      progress.show(`Checking the point: ${formatCount(index + 1)} of ${formatCount(pieces.length)} pieces`);
  }
}

/** Joins neighbouring ranges of one point, and gives each piece its place in the spool. */
function joinIntoRuns(pieces: readonly SpooledPiece[], gapBytesMax: number) {
  const runs: { manifest: PointManifest; start: number; end: number; spoolOffset: number }[] = [];
  for (const piece of pieces) {
    const { manifest } = piece;
    const [start, bytes] = piece.range;
    let run = runs.at(-1);
    if (run?.manifest !== manifest || start - run.end > gapBytesMax) {
      run = { manifest, start, end: start, spoolOffset: run === undefined ? 0 : run.spoolOffset + run.end - run.start };
      runs.push(run);
    }
    run.end = start + bytes;
    piece.spoolOffset = run.spoolOffset + start - run.start;
  }
  return runs;
}

function readAt(file: number, position: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  return bytes.subarray(0, readSync(file, bytes, 0, length, position));
}
