/**
 * Schedules anti-entropy for the leaderless databases of a node: regularly with one peer after the other (changed
 * databases only), soon after a peer came back, and when `LeaderlessStrategy` or the bootstrapper asks for a round.
 *
 *     hundreds of databases at once: are the roots equal? (merkle-roots.ts) ─► no: a few at once find and copy the differences (anti-entropy-round.ts)
 */

import { databaseNotFoundError, TercetError } from '../../../core/errors/errors.ts';
import type { AntiEntropyRoundCounts } from '../../../core/leaderless/anti-entropy.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import { Semaphore } from '../../../core/runtime/semaphore.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { PeerLivenessMonitor } from '../owners/liveness-monitor.ts';
import type { LeaderlessReplicaSet, LeaderlessReplicaSetRegistry } from '../owners/replica-sets.ts';
import { sendPurgesToReplica } from '../purge.ts';
import { AntiEntropyRound, type AntiEntropyRoundContext, type AntiEntropyRoundResult } from './anti-entropy-round.ts';
import { DueAntiEntropyRounds } from './due-rounds.ts';
import type { MerkleRootComparer, MerkleRootOutcome } from './merkle-roots.ts';
import type { TombstoneCollector } from './tombstone-collector.ts';

export interface AntiEntropySchedulerOptions {
  readonly sets: LeaderlessReplicaSetRegistry;
  readonly roots: MerkleRootComparer;
  readonly comparison: AntiEntropyRoundContext;
  readonly liveness: PeerLivenessMonitor;
  readonly tombstoneCollector: TombstoneCollector;
  readonly clock: Clock;
  readonly random: Pick<RandomSource, 'next'>;
  readonly log: Logger;
  /** Approximate time between two scheduled rounds with the same peer. */
  readonly intervalMs: number;
  /** Delay after a peer came back; hints reach it meanwhile. */
  readonly peerReturnDelayMs: number;
  /** Whether the replica here still has to bootstrap from that peer. */
  readonly willFetch: (set: LeaderlessReplicaSet, peer: string) => boolean;
  /** Called after a round, when the peer has everything up to this sequence of this node's feed. */
  readonly onCaughtUp: (database: Database, peer: string, sequence: string) => void;
}

export interface FinishedAntiEntropyRound extends AntiEntropyRoundResult {
  readonly peer: string;
  /** Wall-clock milliseconds. */
  readonly startedAtMs: number;
  readonly elapsedMs: number;
}

export interface ActiveAntiEntropyRound extends AntiEntropyRoundCounts {
  readonly database: string;
  readonly peer: string;
  readonly startedAtMs: number;
}

interface RoundStart {
  /** The end of this replica's feed. */
  readonly place: number;
  readonly collectsTombstones: boolean;
  /** By the wall clock, and by the monotonic one. */
  readonly startedAtMs: number;
  readonly beganMs: number;
}

/** So many databases are compared at once, so that their roots share a frame. Larger frames can hold a leader up for an election timeout. */
const comparedAtOnce = 128;
/** Rounds that copy at the same time share their fsyncs, and each of them holds a batch of documents in memory. */
const copyingAtOnce = 32;
const noCounts: AntiEntropyRoundCounts = { questions: 0, buckets: 0, fetched: 0, sent: 0 };

export class AntiEntropyScheduler extends BackgroundTask {
  readonly #options: AntiEntropySchedulerOptions;
  readonly #due: DueAntiEntropyRounds;
  readonly #lastRounds = new WeakMap<Database, readonly FinishedAntiEntropyRound[]>();
  readonly #counts = { equal: 0, repaired: 0, failed: 0 };
  readonly #activeRounds = new Map<Database, ActiveAntiEntropyRound>();
  /** The end of the last round that copies, or waits to. Two at once would fetch the same documents. */
  readonly #copying = new Map<Database, Promise<unknown>>();
  readonly #copySemaphore = new Semaphore(copyingAtOnce);
  /** By peer, the replicas whose rounds were left to its bootstrap. */
  readonly #leftToPeer = new Map<string, WeakSet<Database>>();
  readonly #peersSeen = new Set<string>();
  #collected = Promise.resolve();
  #peerRotation = 0;
  #firstRoundSteps = 0;

