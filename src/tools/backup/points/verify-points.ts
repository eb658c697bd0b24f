/** Reads and checks every object of a target, for `tercet backup --verify`. Expiry checks a chain here before it relies on it. */

import { createHash } from 'node:crypto';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { type ObjectStore, ObjectStoreError } from '../../../storage/objects/object-store.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { BackupDamageFinder, type BucketDigestCheck, matchesAttachmentDigest } from '../format/damage-finder.ts';
import { backupLineKindOf } from '../format/lines.ts';
import { type AttachmentBucketOpener, AttachmentBucketReader } from './bucket-references.ts';
import { noteChainDamage } from './chain-monitor.ts';
import { openArchiveWithPoints } from './find-point.ts';
import {
  ArchivedPointError,
  DamagedPointError,
  formatPointTime,
  type PointContentRow,
  type PointManifest,
  resultOrPointDamage,
} from './manifest.ts';
import { pointObjectNames } from './object-names.ts';
import { PointArchive, type PointChain } from './point-archive.ts';
import { createPointFrameReader, pointReadsAtOnce, readPointTable, verifyPointObject } from './point-data.ts';

export interface ChainVerification {
  readonly chain: PointChain;
  /** The points before the first damaged or archived object. */
  readonly whole: readonly PointManifest[];
  /** In the order of the points. A damaged manifest that has a copy in a summary is here too, and harms no point. */
  readonly damage: readonly DamagedPointError[];
  /** Some objects could not be checked, because they are archived. */
  readonly isArchived: boolean;
  /** A sentence for each unreadable line and each wrong attachment. A new chain would not help, because the node had the damage. */
  readonly unreadable: readonly string[];
}

export interface PointsVerification {
  readonly chains: readonly ChainVerification[];
  /** Says for each lost attachment in a bucket where it belongs. */
  readonly lostAttachments: readonly string[];
  /** Why a running command cannot learn of the damage. */
  readonly noteFailure: string | undefined;
}

/** By the name of the content. Of the leaves that share a content, the last one stands for all. */
type BucketDigestChecks = Map<string, BucketDigestCheck>;

