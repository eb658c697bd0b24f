/** Reads and checks every object of a target, for `tercet backup --verify`. Expiry checks a chain here before it relies on it. */

import { type ObjectStore, ObjectStoreError } from '../../objects/object-store.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { forEachConcurrently } from '../../runtime/bounded-concurrency.ts';
import { type AttachmentBucketOpener, AttachmentBucketReader } from './bucket-references.ts';
import { noteChainDamage } from './chain-monitor.ts';
import { openArchiveWithPoints } from './find-point.ts';
import { DamagedPointError, type PointContentRow, type PointManifest, resultOrPointDamage } from './manifest.ts';
import { pointObjectNames } from './object-names.ts';
import { PointArchive, type PointChain } from './point-archive.ts';
import { pointReadsAtOnce, verifyPointObject } from './point-data.ts';

export interface ChainVerification {
  readonly chain: PointChain;
  /** The points before the first damage. */
  readonly whole: readonly PointManifest[];
  /** In the order of the points. A damaged manifest that has a copy in a summary is here too, and harms no point. */
  readonly damage: readonly DamagedPointError[];
}

export interface PointsVerification {
  readonly chains: readonly ChainVerification[];
  /** Says for each lost attachment in a bucket where it belongs. */
  readonly lostAttachments: readonly string[];
  /** Why a running command cannot learn of the damage. */
  readonly noteFailure: string | undefined;
}

/** @throws OptionsError for a target without points, and ObjectStoreError when the store fails */
export async function verifyPoints(
  store: ObjectStore,
  { openBucket, progress }: { readonly openBucket: AttachmentBucketOpener; readonly progress: CliProgressReporter },
): Promise<PointsVerification> {
  const archive = await openArchiveWithPoints(store);
  let chains: ChainVerification[] = [];
  const references = new Map<string, PointContentRow>();
  for (const [index, chain] of archive.chains.entries()) {
    const show = (text: string) => progress.show(`Chain ${index + 1} of ${archive.chains.length}: ${text}`);
    const verified = await verifyChain(archive, chain, show);
    chains.push(verified);
    for await (const [, rows] of archive.readTables(verified.whole, ({ contents }) => contents))
      for (const row of rows) references.set(row[2].name, row);
  }
  let noteFailure: string | undefined;
  if (chains.some(({ damage }) => damage.length > 0)) {
    // A chain that has expired meanwhile is not damaged.
    const { chains: present, expiredObjects } = await PointArchive.open(store);
    const isExpired = ({ first, last }: PointChain) =>
      expiredObjects.some(({ number }) => number === first) ||
      (last < archive.chains.at(-1)!.last && !present.some((chain) => chain.first <= last && chain.last >= first));
    chains = chains.filter(({ chain }) => !isExpired(chain));
    noteFailure = await noteDamage(store, chains);
  }
  return { chains, noteFailure, lostAttachments: await findLostAttachments(references, openBucket, progress) };
}

/** Reads all data objects of these points. */
export async function findDamagedData(
  { request, store }: PointArchive,
  manifests: readonly PointManifest[],
  show: (text: string) => void,
): Promise<DamagedPointError[]> {
  const objects = manifests.flatMap((manifest) => manifest.objects.map((_, index) => ({ manifest, index })));
  const damage: DamagedPointError[] = [];
  let done = 0;
  await forEachConcurrently(objects, pointReadsAtOnce, async ({ index, manifest }) => {
    const result = await resultOrPointDamage(verifyPointObject(store, manifest, index, request));
    if (result instanceof DamagedPointError) damage.push(result);
    if (++done % 10 === 0) show(`${formatCount(done)} of ${formatCount(objects.length)} objects`);
  });
  return damage;
}

async function verifyChain(
  archive: PointArchive,
  chain: PointChain,
  show: (text: string) => void,
): Promise<ChainVerification> {
  const { damage: broken, manifests } = await archive.readChain(chain);
  const numbers = Array.from({ length: chain.last - chain.first + 1 }, (_, index) => chain.first + index);
  const damage: DamagedPointError[] = [];
  // The points after a damaged manifest are lost, but the operator who repairs it needs to know of their objects too.
  const readable = new Map(manifests.map((manifest) => [manifest.number, manifest]));
  let done = 0;
  await forEachConcurrently(numbers, pointReadsAtOnce, async (number) => {
    const manifest = await archive.readManifest(number);
    if (manifest instanceof DamagedPointError) damage.push(manifest);
    else readable.set(number, manifest);
    const summary = archive.objects.has(pointObjectNames.summary(number)) && (await archive.readSummary(number));
    if (summary instanceof DamagedPointError) damage.push(summary);
    if (++done % 100 === 0) show(`${formatCount(done)} of ${formatCount(numbers.length)} manifests`);
  });
  if (broken !== undefined && !damage.some(({ message }) => message === broken.message)) damage.push(broken);
  const damagedData = await findDamagedData(archive, [...readable.values()], show);
  const firstLost = damagedData.reduce((first, { number }) => Math.min(first, number), Number.POSITIVE_INFINITY);
  return {
    chain,
    whole: manifests.filter(({ number }) => number < firstLost),
    damage: [...damage, ...damagedData].sort((one, other) => one.number - other.number),
  };
}

async function noteDamage(store: ObjectStore, chains: readonly ChainVerification[]): Promise<string | undefined> {
  try {
    for (const { chain, damage, whole } of chains.filter(({ damage }) => damage.length > 0)) {
      const next = chain.first + whole.length;
      const from = next > chain.last ? undefined : next;
      const { message } = damage.find(({ number }) => number === from) ?? damage[0]!;
      await noteChainDamage(store, chain.first, { from, reason: message }, {});
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error;
    return error.message;
  }
}

async function findLostAttachments(
  references: ReadonlyMap<string, PointContentRow>,
  openBucket: AttachmentBucketOpener,
  progress: CliProgressReporter,
): Promise<string[]> {
  const buckets = new AttachmentBucketReader(openBucket);
  const lost: string[] = [];
  let done = 0;
  await forEachConcurrently(references.values(), pointReadsAtOnce, async ([database, attachment, content]) => {
    const chunks = buckets.read(content);
    let next = await chunks.next();
    while (next.done !== true) next = await chunks.next();
    if (next.value !== undefined)
      lost.push(`An attachment ${JSON.stringify(attachment)} of ${database} is lost: ${next.value}`);
    if (++done % 10 === 0) progress.show(`${formatCount(done)} of ${formatCount(references.size)} attachments`);
  });
  return lost.sort();
}
