/**
 * Appends points to a target, for continuous-backup.ts.
 *
 * 1. A manifest is written after all its data, and only if its number is free. A point without a manifest does not exist.
 *    A conditional write makes sure of that, or else a claim (number-claims.ts).
 * 2. A writer that finds a manifest of another writer after its own last point stops. Only a writer with an interval goes on,
 *    after a single point of its own cluster.
 * 3. The positions are those of the stored points, so the next point has all that a failed one had.
 * 4. The times of a chain ascend, and all its points are of one cluster.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { assert } from '../../../core/errors/errors.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import { hasConditionalWrites } from '../../../storage/objects/conditional-writes.ts';
import { type ObjectRequestOptions, type ObjectStore, objectBytesMax } from '../../../storage/objects/object-store.ts';
import type { CapturedPoint, IncomingPiece } from '../capture/pieces.ts';
import type { PointCapturer } from '../capture/point-capturer.ts';
import { bucketReferencesOfLine } from './bucket-references.ts';
import { ChainMonitor } from './chain-monitor.ts';
import {
  ArchivedPointError,
  DamagedPointError,
  encodePointRecord,
  type PointContentRow,
  type PointDataRange,
  type PointIndexRow,
  type PointManifest,
  pointsPerSummary,
  resultOrPointDamage,
} from './manifest.ts';
import { claimPointNumber } from './number-claims.ts';
import { pointObjectNames } from './object-names.ts';
import { PointArchive } from './point-archive.ts';
import { PointDataWriter, pointReadsAtOnce } from './point-data.ts';

const chainMsMax = 7 * 86_400_000;
/** After a longer step back of the clock, the points get their true times in a new chain. */
const clockStepMsMax = 600_000;

export interface PointWriterOptions {
  readonly store: ObjectStore;
  readonly capturer: Pick<PointCapturer, 'capture'>;
  readonly clock: Clock;
  readonly random: RandomSource;
  /** The cluster that the command has reached. */
  readonly cluster: string;
  /** The first point begins a new chain, also after the points of another cluster. */
  readonly beginsChain: boolean;
  readonly everyMs: number | undefined;
  readonly mayDelete: boolean;
  readonly onNewChain: (reason: string) => void;
  readonly signal?: AbortSignal | undefined;
  readonly objectBytes?: number;
}

export interface WrittenPoint {
  readonly manifest: PointManifest;
  readonly captured: CapturedPoint<unknown>;
  readonly bytes: number;
}

export class AnotherPointWriterError extends Error {
  constructor({ location }: ObjectStore) {
    super(`Another command has added a point to ${location}, so this one stops. Give each command its own target.`);
  }
}

interface OpenChain {
  readonly manifests: PointManifest[];
  readonly monitor: ChainMonitor;
  /** The last points of the pages that have a summary. */
  readonly summarized: Set<number>;
}

interface StoredPiece {
  readonly range: PointDataRange;
  readonly contents: readonly PointContentRow[];
}

export class PointWriter {
  readonly #options: PointWriterOptions;
  readonly #request: ObjectRequestOptions;
  /** The first half of the ids of this writer's points. */
  readonly #writerId: string;
  #lastAttemptId: string | undefined;
  /** Undefined: the next point is a full one. */
  #chain: OpenChain | undefined;
  #positions = new Map<string, string>();
  #hasForeignPositions = false;
  /** Undefined: any founding of the cluster may write the next point. */
  #founding: string | undefined;
  #newest = { number: 0, atMs: Number.NEGATIVE_INFINITY, isArchived: false };
  /** The store has not answered a manifest with `created`, and may have it nevertheless. */
  #isInDoubt = false;
  #needsClaims = false;
  /** A full point whose time no name has yet. Readers need that name once the manifests are archived. */
  #undated: PointManifest | undefined;

  private constructor(options: PointWriterOptions) {
    this.#options = options;
    this.#request = { signal: options.signal };
    this.#writerId = options.random.hex(4);
  }

