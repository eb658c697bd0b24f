/**
 * Deletes the chains that `--keep` needs no more, and the data of points that never got a manifest. continuous-backup.ts runs it
 * beside the writer.
 *
 * 1. A chain stays if it is the newest, or has a point after the cutoff.
 * 2. Of the chains that began by the cutoff, all stay down to the first that can be restored. The first that can be restored
 *    without gaps stays too. Both are read before anything is deleted.
 * 3. An archived chain cannot be read. It counts as whole if no check has found damage in it, and a later chain is read and whole.
 * 4. A marker hides a chain before its first object is deleted, and is deleted last. So no reader meets half a chain.
 */

import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type { ObjectRequestOptions, ObjectStore } from '../../../storage/objects/object-store.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { ArchivedPointError, encodePointRecord, isCompletePoint } from './manifest.ts';
import { type PointObject, pointObjectNames } from './object-names.ts';
import { chainsBegunBy, PointArchive, type PointChain } from './point-archive.ts';
import { pointReadsAtOnce } from './point-data.ts';
import { findDamagedData } from './verify-points.ts';

interface ExpiryOptions extends ObjectRequestOptions {
  /** The earliest time that has to stay restorable. */
  readonly cutoffMs: number;
  readonly progress: CliProgressReporter;
}

/**
 * - `whole`: the chain can be restored without gaps. `incomplete`: only with gaps.
 * - `archived`: only an archive keeps the check from finding it whole.
 * - `unusable`: the chain is damaged, or may have begun after the cutoff.
 */
type ChainState = 'whole' | 'incomplete' | 'archived' | 'unusable';

export interface PointsExpiryResult {
  readonly expired: readonly PointChain[];
  /** Until another chain begins, no earlier cutoff lets more expire. Undefined: no cutoff does. */
  readonly nextCutoffMs: number | undefined;
}

/** @throws ObjectStoreError */
export async function expirePoints(store: ObjectStore, options: ExpiryOptions): Promise<PointsExpiryResult> {
  const { cutoffMs, progress, signal } = options;
  const archive = await PointArchive.open(store, { signal });
  const expired = await chooseExpiredChains(archive, options);
  const doomed = [...archive.expiredObjects, ...(await findOrphans(archive))];
  for (const chain of expired) {
    const index = archive.chains.indexOf(chain);
    // A number that was only claimed lies between two chains, or before the first one, and may have data.
    const [first, last] = [index === 0 ? 1 : chain.first, archive.chains[index + 1]!.first - 1];
    const name = pointObjectNames.expired(first, last);
    await store.put(name, encodePointRecord(first, { last }), { signal });
    doomed.push({ kind: 'expired', name, bytes: 0, number: first, last });
    for (const object of archive.objects.values())
      if (first <= object.number && object.number <= last) doomed.push(object);
  }
  let done = 0;
  for (const areMarkers of [false, true]) {
    const objects = doomed.filter(({ kind }) => (kind === 'expired') === areMarkers);
    await forEachConcurrently(objects, pointReadsAtOnce, async ({ name }) => {
      await store.delete(name, { signal });
      if (++done % 100 === 0) progress.show(`Expiry: ${formatCount(done)} of ${formatCount(doomed.length)} objects`);
    });
  }
  const later = archive.chains.map(({ firstAtMs }) => firstAtMs).filter((atMs) => atMs > cutoffMs);
  return { expired, nextCutoffMs: later.length > 0 ? Math.min(...later) : undefined };
}

/** Rules 1 to 3. Goes back from the cutoff to the first chain that can be restored. */
async function chooseExpiredChains(archive: PointArchive, options: ExpiryOptions): Promise<PointChain[]> {
  const { cutoffMs, progress } = options;
  const old = chainsBegunBy(archive.chains, cutoffMs);
  const mayExpire = (chain: PointChain) => chain !== archive.chains.at(-1) && chain.lastAtMs <= cutoffMs;
  const check = (chain: PointChain) =>
    checkChain(archive, chain, (text) => progress.show(`Checking before expiry: ${text}`));
  const findFirst = async (chains: readonly PointChain[], state: ChainState) => {
    for (const chain of chains) if ((await check(chain)) === state) return chain;
    return undefined;
  };

  for (const [index, chain] of old.entries()) {
    const older = old.slice(index + 1);
    const candidates = older.filter(mayExpire);
    if (candidates.length === 0) break;
    const state = await check(chain);
    if (state === 'whole') return candidates;
    if (state === 'archived') {
      const whole = await findFirst(archive.chains.filter(({ first }) => first > chain.first).reverse(), 'whole');
      return whole === undefined ? [] : candidates.filter((candidate) => candidate !== whole);
    }
    if (state === 'incomplete') {
      const whole = (await findFirst(older, 'whole')) ?? (await findFirst(older, 'archived'));
      return candidates.filter((candidate) => candidate !== whole);
    }
  }
  return [];
}

async function checkChain(archive: PointArchive, chain: PointChain, show: (text: string) => void): Promise<ChainState> {
  const { damage, manifests } = await archive.readChain(chain);
  const readUpTo = (index: number) => findDamagedData(archive, manifests.slice(0, index + 1), show);
  const complete = manifests.findIndex(isCompletePoint);
  const failures = complete < 0 ? [damage] : await readUpTo(complete);
  if (failures.length === 0) return 'whole';
  const isUnsuspected = chain.isDated && !archive.objects.has(pointObjectNames.damage(chain.first));
  if (isUnsuspected && failures.every((failure) => failure instanceof ArchivedPointError)) return 'archived';
  return manifests.length > 0 && (await readUpTo(0)).length === 0 ? 'incomplete' : 'unusable';
}

/** Data whose number another attempt has taken, in the newest chain. Orphans in earlier chains expire with those. */
async function findOrphans(archive: PointArchive): Promise<PointObject[]> {
  const chain = archive.chains.at(-1);
  if (chain === undefined) return [];
  const { manifests } = await archive.readChain(chain);
  return [...archive.objects.values()].filter(
    (object) => object.kind === 'data' && (manifests[object.number - chain.first]?.id ?? object.id) !== object.id,
  );
}
