/**
 * Keeps a database within a size. Every write of a user asks here first, at the node that decides on it.
 *
 *     size = the larger of │ documents, old revisions, attachments and local documents as clients sent them │ + indexes
 *                          │ the database's part of the disk                                                │
 *
 * The first figure is exact at once. The second one is late, but has everything else, such as histories and sides of conflicts.
 *
 * 1. Server admins and other nodes are never refused: their writes may have been acknowledged elsewhere.
 * 2. A write counts from the moment at which it is admitted, so writes that arrive together cannot share the same room.
 * 3. A write that makes a document smaller passes, so that a user can make room.
 */

import { digestOf, generationOf } from '../../document/graph/revision.ts';
import { failure, type TercetError } from '../../errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { DatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { DocumentEdit, DocumentRevision, EditOutcome, ReplicatedRevision } from '../model.ts';
import { ArrivingContent, type BlobContent } from '../storage/blobs.ts';
import type { Counters } from '../writing/turn.ts';

export interface SizeRules {
  /** Undefined: the database may have any size. */
  bytesMax(name: string): number | undefined;
  /** The bytes of the database's indexes on this node. @param options.reclaims frees the room of unused indexes and rows first */
  indexBytes(database: Database, options: { readonly reclaims: boolean }): Promise<number>;
}

interface SizeHost {
  readonly database: Database;
  readonly counters: () => Counters;
  /** See Writes.settled. */
  readonly settled: (ids: readonly string[]) => Promise<void> | undefined;
  /** Resolves when the compaction is over, or has to wait for a backup. */
  readonly compact: () => Promise<void> | undefined;
}

type Write = DocumentEdit | ReplicatedRevision;

/** About what the keys and records of a document take besides its body. */
const recordBytes = 100;
const copiesOfId = 3;
const revisionBytes = 16;
/** Clients keep checkpoints in local documents, and cannot even read a database without them. So many bytes always fit. */
const localBytesFree = 262_144;
const measuredMsMax = 5_000;
const upkeepEveryMs = 60_000;
const never = Number.NEGATIVE_INFINITY;

export class SizeLimit {
  readonly #context: DatabaseContext;
  readonly #host: SizeHost;
  #measured = { content: 0, file: 0, atMs: never };
  #indexBytes = 0;
  #local = { bytes: 0, atMs: never };
  /** Bytes of admitted writes that the measurement may lack, and the part of them whose writes are not over. */
  #admitted = 0;
  #underWay = 0;
  /** The store measures only its files. Writes reach them late, or when their range is reclaimed. */
  #sinceReclaim = 0;
  #measuring: Promise<void> | undefined;
  #reclaiming: Promise<void> | undefined;
  #watching: Promise<void> | undefined;
  #reclaimedAtMs = never;
  #watchedAtMs = never;

  constructor(context: DatabaseContext, host: SizeHost) {
    this.#context = context;
    this.#host = host;
  }

  /** Makes the writes that fit. The outcomes are in the order of all writes. */
  async some<One extends Write>(
    writes: readonly One[],
    write: (fitting: readonly One[]) => Promise<EditOutcome[]>,
  ): Promise<EditOutcome[]> {
    const fits = await this.#admit(writes);
    const fitting = writes.filter((_, place) => fits[place]);
    const written = fitting.length === 0 ? Promise.resolve([]) : write(fitting);
    const outcomes = await this.#untilCounted(fitting, written);
    if (fitting.length === writes.length) return outcomes;
    const error = this.#refusal();
    let next = 0;
    return writes.map(({ id }, place) => (fits[place] ? outcomes[next++]! : { kind: 'failed', id, error }));
  }

  /** @throws TercetError `quota_exceeded` unless all writes fit */
  async all<Result>(writes: readonly Write[], write: () => Promise<Result>): Promise<Result> {
    const fits = await this.#admit(writes);
    const fitting = writes.filter((_, place) => fits[place]);
    return this.#untilCounted(fitting, fits.includes(false) ? Promise.reject(this.#refusal()) : write());
  }

