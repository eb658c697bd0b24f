/**
 * Enforces the storage quota of a database. write-admission.ts asks here before a user's write or attachment content is
 * stored, at the node that decides on the write.
 *
 *     used = the last measurement + bytes stored since + bytes on their way + indexes
 *
 * This sum is never too low. When a write does not fit, the database is compacted and measured again, which makes the
 * sum exact.
 *
 * 1. Server admins and other nodes are never refused: their writes may have been acknowledged elsewhere.
 * 2. Bytes count before they are stored, so writes that arrive together cannot share the same space.
 * 3. A write that makes a document smaller passes, so that a user can free space. So does a revision that is here already.
 * 4. Contents that no revision names stay for an hour or two (blobs.ts). They count only as far as they exceed the size. So a
 *    deletion gives its space back at once, and the database with these contents stays within twice the size.
 * 5. A deleted document counts less than it did before (storage-usage.ts), and for 30 days at most (recent-deletions.ts). So a
 *    deletion makes room, a database that stays small never fills, and a loop that creates and deletes comes to an end.
 */

import { contentTypeLengthMax } from '../../../core/document/attachment-input.ts';
import type { RevisionPath } from '../../../core/document/document.ts';
import { generationOf, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import type { ClaimedUpgrade } from '../../../core/document/merge/claimed-upgrade.ts';
import { fieldVersionsLengthMax } from '../../../core/document/merge/field-versions.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { QuotaUsage } from '../../../core/overview/refusals.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { DocumentEdit, DocumentRevision, EditOutcome, ReplicatedRevision } from '../model.ts';
import { revisionRecordBytes } from '../storage/batch-garbage.ts';
import { type BlobQuotaReservation, blobMetadataBytesMax } from '../storage/blobs.ts';
import {
  type DatabaseStorageUsage,
  deletedFieldVersionsWeight,
  emptyStorageUsage,
  measureStorageUsage,
} from '../storage/storage-usage.ts';
import { quotaExceededError } from './quota-refusal.ts';
import { RecentDeletions } from './recent-deletions.ts';
import type { RefusedWrite } from './refusal-log.ts';

export interface StorageQuotaRules {
  /** Undefined: the database may have any size. */
  bytesMax(name: string): number | undefined;
  /** The bytes of the database's indexes on this node. @param options.reclaims frees the space of unused indexes and rows first */
  indexBytes(database: Database, options: { readonly reclaims: boolean }): Promise<number>;
}

/** The space that one request takes for its contents. */
export interface StorageQuotaReservation extends BlobQuotaReservation {
  /** Sets space aside for a whole document, so that none of its contents is stored in vain. @throws TercetError `quota_exceeded` */
  reserve(document: Measurable, contentBytes: number): Promise<void>;
  /** Gives the rest of the reserved space back, because the documents now ask for it themselves. */
  unreserve(): void;
  /** Call this when the request is over. */
  release(): void;
}

/** The version vector of a field that is written for the first time. */
const versionVectorBytes = 128;
/** That of a default also lists the writes that its upgrade has replaced. */
const defaultVersionVectorBytes = 576;
const colon = 58;

interface Measurable {
  readonly id: string;
  readonly body: Uint8Array;
  readonly attachments: readonly { readonly name: string; readonly contentType?: string }[];
  readonly path?: RevisionPath | undefined;
  readonly parents?: readonly string[] | undefined;
  readonly marks?: string | undefined;
  readonly upgrade?: ClaimedUpgrade | undefined;
}

interface StorageQuotaHost {
  readonly database: Database;
  /** See DatabaseWritePath.whenCommitted. */
  readonly whenCommitted: (ids: readonly string[]) => Promise<void> | undefined;
}

interface LocalChange extends RefusedWrite {
  readonly id: string;
  readonly body: Uint8Array | undefined;
  readonly isOfReader: boolean;
}

type Write = DocumentEdit | ReplicatedRevision;

/** The writes of one call that fit, and the end of their claim to the space. */
interface Admission {
  readonly fits: readonly boolean[];
  readonly release: () => void;
}

/** At most what the keys and records of a document, or of an attachment, take besides the texts in them. */
const recordBytes = 400;
const copiesOfId = 4;
const revisionBytes = 16;
/** Clients keep checkpoints in local documents, and cannot even read a database without them. So many bytes always fit. */
const localBytesFree = 262_144;
/** Readers add to the local documents only while these take less than this part of the size. So no reader can stop the writers. */
const readersPart = 0.05;
/** The part of the size by which indexes and deletions may exceed it, so that a full database can be queried and emptied. */
const gracePart = 0.25;
const checkIntervalMs = 60_000;
/** A user who stores little gets a twentieth of the time for reclaiming, and can save up that share for two minutes. */
const reclaimingPart = 0.05;
const savedMsMax = 120_000;
/** A reclaim may have been slow only because the disk stalled. */
const restMsMax = 300_000;
const never = Number.NEGATIVE_INFINITY;

export class StorageQuota {
  readonly deletions: RecentDeletions;
  readonly #context: ServerDatabaseContext;
  readonly #host: StorageQuotaHost;
  #usage = emptyStorageUsage;
  #grown = 0;
  #localGrown = 0;
  #inFlightBytes = 0;
  #indexBytes = 0;
  /** Contents that a request or a write is about to name. */
  readonly #held = new Set<readonly string[]>();
  /** Leaves that writes on their way make smaller. A second such write would add a side. */
  readonly #shrinking = new Set<string>();
  /** Writes that are answered and not stored yet, and deletions of contents that their request did not keep. */
  readonly #committing = new Set<Promise<void>>();
  /** Bytes that went to the disk since the last reclaim. The store keeps even the deleted ones until then. */
  #written = 0;
  /** Whether a reclaim may find space that the last one did not find. */
  #isChanged = true;
  #firstMeasurement: Promise<void> | undefined;
  #reclaiming: Promise<void> | undefined;
  #watching: Promise<void> | undefined;
  #restsUntilMs = never;
  #reclaimedAtMs = never;
  #watchedAtMs = never;
  /** See {@link usage}. */
  #shown: { readonly bytes: Promise<number>; isOutdated: boolean; restsUntilMs: number } | undefined;

  constructor(context: ServerDatabaseContext, host: StorageQuotaHost) {
    this.#context = context;
    this.#host = host;
    this.deletions = new RecentDeletions(context, host.database);
  }

  /** Makes the writes that fit. The outcomes are in the order of all writes. */
  async writeThoseThatFit<One extends Write>(
    writes: readonly One[],
    write: (fitting: readonly One[]) => Promise<EditOutcome[]>,
  ): Promise<EditOutcome[]> {
    const { fits, release } = await this.#admit(writes);
    const fitting = writes.filter((_, index) => fits[index]);
    const outcomes = await (async () => (fitting.length === 0 ? [] : write(fitting)))().finally(release);
    if (fitting.length === writes.length) return outcomes;
    const error = this.#refuse(writes.filter((_, index) => !fits[index]));
    let next = 0;
    return writes.map(({ id }, index) => (fits[index] ? outcomes[next++]! : { kind: 'failed', id, error }));
  }

  /** @throws TercetError `quota_exceeded` unless all writes fit */
  async writeAllOrNone<Result>(writes: readonly Write[], write: () => Promise<Result>): Promise<Result> {
    const { fits, release } = await this.#admit(writes);
    return (fits.includes(false) ? Promise.reject(this.#refuse([writes[fits.indexOf(false)]!])) : write()).finally(
      release,
    );
  }

  /** A change without a body is a deletion. @throws TercetError `quota_exceeded`, `forbidden` */
  async writeLocalIfFits<Result>(
    { author, body, id, isOfReader }: LocalChange,
    write: () => Promise<Result>,
  ): Promise<Result> {
    const before = localBytes(id, this.#host.database.readLocal(id)?.body);
    const bytes = Math.max(localBytes(id, body) - before, 0);
    const staysWithin = (max: number) => bytes === 0 || this.#usage.local + this.#localGrown + bytes <= max;
    const isFree = () => staysWithin(localBytesFree);
    const share = isOfReader ? Math.floor(this.#bytesMax() * readersPart) : Number.POSITIVE_INFINITY;
    await this.#measuredOnce();
    // Only a measurement sees that local documents were deleted.
    if (!staysWithin(share) && this.#mayReclaim()) await this.#reclaim({ reclaims: false });
    if (isFree()) this.#inFlightBytes += bytes;
    else await this.#reserve(bytes, { id: `_local/${id}`, author }, isFree);
    if (!staysWithin(share)) {
      this.#inFlightBytes -= bytes;
      // After a 403, PouchDB goes on with the checkpoint in its own database.
      throw failure('forbidden', `Readers add to the local documents only up to ${share} bytes in all.`);
    }
    this.#localGrown += bytes;
    const release = this.#releaseAfterCommit([`_local/${id}`], () => {
      this.#inFlightBytes -= bytes;
    });
    return write().finally(release);
  }

  openReservation(): StorageQuotaReservation {
    const held: string[] = [];
    this.#held.add(held);
    let reserved = 0;
    const unreserve = () => {
      this.#inFlightBytes -= reserved;
      reserved = 0;
    };
    return {
      reserve: async (document, contentBytes) => {
        const bytes = bytesOf(document) + contentBytes + document.attachments.length * blobMetadataBytesMax;
        await this.#reserve(bytes, { id: document.id });
        reserved += bytes;
        if (!this.#held.has(held)) unreserve();
      },
      take: async (bytes) => {
        if (bytes > reserved) await this.#reserve(bytes, {});
        else reserved -= bytes;
      },
      hold: (blob) => held.push(blob),
      keep: (bytes) => {
        this.#inFlightBytes -= bytes;
      },
      discard: (bytes, deleting) =>
        this.#releaseAfter(deleting, () => {
          this.#inFlightBytes -= bytes;
          this.#written += bytes;
        }),
      unreserve,
      release: () => {
        unreserve();
        this.#held.delete(held);
        this.#isChanged ||= held.length > 0;
      },
    };
  }

  /** The bytes that all indexes may have together. @param options.isAnew an index reads all documents, and can wait for a reclaim */
  indexBytesMax({ isAnew }: { readonly isAnew: boolean }): Promise<number> {
    const bytesMax = this.#bytesMax();
    const grace = Math.floor(bytesMax * gracePart);
    const left = () => Math.min(Math.max(bytesMax - this.#stored(), 0) + grace, bytesMax);
    return this.#withSpaceFor(isAnew ? grace : 0, left);
  }

  /** Call this for everything that the database stores. A replica that only gets copies refuses nothing, but has to free its space too. */
  recordStored(bytes: number): void {
    const { clock, onBackgroundFailure } = this.#context;
    this.#grown += bytes;
    this.#written += bytes;
    this.#isChanged = true;
    if (this.#shown !== undefined) this.#shown.isOutdated = true;
    if (clock.monotonic() - this.#watchedAtMs < checkIntervalMs) return;
    this.#watchedAtMs = clock.monotonic();
    const isOver = () => this.#kept() + this.#usage.unnamed > this.#bytesMax();
    this.#watching = this.#measuredOnce()
      .then(() => (isOver() && this.#mayReclaim() ? this.#reclaim({ reclaims: false }) : undefined))
      .catch((cause: unknown) => onBackgroundFailure('measuring', cause));
  }

  /**
   * For people. The sum that decides on writes may be far too high, and a reclaim would change the database because somebody
   * looks at it. So this measures by itself, after a change, and for at most a twentieth of the time.
   */
  async usage(): Promise<QuotaUsage> {
    const { clock, sizes } = this.#context;
    const begun = clock.monotonic();
    if (this.#shown === undefined || (this.#shown.isOutdated && begun >= this.#shown.restsUntilMs)) {
      const measuring = measureStorageUsage(this.#context, new Set(), this.deletions.countedAfter());
      const bytes = measuring.then((usage) => keptBytesOf(usage) + Math.max(usage.unnamed - this.#bytesMax(), 0));
      const shown = { bytes, isOutdated: false, restsUntilMs: Number.POSITIVE_INFINITY };
      this.#shown = shown;
      bytes.then(
        () => (shown.restsUntilMs = begun + (clock.monotonic() - begun) / reclaimingPart),
        () => (this.#shown = undefined),
      );
    }
    const bytes = await this.#shown.bytes;
    const indexBytes = (await sizes?.indexBytes(this.#host.database, { reclaims: false })) ?? 0;
    return { bytes_max: this.#bytesMax(), bytes_used: bytes + indexBytes };
  }

  async idle(): Promise<void> {
    await this.#watching;
    await Promise.allSettled([this.#shown?.bytes]);
  }

  #admit(writes: readonly Write[]): Promise<Admission> {
    const bytes = writes.reduce((sum, write) => sum + bytesOf(write), 0);
    return this.#withSpaceFor(bytes, () => this.#admitEach(writes));
  }

  async #admitEach(writes: readonly Write[]): Promise<Admission> {
    const [fits, held, leaves]: [boolean[], string[], string[]] = [[], [], []];
    let taken = 0;
    this.#held.add(held);
    const ids = writes.map(({ id }) => id);
    const release = this.#releaseAfterCommit(ids, () => {
      this.#inFlightBytes -= taken;
      this.#held.delete(held);
      for (const leaf of leaves) this.#shrinking.delete(leaf);
    });
    try {
      for (const write of writes) {
        const bytes = bytesOf(write);
        const isAdmitted = this.#fits(bytes) || this.#isRepeated(write) || this.#shrinks(write, leaves);
        fits.push(isAdmitted);
        if (isAdmitted) {
          taken += bytes;
          this.#inFlightBytes += bytes;
          for (const each of write.attachments) if (each.kind === 'stored') held.push(each.blob.blob);
        }
        const pause = yieldIfTimeSliceOver(`database:${this.#context.name}`);
        if (pause !== undefined) await pause;
      }
    } catch (cause) {
      release();
      throw cause;
    }
    return { fits, release };
  }

  /** A device sends its latest edits to each node, which may have them. Only field versions and history can be new. */
  #isRepeated(write: Write): boolean {
    if (!('path' in write)) return false;
    const { id, revision } = write;
    if (this.#host.database.revisionsDifference(new Map([[id, [revision]]])).size > 0) return false;
    return this.#fits(bytesOf({ ...write, attachments: [], body: new Uint8Array() }) - this.#bytesMax() * gracePart);
  }

  /**
   * Old revisions stay for a while, so a body has to lose half of its length: a user cannot repeat that often.
   * @param leaves gets the leaf that the write makes smaller
   */
  #shrinks(write: Write, leaves: string[]): boolean {
    const { attachments, body, deleted, id } = write;
    if (attachments.some(({ kind }) => kind !== 'keep')) return false;
    const isWithinGrace = this.#fits(bytesOf(write) - this.#bytesMax() * gracePart);
    if (!isWithinGrace && this.#bringsHistory(write)) return false;
    for (const leaf of this.#host.database.openRevisions(id, 'all')) {
      if (leaf.kind !== 'found' || leaf.document.deleted || !replaces(write, leaf.document)) continue;
      const { document } = leaf;
      if (!isWithinGrace && this.#inflatesFieldVersions(write, document)) return false;
      const key = `${document.revision} ${id}`;
      const losesMore = deleted || attachments.length < document.attachments.length;
      if (this.#shrinking.has(key) || body.length * (losesMore ? 1 : 2) > document.body.length) return false;
      this.#shrinking.add(key);
      leaves.push(key);
      return true;
    }
    return false;
  }

  /** Whether a write adds more than its own revision to the graph, which may take far more space than it frees. */
  #bringsHistory(write: Write): boolean {
    if (!('path' in write)) return false;
    const { id, parents = [], path } = write;
    const ancestors = path.ids.slice(1).map((digest, back) => `${path.start - 1 - back}-${digest}`);
    return this.#host.database.revisionsDifference(new Map([[id, [...ancestors, ...parents]]])).size > 0;
  }

  /** A device chooses the field versions that it sends. Those of a deletion must count less than the leaf that it ends. */
  #inflatesFieldVersions(write: Measurable, leaf: DocumentRevision): boolean {
    const before = this.#host.database.fieldVersionsOf(leaf)?.length ?? 0;
    const leafBytes = (1 + leaf.attachments.length) * revisionRecordBytes + leaf.body.length + before;
    return chosenFieldVersionBytesOf(write) * deletedFieldVersionsWeight > leafBytes;
  }

  /** @throws TercetError `quota_exceeded` */
  #reserve(bytes: number, write: RefusedWrite, isFree = () => false): Promise<void> {
    return this.#withSpaceFor(bytes, () => {
      if (!this.#fits(bytes) && !isFree()) throw this.#refuse([write]);
      this.#inFlightBytes += bytes;
    });
  }

  /**
   * Brings the measurements up to date, and frees space if these bytes do not fit.
   * @param decide runs right after the last check of the space, before another request can take it
   */
  async #withSpaceFor<Result>(bytes: number, decide: () => Result | Promise<Result>): Promise<Result> {
    await this.#measuredOnce();
    await this.#measureIndexes({ reclaims: false });
    if (!this.#fits(bytes)) await Promise.all(this.#committing);
    // A reclaim that is running may have begun before the last deletion, so a second one may follow.
    for (let round = 0; round < 2; round++) {
      const isNeeded = !this.#fits(bytes) || this.#written > this.#bytesMax();
      if (!isNeeded || (this.#reclaiming === undefined && !this.#mayReclaim())) break;
      await this.#reclaim({ reclaims: true });
    }
    return decide();
  }

  /** A reclaim reads the whole database. A user pays for it with written bytes, or with a share of the time. */
  #mayReclaim(): boolean {
    const now = this.#context.clock.monotonic();
    const mayHelp = this.#isChanged || now - this.#reclaimedAtMs >= checkIntervalMs;
    return this.#written >= this.#bytesMax() / (mayHelp ? 10 : 1) || (mayHelp && now >= this.#restsUntilMs);
  }

  /** @param ofIndexes whether the space of indexes is freed too */
  #reclaim(ofIndexes: { readonly reclaims: boolean }): Promise<void> {
    const { clock, range, store } = this.#context;
    const reclaim = async () => {
      const begun = clock.monotonic();
      this.#isChanged = false;
      this.#written = 0;
      await this.#host.database.compactor.request();
      await store.reclaim(range);
      if (ofIndexes.reclaims) await this.#measureIndexes(ofIndexes);
      await this.#measure();
      this.#reclaimedAtMs = clock.monotonic();
      const restMs = Math.min((this.#reclaimedAtMs - begun) / reclaimingPart, restMsMax);
      this.#restsUntilMs = Math.max(this.#restsUntilMs, begun - savedMsMax) + restMs;
    };
    this.#reclaiming ??= reclaim().finally(() => {
      this.#reclaiming = undefined;
    });
    return this.#reclaiming;
  }

  async #measureIndexes(options: { readonly reclaims: boolean }): Promise<void> {
    this.#indexBytes = (await this.#context.sizes?.indexBytes(this.#host.database, options)) ?? 0;
  }

  #measuredOnce(): Promise<void> {
    this.#firstMeasurement ??= this.#measure().catch((cause: unknown) => {
      this.#firstMeasurement = undefined;
      throw cause;
    });
    return this.#firstMeasurement;
  }

  async #measure(): Promise<void> {
    const [grown, localGrown] = [this.#grown, this.#inFlightBytes === 0 ? this.#localGrown : 0];
    const exemptThrough = this.deletions.countedAfter();
    this.#usage = await measureStorageUsage(this.#context, new Set([...this.#held].flat()), exemptThrough);
    this.#grown -= grown;
    this.#localGrown -= localGrown;
  }

  #kept(): number {
    return keptBytesOf(this.#usage) + this.#grown;
  }

  /** Invariant 4. */
  #stored(): number {
    return this.#kept() + Math.max(this.#usage.unnamed - this.#bytesMax(), 0);
  }

  #fits(bytes: number): boolean {
    return this.#stored() + this.#inFlightBytes + this.#indexBytes + bytes <= this.#bytesMax();
  }

  /** A log acknowledges a write a moment before it is stored. The client does not wait for that. */
  #releaseAfterCommit(ids: readonly string[], release: () => void): () => void {
    return () => this.#releaseAfter(this.#host.whenCommitted(ids), release);
  }

  #releaseAfter(committing: Promise<void> | undefined, release: () => void): void {
    if (committing === undefined) return release();
    const released = committing.then(release, release);
    this.#committing.add(released);
    void released.then(() => this.#committing.delete(released));
  }

  #bytesMax(): number {
    return this.#context.sizes?.bytesMax(this.#context.name) ?? Number.POSITIVE_INFINITY;
  }

  #refuse(writes: readonly RefusedWrite[]): TercetError {
    const usage = { ...this.#usage, documents: this.#usage.documents + this.#grown };
    const error = quotaExceededError(this.#bytesMax(), usage, this.#indexBytes);
    for (const write of writes) this.#context.refusals?.record(this.#context.name, 'quota', write, error);
    return error;
  }
}

function keptBytesOf({ attachments, deleted, documents, local }: DatabaseStorageUsage): number {
  return documents + attachments + local + deleted;
}

function replaces(write: Write, { revision }: DocumentRevision): boolean {
  if (!('path' in write)) return write.base === revision;
  return write.path.ids[write.path.start - generationOf(revision)] === revisionDigestOf(revision);
}

/** At most what a write adds, without the contents of its attachments. */
function bytesOf(write: Measurable): number {
  const { attachments, body, id, marks: fieldVersions, parents = [], path, upgrade } = write;
  let bytes = recordBytes + Buffer.byteLength(id) * copiesOfId + body.length;
  if (fieldVersions !== undefined || upgrade)
    bytes += recordBytes + Buffer.byteLength(id) + chosenFieldVersionBytesOf(write);
  for (const revision of parents.concat(path?.ids ?? [])) bytes += revisionBytes + revision.length;
  for (const { contentType, name } of attachments) {
    // A stub does not name its content type, which is stored again with it.
    const typeBytes = contentType === undefined ? contentTypeLengthMax : Buffer.byteLength(contentType);
    bytes += recordBytes + Buffer.byteLength(JSON.stringify(name)) + typeBytes;
  }
  return bytes;
}

/** The field versions that a device sends, or those that a client's claim adds. */
function chosenFieldVersionBytesOf({ body, marks: fieldVersions = '', upgrade }: Measurable): number {
  if (upgrade === undefined) return Buffer.byteLength(fieldVersions);
  const names = [...upgrade.moved.map(({ from }) => from), ...upgrade.replaced].flat();
  let bytes = Buffer.byteLength(JSON.stringify(names)) + names.length * versionVectorBytes;
  // Each field of the body has a colon, and may be a default.
  for (
    let at = body.indexOf(colon);
    upgrade.applied.length > 0 && at >= 0 && bytes < fieldVersionsLengthMax;
    at = body.indexOf(colon, at + 1)
  )
    bytes += defaultVersionVectorBytes;
  return bytes;
}

function localBytes(id: string, body: Uint8Array | undefined): number {
  return body === undefined ? 0 : Buffer.byteLength(id) + body.length + revisionBytes;
}
