/**
 * Recomputes the records that a database derives from its documents: the counters, the change counts, the list of
 * conflicts, and the Merkle tree of a leaderless database. replica-repairer.ts calls it when the disk has lost some of
 * them, or when they were never made.
 *
 * A document whose head is lost does not count, and has no place in the changes feed: its replacement arrives as a new
 * document. The count reads all heads as of one moment while writes go on. It gives differences, which a later batch
 * adds:
 *
 *     counted 7 documents │ recorded 8 at that moment │ two are written meanwhile: 10 │ the batch makes it 9
 */

import type { DigestFunction, RevisionId } from '../../../core/document/graph/revision.ts';
import { isInConflict } from '../../../core/document/graph/revision-graph.ts';
import {
  documentMerkleHash,
  hashDocumentId,
  MerkleSumArray,
  merkleBucketCount,
  merkleBucketOf,
} from '../../../core/leaderless/merkle-buckets.ts';
import {
  type DatabaseKeyBuilder,
  databaseKeyKindOf,
  databaseKeyKinds,
  documentIdOfKey,
  idDigestOfGraveKey,
  sequenceOrBucketOfStoreKey,
} from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';
import { decodeGraveRecord } from '../leaderless/graves.ts';
import {
  decodeChangesFeedRecord,
  decodeDocumentHead,
  decodeDocumentHeadSummary,
  decodeSoleLeafRevision,
  decodeWinnerBody,
} from '../storage/records.ts';
import { type DatabaseCounters, sequencesPerChangeCountBucket } from '../writing/write-batch.ts';

/** The recorded numbers, as of the moment at which the scan began. */
export interface DatabaseRecountBaseline {
  readonly counters: DatabaseCounters;
  readonly buckets: ReadonlyMap<number, number>;
  /** The sums of the Merkle tree, if there is one. */
  readonly sums: MerkleSumArray | undefined;
  /** The entries to count; see {@link scanRecordsForRecount}. */
  readonly scan: AsyncIterable<readonly StoreEntry[]>;
  /** Lost entries. The scan adds them. */
  readonly lost: readonly StoreEntry[];
}

export interface DatabaseCounterCorrection {
  readonly documents: number;
  readonly openConflicts: number;
  readonly tombstones: number;
  readonly bodyBytes: number;
  /** Bucket of the pending index → the difference to its recorded number; 0 when only its record is lost. */
  readonly buckets: ReadonlyMap<number, number>;
  readonly leaderless?: LeaderlessCounterCorrection | undefined;
}

export interface LeaderlessCounterCorrection {
  readonly graves: number;
  readonly quarantined: number;
  readonly quarantinedBytes: number;
  /** Bucket of the Merkle tree → the difference to add to its sum, as 32 hex digits. */
  readonly sums: ReadonlyMap<number, string>;
}

export interface DamagedDocumentHead {
  readonly id: string;
  /** The leaves according to the changes feed; undefined when that entry is lost too. */
  readonly leaves: readonly RevisionId[] | undefined;
  /** The bytes that the disk returns for the head. */
  readonly bytes: Uint8Array;
}

export interface DatabaseRecountResult {
  readonly correction: DatabaseCounterCorrection;
  readonly lostHeads: readonly DamagedDocumentHead[];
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
  readonly keys: DatabaseKeyBuilder;
  readonly digest: DigestFunction;
  readonly lostKeys: readonly Uint8Array[];
  /** Documents whose entries in the changes feed may belong to another head. They are listed anew. */
  readonly oddIds?: ReadonlySet<string> | undefined;
  readonly onIds?: (ids: readonly string[]) => Promise<void>;
}

const none = '0'.repeat(32);

/** Scans from quarantine to the changes: one snapshot, without the bodies and attachment contents. */
export function scanRecordsForRecount(
  { keys, store }: DatabaseStoreAndKeyBuilder,
  lost: StoreEntry[],
): AsyncIterable<readonly StoreEntry[]> {
  const range = { from: keys.range(databaseKeyKinds.quarantine).from, to: keys.range(databaseKeyKinds.sequence).to };
  return store.scan(range, { onLost: (entry) => lost.push(entry) });
}

export async function recountDatabase(
  context: RecountContext,
  baseline: DatabaseRecountBaseline,
): Promise<DatabaseRecountResult> {
  const count = new Recounter(context, baseline);
  for await (const entries of baseline.scan) {
    for (const entry of entries) count.add(entry);
    await context.onIds?.(documentIdsOfHeads(entries));
  }
  return count.result();
}

function documentIdsOfHeads(entries: readonly StoreEntry[]): string[] {
  return entries.flatMap(({ key }) => (databaseKeyKindOf(key) === databaseKeyKinds.head ? documentIdOfKey(key) : []));
}

class Recounter {
  readonly #context: RecountContext;
  readonly #baseline: DatabaseRecountBaseline;
  readonly #buckets = new Map<number, number>();
  readonly #sums: MerkleSumArray | undefined;
  readonly #lostChanges: Map<number, Uint8Array>;
  readonly #unlisted: { readonly id: string; readonly sequence: number }[] = [];
  readonly #strayChanges: Uint8Array[] = [];
  /** Sequence → document, for conflicts whose entry in the list has not been read yet. */
  readonly #conflicts = new Map<number, string>();
  readonly #strayConflicts: Uint8Array[] = [];
  readonly #leaves = new Map<string, readonly RevisionId[] | undefined>();
  #lostIds: ReadonlySet<string> | undefined;
  #documents = 0;
  #openConflicts = 0;
  #tombstones = 0;
  #bodyBytes = 0;
  #graves = 0;
  #quarantined = 0;
  #quarantinedBytes = 0;

