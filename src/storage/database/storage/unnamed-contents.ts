/**
 * The node's list of attachment contents that may have no name: those that have arrived, and those that a leaf has
 * stopped naming. Write batches and blobs.ts add to it, and the queue of compactions takes what has waited for an hour.
 *
 * 1. A content that no leaf names is on the list, unless its database waits for a survey. The entry is stored in the
 *    same commit as its cause, so it outlives a crash with its time.
 * 2. A content on the list may have a name all the same, for example in another document. The sweep finds that out.
 *
 * The records lie outside of the databases, because snapshots and switches copy those, and each replica has other
 * leftovers. The list in memory changes when an operation is made, so a sweep never overlooks a commit on its way.
 */

import type { Clock } from '../../../core/runtime/ports.ts';
import { parseUnnamedContentKey, unnamedContentKey, unnamedContentKeyRange } from '../../store/keys.ts';
import type { KeyValueStore, StoreEntry, StoreOperation } from '../../store/store.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './records.ts';

/** The time that a content waits for a write that names it. A slower write pins its contents (blobs.ts). */
export const contentPinMs = 3_600_000;
/** A node that has just got its databases has better things to do. */
const surveyDelayMs = 60_000;

/** `survey` stands for all contents of a database whose records came from elsewhere, or from an earlier release. */
export type UnnamedContentName = `blob:${string}` | `chunks:${string}` | 'survey';

/** Times are monotonic. An entry is replaced and never changed, so its identity tells a sweep that nobody wanted it since. */
export interface UnnamedContent {
  readonly bytes: number;
  readonly dueAtMs: number;
  /** A write may be about to name the content, so not even a requested compaction deletes it before this time. */
  readonly wantedUntilMs: number;
}

interface UnnamedContentRecord {
  readonly bytes: number;
  /** By the wall clock. */
  readonly sinceMs: number;
}

const none: ReadonlyMap<UnnamedContentName, UnnamedContent> = new Map();
const never = Number.NEGATIVE_INFINITY;

export class UnnamedContents {
  readonly #clock: Clock;
  readonly #onDue: (atMs: number) => void;
  /** By the number of the database. */
  readonly #lists = new Map<number, { bytes: number; readonly entries: Map<UnnamedContentName, UnnamedContent> }>();
  /** The times of the uploads of the last hour, the oldest first. They outlast the naming of their content. */
  readonly #uploads = new Map<string, number>();
  #bytes = 0;

  constructor(clock: Clock, onDue: (atMs: number) => void = () => {}) {
    this.#clock = clock;
    this.#onDue = onDue;
  }

  async load(store: KeyValueStore): Promise<void> {
    const take = ({ key }: StoreEntry, { bytes, sinceMs }: UnnamedContentRecord) => {
      const { name, number } = parseUnnamedContentKey(key) as { name: UnnamedContentName; number: number };
      const ageMs = Math.max(this.#clock.now() - sinceMs, 0);
      this.#set(number, name, { bytes, dueAtMs: this.#dueAtMs(name) - ageMs, wantedUntilMs: never });
    };
    const onLost = (entry: StoreEntry) => take(entry, { bytes: 0, sinceMs: this.#clock.now() });
    for await (const entries of store.scan(unnamedContentKeyRange, { onLost })) {
      for (const entry of entries) take(entry, decodeJsonRecord(entry.value));
    }
  }

  /** Of all databases. */
  get bytes(): number {
    return this.#bytes;
  }

  bytesOf(number: number): number {
    return this.#lists.get(number)?.bytes ?? 0;
  }

  of(number: number): ReadonlyMap<UnnamedContentName, UnnamedContent> {
    return this.#lists.get(number)?.entries ?? none;
  }

  /** The numbers of the databases that have entries. */
  numbers(): readonly number[] {
    return [...this.#lists.keys()];
  }

  /** The hour of the content begins now. */
  add(number: number, name: UnnamedContentName, bytes = 0): StoreOperation {
    const wantedUntilMs = this.of(number).get(name)?.wantedUntilMs ?? never;
    this.#set(number, name, { bytes, dueAtMs: this.#dueAtMs(name), wantedUntilMs });
    const record: UnnamedContentRecord = { bytes, sinceMs: this.#clock.now() };
    return putJsonRecordOperation(unnamedContentKey(number, name), record);
  }

  /** Like {@link add}, for a content that a write is going to name. */
  addWanted(number: number, name: UnnamedContentName, bytes: number): StoreOperation {
    const operation = this.add(number, name, bytes);
    this.want(number, name);
    return operation;
  }

  /** Keeps a content of the list for another hour. A restart forgets that, as it ends the write. */
  want(number: number, name: UnnamedContentName): void {
    const bytes = this.of(number).get(name)?.bytes;
    if (bytes === undefined) return;
    const dueAtMs = this.#dueAtMs(name);
    this.#set(number, name, { bytes, dueAtMs, wantedUntilMs: dueAtMs });
  }

  remove(number: number, name: UnnamedContentName): StoreOperation[] {
    if (!this.of(number).has(name)) return [];
    this.#set(number, name, undefined);
    return [{ kind: 'delete', key: unnamedContentKey(number, name) }];
  }

  noteUpload(number: number, blob: string): void {
    const nowMs = this.#clock.monotonic();
    this.#uploads.delete(`${number} ${blob}`);
    this.#uploads.set(`${number} ${blob}`, nowMs);
    for (const [upload, atMs] of this.#uploads) {
      if (nowMs - atMs < contentPinMs) break;
      this.#uploads.delete(upload);
    }
  }

  uploadedAtMs(number: number, blob: string): number {
    return this.#uploads.get(`${number} ${blob}`) ?? never;
  }

  #dueAtMs(name: UnnamedContentName): number {
    return this.#clock.monotonic() + (name === 'survey' ? surveyDelayMs : contentPinMs);
  }

  #set(number: number, name: UnnamedContentName, entry: UnnamedContent | undefined): void {
    const list = this.#lists.get(number) ?? { bytes: 0, entries: new Map() };
    const addedBytes = (entry?.bytes ?? 0) - (list.entries.get(name)?.bytes ?? 0);
    list.bytes += addedBytes;
    this.#bytes += addedBytes;
    if (entry === undefined) list.entries.delete(name);
    else list.entries.set(name, entry);
    if (list.entries.size === 0) this.#lists.delete(number);
    else this.#lists.set(number, list);
    if (entry !== undefined) this.#onDue(entry.dueAtMs);
  }
}
