/**
 * The points of one target, as one list of its objects shows them. All readers and the writer find chains and manifests here.
 * Finding the chains reads two manifests of each, and the manifests of a chain come from its summaries where it has them.
 */

import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type { ObjectRequestOptions, ObjectStore } from '../../../storage/objects/object-store.ts';
import {
  ArchivedPointError,
  DamagedPointError,
  type PointManifest,
  type PointTable,
  pointsPerSummary,
  readPointRecord,
  resultOrPointDamage,
} from './manifest.ts';
import { listPointObjects, type PointObject, pointObjectNames } from './object-names.ts';
import { pointReadsAtOnce, readPointTable } from './point-data.ts';

export interface PointChain {
  readonly first: number;
  readonly last: number;
  /** Unless `isDated`, this is just after the chain before. */
  readonly firstAtMs: number;
  /** The full point is readable, or the name of an object has its time. */
  readonly isDated: boolean;
  /** The last manifest is archived. Unless `isDated`, these may be several chains. */
  readonly isArchived: boolean;
  /** The time of the last readable manifest. */
  readonly lastAtMs: number;
  readonly cluster: string | undefined;
  readonly founding: string | undefined;
}

export interface ChainManifests {
  /** From the full point on, without a hole. */
  readonly manifests: readonly PointManifest[];
  /** Why they end before the chain does. */
  readonly damage: DamagedPointError | undefined;
}

export class PointArchive {
  readonly store: ObjectStore;
  readonly request: ObjectRequestOptions;
  /** By name. The remains of expired chains are left out. */
  readonly objects = new Map<string, PointObject>();
  /** The objects that an interrupted expiry has left, with its markers. */
  readonly expiredObjects: PointObject[] = [];
  /** The oldest one comes first. */
  readonly chains: PointChain[] = [];
  readonly #summaries = new Map<number, Promise<readonly PointManifest[] | DamagedPointError>>();

  private constructor(store: ObjectStore, request: ObjectRequestOptions, listed: readonly PointObject[]) {
    this.store = store;
    this.request = request;
    const markers = listed.filter((object) => object.kind === 'expired');
    for (const object of listed) {
      if (markers.some(({ last, number }) => number <= object.number && object.number <= last))
        this.expiredObjects.push(object);
      else this.objects.set(object.name, object);
    }
  }

  /** @throws ObjectStoreError, OptionsError */
  static async open(store: ObjectStore, { signal }: ObjectRequestOptions = {}): Promise<PointArchive> {
    const archive = new PointArchive(store, { signal }, await listPointObjects(store, 0, { signal }));
    await archive.#findChains();
    return archive;
  }

  async readChain({ first, last }: Pick<PointChain, 'first' | 'last'>): Promise<ChainManifests> {
    const read: (PointManifest | DamagedPointError)[] = [];
    const numbers = Array.from({ length: last - first + 1 }, (_, index) => first + index);
    const summaries = numbers.filter((number) => this.objects.has(pointObjectNames.summary(number)));
    await forEachConcurrently(summaries, pointReadsAtOnce, (number) => this.readSummary(number));
    let failed = Number.POSITIVE_INFINITY;
    await forEachConcurrently(numbers, pointReadsAtOnce, async (number) => {
      if (number > failed) return;
      const pageEnd = number + pointsPerSummary - 1 - ((number - first) % pointsPerSummary);
      read[number - first] = (await this.#fromSummary(number, pageEnd)) ?? (await this.readManifest(number));
      if (read[number - first] instanceof DamagedPointError) failed = Math.min(failed, number);
    });
    const manifests: PointManifest[] = [];
    for (const manifest of read) {
      if (manifest instanceof DamagedPointError) return { manifests, damage: manifest };
      if (manifest.previous !== manifests.at(-1)?.id) {
        const message = `${pointObjectNames.manifest(manifest.number)} continues another point than the one before it.`;
        return { manifests, damage: new DamagedPointError(manifest.number, message) };
      }
      manifests.push(manifest);
    }
    return { manifests, damage: undefined };
  }

  /** Reads the object itself, and no copy in a summary. */
  async readManifest(number: number): Promise<PointManifest | DamagedPointError> {
    const name = pointObjectNames.manifest(number);
    if (!this.objects.has(name)) return DamagedPointError.ofObject(number, name, 'missing');
    return resultOrPointDamage(readPointRecord<PointManifest>(this.store, { name, number }, this.request));
  }

  readSummary(number: number): Promise<readonly PointManifest[] | DamagedPointError> {
    const object = { name: pointObjectNames.summary(number), number };
    const summary =
      this.#summaries.get(number) ??
      resultOrPointDamage(readPointRecord<readonly PointManifest[]>(this.store, object, this.request));
    this.#summaries.set(number, summary);
    return summary;
  }

  /** Gives the rows of one table of each manifest, in their order. @throws DamagedPointError */
  async *readTables<Row>(
    manifests: readonly PointManifest[],
    tableOf: (manifest: PointManifest) => PointTable<Row> | undefined,
    keys?: readonly string[],
  ): AsyncGenerator<readonly [PointManifest, readonly Row[]]> {
    const read = async (manifest: PointManifest) =>
      [manifest, await readPointTable(this.store, manifest, tableOf(manifest), { ...this.request, keys })] as const;
    for (let at = 0; at < manifests.length; at += pointReadsAtOnce)
      yield* await Promise.all(manifests.slice(at, at + pointReadsAtOnce).map(read));
  }

  async #fromSummary(number: number, last: number): Promise<PointManifest | undefined> {
    if (!this.objects.has(pointObjectNames.summary(last))) return undefined;
    const summary = await this.readSummary(last);
    return summary instanceof DamagedPointError ? undefined : summary[number - last + pointsPerSummary - 1];
  }

