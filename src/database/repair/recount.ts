/**
 * Recomputes the records that a database derives from its documents, because the disk lost some of them: the counters,
 * the pending index, the list of conflicts, and the hash tree of a leaderless database.
 *
 * A document whose head is lost does not count, and has no place in the changes feed: its replacement arrives as a new
 * document. The count reads all heads as of one moment while writes go on. It gives differences, which a later turn
 * adds:
 *
 *     counted 7 documents │ noted 8 at that moment │ two are written meanwhile: 10 │ the turn makes it 9
 */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import { isInConflict } from '../../document/graph/revision-graph.ts';
import { bucketCount, bucketOf, contributionOf, idDigestOf, Sums } from '../../leaderless/core/hash-buckets.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { graveIdDigestOf, keyKinds, kindOf, numberOf, textOf } from '../../store/keys.ts';
import type { Entry, Store } from '../../store/store.ts';
import { decodeGrave } from '../leaderless/graves.ts';
import { decodeChange, decodeHead, decodeHeadBody, decodeHeadSummary, decodeSoleLeaf } from '../storage/records.ts';
import { BUCKET_SPAN, type Counters } from '../writing/turn.ts';

/** The recorded numbers, as of the moment at which the scan began. */
export interface Books {
  readonly counters: Counters;
  readonly buckets: ReadonlyMap<number, number>;
  /** The sums of the hash tree, if there is one. */
  readonly sums: Sums | undefined;
  /** The entries to count; see {@link scanForRecount}. */
  readonly scan: AsyncIterable<readonly Entry[]>;
  /** Lost entries. The scan adds them. */
  readonly lost: readonly Entry[];
}

export interface Correction {
  readonly documents: number;
  readonly openConflicts: number;
  readonly tombstones: number;
  readonly bodyBytes: number;
  /** Bucket of the pending index → the difference to its recorded number; 0 when only its record is lost. */
  readonly buckets: ReadonlyMap<number, number>;
  readonly leaderless?: LeaderlessCorrection | undefined;
}

export interface LeaderlessCorrection {
  readonly graves: number;
  readonly quarantined: number;
  readonly quarantinedBytes: number;
  /** Bucket of the hash tree → the difference to add to its sum, as 32 hex digits. */
  readonly sums: ReadonlyMap<number, string>;
}

export interface LostHead {
  readonly id: string;
  /** The leaves according to the changes feed; undefined when that entry is lost too. */
  readonly leaves: readonly Revision[] | undefined;
  /** The bytes that the disk returns for the head. */
  readonly bytes: Uint8Array;
}

export interface Recount {
  readonly correction: Correction;
  readonly lostHeads: readonly LostHead[];
  /** Documents whose entry in the changes feed is lost. */
  readonly unlisted: readonly { readonly id: string; readonly sequence: number }[];
  /** Keys of entries in the changes feed without a document. */
  readonly strayChanges: readonly Uint8Array[];
  /** Documents in conflict that are missing from the list of conflicts. */
  readonly unlistedConflicts: readonly string[];
  /** Keys in the list of conflicts without a document in conflict. */
  readonly strayConflicts: readonly Uint8Array[];
}

interface RecountContext {
  readonly keys: DatabaseKeys;
  readonly digest: Digest;
  /** The keys of all values that are known to be lost. */
  readonly lostKeys: readonly Uint8Array[];
  /** Called with the ids of documents, some at a time. */
  readonly onIds?: (ids: readonly string[]) => Promise<void>;
}

const none = '0'.repeat(32);

/** Scans from quarantine to the changes: one snapshot, without the bodies and attachment contents. */
export function scanForRecount(
  { keys, store }: { readonly keys: DatabaseKeys; readonly store: Store },
  lost: Entry[],
): AsyncIterable<readonly Entry[]> {
  const range = { from: keys.range(keyKinds.quarantine).from, to: keys.range(keyKinds.sequence).to };
  return store.scan(range, { onLost: (entry) => lost.push(entry) });
}

export async function recount(context: RecountContext, books: Books): Promise<Recount> {
  const count = new Count(context, books);
  for await (const entries of books.scan) {
    for (const entry of entries) count.add(entry);
    await context.onIds?.(entries.filter(({ key }) => kindOf(key) === keyKinds.head).map(({ key }) => textOf(key)));
  }
  return count.result();
}

class Count {
  readonly #context: RecountContext;
  readonly #books: Books;
  readonly #buckets = new Map<number, number>();
  readonly #sums: Sums | undefined;
  readonly #lostChanges: Map<number, Uint8Array>;
  readonly #unlisted: { readonly id: string; readonly sequence: number }[] = [];
  readonly #strayChanges: Uint8Array[] = [];
  /** Sequence → document, for conflicts whose entry in the list has not been read yet. */
  readonly #conflicts = new Map<number, string>();
  readonly #strayConflicts: Uint8Array[] = [];
  readonly #leaves = new Map<string, readonly Revision[] | undefined>();
  #lostIds: ReadonlySet<string> | undefined;
  #documents = 0;
  #openConflicts = 0;
  #tombstones = 0;
  #bodyBytes = 0;
  #graves = 0;
  #quarantined = 0;
  #quarantinedBytes = 0;

