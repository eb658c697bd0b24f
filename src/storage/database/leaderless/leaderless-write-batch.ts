/**
 * The part of a write batch that only leaderless databases have: changes to the Merkle tree, to graves
 * (garbage-collected tombstones) and to quarantine, and the hybrid logical clock. `WriteBatch` holds one, and commits
 * all of it atomically with the documents.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import {
  compareHlcTimes,
  earliestHlcTime,
  type HlcStamp,
  type HlcTime,
  laterHlcTime,
  nextHlcTime,
} from '../../../core/document/hlc-stamp.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { LeaderlessCounterCorrection } from '../repair/recount.ts';
import type { DocumentHead } from '../storage/records.ts';
import type { DatabaseCounters } from '../writing/write-batch.ts';
import { WriteBatchGraves } from './graves.ts';
import {
  type MerkleBatchResult,
  type MerkleTree,
  MerkleTreeBatchUpdate,
  type UnfoldedMerkleDeltaRange,
} from './merkle-tree.ts';
import { WriteBatchQuarantine } from './quarantine.ts';

export interface LeaderlessDatabaseCounters {
  /** The highest stamp made or seen here. New ones are above it, even when the clock goes back or the node restarts. */
  readonly seen: HlcTime;
  readonly deltas: UnfoldedMerkleDeltaRange;
  /** The documents removed since the last compaction, whose ids the Merkle tree may still list. Absent: none. */
  readonly strays?: number;
  readonly graves: number;
  readonly quarantined: number;
  readonly quarantinedBytes: number;
  /** Documents were written under another strategy, so the Merkle tree is wrong until they are counted; see recount.ts. */
  readonly isTreeStale?: true | undefined;
}

const emptyCounters: LeaderlessDatabaseCounters = {
  seen: earliestHlcTime,
  deltas: { first: 0, next: 0 },
  graves: 0,
  quarantined: 0,
  quarantinedBytes: 0,
};

/** The counters with which a replica goes on whose database may have had another strategy before. */
export function countersAfterStrategySwitch(counters: DatabaseCounters, isLeaderless: boolean): DatabaseCounters {
  const { lastSequence, leaderless, seen = earliestHlcTime } = counters;
  if (!isLeaderless) return leaderless ? { ...counters, seen: laterHlcTime(seen, leaderless.seen) } : counters;
  if (lastSequence === 0) return counters;
  const own: LeaderlessDatabaseCounters = leaderless ?? { ...emptyCounters, isTreeStale: true };
  return { ...counters, leaderless: { ...own, seen: laterHlcTime(own.seen, seen) } };
}

export interface LeaderlessWriteBatchContext extends Pick<ServerDatabaseContext, 'digest' | 'keys' | 'node' | 'store'> {
  readonly tree: MerkleTree;
  readonly nowMs: () => number;
  readonly resolver: () => LeaderlessSettings['resolver'];
}

export interface LeaderlessWriteBatchResult {
  readonly counters: LeaderlessDatabaseCounters;
  /** The changes for {@link MerkleTree.adopt}. */
  readonly sums: MerkleBatchResult;
  /** Whether the clock or the number of strays has changed. The batch must then be stored even if nothing else changes. */
  readonly mustBeStored: boolean;
}

export class LeaderlessWriteBatch {
  /** Ids of documents whose siblings were too much for this batch. */
  readonly putOff = new Set<string>();
  readonly graves: WriteBatchGraves;
  readonly #context: LeaderlessWriteBatchContext;
  readonly #counters: LeaderlessDatabaseCounters;
  readonly #sums: MerkleTreeBatchUpdate;
  /** Digests of ids whose new leaves are already in the sums. */
  readonly #accounted = new Set<string>();
  /** Ids of documents whose siblings are resolved later; undefined when they are resolved at once. */
  #unresolved: Set<string> | undefined;
  #seen: HlcTime;
  #strays: number;
  #quarantine: WriteBatchQuarantine | undefined;
  #nowMs: number | undefined;
  #mutations = 0;
  #gravesMissed = 0;
  #isTreeStale: true | undefined;

  constructor(context: LeaderlessWriteBatchContext, counters: LeaderlessDatabaseCounters = emptyCounters) {
    this.#context = context;
    this.#counters = counters;
    this.#strays = counters.strays ?? 0;
    this.#seen = counters.seen;
    this.#isTreeStale = counters.isTreeStale;
    this.graves = new WriteBatchGraves(context, counters.graves);
    this.#sums = new MerkleTreeBatchUpdate(context.tree, context.digest);
  }

