/**
 * Lets lists, the first build of an index and a device's first sync pass over the deleted documents of a database that
 * has many. `Database` has it as `liveList`, and tells it of each commit.
 *
 * One record names the documents that were alive at some sequence (live-documents.ts). A reader adds the few changes after that
 * sequence, and then reads each document by its key. So it meets no tombstone, and none of the deleted keys that LevelDB's scans
 * step over. The record is written again in the background, once so many changes have passed.
 *
 * Invariants:
 * 1. Every live document is in the record, or has a later sequence. This holds whoever writes the database, because each change of a
 *    document takes a new sequence. So no write, snapshot, switch or older release has to know of the record, and it is never stale.
 * 2. The record may name documents that have left without a change, as by a purge. A reader finds nothing under their keys.
 * 3. A reader takes the changes and the documents from one snapshot.
 */

import { lowerBound } from '../../../core/runtime/lower-bound.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { isDamagedDataError, readUnlessDamaged } from '../../store/damaged-values.ts';
import {
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseKeyPrefixLength,
  databaseNumberOfKey,
  storeKeyToString,
} from '../../store/keys.ts';
import type { StoreEntry, StoreKeyRange, StoreScanOptions, StoreSnapshot } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../storage/records.ts';
import { advanceLiveDocuments, type LiveDocuments, noLiveDocuments } from './live-documents.ts';

/** A scan passes fewer deleted documents in about the time of a request. */
const deletedMin = 500;
const documentsMax = 100_000;
/** The record is written after so many changes, or after this share of its length. That bounds its cost for each write. */
const [changesMin, changesShare] = [256, 1 / 16];
/** A longer span of the by-sequence index is scanned. */
const pointReadsMax = 1_024;
const [chunkEntriesFirst, chunkEntriesMax, chunkBytesMax] = [8, 256, 65_536];
/** Nobody waits for the record, so it shares the fsync of another write. */
const commitDelayMsMax = 20;

type Chunks = AsyncIterable<readonly StoreEntry[]>;

interface LiveListRecord extends LiveDocuments {
  /** The id of a purged document must leave the record, so a purge makes it due. */
  readonly purgeSequence: number;
}

interface Reading {
  readonly snapshot: StoreSnapshot;
  /** No change of the snapshot lies behind this sequence. */
  readonly end: number;
  /** Undefined when the reader has to scan. */
  readonly live: () => Promise<LiveDocuments | undefined>;
}

export class LiveDocumentList {
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  /** Spares the next reader the record and the changes. The garbage collector keeps the memory of all databases in bounds. */
  #latest: WeakRef<LiveDocuments> | undefined;
  /** The state of the database when the record was last written, or found not to be worth it. */
  #checked: Pick<LiveListRecord, 'purgeSequence' | 'through'> | undefined;
  #writing: Promise<void> | undefined;

  constructor(context: ServerDatabaseContext, database: Database) {
    this.#context = context;
    this.#database = database;
  }

  get hasManyDeleted(): boolean {
    return this.#deletedShare >= 1;
  }

  /** Like a scan of this range of heads, which may leave out deleted documents. Undefined: the caller has to scan. */
  scanHeads(range: StoreKeyRange, options: Pick<StoreScanOptions, 'onLost' | 'reverse'>): Chunks | undefined {
    const reading = this.#beginReading();
    return reading && this.#heads(reading, range, options);
  }

  /**
   * Like a scan of the by-sequence index after `after`, which may leave out the deletions up to `omitsThrough`.
   * @returns undefined when the caller has to scan
   */
  scanChanges(span: {
    readonly after: number;
    readonly omitsThrough: number;
    readonly through?: number;
  }): Chunks | undefined {
    const reading = span.omitsThrough > span.after ? this.#beginReading() : undefined;
    return reading && this.#changes(reading, { through: reading.end, ...span });
  }

