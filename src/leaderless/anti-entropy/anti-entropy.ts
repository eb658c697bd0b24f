/**
 * Schedules when replicas are compared: regularly with one peer after the other, soon after a peer came back, and on request.
 * Regular rounds are only for databases that changed (due-rounds.ts).
 *
 *     hundreds of databases at once: are the roots equal? (roots.ts) ─► no: a few at once find and copy the differences (comparison.ts)
 */

import type { Database } from '../../database/database.ts';
import { noDatabase, TercetError } from '../../errors/errors.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import { Room } from '../../runtime/room.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import type { SessionCounts } from '../core/anti-entropy.ts';
import type { Liveness } from '../owners/liveness.ts';
import type { ReplicaSet, ReplicaSets } from '../owners/replica-sets.ts';
import { Comparison, type ComparisonContext, type ComparisonResult } from './comparison.ts';
import { DueRounds } from './due-rounds.ts';
import type { Forgetting } from './forgetting.ts';
import type { Roots } from './roots.ts';

export interface AntiEntropyOptions {
  readonly sets: ReplicaSets;
  readonly roots: Roots;
  readonly comparison: ComparisonContext;
  readonly liveness: Liveness;
  readonly forgetting: Forgetting;
  readonly clock: Clock;
  readonly random: Pick<Random, 'next'>;
  readonly log: Log;
  /** Approximate time between two scheduled rounds with the same peer. */
  readonly intervalMs: number;
  /** Delay after a peer came back; hints reach it meanwhile. */
  readonly returnMs: number;
  /** Called after a round, when the peer has everything up to this sequence of this node's feed. */
  readonly onCaughtUp: (database: Database, peer: string, sequence: string) => void;
}

/** A round that ended. */
export interface PastRound extends ComparisonResult {
  readonly peer: string;
  /** Wall-clock milliseconds. */
  readonly startedAtMs: number;
  readonly elapsedMs: number;
}

/** A round that is under way. */
export interface PresentRound extends SessionCounts {
  readonly database: string;
  readonly peer: string;
  readonly startedAtMs: number;
}

/** So many databases are compared at once, so that their roots share a frame. */
const comparedAtOnce = 500;
/** Rounds that copy at the same time share their fsyncs, and each of them holds a batch of documents in memory. */
const copyingAtOnce = 8;
const noCounts: SessionCounts = { questions: 0, buckets: 0, fetched: 0, sent: 0 };

export class AntiEntropy extends BackgroundTask {
  readonly #options: AntiEntropyOptions;
  readonly #due: DueRounds;
  /** The last round with each peer. */
  readonly #past = new WeakMap<Database, readonly PastRound[]>();
  readonly #counts = { equal: 0, repaired: 0, failed: 0 };
  readonly #present = new Map<Database, PresentRound>();
  /** The end of the last round that copies, or waits to. Two at once would fetch the same documents. */
  readonly #copying = new Map<Database, Promise<unknown>>();
  readonly #room = new Room(copyingAtOnce);
  #turn = 0;

