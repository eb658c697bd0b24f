/**
 * The part of a turn that only leaderless databases have: sums of the hash tree, graves, and the clock of stamps. All of
 * it becomes durable in the turn's batch.
 */

import { encodeGraph } from '../../document/graph/graph-codec.ts';
import type { Digest, Revision } from '../../document/graph/revision.ts';
import type { RevisionGraph } from '../../document/graph/revision-graph.ts';
import {
  beforeAllStamps,
  compareStampTimes,
  laterStampTime,
  nextStampTime,
  type Stamp,
  type StampTime,
} from '../../document/stamp.ts';
import { idDigestOf } from '../../leaderless/core/hash-buckets.ts';
import type { LeaderlessSettings } from '../../leaderless/core/leaderless-settings.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import type { LeaderlessCorrection } from '../repair/recount.ts';
import type { Head } from '../storage/records.ts';
import { decodeGrave } from './graves.ts';
import { type Deltas, type HashTree, type SumsChange, TurnSums } from './hash-tree.ts';
import { TurnQuarantine } from './quarantine.ts';

/** Counters that only leaderless databases have. */
export interface LeaderlessCounters {
  /**
   * The time of the highest stamp made or seen here. New stamps are above it, even when the clock goes back or the node
   * restarts.
   */
  readonly seen: StampTime;
  /** The deltas of the hash tree. */
  readonly deltas: Deltas;
  /**
   * The number of documents that were removed since the last compaction. The hash tree's index may still name them.
   * Absent: none.
   */
  readonly strays?: number;
  readonly graves: number;
  readonly quarantined: number;
  /** The bytes of the records in quarantine. */
  readonly quarantinedBytes: number;
}

const NO_COUNTS: LeaderlessCounters = {
  seen: beforeAllStamps,
  deltas: { first: 0, next: 0 },
  graves: 0,
  quarantined: 0,
  quarantinedBytes: 0,
};

export interface LeaderlessTurnContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
  readonly digest: Digest;
  readonly tree: HashTree;
  /** The name of this node, for the stamps that it makes. */
  readonly node: string;
  readonly nowMs: () => number;
  /** The present rule for siblings. */
  readonly resolver: () => LeaderlessSettings['resolver'];
}

export interface LeaderlessResult {
  readonly counters: LeaderlessCounters;
  /** The changes for {@link HashTree.adopt}. */
  readonly sums: SumsChange;
  /** Whether the clock or the number of strays has changed. The turn must then be stored even if nothing else changes. */
  readonly isNews: boolean;
}

interface GraveChange {
  readonly committed: RevisionGraph | undefined;
  graph: RevisionGraph | undefined;
}

export class LeaderlessTurn {
  /** Ids of documents whose siblings were too much for this turn. */
  readonly putOff = new Set<string>();
  readonly #context: LeaderlessTurnContext;
  readonly #counters: LeaderlessCounters;
  readonly #sums: TurnSums;
  /** Changed graves, by the digest of the id. */
  readonly #graves = new Map<string, GraveChange>();
  readonly #idDigests = new Map<string, string>();
  /** Digests of ids whose new leaves are already in the sums. */
  readonly #accounted = new Set<string>();
  /** Ids of documents whose siblings are settled later; undefined when they are settled at once. */
  #unsettled: Set<string> | undefined;
  #seen: StampTime;
  #strays: number;
  #quarantine: TurnQuarantine | undefined;
  #nowMs: number | undefined;
  #mutations = 0;
  #gravesMissed = 0;

  constructor(context: LeaderlessTurnContext, counters: LeaderlessCounters = NO_COUNTS) {
    this.#context = context;
    this.#counters = counters;
    this.#strays = counters.strays ?? 0;
    this.#seen = counters.seen;
    this.#sums = new TurnSums(context.tree, context.digest);
  }

  /** The present rule for siblings. */
  get resolver(): LeaderlessSettings['resolver'] {
    return this.#context.resolver();
  }

  /** Runs work without settling siblings. Returns the ids of the documents that have to be settled afterwards. */
  withSiblingsLeft<Result>(work: () => Result): {
    readonly result: Result;
    readonly unsettled: ReadonlySet<string>;
  } {
    const unsettled = new Set<string>();
    this.#unsettled = unsettled;
    try {
      return { result: work(), unsettled };
    } finally {
      this.#unsettled = undefined;
    }
  }

  /** Whether the siblings of a document are settled later. If so, its id is recorded. */
  leavesSiblings(id: string): boolean {
    this.#unsettled?.add(id);
    return this.#unsettled !== undefined;
  }

  get quarantine(): TurnQuarantine {
    this.#quarantine ??= new TurnQuarantine(this.#context, this.#counters);
    return this.#quarantine;
  }