  constructor(context: RecountContext, baseline: DatabaseRecountBaseline) {
    this.#context = context;
    this.#baseline = baseline;
    this.#sums = baseline.sums && new MerkleSumArray(merkleBucketCount);
    const changes = context.lostKeys.filter((key) => databaseKeyKindOf(key) === databaseKeyKinds.sequence);
    this.#lostChanges = new Map(changes.map((key) => [sequenceOrBucketOfStoreKey(key), key]));
  }

  add(entry: StoreEntry): void {
    switch (databaseKeyKindOf(entry.key)) {
      case databaseKeyKinds.head:
        return this.#addHead(documentIdOfKey(entry.key), entry.value);
      case databaseKeyKinds.conflict:
        // The scan reads heads before this list, so all conflicts are known here.
        if (!this.#conflicts.delete(sequenceOrBucketOfStoreKey(entry.key))) this.#strayConflicts.push(entry.key);
        return;
      case databaseKeyKinds.sequence:
        return this.#addChange(entry);
      case databaseKeyKinds.grave: {
        const leaves = decodeGraveRecord(entry.value).leaves.map((leaf) => leaf.revision);
        this.#graves += 1;
        return this.#contribute(idDigestOfGraveKey(entry.key), leaves);
      }
      case databaseKeyKinds.quarantine:
        this.#quarantined += 1;
        this.#quarantinedBytes += entry.value.length;
    }
  }

  result(): DatabaseRecountResult {
    const { buckets, counters, lost } = this.#baseline;
    const heads = lost.filter(({ key }) => databaseKeyKindOf(key) === databaseKeyKinds.head);
    const recorded = new Set([...buckets.keys(), ...this.#buckets.keys()]);
    const wrong = [...recorded].map((bucket): [number, number] => [
      bucket,
      (this.#buckets.get(bucket) ?? 0) - (buckets.get(bucket) ?? 0),
    ]);
    const isRecordLost = this.#isLost(databaseKeyKinds.bucket);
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
        const id = documentIdOfKey(key);
        return { id, leaves: this.#leaves.get(id), bytes: value };
      }),
      unlisted: this.#unlisted,
      strayChanges: [...this.#strayChanges, ...this.#lostChanges.values()],
      unlistedConflicts: [...this.#conflicts.values()],
      strayConflicts: this.#strayConflicts,
    };
  }

  #addHead(id: string, value: Uint8Array): void {
    const { deleted, sequence } = decodeDocumentHeadSummary(value);
    if (deleted) this.#tombstones += 1;
    else this.#documents += 1;
    this.#bodyBytes += decodeWinnerBody(value).body.length;
    if (this.#lostChanges.delete(sequence) || this.#context.oddIds?.has(id)) {
      this.#unlisted.push({ id, sequence });
      this.#list(sequence);
    }
    const sole = decodeSoleLeafRevision(value);
    const graph = sole === undefined ? decodeDocumentHead(id, value).graph : undefined;
    if (graph !== undefined && isInConflict(graph)) {
      this.#openConflicts += 1;
      this.#conflicts.set(sequence, id);
    }
    if (this.#sums === undefined) return;
    const leaves = graph === undefined ? [sole!] : graph.leaves.map((leaf) => leaf.revision);
    this.#contribute(hashDocumentId(id, this.#context.digest), leaves);
  }

  /** The scan reads heads before changes, so all lost heads are known here. */
  #addChange({ key, value }: StoreEntry): void {
    this.#lostIds ??= new Set(documentIdsOfHeads(this.#baseline.lost));
    const { oddIds } = this.#context;
    if (this.#lostIds.size === 0 && oddIds === undefined) return this.#list(sequenceOrBucketOfStoreKey(key));
    const { id, leaves } = decodeChangesFeedRecord(value);
    if (!this.#lostIds.has(id) && !oddIds?.has(id)) return this.#list(sequenceOrBucketOfStoreKey(key));
    this.#leaves.set(id, leaves);
    this.#strayChanges.push(key);
  }

  #list(sequence: number): void {
    const bucket = Math.floor(sequence / sequencesPerChangeCountBucket);
    this.#buckets.set(bucket, (this.#buckets.get(bucket) ?? 0) + 1);
  }

  #contribute(idDigest: string, leaves: readonly RevisionId[]): void {
    this.#sums?.add(merkleBucketOf(idDigest), documentMerkleHash(idDigest, leaves, this.#context.digest));
  }

  #leaderless(): LeaderlessCounterCorrection | undefined {
    const { counters, sums: recorded } = this.#baseline;
    const sums = this.#sums;
    if (sums === undefined || recorded === undefined) return undefined;
    const { merkleDelta, merklePart, legacyMerkleDelta } = databaseKeyKinds;
    const areRecordsLost = [merkleDelta, merklePart, legacyMerkleDelta].some((kind) => this.#isLost(kind));
    const wrong = new Map<number, string>();
    for (let bucket = 0; bucket < merkleBucketCount; bucket++) {
      sums.subtract(bucket, recorded.hex(bucket));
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
    return this.#context.lostKeys.some((key) => databaseKeyKindOf(key) === kind);
  }
}