  constructor(options: AntiEntropySchedulerOptions) {
    const { clock, intervalMs, random } = options;
    super({
      clock,
      run: () => this.#compareWithNextPeer(),
      onFailure: (error) => this.#report(error),
      pace: () => ({ afterMs: (intervalMs / Math.max(2, this.#reachablePeers().length)) * (0.75 + random.next() / 2) }),
    });
    this.#options = options;
    this.#due = new DueAntiEntropyRounds(options.sets);
  }

  /**
   * Schedules a comparison soon after a peer came back, to find writes that it missed and that no hint names. It covers all
   * databases, because a peer that restarted has forgotten how far it is in the feeds of this node. The first contact needs only
   * those that are still due since the start.
   */
  onPeerReturned(peer: string): void {
    const { clock, random, peerReturnDelayMs, sets } = this.#options;
    const isKnown = this.#peersSeen.has(peer);
    this.#peersSeen.add(peer);
    clock.after(peerReturnDelayMs * (0.5 + random.next()), () => {
      void this.compareDueNow(peer, isKnown ? sets.names() : undefined);
    });
  }

  /** Never rejects. @param names see {@link #compareDue} */
  compareDueNow(peer: string, names?: readonly string[]): Promise<void> {
    return this.#collectDue()
      .then(() => this.#compareDue(peer, names))
      .catch((error: unknown) => this.#report(error));
  }

  /**
   * Whether the replica still needs a round with the peer that succeeds. It needs none if either of the two bootstraps: such a replica
   * answers no reader, and may take hours.
   */
  lacksFirstRound(name: string, peer: string): boolean {
    const set = this.#due.current(name, peer);
    if (set?.isCaughtUp !== true || this.#leftToPeer.get(peer)?.has(set.database) === true) return false;
    return this.#lacksSuccess(set.database, peer);
  }

  #lacksSuccess(database: Database, peer: string): boolean {
    return (this.#lastRound(database, peer)?.outcome ?? 'failed') === 'failed';
  }

  /**
   * Rises while the first rounds since the start fetch documents, or end without sending any. Later rounds may go on for ever. Sending
   * does not count, or one replica that is far behind would keep all nodes unready after a common start.
   */
  get firstRoundSteps(): number {
    return this.#firstRoundSteps;
  }

  /** Compares with one other owner, now. @throws TercetError */
  async compare(set: LeaderlessReplicaSet, peer: string): Promise<FinishedAntiEntropyRound> {
    const start = this.#startOf(set);
    return this.#finish(set, peer, start, await this.#options.roots.compare(set, peer));
  }

  #startOf({ database: { place } }: LeaderlessReplicaSet, collectsTombstones = true): RoundStart {
    const { clock } = this.#options;
    return { place, collectsTombstones, startedAtMs: clock.now(), beganMs: clock.monotonic() };
  }

  /** The rest of a round whose roots are compared. */
  async #finish(
    set: LeaderlessReplicaSet,
    peer: string,
    { beganMs, collectsTombstones, place, startedAtMs }: RoundStart,
    roots: MerkleRootOutcome,
  ): Promise<FinishedAntiEntropyRound> {
    const { clock, tombstoneCollector, log } = this.#options;
    const { database } = set;
    const { name } = database;
    const result = await this.#run(set, peer, roots);
    const round = { peer, startedAtMs, elapsedMs: clock.monotonic() - beganMs, ...result };
    this.#counts[result.outcome] += 1;
    if (this.#lastRound(database, peer) === undefined && result.sent === 0) this.#firstRoundSteps += 1;
    const withOthers = this.lastRounds(database).filter((other) => other.peer !== peer);
    this.#lastRounds.set(database, [...withOthers, round]);
    if (result.outcome !== 'equal') log.info({ database: name, ...round }, 'compared with a replica');
    if (!collectsTombstones || !isPeerCaughtUp(result)) return round;
    const forgotten = await tombstoneCollector.collectAfterRound(set, peer, place);
    if (forgotten > 0) log.info({ database: name, forgotten }, 'forgot deletions that everybody knows of');
    return round;
  }

  /** Compares a database with all other owners, now. @throws TercetError */
  async runNow(name: string): Promise<readonly FinishedAntiEntropyRound[]> {
    const { sets } = this.#options;
    const set = sets.of(name);
    if (set === undefined) throw databaseNotFoundError();
    const rounds: FinishedAntiEntropyRound[] = [];
    for (const peer of set.owners) if (peer !== sets.self) rounds.push(await this.compare(set, peer));
    return rounds;
  }

  /** {@link runNow} for many databases. Leaves out those that are deleted meanwhile. @throws TercetError */
  async runAll(names: readonly string[]): Promise<ReadonlyMap<string, readonly FinishedAntiEntropyRound[]>> {
    const rounds = new Map<string, readonly FinishedAntiEntropyRound[]>();
    await forEachConcurrently(names, comparedAtOnce, async (name) => {
      if (this.#options.sets.of(name) !== undefined) rounds.set(name, await this.runNow(name));
    });
    return rounds;
  }

  /** Compares those databases with a peer that both own, and that have caught up here. Returns those whose round has failed. */
  async runWith(peer: string, names: readonly string[]): Promise<readonly string[]> {
    const failed: string[] = [];
    await forEachConcurrently(names, comparedAtOnce, async (name) => {
      const set = this.#options.sets.of(name);
      if (set?.isCaughtUp !== true || !set.owners.includes(peer)) return;
      const round = await this.compare(set, peer).catch((error: unknown) => this.#report(error));
      if ((round?.outcome ?? 'failed') === 'failed') failed.push(name);
    });
    return failed;
  }

  /** Counted since the node started. */
  counts(): Readonly<Record<FinishedAntiEntropyRound['outcome'], number>> {
    return { ...this.#counts };
  }

  activeRounds(): readonly ActiveAntiEntropyRound[] {
    return [...this.#activeRounds.values()];
  }

  lastRounds(database: Database): readonly FinishedAntiEntropyRound[] {
    return this.#lastRounds.get(database) ?? [];
  }

  #lastRound(database: Database, peer: string): FinishedAntiEntropyRound | undefined {
    return this.lastRounds(database).find((round) => round.peer === peer);
  }

  #reachablePeers(): readonly string[] {
    return this.#due.peers().filter((peer) => !this.#options.liveness.isSuspected(peer));
  }

  async #compareWithNextPeer(): Promise<void> {
    await this.#collectDue();
    this.#peerRotation += 1;
    const peers = this.#reachablePeers();
    if (peers.length > 0) await this.#compareDue(peers[this.#peerRotation % peers.length]!);
  }

  /** Also waits for earlier calls, which have taken the changed names and may not have added all yet. */
  #collectDue(): Promise<void> {
    this.#collected = this.#collected.then(() => this.#addChanged()).catch((error: unknown) => this.#report(error));
    return this.#collected;
  }

  #addChanged(): Promise<void> {
    const { tombstoneCollector, sets } = this.#options;
    return forEachConcurrently([...sets.takeChanged(), ...tombstoneCollector.takeDue()], 1, async (name) => {
      const set = sets.of(name);
      if (set === undefined) return;
      this.#due.add(set);
      await tombstoneCollector.collectIfOnlyOwner(set)?.catch((error: unknown) => this.#report(error));
    });
  }

  /** @param names those to compare, with all that are due. The others have not changed here, so their tombstones are not read */
  #compareDue(peer: string, names?: readonly string[]): Promise<void> {
    const due = this.#due.take(peer);
    return forEachConcurrently(names ?? due, comparedAtOnce, async (name) => {
      const set = this.isClosed ? undefined : this.#due.current(name, peer);
      if (set === undefined) return;
      const round = await this.#scheduledRound(set, peer, due.has(name)).catch((error: unknown) => this.#report(error));
      if (round?.outcome !== 'equal') this.#due.add(set, peer);
    });
  }

  /** Undefined: the round is put off. A replica that bootstraps runs its own, and would get every document twice. */
  async #scheduledRound(set: LeaderlessReplicaSet, peer: string, collectsTombstones: boolean) {
    if (this.#options.liveness.isSuspected(peer) || this.#options.willFetch(set, peer)) return undefined;
    const start = this.#startOf(set, collectsTombstones);
    const roots = await this.#options.roots.compare(set, peer);
    if (roots.kind !== 'may_differ' || !roots.willPeerFetch) return this.#finish(set, peer, start, roots);
    this.#leftToPeer.set(peer, (this.#leftToPeer.get(peer) ?? new WeakSet()).add(set.database));
    return undefined;
  }

  async #run(set: LeaderlessReplicaSet, peer: string, roots: MerkleRootOutcome): Promise<AntiEntropyRoundResult> {
    switch (roots.kind) {
      case 'equal': {
        // The trees do not show a purge of documents that neither replica has, so the peer would not ask for it.
        const error = await sendPurgesToReplica(set, peer, this.#options.comparison.transport);
        if (error !== undefined) return failedRound(error.message);
        return { outcome: 'equal', comparedBytes: roots.comparedBytes, isRejected: false, ...noCounts, questions: 1 };
      }
      case 'unanswered':
        return failedRound(roots.reason);
      case 'may_differ':
        return this.#enqueueCopy(set, peer);
    }
  }

  #enqueueCopy(set: LeaderlessReplicaSet, peer: string): Promise<AntiEntropyRoundResult> {
    const { database } = set;
    const copy = () => this.#copy(set, peer);
    const round = this.#copying.get(database)?.then(copy, copy) ?? copy();
    this.#copying.set(database, round);
    return round.finally(() => {
      if (this.#copying.get(database) === round) this.#copying.delete(database);
    });
  }

  async #copy(set: LeaderlessReplicaSet, peer: string): Promise<AntiEntropyRoundResult> {
    const { clock, comparison, onCaughtUp } = this.#options;
    const { database } = set;
    const release = await this.#copySemaphore.acquire(1);
    try {
      if (this.isClosed) return failedRound('the node is stopping');
      const sequence = database.currentSequence();
      const about = { database: database.name, peer, startedAtMs: clock.now() };
      const publishProgress = (counts: AntiEntropyRoundCounts) => {
        const hasFetched = counts.fetched > (this.#activeRounds.get(database)?.fetched ?? 0);
        if (hasFetched && this.#lacksSuccess(database, peer)) this.#firstRoundSteps += 1;
        this.#activeRounds.set(database, { ...about, ...counts });
      };
      publishProgress(noCounts);
      const result = await new AntiEntropyRound(comparison, set, peer).run(publishProgress);
      if (isPeerCaughtUp(result)) onCaughtUp(database, peer, sequence);
      return result;
    } finally {
      this.#activeRounds.delete(database);
      release();
    }
  }

  #report(error: unknown): undefined {
    // The database was deleted, or the disk refuses: neither is a defect of the program.
    const level = error instanceof TercetError ? 'warn' : 'error';
    this.#options.log[level]({ err: error }, 'replicas cannot be compared');
  }
}

/** Whether the peer has everything that this replica had when the round began. */
function isPeerCaughtUp({ isRejected, outcome }: AntiEntropyRoundResult): boolean {
  return outcome !== 'failed' && !isRejected;
}

function failedRound(error: string): AntiEntropyRoundResult {
  return { outcome: 'failed', error, comparedBytes: 0, isRejected: false, ...noCounts };
}