  /** @throws ObjectStoreError, and OptionsError for the points of another cluster */
  static async open(options: PointWriterOptions): Promise<PointWriter> {
    const { beginsChain, cluster, signal, store } = options;
    const writer = new PointWriter(options);
    const archive = await PointArchive.open(store, { signal });
    const owner = archive.chains.at(-1)?.cluster ?? cluster;
    if (owner !== cluster && !beginsChain) throw anotherClusterError(store, `${owner}; this one is ${cluster}`);
    await writer.#load(archive, owner === cluster);
    if (beginsChain) [writer.#chain, writer.#founding] = [undefined, undefined];
    writer.#needsClaims = !(await hasConditionalWrites(store, { signal }));
    return writer;
  }

  /** The target has no later point than this. Minus infinity in a target without points. */
  get newestAtMs(): number {
    return this.#newest.isArchived ? Number.POSITIVE_INFINITY : this.#newest.atMs;
  }

  /** It may be called again after a failure. @throws AnotherPointWriterError, ObjectStoreError, NodeAdminRequestError, OptionsError */
  async write(): Promise<WrittenPoint> {
    for (;;) {
      // Without a chain, no monitor looks for another writer, whose expiry may have freed the next number.
      if (this.#isInDoubt || this.#chain === undefined) await this.#resolveDoubt();
      const result = await this.#chain?.monitor.check();
      if (result?.kind === 'continued') await this.#resolveDoubt();
      else if (result !== undefined && result.kind !== 'intact')
        this.#endChain(`The last chain is ${result.kind}: ${result.reason}`);
      await this.#dateChain();
      await this.#writeSummaries();
      const written = await this.#attempt();
      if (written !== undefined) return written;
    }
  }

  #endChain(reason: string): void {
    this.#chain = undefined;
    this.#options.onNewChain(reason);
  }

  async #load(archive: PointArchive, isOwn: boolean): Promise<void> {
    const chain = archive.chains.at(-1);
    if (chain === undefined) return;
    const positions = new Map<string, string>();
    const { damage, manifests } = isOwn ? await archive.readChain(chain) : { damage: undefined, manifests: [] };
    const readPositions = async () => {
      for await (const [, rows] of archive.readTables(manifests, ({ index }) => index)) applyRows(positions, rows);
    };
    const failure = (await resultOrPointDamage(readPositions())) ?? damage;
    this.#newest = { number: chain.last, atMs: chain.lastAtMs, isArchived: chain.isArchived };
    this.#undated = manifests.slice(0, 1).find((full) => !archive.objects.has(pointObjectNames.began(full)));
    this.#positions = positions;
    this.#founding = chain.founding;
    this.#chain = undefined;
    if (failure instanceof DamagedPointError) {
      const state = failure instanceof ArchivedPointError ? 'archived' : 'damaged';
      return this.#endChain(`The last chain is ${state}: ${failure.message}`);
    }
    for (const manifest of manifests) {
      const { number } = manifest;
      const { summarized } = this.#append(manifest, archive.objects.get(pointObjectNames.manifest(number))?.bytes ?? 0);
      if (archive.objects.has(pointObjectNames.summary(number))) summarized.add(number);
    }
  }

  /** Finds out who has written the manifests after the last known one (invariant 2). */
  async #resolveDoubt(): Promise<void> {
    const { cluster, everyMs, store } = this.#options;
    const archive = await PointArchive.open(store, this.#request);
    const last = archive.chains.at(-1)?.last ?? 0;
    if (last > this.#newest.number) {
      const manifest = await archive.readManifest(last);
      if (manifest instanceof DamagedPointError) throw new AnotherPointWriterError(store);
      const isOwn = manifest.id.startsWith(this.#writerId);
      const outlasts = everyMs !== undefined && manifest.every_ms === undefined && manifest.cluster === cluster;
      if (!isOwn && !outlasts) throw new AnotherPointWriterError(store);
      const wasFullDue = this.#chain === undefined;
      await this.#load(archive, true);
      if (!isOwn) {
        this.#hasForeignPositions = true;
        if (wasFullDue && manifest.chain !== manifest.number) this.#chain = undefined;
      } else if (manifest.id !== this.#lastAttemptId) {
        // The capturer expects the positions before or after its last capture, and no others.
        this.#endChain('The store has taken an earlier point late.');
      }
    }
    this.#isInDoubt = false;
  }

  #append(manifest: PointManifest, manifestBytes: number): OpenChain {
    const { at, chain, number } = manifest;
    if (chain === number)
      this.#chain = { manifests: [], monitor: new ChainMonitor(this.#options, number), summarized: new Set() };
    this.#chain!.manifests.push(manifest);
    this.#chain!.monitor.add(manifest, manifestBytes);
    this.#newest = { number, atMs: at, isArchived: false };
    this.#founding = manifest.founding;
    return this.#chain!;
  }

  async #dateChain(): Promise<void> {
    if (this.#undated === undefined) return;
    await this.#options.store.put(pointObjectNames.began(this.#undated), new Uint8Array(), this.#request);
    this.#undated = undefined;
  }

  async #writeSummaries(): Promise<void> {
    if (this.#chain === undefined) return;
    const { manifests, summarized } = this.#chain;
    for (let end = pointsPerSummary; end <= manifests.length; end += pointsPerSummary) {
      const { number } = manifests[end - 1]!;
      if (summarized.has(number)) continue;
      const summary = encodePointRecord(number, manifests.slice(end - pointsPerSummary, end));
      // Without a summary, readers take the manifests themselves.
      if (summary.length <= objectBytesMax)
        await this.#options.store.put(pointObjectNames.summary(number), summary, this.#request);
      summarized.add(number);
    }
  }