  constructor(context: RecountContext, books: Books) {
    this.#context = context;
    this.#books = books;
    this.#sums = books.sums && new Sums(bucketCount);
    const changes = context.lostKeys.filter((key) => kindOf(key) === keyKinds.sequence);
    this.#lostChanges = new Map(changes.map((key) => [numberOf(key), key]));
  }

  add(entry: Entry): void {
    switch (kindOf(entry.key)) {
      case keyKinds.head:
        return this.#addHead(textOf(entry.key), entry.value);
      case keyKinds.conflict:
        // The scan reads heads before this list, so all conflicts are known here.
        if (!this.#conflicts.delete(numberOf(entry.key))) this.#strayConflicts.push(entry.key);
        return;
      case keyKinds.sequence:
        return this.#addChange(entry);
      case keyKinds.grave: {
        const { leaves } = decodeGrave(entry.value);
        this.#graves += 1;
        return this.#contribute(
          graveIdDigestOf(entry.key),
          leaves.map((leaf) => leaf.revision),
        );
      }
      case keyKinds.quarantine:
        this.#quarantined += 1;
        this.#quarantinedBytes += entry.value.length;
    }
  }

  result(): Recount {
    const { buckets, counters, lost } = this.#books;
    const heads = lost.filter(({ key }) => kindOf(key) === keyKinds.head);
    const noted = new Set([...buckets.keys(), ...this.#buckets.keys()]);
    const wrong = [...noted].map((bucket): [number, number] => [
      bucket,
      (this.#buckets.get(bucket) ?? 0) - (buckets.get(bucket) ?? 0),
    ]);
    const isRecordLost = this.#isLost(keyKinds.bucket);
    return {
      correction: {
        documents: this.#documents - counters.documents,
        openConflicts: this.#openConflicts - (counters.openConflicts ?? 0),
        tombstones: this.#tombstones - counters.tombstones,
        bodyBytes: this.#bodyBytes - counters.bodyBytes,
        buckets: new Map(wrong.filter(([, by]) => by !== 0 || isRecordLost)),
        leaderless: this.#leaderless(),
      },
      lostHeads: heads.map(({ key, value }) => {
        const id = textOf(key);
        return { id, leaves: this.#leaves.get(id), bytes: value };
      }),
      unlisted: this.#unlisted,
      strayChanges: [...this.#strayChanges, ...this.#lostChanges.values()],
      unlistedConflicts: [...this.#conflicts.values()],
      strayConflicts: this.#strayConflicts,
    };
  }

  #addHead(id: string, value: Uint8Array): void {
    const { deleted, sequence } = decodeHeadSummary(value);
    if (deleted) this.#tombstones += 1;
    else this.#documents += 1;
    this.#bodyBytes += decodeHeadBody(value).body.length;
    if (this.#lostChanges.delete(sequence)) {
      this.#unlisted.push({ id, sequence });
      this.#list(sequence);
    }
    const sole = decodeSoleLeaf(value);
    const graph = sole === undefined ? decodeHead(id, value).graph : undefined;
    if (graph !== undefined && isInConflict(graph)) {
      this.#openConflicts += 1;
      this.#conflicts.set(sequence, id);
    }
    if (this.#sums === undefined) return;
    const leaves = graph === undefined ? [sole!] : graph.leaves.map((leaf) => leaf.revision);
    this.#contribute(idDigestOf(id, this.#context.digest), leaves);
  }

  /** The scan reads heads before changes, so all lost heads are known here. */
  #addChange({ key, value }: Entry): void {
    this.#lostIds ??= new Set(
      this.#books.lost.filter((entry) => kindOf(entry.key) === keyKinds.head).map((entry) => textOf(entry.key)),
    );
    if (this.#lostIds.size === 0) return this.#list(numberOf(key));
    const { id, leaves } = decodeChange(value);
    if (!this.#lostIds.has(id)) return this.#list(numberOf(key));
    this.#leaves.set(id, leaves);
    this.#strayChanges.push(key);
  }

  #list(sequence: number): void {
    const bucket = Math.floor(sequence / BUCKET_SPAN);
    this.#buckets.set(bucket, (this.#buckets.get(bucket) ?? 0) + 1);
  }

  #contribute(idDigest: string, leaves: readonly Revision[]): void {
    this.#sums?.add(bucketOf(idDigest), contributionOf(idDigest, leaves, this.#context.digest));
  }

  #leaderless(): LeaderlessCorrection | undefined {
    const { counters, sums: noted } = this.#books;
    const sums = this.#sums;
    if (sums === undefined || noted === undefined) return undefined;
    const { hashDelta, hashPart, earlierHashDelta } = keyKinds;
    const areRecordsLost = [hashDelta, hashPart, earlierHashDelta].some((kind) => this.#isLost(kind));
    const wrong = new Map<number, string>();
    for (let bucket = 0; bucket < bucketCount; bucket++) {
      sums.subtract(bucket, noted.hex(bucket));
      const by = sums.hex(bucket);
      if (by !== none || areRecordsLost) wrong.set(bucket, by);
    }
    const { graves = 0, quarantined = 0, quarantinedBytes = 0 } = counters.leaderless ?? {};
    return {
      graves: this.#graves - graves,
      quarantined: this.#quarantined - quarantined,
      quarantinedBytes: this.#quarantinedBytes - quarantinedBytes,
      sums: wrong,
    };
  }

  #isLost(kind: number): boolean {
    return this.#context.lostKeys.some((key) => kindOf(key) === kind);
  }
}