  constructor(options: AntiEntropyOptions) {
    const { clock, intervalMs, random } = options;
    super({
      clock,
      run: () => this.#takeTurn(),
      onFailure: (error) => this.#report(error),
      pace: () => ({
        afterMs: (intervalMs / Math.max(2, this.#reachablePeers().length)) * (0.75 + random.next() / 2),
      }),
    });
    this.#options = options;
    this.#due = new DueRounds(options.sets);
  }

  /**
   * Schedules a comparison soon after a peer came back, to find writes that it missed and that no hint names. It covers all
   * databases, because a peer that restarted has forgotten how far it is in the feeds of this node.
   */
  back(peer: string): void {
    const { clock, random, returnMs, sets } = this.#options;
    clock.after(returnMs * (0.5 + random.next()), () => {
      this.#noteDue();
      for (const set of sets.all()) this.#due.add(set, peer);
      this.#compareDue(peer).catch((error: unknown) => this.#report(error));
    });
  }

  /** Compares with one other owner, now. @throws TercetError */
  async compare(set: ReplicaSet, peer: string): Promise<PastRound> {
    const { clock, forgetting, log } = this.#options;
    const { database } = set;
    const { name, place } = database;
    const startedAtMs = clock.now();
    const beganMs = clock.monotonic();
    const result = await this.#run(set, peer);
    const round = { peer, startedAtMs, elapsedMs: clock.monotonic() - beganMs, ...result };
    this.#counts[result.outcome] += 1;
    this.#past.set(
      database,
      this.past(database)
        .filter((other) => other.peer !== peer)
        .concat(round),
    );
    if (result.outcome !== 'equal') log.info({ database: name, ...round }, 'compared with a replica');
    if (!hasAll(result)) return round;
    const forgotten = await forgetting.compared(set, peer, place);
    if (forgotten > 0) log.info({ database: name, forgotten }, 'forgot deletions that everybody knows of');
    return round;
  }

  /** Compares a database with all other owners, now. @throws TercetError */
  async runNow(name: string): Promise<readonly PastRound[]> {
    const { sets } = this.#options;
    const set = sets.of(name);
    if (set === undefined) throw noDatabase();
    const rounds: PastRound[] = [];
    for (const peer of set.owners) if (peer !== sets.self) rounds.push(await this.compare(set, peer));
    return rounds;
  }

  /** Does the same as {@link runNow} for many databases, and leaves out those that are deleted before their turn. @throws TercetError */
  async runAll(names: readonly string[]): Promise<ReadonlyMap<string, readonly PastRound[]>> {
    const rounds = new Map<string, readonly PastRound[]>();
    await eachSideBySide(names, comparedAtOnce, async (name) => {
      if (this.#options.sets.of(name) !== undefined) rounds.set(name, await this.runNow(name));
    });
    return rounds;
  }

  /** Counted since the node started. */
  counts(): Readonly<Record<PastRound['outcome'], number>> {
    return { ...this.#counts };
  }

  present(): readonly PresentRound[] {
    return [...this.#present.values()];
  }

  past(database: Database): readonly PastRound[] {
    return this.#past.get(database) ?? [];
  }

  #reachablePeers(): readonly string[] {
    return this.#due.peers().filter((peer) => !this.#options.liveness.isSuspected(peer));
  }

  async #takeTurn(): Promise<void> {
    this.#noteDue();
    this.#turn += 1;
    const peers = this.#reachablePeers();
    if (peers.length > 0) await this.#compareDue(peers[this.#turn % peers.length]!);
  }

  #noteDue(): void {
    const { forgetting, sets } = this.#options;
    const aged = forgetting.takeDue().flatMap((name) => sets.of(name) ?? []);
    for (const set of [...sets.takeChanged(), ...aged]) this.#due.add(set);
  }

  #compareDue(peer: string): Promise<void> {
    return eachSideBySide(this.#due.take(peer), comparedAtOnce, async (name) => {
      const set = this.#due.current(name, peer);
      if (set === undefined || this.isClosed) return;
      const round = this.#options.liveness.isSuspected(peer)
        ? undefined
        : await this.compare(set, peer).catch((error: unknown) => this.#report(error));
      if (round?.outcome !== 'equal') this.#due.add(set, peer);
    });
  }

  async #run(set: ReplicaSet, peer: string): Promise<ComparisonResult> {
    const roots = await this.#options.roots.compare(set, peer);
    switch (roots.kind) {
      case 'equal':
        return {
          outcome: 'equal',
          comparedBytes: roots.comparedBytes,
          isRejected: false,
          ...noCounts,
          questions: 1,
        };
      case 'unanswered':
        return failedRound(roots.reason);
      case 'may_differ':
        return this.#copyInTurn(set, peer);
    }
  }

  #copyInTurn(set: ReplicaSet, peer: string): Promise<ComparisonResult> {
    const { database } = set;
    const copy = () => this.#copy(set, peer);
    const round = this.#copying.get(database)?.then(copy, copy) ?? copy();
    this.#copying.set(database, round);
    return round.finally(() => {
      if (this.#copying.get(database) === round) this.#copying.delete(database);
    });
  }

  async #copy(set: ReplicaSet, peer: string): Promise<ComparisonResult> {
    const { clock, comparison, onCaughtUp } = this.#options;
    const { database } = set;
    const leave = await this.#room.enter(1);
    try {
      if (this.isClosed) return failedRound('the node is stopping');
      const sequence = database.currentSequence();
      const about = { database: database.name, peer, startedAtMs: clock.now() };
      const show = (counts: SessionCounts) => void this.#present.set(database, { ...about, ...counts });
      show(noCounts);
      const result = await new Comparison(comparison, set, peer).run(show);
      if (hasAll(result)) onCaughtUp(database, peer, sequence);
      return result;
    } finally {
      this.#present.delete(database);
      leave();
    }
  }

  #report(error: unknown): undefined {
    // The database was deleted, or the disk refuses: neither is a defect of the program.
    const level = error instanceof TercetError ? 'warn' : 'error';
    this.#options.log[level]({ err: error }, 'replicas cannot be compared');
  }
}

/** Whether the peer has everything that this replica had when the round began. */
function hasAll({ isRejected, outcome }: ComparisonResult): boolean {
  return outcome !== 'failed' && !isRejected;
}

function failedRound(error: string): ComparisonResult {
  return { outcome: 'failed', error, comparedBytes: 0, isRejected: false, ...noCounts };
}