  /** Undefined: the point is not stored, and the next attempt knows better. */
  async #attempt(): Promise<WrittenPoint | undefined> {
    const { mayDelete, objectBytes = objectBytesMax, random, store } = this.#options;
    const point = { number: this.#newest.number + 1, id: `${this.#writerId}${random.hex(4)}` };
    this.#lastAttemptId = point.id;
    const data = new PointDataWriter(store, point, objectBytes, this.#request);
    const discardData = async () => {
      await data.abandon();
      const names = mayDelete ? data.objects.map((_, index) => pointObjectNames.data(point, index)) : [];
      // Attempts must not fill the store while no point succeeds. Expiry deletes the objects that stay, or reports why it cannot.
      await Promise.allSettled([
        forEachConcurrently(names, pointReadsAtOnce, (name) => store.delete(name, this.#request)),
      ]);
    };
    const prepared = await this.#storeData(point, data).catch(async (error: unknown) => {
      await discardData();
      throw error;
    });
    if (prepared === undefined) return discardData().then(() => undefined);
    const { captured, manifest, rows } = prepared;
    const encoded = encodePointRecord(point.number, manifest);
    this.#isInDoubt = true;
    const taken = this.#needsClaims ? await claimPointNumber(store, point, this.#request) : undefined;
    const name = pointObjectNames.manifest(point.number);
    if (taken !== undefined || (await store.put(name, encoded, this.#request)) === 'exists') {
      await discardData();
      await this.#resolveDoubt();
      if (this.#newest.number >= point.number) return undefined;
      if (taken === undefined) throw new AnotherPointWriterError(store);
      this.#newest = { ...this.#newest, number: taken };
      this.#endChain(`An interrupted attempt or another command has claimed point ${taken}.`);
      return undefined;
    }
    this.#isInDoubt = false;
    if (manifest.chain === manifest.number) [this.#positions, this.#undated] = [new Map(), manifest];
    applyRows(this.#positions, rows);
    this.#append(manifest, encoded.length);
    return { manifest, captured, bytes: data.objects.reduce((sum, [bytes]) => sum + bytes, encoded.length) };
  }

  /** Undefined: the changes cannot continue the chain. */
  async #storeData(point: Pick<PointManifest, 'id' | 'number'>, data: PointDataWriter) {
    const { capturer, cluster, everyMs, signal, store } = this.#options;
    const earlier = this.#chain?.manifests ?? [];
    const isFull = earlier.length === 0;
    const storePiece = (piece: IncomingPiece) => storePieceIn(data, piece);
    const known = { positions: this.#positions, hasForeignPositions: this.#hasForeignPositions };
    const captured = await capturer.capture({ ...known, isFull, storePiece, signal });
    this.#hasForeignPositions = false;
    if (captured.cluster !== cluster)
      throw new OptionsError(`The node ${captured.node} now belongs to another cluster (${captured.cluster}).`);
    const founding = captured.founding ?? this.#founding;
    if (founding !== (this.#founding ?? founding))
      throw anotherClusterError(store, 'this one has the same uuid, but was founded anew');
    const madeAtMs = Date.parse(captured.madeAt);
    const hasSteppedBack = madeAtMs < this.#newest.atMs - clockStepMsMax;
    if (!isFull && (hasSteppedBack || madeAtMs - earlier[0]!.at >= chainMsMax)) {
      this.#endChain(
        hasSteppedBack
          ? `The clock of ${captured.node} is far behind the last point.`
          : 'The last chain is a week old.',
      );
      return undefined;
    }
    for (const { database, extent } of captured.pieces)
      assert(extent === 'whole' || (!isFull && this.#positions.has(database)), 'changes continue a piece of the chain');
    const rows: PointIndexRow[] = [
      ...(isFull ? [] : captured.deleted).map((name) => [name, 'deleted'] as const),
      ...captured.pieces.map(
        ({ database, extent, position, stored }) => [database, extent, position, stored.range] as const,
      ),
    ];
    const tables = {
      index: await data.addTable(rows, ([database]) => database),
      contents: await data.addTable(captured.pieces.flatMap(({ stored }) => stored.contents)),
      lacks: await data.addTable(captured.lacks),
      behind: await data.addTable(captured.behind),
    };
    await data.end();
    const manifest: PointManifest = {
      ...point,
      chain: earlier[0]?.number ?? point.number,
      previous: earlier.at(-1)?.id,
      at: hasSteppedBack ? madeAtMs : Math.max(madeAtMs, this.#newest.atMs + 1),
      every_ms: everyMs,
      node: captured.node,
      cluster,
      founding,
      version: captured.version,
      objects: data.objects,
      ...tables,
    };
    return { captured, manifest, rows };
  }
}

function anotherClusterError({ location }: ObjectStore, difference: string): OptionsError {
  return new OptionsError(
    `${location} has the points of another cluster (${difference}): name another target. If this cluster replaces that one, "tercet rebuild" brings its data back. --full abandons that data: it begins a new chain, and --keep deletes the old ones in time.`,
  );
}

async function storePieceIn(data: PointDataWriter, { database, lines }: IncomingPiece): Promise<StoredPiece> {
  const contents: PointContentRow[] = [];
  async function* collectingReferences() {
    for await (const line of lines) {
      contents.push(...bucketReferencesOfLine(database, line));
      yield line;
    }
  }
  return { range: await data.addLines(collectingReferences()), contents };
}

function applyRows(positions: Map<string, string>, rows: readonly PointIndexRow[]): void {
  for (const [database, , position] of rows) {
    if (position === undefined) positions.delete(database);
    else positions.set(database, position);
  }
}