  get resolver(): LeaderlessSettings['resolver'] {
    return this.#context.resolver();
  }

  /** Runs work without resolving siblings. Returns the ids of the documents that have to be resolved afterwards. */
  withResolutionDeferred<Result>(work: () => Result): {
    readonly result: Result;
    readonly unresolved: ReadonlySet<string>;
  } {
    const unresolved = new Set<string>();
    this.#unresolved = unresolved;
    try {
      return { result: work(), unresolved };
    } finally {
      this.#unresolved = undefined;
    }
  }

  /** Whether the siblings of a document are resolved later. If so, its id is recorded. */
  defersResolution(id: string): boolean {
    this.#unresolved?.add(id);
    return this.#unresolved !== undefined;
  }

  get quarantine(): WriteBatchQuarantine {
    this.#quarantine ??= new WriteBatchQuarantine(this.#context, this.#counters);
    return this.#quarantine;
  }

  /** The time of the batch, which stays the same until its end. */
  nowMs(): number {
    this.#nowMs ??= this.#context.nowMs();
    return this.#nowMs;
  }

  /** The number of changes; see WriteBatch.mutations. */
  get mutations(): number {
    return this.#mutations + this.graves.mutations + (this.#quarantine?.mutations ?? 0);
  }

  /** A stamp above all that were made or seen here. */
  newStamp(): HlcStamp {
    this.#seen = nextHlcTime(this.#seen, this.nowMs());
    const { counter, ms } = this.#seen;
    return { ms, counter, node: this.#context.node };
  }

  see(stamp: HlcStamp): void {
    this.#seen = laterHlcTime(this.#seen, stamp);
  }

  /** Updates sums and counters for a document that changed, came or went. Must be called before the batch ends. */
  replaced(id: string, before: DocumentHead | undefined, now: DocumentHead | undefined): void {
    const idDigest = this.graves.idDigest(id);
    const grave = this.graves.changes.get(idDigest);
    const leavesBefore = leavesOf(before?.graph ?? grave?.committed);
    const leavesNow = leavesOf(now?.graph ?? grave?.graph);
    this.#sums.replace(idDigest, leavesBefore, leavesNow);
    if (this.graves.changes.size > 0) this.#accounted.add(idDigest);
    if (before === undefined && now !== undefined) this.#sums.addNewId(idDigest, id);
    if (before !== undefined && now === undefined) this.#strays += 1;
  }

  /** Corrects the counters and sums; see recount.ts. */
  correct({ graves, quarantined, quarantinedBytes, sums }: LeaderlessCounterCorrection): void {
    this.#mutations += 1;
    this.#gravesMissed += graves;
    this.#isTreeStale = undefined;
    this.quarantine.correct(quarantined, quarantinedBytes);
    for (const [bucket, by] of sums) this.#sums.correct(bucket, by);
  }

  /** Records ids again that the Merkle tree's index may have lost. */
  reindexIds(ids: readonly string[]): void {
    this.#mutations += 1;
    for (const id of ids) this.#sums.reindexId(this.graves.idDigest(id), id);
  }

  /** Resets the counter for a compaction that removes the strays. Returns how many there were. */
  resetStrayCount(): number {
    const strays = this.#strays;
    if (strays > 0) this.#mutations += 1;
    this.#strays = 0;
    return strays;
  }

  finish(operations: StoreOperation[]): LeaderlessWriteBatchResult {
    const { keys } = this.#context;
    const graves = this.graves.finish(operations) + this.#gravesMissed;
    for (const [idDigest, { committed, graph }] of this.graves.changes) {
      if (graph !== committed && !this.#accounted.has(idDigest))
        this.#sums.replace(idDigest, leavesOf(committed), leavesOf(graph));
    }
    const mustBeStored =
      compareHlcTimes(this.#seen, this.#counters.seen) > 0 || this.#strays !== (this.#counters.strays ?? 0);
    const { change: sums, deltas } = this.#sums.finish(keys, this.#counters.deltas, operations);
    const { quarantined, quarantinedBytes } = this.#quarantine?.finish(operations) ?? this.#counters;
    const [seen, strays, isTreeStale] = [this.#seen, this.#strays, this.#isTreeStale];
    const counters = { seen, deltas, strays, graves, quarantined, quarantinedBytes, isTreeStale };
    return { counters, sums, mustBeStored };
  }
}

function leavesOf(graph: RevisionGraph | undefined): readonly RevisionId[] | undefined {
  return graph?.leaves.map((leaf) => leaf.revision);
}
