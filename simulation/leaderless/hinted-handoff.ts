/** The hints of a simulated replica: stored on its disk, counted by the core's book, and delivered to their owners. */

import { failure } from '../../src/core/errors/errors.ts';
import {
  defaultHintedHandoffLimits,
  HintDeliveryScheduler,
  isHintExpired,
} from '../../src/core/leaderless/hint-scheduler.ts';
import type { CommitOutcome } from '../disk.ts';
import type { ToldRevision } from './messages.ts';
import type { LeaderlessProcess } from './process.ts';
import { put } from './replica-store.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const everyMs = 50;
const expiryMs = 1_000;
const bringWithinMs = 500;
/** Small, so that a backlog takes several batches. */
const limits = {
  ...defaultHintedHandoffLimits,
  batch: { ...defaultHintedHandoffLimits.batch, itemsMax: 5 },
  backOffMsMin: 50,
  backOffMsMax: 1_000,
};
const hintBytes = 100;
/** Small, so that the room sometimes runs out, in runs where another repair replaces dropped hints. */
const bytesMaxTight = 12 * hintBytes;

interface StoredHint {
  readonly key: string;
  readonly owner: string;
  readonly bytes: number;
  /** Wall-clock milliseconds. */
  readonly keptAtMs: number;
  readonly told: ToldRevision;
}

export class SimulatedHintedHandoff {
  readonly #process: LeaderlessProcess;
  readonly #book: HintDeliveryScheduler;
  /** Oldest first. */
  readonly #stored = new Map<string, StoredHint>();
  #last = 0;

  constructor(process: LeaderlessProcess) {
    this.#process = process;
    const { antiEntropy, readRepair } = process.settings;
    const isTight = antiEntropy || readRepair !== 'off';
    this.#book = new HintDeliveryScheduler(isTight ? { ...limits, bytesMax: bytesMaxTight } : limits);
    const range = { from: encoder.encode('hint '), to: encoder.encode('hint!') };
    for (const { key, value } of process.disk.entries(range)) {
      const hint = JSON.parse(decoder.decode(value)) as StoredHint;
      this.#last = Math.max(this.#last, Number(decoder.decode(key).slice(5)));
      this.#stored.set(hint.key, hint);
      this.#book.countExisting(hint);
    }
  }

  start(): void {
    this.#bringLater();
    this.#expireLater();
  }

  /** Calls `onOutcome` with the worst outcome of all revisions. */
  keepAll(
    owner: string,
    revisions: readonly ToldRevision[],
    onOutcome: (outcome: CommitOutcome) => void = () => undefined,
  ): void {
    const outcomes: CommitOutcome[] = [];
    for (const told of revisions) {
      this.#keep(owner, told, (outcome) => {
        outcomes.push(outcome);
        if (outcomes.length === revisions.length) onOutcome(outcomes.find(({ kind }) => kind === 'refused') ?? outcome);
      });
    }
  }

  #keep(owner: string, told: ToldRevision, onOutcome: (outcome: CommitOutcome) => void): void {
    const { clock, disk, note, oracle } = this.#process;
    this.#last += 1;
    const key = `hint ${String(this.#last).padStart(8, '0')}`;
    const hint: StoredHint = { key, owner, bytes: hintBytes, keptAtMs: clock.now(), told };
    if (this.#book.reserve([hint], this.#backoffTiming()) === 'full') {
      note('hints are full', { owner });
      oracle.excuse(told.id);
      return onOutcome({ kind: 'refused', error: failure('insufficient_storage') });
    }
    disk.commit([put(key, hint)], (outcome) => {
      if (outcome.kind === 'durable') this.#stored.set(key, hint);
      else {
        this.#book.removed([hint]);
        oracle.excuse(told.id);
      }
      onOutcome(outcome);
    });
  }

  ownerIsBack(owner: string): void {
    this.#book.onOwnerReturned(owner);
  }

  /** The revisions that are kept for others: a stand-in's copies count as stored. */
  told(): readonly ToldRevision[] {
    return [...this.#stored.values()].map(({ told }) => told);
  }

  #bringLater(): void {
    this.#process.after(everyMs, () => {
      for (const owner of this.#book.backlogs().keys()) this.#bring(owner);
      this.#bringLater();
    });
  }

  #expireLater(): void {
    const { after, clock, settings } = this.#process;
    after(expiryMs, () => {
      const isOld = ({ keptAtMs }: StoredHint) => isHintExpired(keptAtMs, settings.hintWindowMs, clock.now());
      for (const hint of [...this.#stored.values()].filter(isOld)) this.#forget(hint);
      this.#expireLater();
    });
  }

  #bring(owner: string): void {
    const { calls, canary, clock, liveness, owners, random, self } = this.#process;
    if (!this.#book.begin(owner, clock.monotonic())) return;
    this.#handOn(owner);
    const kept = [...this.#stored.values()].filter((hint) => hint.owner === owner);
    const batch = kept.slice(0, this.#book.batchLength(kept.map(({ bytes }) => bytes)));
    // Hints that are not durable yet are counted, but not delivered.
    if (batch.length === 0 || liveness.isSuspected(owner)) {
      return this.#book.failed(owner, this.#backoffTiming());
    }
    const revisions = batch.map(({ told }) => told);
    const others = owners.filter((node) => node !== self);
    const to = canary.handsToAnybody && others.length > 0 ? random.pick(others) : owner;
    const stands = to === owner ? { standsInFor: owner } : {};
    calls.askWithin(bringWithinMs, to, { kind: 'join', revisions, ...stands }, (reply) => {
      // A revision that its owner put in quarantine is not sent again.
      const isTaken = reply?.kind === 'durable' || reply?.kind === 'rejected';
      if (!isTaken) return this.#book.failed(owner, this.#backoffTiming());
      for (const hint of batch) if (this.#stored.has(hint.key)) this.#forget(hint);
      this.#book.delivered(owner);
    });
  }

  /**
   * Moves hints to the node that took the owner's place. If that is this node, they are dropped: it has the revisions already.
   */
  #handOn(owner: string): void {
    const { disk, identity, self, sets } = this.#process;
    const successor = sets.successorOf(identity, owner);
    if (successor === undefined) return;
    for (const hint of [...this.#stored.values()].filter((kept) => kept.owner === owner)) {
      if (successor === self) {
        this.#forget(hint);
        continue;
      }
      const moved = { ...hint, owner: successor };
      if (this.#book.reserve([moved], this.#backoffTiming()) === 'full') return;
      this.#stored.set(hint.key, moved);
      this.#book.removed([hint]);
      disk.commit([put(hint.key, moved)], () => undefined);
    }
  }

  #forget(hint: StoredHint): void {
    this.#stored.delete(hint.key);
    this.#book.removed([hint]);
    this.#process.disk.commit([{ kind: 'delete', key: encoder.encode(hint.key) }], () => undefined);
  }

  #backoffTiming() {
    const { clock, random } = this.#process;
    return { nowMs: clock.monotonic(), random: random.next() };
  }
}