  /** Writes or deletes the record in the background, if that is due. */
  update(): void {
    if (this.#writing !== undefined || this.#deletedShare === 0 || this.#database.isRetired) return;
    const { documents, lastSequence, purgeSequence } = this.#database.counters;
    const changesMax = Math.max(changesMin, documents * changesShare);
    const checked = this.#checked;
    if (checked?.purgeSequence === purgeSequence && lastSequence < checked.through + changesMax) return;
    // The commit that is not counted yet calls again.
    if (this.#database.feed.visiblePosition().through > lastSequence || !this.#isUsable) return;
    this.#checked = { through: lastSequence, purgeSequence };
    this.#writing = this.#write(changesMax)
      .catch((cause) => this.#context.onBackgroundFailure('the list of live documents', cause))
      .finally(() => {
        this.#writing = undefined;
        this.update();
      });
  }

  async idle(): Promise<void> {
    if (this.#writing !== undefined) this.#context.store.hurry();
    while (this.#writing !== undefined) await this.#writing;
  }

  /** From 1 on a record is made. It stays down to a half, so that a database at the border does not make it again and again. */
  get #deletedShare(): number {
    const { documents, leaderless, purgeSequence, tombstones } = this.#database.counters;
    return (tombstones + (leaderless?.graves ?? 0) + purgeSequence) / Math.max(deletedMin, documents / 2);
  }

  /** A repair may take a damaged document out of the by-sequence index, and only a scan of the heads still shows it. */
  get #isUsable(): boolean {
    const { isCopy, keys, store } = this.#context;
    return isCopy !== true && !store.damage().keys.some((key) => databaseNumberOfKey(key) === keys.number);
  }

  #readRecord(): LiveListRecord | undefined {
    const { keys, store } = this.#context;
    const bytes = readUnlessDamaged(() => store.get(keys.single(databaseKeyKinds.liveList)));
    return bytes && decodeJsonRecord<LiveListRecord>(bytes);
  }

  async #write(changesMax: number): Promise<void> {
    const { keys, store } = this.#context;
    const { documents, lastSequence, purgeSequence, tombstones } = this.#database.counters;
    const key = keys.single(databaseKeyKinds.liveList);
    const cached = this.#latest?.deref();
    const record = cached === undefined ? this.#readRecord() : undefined;
    const before = cached ?? record;
    if (record?.purgeSequence === purgeSequence && lastSequence < record.through + changesMax) {
      this.#checked = { through: record.through, purgeSequence };
      this.#latest = new WeakRef(record);
      return;
    }
    const isWanted = this.#deletedShare >= (before === undefined ? 1 : 0.5) && documents <= documentsMax;
    const live = isWanted ? await this.#exactly(before ?? noLiveDocuments) : undefined;
    if (this.#database.isRetired) return;
    this.#latest = live && new WeakRef(live);
    // A list that was too long is tried again when the writes have paid for the scan.
    if (isWanted && live === undefined)
      this.#checked = { through: lastSequence + documents + tombstones, purgeSequence };
    if (live === undefined && before === undefined) return;
    const operation = live
      ? putJsonRecordOperation(key, { ...live, purgeSequence })
      : ({ kind: 'delete', key } as const);
    await store.commit([operation], { delayMsMax: commitDelayMsMax });
  }

  /** The live documents now, without those that have left (invariant 2). */
  async #exactly(before: LiveDocuments): Promise<LiveDocuments | undefined> {
    const { documents } = this.#database.counters;
    const reading = this.#readFrom(before);
    try {
      const live = await reading.live();
      if (live === undefined || live.ids.length <= documents) return live;
      const [ids, sequences]: [string[], number[]] = [[], []];
      for (const [at, sequence] of live.sequences.entries()) {
        const pause = this.#pause();
        if (pause !== undefined) await pause;
        if (reading.snapshot.get(this.#changeKey(sequence)) === undefined) continue;
        ids.push(live.ids[at]!);
        sequences.push(sequence);
      }
      return { through: live.through, ids, sequences };
    } finally {
      await reading.snapshot.close();
    }
  }

  #beginReading(): Reading | undefined {
    if (this.#deletedShare < 0.5 || !this.#isUsable) return undefined;
    this.update();
    const before = this.#latest?.deref() ?? this.#readRecord();
    return before && this.#readFrom(before);
  }

  #readFrom(before: LiveDocuments): Reading {
    const snapshot = this.#context.store.snapshot();
    const end = this.#database.feed.visiblePosition().through;
    // A commit that is not counted yet may be missing in the snapshot, and may still fail.
    const isExact = end === this.#database.place;
    const live = async () => {
      const now = await advanceLiveDocuments(
        before,
        this.#allChanges(snapshot, before.through, end),
        end,
        () => this.#database.isRetired,
      );
      if (now !== undefined && isExact && end > (this.#latest?.deref()?.through ?? -1)) this.#latest = new WeakRef(now);
      return now;
    };
    return { snapshot, end, live };
  }

  async *#heads({ live, snapshot }: Reading, range: StoreKeyRange, options: StoreScanOptions): Chunks {
    try {
      const documents = await live();
      if (documents === undefined) return yield* snapshot.scan(range, options);
      const [low, high] = [range.from, range.to].map((key) =>
        databaseKeyKindOf(key) === databaseKeyKinds.head
          ? lowerBound(documents.ids, storeKeyToString(key.subarray(databaseKeyPrefixLength)))
          : documents.ids.length,
      ) as [number, number];
      const keyAt = (at: number) =>
        this.#context.keys.ofByteText(
          databaseKeyKinds.head,
          documents.ids[options.reverse ? high - 1 - at : low + at]!,
        );
      yield* this.#byKeys(snapshot, high - low, keyAt, options.onLost);
    } finally {
      await snapshot.close();
    }
  }

  async *#changes(
    { live, snapshot }: Reading,
    { after, omitsThrough, through }: Record<'after' | 'omitsThrough' | 'through', number>,
  ): Chunks {
    try {
      const documents = await live();
      const listedThrough = documents === undefined ? after : Math.min(omitsThrough, through);
      const listed = Float64Array.from(
        documents?.sequences.filter((each) => each > after && each <= listedThrough) ?? [],
      ).sort();
      yield* this.#byKeys(snapshot, listed.length, (at) => this.#changeKey(listed[at]!));
      yield* this.#allChanges(snapshot, listedThrough, through);
    } finally {
      await snapshot.close();
    }
  }

  #allChanges(snapshot: StoreSnapshot, after: number, through: number): Chunks {
    return through - after <= pointReadsMax
      ? this.#byKeys(snapshot, through - after, (at) => this.#changeKey(after + 1 + at))
      : snapshot.scan({ from: this.#changeKey(after + 1), to: this.#changeKey(through + 1) });
  }

  /** The entries that exist under these keys. The first chunks are small, because a reader may want only one row. */
  async *#byKeys(
    snapshot: StoreSnapshot,
    count: number,
    keyAt: (at: number) => Uint8Array,
    onLost?: StoreScanOptions['onLost'],
  ): Chunks {
    for (let at = 0; at < count;) {
      if (at > 0) await this.#pause();
      const entries: StoreEntry[] = [];
      const end = Math.min(count, at + Math.min(at + chunkEntriesFirst, chunkEntriesMax));
      for (let bytes = 0; at < end && bytes < chunkBytesMax; at++) {
        const key = keyAt(at);
        try {
          const value = snapshot.get(key);
          if (value !== undefined) entries.push({ key, value });
          bytes += value?.length ?? 0;
        } catch (error) {
          if (onLost === undefined || !isDamagedDataError(error)) throw error;
          onLost({ key, value: new Uint8Array(0) });
        }
      }
      if (entries.length > 0) yield entries;
    }
  }

  #changeKey(sequence: number): Uint8Array {
    return this.#context.keys.ofNumber(databaseKeyKinds.sequence, sequence);
  }

  #pause(): Promise<void> | undefined {
    return yieldIfTimeSliceOver(`database:${this.#context.name}`);
  }
}
