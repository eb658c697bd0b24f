/**
 * The part of a turn that only leaderless databases have: sums of the hash tree, graves, and the clock of stamps. All of
 * it becomes durable in the turn's batch.
 */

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
import type { LeaderlessSettings } from '../../leaderless/core/leaderless-settings.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import type { LeaderlessCorrection } from '../repair/recount.ts';
import type { Head } from '../storage/records.ts';
import type { Counters } from '../writing/turn.ts';
import { TurnGraves } from './graves.ts';
import { type Deltas, type HashTree, type SumsChange, TurnSums } from './hash-tree.ts';
import { TurnQuarantine } from './quarantine.ts';

/** Counters of databases that are leaderless, or once were. */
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
  /** Documents were written under another strategy, so the hash tree is wrong until they are counted; see recount.ts. */
  readonly isTreeStale?: true | undefined;
}

const NO_COUNTS: LeaderlessCounters = {
  seen: beforeAllStamps,
  deltas: { first: 0, next: 0 },
  graves: 0,
  quarantined: 0,
  quarantinedBytes: 0,
};

/** The counters with which a replica goes on whose database may have had another strategy before. */
export function countersAfterSwitch(counters: Counters, isLeaderless: boolean): Counters {
  const { lastSequence, leaderless, seen = beforeAllStamps } = counters;
  if (!isLeaderless) return leaderless ? { ...counters, seen: laterStampTime(seen, leaderless.seen) } : counters;
  if (lastSequence === 0) return counters;
  const own: LeaderlessCounters = leaderless ?? { ...NO_COUNTS, isTreeStale: true };
  return { ...counters, leaderless: { ...own, seen: laterStampTime(own.seen, seen) } };
}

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

export class LeaderlessTurn {
  /** Ids of documents whose siblings were too much for this turn. */
  readonly putOff = new Set<string>();
  readonly graves: TurnGraves;
  readonly #context: LeaderlessTurnContext;
  readonly #counters: LeaderlessCounters;
  readonly #sums: TurnSums;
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
  #isTreeStale: true | undefined;

  constructor(context: LeaderlessTurnContext, counters: LeaderlessCounters = NO_COUNTS) {
    this.#context = context;
    this.#counters = counters;
    this.#strays = counters.strays ?? 0;
    this.#seen = counters.seen;
    this.#isTreeStale = counters.isTreeStale;
    this.graves = new TurnGraves(context, counters.graves);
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
    return this.#mutations + this.graves.mutations + (this.#quarantine?.mutations ?? 0);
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

  /** Updates sums and counters for a document that changed, came or went. Must be called before the turn ends. */
  replaced(id: string, before: Head | undefined, now: Head | undefined): void {
    const idDigest = this.graves.idDigest(id);
    const grave = this.graves.changes.get(idDigest);
    const leavesBefore = leavesOf(before?.graph ?? grave?.committed);
    const leavesNow = leavesOf(now?.graph ?? grave?.graph);
    this.#sums.replace(idDigest, leavesBefore, leavesNow);
    if (this.graves.changes.size > 0) this.#accounted.add(idDigest);
    if (before === undefined && now !== undefined) this.#sums.come(idDigest, id);
    if (before !== undefined && now === undefined) this.#strays += 1;
  }

  /** Corrects the counters and sums; see recount.ts. */
  correct({ graves, quarantined, quarantinedBytes, sums }: LeaderlessCorrection): void {
    this.#mutations += 1;
    this.#gravesMissed += graves;
    this.#isTreeStale = undefined;
    this.quarantine.correct(quarantined, quarantinedBytes);
    for (const [bucket, by] of sums) this.#sums.correct(bucket, by);
  }

  /** Records ids again that the hash tree's index may have lost. */
  nameAgain(ids: readonly string[]): void {
    this.#mutations += 1;
    for (const id of ids) this.#sums.nameAgain(this.graves.idDigest(id), id);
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
    const graves = this.graves.finish(operations) + this.#gravesMissed;
    for (const [idDigest, { committed, graph }] of this.graves.changes) {
      if (graph !== committed && !this.#accounted.has(idDigest))
        this.#sums.replace(idDigest, leavesOf(committed), leavesOf(graph));
    }
    const isNews =
      compareStampTimes(this.#seen, this.#counters.seen) > 0 || this.#strays !== (this.#counters.strays ?? 0);
    const { change: sums, deltas } = this.#sums.finish(keys, this.#counters.deltas, operations);
    const { quarantined, quarantinedBytes } = this.#quarantine?.finish(operations) ?? this.#counters;
    const [seen, strays, isTreeStale] = [this.#seen, this.#strays, this.#isTreeStale];
    const counters = { seen, deltas, strays, graves, quarantined, quarantinedBytes, isTreeStale };
    return { counters, sums, isNews };
  }
}

function leavesOf(graph: RevisionGraph | undefined): readonly Revision[] | undefined {
  return graph?.leaves.map((leaf) => leaf.revision);
}