  /** @throws TercetError `quota_exceeded` at the first part that does not fit */
  async content<Result>(
    content: BlobContent,
    store: (content: BlobContent) => Promise<Result>,
  ): Promise<Result> {
    let taken = 0;
    const take = async (bytes: number) => {
      await this.#prepare(bytes);
      if (!this.#fits(bytes)) throw this.#refusal();
      this.#take(bytes);
      taken += bytes;
    };
    async function* counted(parts: AsyncIterable<Uint8Array>) {
      for await (const part of parts) {
        await take(part.length);
        yield part;
      }
    }
    try {
      await take(recordBytes + (content instanceof ArrivingContent ? content.length : 0));
      return await store(content instanceof ArrivingContent ? content : counted(content));
    } catch (cause) {
      // The refused content is on the disk until its request ends, and keeps its room there until the range is reclaimed.
      this.#sinceReclaim += content instanceof ArrivingContent ? content.length : taken;
      throw cause;
    } finally {
      this.#underWay -= taken;
    }
  }

  /** @param body undefined for a deletion @throws TercetError `quota_exceeded` */
  async local<Result>(
    id: string,
    body: Uint8Array | undefined,
    write: () => Promise<Result>,
  ): Promise<Result> {
    const bytes = localBytes(id, body) - localBytes(id, this.#host.database.readLocal(id)?.body);
    const isFree = () => bytes <= 0 || this.#local.bytes + bytes <= localBytesFree;
    await this.#prepare(isFree() ? 0 : bytes);
    if (!isFree() && !this.#fits(bytes)) throw this.#refusal();
    const growth = Math.max(bytes, 0);
    this.#local.bytes += growth;
    this.#take(growth);
    const result = await write().finally(() => {
      this.#underWay -= growth;
    });
    if (body === undefined) this.#local.atMs = never;
    return result;
  }

  /** Call this after commits. A replica that only gets copies refuses nothing, but has to free its room too. */
  watch(): void {
    const { clock, onBackgroundFailure } = this.#context;
    if (clock.monotonic() - this.#watchedAtMs < upkeepEveryMs) return;
    this.#watchedAtMs = clock.monotonic();
    this.#watching = this.#contentBytes()
      .then((bytes) => (bytes > this.#bytesMax() ? this.#host.compact() : undefined))
      .catch((cause: unknown) => onBackgroundFailure('measuring', cause));
  }

  /** Resolves when no work in the background is left. */
  async idle(): Promise<void> {
    await this.#watching;
  }

  async #admit(writes: readonly Write[]): Promise<boolean[]> {
    await this.#prepare(bytesOfAll(writes));
    const replaced = new Set<string>();
    const fits: boolean[] = [];
    for (const write of writes) {
      const bytes = bytesOf(write);
      const isAdmitted = this.#fits(bytes) || this.#shrinks(write, replaced);
      if (isAdmitted) this.#take(bytes);
      fits.push(isAdmitted);
      const turn = yieldIfDue(`database:${this.#context.name}`);
      if (turn !== undefined) await turn;
    }
    return fits;
  }

  /**
   * Old revisions stay for a while, so a body has to lose half of its length: a user cannot repeat that often.
   * @param replaced leaves that other writes of the request make smaller. A second write would add a side.
   */
  #shrinks(write: Write, replaced: Set<string>): boolean {
    const { attachments, body, deleted, id } = write;
    if (attachments.some(({ kind }) => kind !== 'keep')) return false;
    for (const leaf of this.#host.database.openRevisions(id, 'all')) {
      if (leaf.kind !== 'found' || leaf.document.deleted || !replaces(write, leaf.document)) continue;
      const { document } = leaf;
      const key = `${document.revision} ${id}`;
      if (replaced.has(key)) return false;
      replaced.add(key);
      const losesMore = deleted || attachments.length < document.attachments.length;
      return body.length * (losesMore ? 1 : 2) <= document.body.length;
    }
    return false;
  }

  /** Brings the figures up to date, and frees room if these bytes do not fit. */
  async #prepare(bytes: number): Promise<void> {
    const { clock } = this.#context;
    await this.#measureIndexes({ reclaims: false });
    if (this.#sinceReclaim > this.#bytesMax()) return this.#reclaim();
    if (this.#fits(bytes) && clock.monotonic() - this.#measured.atMs < measuredMsMax) return;
    await this.#measure();
    if (this.#fits(bytes)) return;
    const isWorthIt =
      Math.max(this.#host.counters().supersededBytes, this.#sinceReclaim) >= this.#bytesMax() / 10;
    if (isWorthIt || clock.monotonic() - this.#reclaimedAtMs >= upkeepEveryMs) return this.#reclaim();
    await this.#reclaiming;
  }

  #reclaim(): Promise<void> {
    this.#reclaiming ??= this.#reclaimNow().finally(() => {
      this.#reclaiming = undefined;
    });
    return this.#reclaiming;
  }

  async #reclaimNow(): Promise<void> {
    const { clock, range, store } = this.#context;
    this.#reclaimedAtMs = clock.monotonic();
    this.#sinceReclaim = 0;
    await this.#host.compact();
    await store.reclaim(range);
    await this.#measureIndexes({ reclaims: true });
    await this.#measuring;
    await this.#measure();
  }

  async #measureIndexes(options: { readonly reclaims: boolean }): Promise<void> {
    this.#indexBytes = (await this.#context.sizes?.indexBytes(this.#host.database, options)) ?? 0;
  }

  #measure(): Promise<void> {
    this.#measuring ??= this.#measureNow().finally(() => {
      this.#measuring = undefined;
    });
    return this.#measuring;
  }