/** @throws OptionsError for a target without points, and ObjectStoreError when the store fails */
export async function verifyPoints(
  store: ObjectStore,
  { openBucket, progress }: { readonly openBucket: AttachmentBucketOpener; readonly progress: CliProgressReporter },
): Promise<PointsVerification> {
  const archive = await openArchiveWithPoints(store);
  let chains: ChainVerification[] = [];
  const references = new Map<string, PointContentRow>();
  const checks: BucketDigestChecks = new Map();
  for (const [index, chain] of archive.chains.entries()) {
    const show = (text: string) => progress.show(`Chain ${index + 1} of ${archive.chains.length}: ${text}`);
    const verified = await verifyChain(archive, chain, checks, show);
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
  return { chains, noteFailure, lostAttachments: await findLostAttachments(references, checks, openBucket, progress) };
}

/** Reads all data objects of these points. */
export async function findDamagedData(
  archive: PointArchive,
  manifests: readonly PointManifest[],
  show: (text: string) => void,
): Promise<DamagedPointError[]> {
  const damage: DamagedPointError[] = [];
  for await (const { bytes } of readDataObjects(archive, manifests, show))
    if (bytes instanceof DamagedPointError) damage.push(bytes);
  return damage;
}

/** Fetches several objects at once, and gives them in their order. */
async function* readDataObjects(
  { request, store }: PointArchive,
  manifests: readonly PointManifest[],
  show: (text: string) => void,
) {
  const objects = manifests.flatMap((manifest) => manifest.objects.map((_, index) => ({ manifest, index })));
  const read = async ({ index, manifest }: (typeof objects)[number]) => ({
    index,
    manifest,
    bytes: await resultOrPointDamage(verifyPointObject(store, manifest, index, request)),
  });
  for (let at = 0; at < objects.length; at += pointReadsAtOnce) {
    if (at > 0) show(`${formatCount(at)} of ${formatCount(objects.length)} objects`);
    yield* await Promise.all(objects.slice(at, at + pointReadsAtOnce).map(read));
  }
}

/** Like {@link findDamagedData}, and reads each line of each piece as a restore does. */
async function verifyData(
  archive: PointArchive,
  manifests: readonly PointManifest[],
  checks: BucketDigestChecks,
  show: (text: string) => void,
) {
  const damage: DamagedPointError[] = [];
  const unreadable: string[] = [];
  let checker: Awaited<ReturnType<typeof openPieceChecker>>;
  for await (const { bytes, index, manifest } of readDataObjects(archive, manifests, show)) {
    if (index === 0) checker = await openPieceChecker(archive, manifest);
    if (bytes instanceof DamagedPointError) {
      damage.push(bytes);
      checker = undefined;
    } else checker?.addObject(bytes);
    if (checker === undefined || index < manifest.objects.length - 1) continue;
    for (const { description } of checker.finder.end())
      unreadable.push(`${description}, in the point of ${formatPointTime(manifest.at)}.`);
    for (const check of checker.finder.bucketChecks) checks.set(check.content, check);
  }
  return { damage, unreadable };
}

/** Undefined: the index of the point is damaged, which the check of its object reports. */
async function openPieceChecker({ request, store }: PointArchive, manifest: PointManifest) {
  const rows = await resultOrPointDamage(readPointTable(store, manifest, manifest.index, request));
  if (rows instanceof DamagedPointError) return undefined;
  const pieces = rows
    .flatMap(([database, , , range]) =>
      range === undefined ? [] : { database, start: range[0], end: range[0] + range[1] },
    )
    .sort((one, other) => other.start - one.start);
  const readFrames = createPointFrameReader();
  const finder = new BackupDamageFinder();
  let number = 0;
  const addObject = (object: Uint8Array) => {
    for (const { lines, offset } of readFrames(object)) {
      while (pieces.length > 0 && pieces.at(-1)!.end <= offset) pieces.pop();
      const piece = pieces.at(-1);
      // Tables, and pieces that a node broke off, lie between the pieces that count.
      if (piece === undefined || offset < piece.start) continue;
      for (const text of lines) {
        const kind = backupLineKindOf(text);
        if (kind !== undefined) finder.addLine({ kind, number: ++number, text }, piece.database);
      }
    }
  };
  return { addObject, finder };
}

async function verifyChain(
  archive: PointArchive,
  chain: PointChain,
  checks: BucketDigestChecks,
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
  const { damage: damagedData, unreadable } = await verifyData(archive, [...readable.values()], checks, show);
  const firstLost = damagedData.reduce((first, { number }) => Math.min(first, number), Number.POSITIVE_INFINITY);
  const failures = [...damage, ...damagedData].sort((one, other) => one.number - other.number);
  return {
    chain,
    unreadable,
    whole: manifests.filter(({ number }) => number < firstLost),
    damage: failures.filter((failure) => !(failure instanceof ArchivedPointError)),
    isArchived: failures.some((failure) => failure instanceof ArchivedPointError),
  };
}

async function noteDamage(store: ObjectStore, chains: readonly ChainVerification[]): Promise<string | undefined> {
  try {
    for (const { chain, damage, isArchived, whole } of chains.filter(({ damage }) => damage.length > 0)) {
      const next = isArchived ? damage[0]!.number : chain.first + whole.length;
      const from = next > chain.last ? undefined : next;
      const { message } = damage.find(({ number }) => number === from) ?? damage[0]!;
      // An unreadable manifest after the last readable one may begin the chain that a command extends.
      const mayBeginChain = from !== undefined && whole.at(-1)?.at === chain.lastAtMs;
      for (const first of mayBeginChain ? [chain.first, from] : [chain.first])
        await noteChainDamage(store, first, { from, reason: message }, {});
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error;
    return error.message;
  }
}

async function findLostAttachments(
  references: ReadonlyMap<string, PointContentRow>,
  checks: BucketDigestChecks,
  openBucket: AttachmentBucketOpener,
  progress: CliProgressReporter,
): Promise<string[]> {
  const buckets = new AttachmentBucketReader(openBucket);
  const lost: string[] = [];
  let done = 0;
  await forEachConcurrently(references.values(), pointReadsAtOnce, async ([database, attachment, content]) => {
    const chunks = buckets.read(content);
    let next = await chunks.next();
    const md5 = createHash('md5');
    for (; next.done !== true; next = await chunks.next()) md5.update(next.value);
    const check = checks.get(content.name);
    if (next.value !== undefined)
      lost.push(`An attachment ${JSON.stringify(attachment)} of ${database} is lost: ${next.value}`);
    else if (check !== undefined && !matchesAttachmentDigest(md5, check.digest))
      lost.push(`${check.description}, in ${content.location}.`);
    if (++done % 10 === 0) progress.show(`${formatCount(done)} of ${formatCount(references.size)} attachments`);
  });
  return lost.sort();
}
