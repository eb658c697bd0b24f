/** Writes a point as an ordinary backup file, so that `tercet restore` treats both alike. */

import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { OptionsError } from '../../../core/config/config.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { mergePieces, type PieceOpener } from '../capture/merge-pieces.ts';
import type { RereadableBackupFile } from '../format/backup-file.ts';
import type { BackupMissingData } from '../format/lines.ts';
import { explainTemporaryFileFailure, withUnnamedTemporaryFile } from '../format/temporary-file.ts';
import {
  type AttachmentBucketOpener,
  AttachmentBucketReader,
  type ClusterContentFinder,
  withResolvedBucketReferences,
} from './bucket-references.ts';
import { explainPointDamage, type FoundPoint } from './find-point.ts';
import { DamagedPointError, resultOrPointDamage } from './manifest.ts';
import { withSpooledPieces } from './piece-spool.ts';
import { readPointTable } from './point-data.ts';

const chunkLengthMin = 65_536;

export interface PointFileOptions {
  /** Reads only the ranges of this database. Undefined: all databases. */
  readonly database?: string | undefined;
  /** With `database`: more databases for the file, as far as the point has them. */
  readonly alongWith?: readonly string[] | undefined;
  /** With `database`: its other documents get no attachments from a bucket, so they cannot be restored from the file. */
  readonly ids?: ReadonlySet<string> | undefined;
  readonly openBucket: AttachmentBucketOpener;
  /** The file only refers to the attachments that this finds. */
  readonly findInCluster?: ClusterContentFinder | undefined;
  readonly progress: CliProgressReporter;
}

/**
 * Calls `use` with a temporary file, after all pieces have been read and verified.
 * @throws OptionsError, which for damage names the last whole point, and ObjectStoreError
 */
export async function withPointAsBackupFile<Result>(
  point: FoundPoint,
  options: PointFileOptions,
  use: (file: RereadableBackupFile) => Promise<Result>,
): Promise<Result> {
  const { archive, manifests } = point;
  const { alongWith = [], database, progress } = options;
  const spooling = { databases: database === undefined ? undefined : [database, ...alongWith], progress };
  const result = await resultOrPointDamage(
    withSpooledPieces(archive, manifests, spooling, (pieces) =>
      withUnnamedTemporaryFile(async (file) => {
        const chunks = endWithChecksum(backupLinesOf(point, pieces, options));
        await pipeline(chunks, createGzip({ level: 1 }), (packed) => writeFile(file, packed)).catch(
          explainTemporaryFileFailure,
        );
        return use(file);
      }),
    ),
  );
  if (result instanceof DamagedPointError) throw await explainPointDamage(archive, result, spooling);
  return result;
}

async function* backupLinesOf(
  { archive, at, manifests }: FoundPoint,
  pieces: ReadonlyMap<string, readonly PieceOpener[]>,
  { database: only, findInCluster, ids, openBucket, progress }: PointFileOptions,
): AsyncGenerator<string> {
  const manifest = manifests.at(-1)!;
  const behind = await readPointTable(archive.store, manifest, manifest.behind, {});
  const lacks = await readPointTable(archive.store, manifest, manifest.lacks, {});
  if (only !== undefined && !pieces.has(only)) {
    const gap = lacks.find(({ database }) => database === only);
    const what = gap === undefined ? `has no database ${only}.` : `lacks ${gap.lacks}`;
    throw new OptionsError(`The point of ${at} ${what}`);
  }
  const { cluster, node, version } = manifest;
  const databases = [...pieces.keys()].sort();
  yield JSON.stringify({ tercet_backup: 1, made_at: at, version, node, cluster, elsewhere: {}, behind, databases });
  const buckets = new AttachmentBucketReader(openBucket);
  const named = new Set<string>();
  let length = 0;
  for (const [index, name] of databases.entries()) {
    const resolution = { buckets, findInCluster, ids: name === only ? ids : undefined };
    for await (const line of withResolvedBucketReferences(mergePieces(pieces.get(name)!), resolution)) {
      if (line.startsWith('{"lacks":')) named.add((JSON.parse(line) as BackupMissingData).lacks);
      const megabytes = Math.floor(length / 1e6);
      length += line.length;
      if (length >= (megabytes + 1) * 1e6)
        progress.show(
          `Joining the point: ${formatCount(megabytes + 1)} MB, database ${formatCount(index + 1)} of ${formatCount(databases.length)}`,
        );
      yield line;
    }
  }
  for (const { database, lacks: what } of lacks)
    if (!named.has(what) && (only === undefined || database === only)) yield JSON.stringify({ lacks: what, database });
}

async function* endWithChecksum(lines: AsyncIterable<string>): AsyncGenerator<string> {
  const digest = createHash('sha256');
  let [chunk, count] = ['', 0];
  for await (const line of lines) {
    chunk += `${line}\n`;
    count += 1;
    if (chunk.length < chunkLengthMin) continue;
    digest.update(chunk);
    yield chunk;
    chunk = '';
  }
  yield `${chunk}${JSON.stringify({ end: count, sha256: digest.update(chunk).digest('hex') })}\n`;
}