  async #measureNow(): Promise<void> {
    const { clock, range, store } = this.#context;
    const over = this.#admitted - this.#underWay;
    if (clock.monotonic() - this.#local.atMs >= upkeepEveryMs) await this.#countLocal();
    const content = (await this.#contentBytes()) + this.#local.bytes;
    const file = await store.approximateBytes(range);
    this.#measured = { content, file, atMs: clock.monotonic() };
    this.#admitted -= over;
  }

  async #contentBytes(): Promise<number> {
    const { bodyBytes, documents, supersededBytes, tombstones } = this.#host.counters();
    const attached = await this.#host.database.blobs.totalBytes();
    return bodyBytes + supersededBytes + attached + (documents + tombstones) * recordBytes;
  }

  async #countLocal(): Promise<void> {
    let bytes = 0;
    for await (const documents of this.#host.database.localDocuments({}))
      for (const { body, id } of documents) bytes += localBytes(id, body);
    this.#local = { bytes, atMs: this.#context.clock.monotonic() };
  }

  #fits(bytes: number): boolean {
    const { content, file } = this.#measured;
    return Math.max(content + this.#admitted + bytes, file) + this.#indexBytes <= this.#bytesMax();
  }

  #take(bytes: number): void {
    this.#admitted += bytes;
    this.#underWay += bytes;
    this.#sinceReclaim += bytes;
  }

  /** A log acknowledges a write a moment before the counters have it. The client does not wait for that. */
  #untilCounted<Result>(writes: readonly Write[], written: Promise<Result>): Promise<Result> {
    const release = () => {
      this.#underWay -= bytesOfAll(writes);
    };
    return written.finally(() => {
      const settling = this.#host.settled(writes.map(({ id }) => id));
      if (settling === undefined) release();
      else void settling.then(release, release);
    });
  }

  #bytesMax(): number {
    return this.#context.sizes?.bytesMax(this.#context.name) ?? Number.POSITIVE_INFINITY;
  }

  #refusal(): TercetError {
    const reason = `The database may have ${this.#bytesMax()} bytes with its indexes, and has no room for this write. Delete documents to make room.`;
    return failure('quota_exceeded', reason);
  }
}

function replaces(write: Write, { revision }: DocumentRevision): boolean {
  if (!('path' in write)) return write.base === revision;
  return write.path.ids[write.path.start - generationOf(revision)] === digestOf(revision);
}

/** Contents of attachments were counted when they were stored. */
function bytesOf(write: Write): number {
  const revisions = 'path' in write ? write.path.ids.length : 1;
  const records = 1 + write.attachments.length;
  return write.id.length * copiesOfId + write.body.length + records * recordBytes + revisions * revisionBytes;
}

function bytesOfAll(writes: readonly Write[]): number {
  return writes.reduce((sum, write) => sum + bytesOf(write), 0);
}

function localBytes(id: string, body: Uint8Array | undefined): number {
  return body === undefined ? 0 : id.length + body.length + recordBytes;
}
