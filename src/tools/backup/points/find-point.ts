/** Finds the point for a time, and the last whole point before a damaged one, for `tercet restore --at`. */

import { OptionsError } from '../../../core/config/config.ts';
import { type ObjectStore, ObjectStoreError } from '../../../storage/objects/object-store.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import {
  ArchivedPointError,
  DamagedPointError,
  formatPointTime,
  type PointManifest,
  resultOrPointDamage,
} from './manifest.ts';
import { type PieceSpoolOptions, withSpooledPieces } from './piece-spool.ts';
import { chainsBegunBy, PointArchive } from './point-archive.ts';

export interface FoundPoint {
  /** In UTC, with milliseconds. `--at` with this text finds the same point. */
  readonly at: string;
  readonly number: number;
  readonly node: string;
  readonly cluster: string;
  readonly archive: PointArchive;
  /** Its chain, from the full point to this one. */
  readonly manifests: readonly PointManifest[];
}

const silent: CliProgressReporter = { show: () => undefined, print: () => undefined, clear: () => undefined };

/**
 * The last point at or before a time.
 * @param atMs undefined: the newest point
 * @throws OptionsError when there is none or a manifest is damaged, and ObjectStoreError
 */
export async function findPoint(store: ObjectStore, atMs: number | undefined, progress = silent): Promise<FoundPoint> {
  const archive = await openArchiveWithPoints(store);
  const chain = atMs === undefined ? archive.chains.at(-1) : chainsBegunBy(archive.chains, atMs)[0];
  if (chain === undefined) {
    const oldest = Math.min(...archive.chains.map(({ firstAtMs }) => firstAtMs));
    throw new OptionsError(
      `${store.location} has no point at or before ${formatPointTime(atMs!)}. Its oldest point is ${formatPointTime(oldest)}.`,
    );
  }
  const { damage, manifests: all } = await archive.readChain(chain);
  const manifests = all.filter(({ at }) => atMs === undefined || at <= atMs);
  const point = manifests.at(-1);
  // The time of a damaged manifest is unknown, so it may be the point that is asked for.
  if (damage !== undefined && manifests.length === all.length && (point === undefined || point.at !== atMs))
    throw await explainPointDamage(archive, damage, { databases: undefined, progress });
  const { at, cluster, node, number } = point!;
  return { at: formatPointTime(at), number, node, cluster, archive, manifests };
}

/** @throws OptionsError for a target without points */
export async function openArchiveWithPoints(store: ObjectStore): Promise<PointArchive> {
  const archive = await PointArchive.open(store);
  if (archive.chains.length > 0) return archive;
  throw new OptionsError(`${store.location} has no points: name the target of "tercet backup TARGET --every 1m".`);
}

/** Names the last whole point, which it has read to be sure. For an archived point, it names the objects to fetch. */
export async function explainPointDamage(
  archive: PointArchive,
  damage: DamagedPointError,
  options: PieceSpoolOptions,
): Promise<OptionsError | ObjectStoreError> {
  if (damage instanceof ArchivedPointError) {
    const { first, last } = archive.chains.findLast(({ first }) => first <= damage.number)!;
    const advice = `Make the objects of the points ${first} to ${last} readable, or name a later point with --at.`;
    return new ObjectStoreError(
      'refused',
      `The point is archived, and nothing is restored. ${damage.message} ${advice}`,
    );
  }
  const whole = await findWholePointBefore(archive, damage.number, options);
  const advice =
    whole === undefined
      ? 'No earlier point is whole.'
      : `The last whole point before it is ${formatPointTime(whole.at)}: name it with --at.`;
  return new OptionsError(
    `The backup in ${archive.store.location} is damaged, and nothing is restored: ${damage.message} ${advice}`,
  );
}

async function findWholePointBefore(archive: PointArchive, number: number, options: PieceSpoolOptions) {
  for (const { first, last } of archive.chains.filter(({ first }) => first < number).reverse()) {
    let { manifests } = await archive.readChain({ first, last: Math.min(last, number - 1) });
    while (manifests.length > 0) {
      const damage = await resultOrPointDamage(withSpooledPieces(archive, manifests, options, async () => undefined));
      if (!(damage instanceof DamagedPointError)) return manifests.at(-1);
      manifests = manifests.slice(0, damage.number - first);
    }
  }
  return undefined;
}