  /** The time of the turn, which stays the same until its end. */
  nowMs(): number {
    this.#nowMs ??= this.#context.nowMs();
    return this.#nowMs;
  }

  /** The number of changes; see Turn.mutations. */
  get mutations(): number {
    return this.#mutations + (this.#quarantine?.mutations ?? 0);
  }

  /** A stamp above all that were made or seen here. */
  newStamp(): Stamp {
    this.#seen = nextStampTime(this.#seen, this.nowMs());
    const { counter, ms } = this.#seen;
    return { ms, counter, node: this.#context.node };
  }

  see(stamp: Stamp): void {
    this.#seen = laterStampTime(this.#seen, stamp);
  }

  idDigest(id: string): string {
    let digest = this.#idDigests.get(id);
    if (digest === undefined) {
      digest = idDigestOf(id, this.#context.digest);
      this.#idDigests.set(id, digest);
    }
    return digest;
  }

  /** The graph of a forgotten document; undefined when it was never forgotten, or exists again. */
  grave(idDigest: string): RevisionGraph | undefined {
    if (this.#counters.graves === 0 && this.#graves.size === 0) return undefined;
    return this.#graveChange(idDigest).graph;
  }

  setGrave(idDigest: string, graph: RevisionGraph | undefined): void {
    this.#mutations += 1;
    this.#graveChange(idDigest).graph = graph;
  }

  /** Updates sums and counters for a document that changed, came or went. Must be called before the turn ends. */
  replaced(id: string, before: Head | undefined, now: Head | undefined): void {
    const idDigest = this.idDigest(id);
    const grave = this.#graves.get(idDigest);
    const leavesBefore = leavesOf(before?.graph ?? grave?.committed);
    const leavesNow = leavesOf(now?.graph ?? grave?.graph);
    this.#sums.replace(idDigest, leavesBefore, leavesNow);
    if (this.#graves.size > 0) this.#accounted.add(idDigest);
    if (before === undefined && now !== undefined) this.#sums.come(idDigest, id);
    if (before !== undefined && now === undefined) this.#strays += 1;
  }

  /** Corrects the counters and sums; see recount.ts. */
  correct({ graves, quarantined, quarantinedBytes, sums }: LeaderlessCorrection): void {
    this.#mutations += 1;
    this.#gravesMissed += graves;
    this.quarantine.correct(quarantined, quarantinedBytes);
    for (const [bucket, by] of sums) this.#sums.correct(bucket, by);
  }

  /** Records ids again that the hash tree's index may have lost. */
  nameAgain(ids: readonly string[]): void {
    this.#mutations += 1;
    for (const id of ids) this.#sums.nameAgain(this.idDigest(id), id);
  }

  /** Resets the counter for a compaction that removes the strays. Returns how many there were. */
  countStraysAnew(): number {
    const strays = this.#strays;
    if (strays > 0) this.#mutations += 1;
    this.#strays = 0;
    return strays;
  }

  finish(operations: Operation[]): LeaderlessResult {
    const { keys } = this.#context;
    let graves = this.#counters.graves + this.#gravesMissed;
    for (const [idDigest, { committed, graph }] of this.#graves) {
      if (graph === committed) continue;
      if (!this.#accounted.has(idDigest)) this.#sums.replace(idDigest, leavesOf(committed), leavesOf(graph));
      graves += (graph === undefined ? 0 : 1) - (committed === undefined ? 0 : 1);
      const key = keys.grave(idDigest);
      operations.push(
        graph === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: encodeGraph(graph) },
      );
    }
    const isNews =
      compareStampTimes(this.#seen, this.#counters.seen) > 0 || this.#strays !== (this.#counters.strays ?? 0);
    const { change: sums, deltas } = this.#sums.finish(keys, this.#counters.deltas, operations);
    const { quarantined, quarantinedBytes } = this.#quarantine?.finish(operations) ?? this.#counters;
    const [seen, strays] = [this.#seen, this.#strays];
    return { counters: { seen, deltas, strays, graves, quarantined, quarantinedBytes }, sums, isNews };
  }

  #graveChange(idDigest: string): GraveChange {
    let change = this.#graves.get(idDigest);
    if (change === undefined) {
      const { keys, store } = this.#context;
      const record = store.get(keys.grave(idDigest));
      const committed = record === undefined ? undefined : decodeGrave(record);
      change = { committed, graph: committed };
      this.#graves.set(idDigest, change);
    }
    return change;
  }
}

function leavesOf(graph: RevisionGraph | undefined): readonly Revision[] | undefined {
  return graph?.leaves.map((leaf) => leaf.revision);
}