  async #readManifestOrCopy(number: number): Promise<PointManifest | ArchivedPointError | undefined> {
    const manifest = await this.readManifest(number);
    if (!(manifest instanceof DamagedPointError)) return manifest;
    for (let last = number; last < number + pointsPerSummary; last += 1) {
      const copy = await this.#fromSummary(number, last);
      if (copy !== undefined) return copy;
    }
    return manifest instanceof ArchivedPointError ? manifest : undefined;
  }

  /** Walks back from the newest point. Damaged manifests count as the end of the chain before them. */
  async #findChains(): Promise<void> {
    const numbers = [...this.objects.values()]
      .filter(({ kind }) => kind === 'manifest' || kind === 'summary')
      .map(({ number }) => number);
    const beginnings = [...this.objects.values()].filter((object) => object.kind === 'began');
    const found: { first: number; last: number; end: PointManifest | ArchivedPointError | undefined }[] = [];
    while (numbers.length > 0) {
      const last = numbers.at(-1)!;
      let [first, end] = [last, undefined as (typeof found)[number]['end']];
      while (end === undefined && numbers.length > 0) {
        first = numbers.pop()!;
        end = await this.#readManifestOrCopy(first);
      }
      // Only names can be read in an archive, and asking for each of its manifests could take hours.
      if (end instanceof ArchivedPointError)
        first = Math.max(numbers[0] ?? first, beginnings.findLast(({ number }) => number <= first)?.number ?? 0);
      else first = end?.chain ?? first;
      while (numbers.length > 0 && numbers.at(-1)! >= first) numbers.pop();
      found.push({ first, last, end });
    }
    for (const { end, first, last } of found.reverse()) {
      const start = end?.number === first ? end : await this.#readManifestOrCopy(first);
      const atMs = start && 'at' in start ? start.at : beginnings.findLast(({ number }) => number === first)?.atMs;
      const firstAtMs = atMs ?? (this.chains.at(-1)?.lastAtMs ?? 0) + 1;
      const isArchived = end instanceof ArchivedPointError;
      const { at: lastAtMs = firstAtMs, cluster, founding } = (isArchived ? undefined : end) ?? {};
      this.chains.push({
        first,
        last,
        firstAtMs,
        lastAtMs,
        cluster,
        founding,
        isArchived,
        isDated: atMs !== undefined,
      });
    }
  }
}

/**
 * The chains that began at or before a time, the best one for that time first. After a clock has stepped far back, the chain
 * with the higher numbers may have the earlier times.
 */
export function chainsBegunBy(chains: readonly PointChain[], atMs: number): PointChain[] {
  const reachOf = ({ lastAtMs }: PointChain) => Math.min(lastAtMs, atMs);
  return chains
    .filter(({ firstAtMs }) => firstAtMs <= atMs)
    .sort((one, other) => reachOf(other) - reachOf(one) || other.first - one.first);
}
