/**
 * Runs rounds of anti-entropy for a simulated replica, one at a time. The horizon of tombstones depends on them, and so does
 * the moment at which a replica with a replaced disk is whole again.
 */

import {
  type AntiEntropyEffect,
  type AntiEntropyEvent,
  type AntiEntropyStep,
  defaultAntiEntropyLimits,
  requestedMerkleNodes,
  startAntiEntropyRound,
  stepAntiEntropyRound,
} from '../../src/core/leaderless/anti-entropy.ts';
import { canBootstrapFromOwner, ReplicaBootstrapState } from '../../src/core/leaderless/bootstrap.ts';
import { computeTombstoneHorizon, selectExpiredTombstones } from '../../src/core/leaderless/tombstone-horizon.ts';
import { digest128 } from '../digest.ts';
import type { SimulatedDisk } from '../disk.ts';
import type { PeerReply, PeerRequest } from './messages.ts';
import { type LeaderlessProcess, replicaSetOf } from './process.ts';
import { put } from './replica-store.ts';

type SessionEnd = Extract<AntiEntropyEffect, { kind: 'end' }>;

const everyMsMin = 60;
const everyMsMax = 400;
const answerWithinMs = 800;
const encoder = new TextEncoder();
const decoder = new TextDecoder();
const wholeKey = 'whole';

/** The note on this disk that its replica is whole. Undefined: it never was. */
export function wholeSince(disk: SimulatedDisk): string | undefined {
  const note = disk.get(encoder.encode(wholeKey));
  return note && (JSON.parse(decoder.decode(note)) as string);
}

export class SimulatedAntiEntropy {
  readonly #process: LeaderlessProcess;
  /** By owner: the place in this node's feed up to which it has everything. */
  readonly #compared = new Map<string, number>();
  /** No tombstone before this place is left to forget. */
  #scanned = 0;
  #bootstrap: ReplicaBootstrapState | undefined;
  #isRunning = false;

  constructor(process: LeaderlessProcess) {
    this.#process = process;
  }

  /** Whether this replica has everything that it once acknowledged. Only then does it count for reads. */
  isWhole(): boolean {
    return replicaSetOf(this.#process)?.isCaughtUp === true;
  }

  /** Writes the note that this replica is whole. The replica counts once the note is durable. */
  noteWhole(): void {
    const { disk, note, oracle, self, sets } = this.#process;
    const set = replicaSetOf(this.#process)!;
    disk.commit([put(wholeKey, set.since)], ({ kind }) => {
      if (kind !== 'durable') return;
      sets.onCaughtUp(set);
      if (!this.isWhole()) return;
      note('is whole', { since: set.since });
      oracle.whole(self, set.since);
    });
  }

  /** Starts the rounds of an owner. They end when the replica is no owner any more. */
  start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#next();
  }

  #next(): void {
    const { owners, random, settings } = this.#process;
    if (!owners.includes(this.#process.self)) {
      this.#isRunning = false;
      return;
    }
    const [next] = random.sample(this.#others(), 1);
    this.#process.after(random.between(everyMsMin, everyMsMax), () => {
      const isWhole = this.isWhole();
      if (next === undefined || (!settings.antiEntropy && isWhole)) return this.#next();
      const done = () => {
        this.#forget();
        this.#next();
      };
      if (isWhole) this.#round(next, done);
      else this.#fill(next, done);
    });
  }

  /** Fills a replica that lost its disk, or took another's place, as leaderless/anti-entropy/replica-bootstrapper.ts does. */
  #fill(peer: string, done: () => void): void {
    const { note, self, settings } = this.#process;
    const set = replicaSetOf(this.#process)!;
    const bootstrap = this.#bootstrap?.isFor(set) ? this.#bootstrap : new ReplicaBootstrapState(set);
    this.#bootstrap = bootstrap;
    const finish = () => {
      if (bootstrap.isComplete(settings, replicaSetOf(this.#process)!)) this.noteWhole();
      done();
    };
    if (!bootstrap.needsCopyFrom(peer)) return finish();
    this.#ask(peer, { kind: 'standing' }, (readiness) => {
      if (readiness?.kind !== 'standing' || !canBootstrapFromOwner(readiness, self)) return done();
      note('takes everything', { from: peer, isWhole: readiness.isWhole });
      this.#round(peer, (outcome) => {
        if (outcome !== 'failed') bootstrap.recordCopied({ node: peer, isWhole: readiness.isWhole });
        finish();
      });
    });
  }

  #others(): readonly string[] {
    return this.#process.owners.filter((node) => node !== this.#process.self);
  }

  #round(peer: string, done: (outcome: SessionEnd['outcome']) => void): void {
    const { note, store } = this.#process;
    const sequence = store.sequence();
    const take = ({ effect, state }: AntiEntropyStep): void => {
      if (effect.kind !== 'end') {
        this.#do(peer, effect, (event) => take(stepAntiEntropyRound(state, event)));
        return;
      }
      const { isRejected, outcome } = effect;
      note('round', { peer, outcome });
      if (outcome !== 'failed' && !isRejected) this.#compared.set(peer, sequence);
      done(outcome);
    };
    take(startAntiEntropyRound(store.sums(0, [0])[0]!, defaultAntiEntropyLimits, digest128));
  }

  #do(peer: string, effect: Exclude<AntiEntropyEffect, SessionEnd>, then: (event: AntiEntropyEvent) => void): void {
    const { after, store } = this.#process;
    const exchanged = (kind: string | undefined) => {
      const isDone = kind === 'durable' || kind === 'rejected';
      then(isDone ? { kind: 'exchanged', isRejected: kind === 'rejected' } : { kind: 'failed' });
    };
    switch (effect.kind) {
      case 'read': {
        const entries = store.entries(effect.buckets);
        after(0, () => then({ kind: 'read', entries }));
        return;
      }
      case 'ask': {
        const { request } = effect;
        this.#ask(peer, { kind: 'question', question: request }, (reply) => {
          if (reply?.kind !== 'answer') return then({ kind: 'failed' });
          const { level, indexes } = requestedMerkleNodes(request);
          then({ kind: 'answered', response: reply.answer, own: store.sums(level, indexes) });
        });
        return;
      }
      case 'dig':
        for (const grave of effect.graves) store.bury(grave);
        after(0, () => exchanged('durable'));
        return;
      case 'fetch':
        this.#ask(peer, { kind: 'fetch', wanted: effect.documents }, (reply) => {
          if (reply?.kind !== 'fetched') return then({ kind: 'failed' });
          // Revisions that went to quarantine here count as taken.
          store.join(reply.revisions, ({ kind }) => exchanged(kind === 'refused' ? kind : 'durable'));
        });
        return;
      case 'send':
        this.#ask(peer, { kind: 'join', revisions: store.named(effect.documents) }, (reply) => exchanged(reply?.kind));
        return;
      case 'bury':
        this.#ask(peer, { kind: 'bury', graves: effect.graves }, (reply) => exchanged(reply?.kind));
    }
  }

  #ask(peer: string, request: PeerRequest, then: (reply: PeerReply | undefined) => void): void {
    this.#process.calls.askWithin(answerWithinMs, peer, request, then);
  }

  #forget(): void {
    const { canary, clock, oracle, self, settings, store } = this.#process;
    const sequence = store.sequence();
    const times = { nowMs: clock.now(), horizonMs: settings.tombstoneHorizonMs };
    const owners = this.#others().map((owner) => this.#compared.get(owner));
    const horizon = computeTombstoneHorizon({ sequence, owners, checkpoints: [], ...times });
    const through = canary.forgetsEarly ? sequence : horizon;
    if (!this.isWhole() || through <= this.#scanned) return;
    const found = { dead: store.tombstones({ after: this.#scanned, through }), through };
    const old = canary.forgetsYoung ? { due: found.dead, through } : selectExpiredTombstones(found, times);
    for (const { id, leaves } of store.forget(old.due.map((dead) => dead.id))) {
      oracle.forgotten(id, leaves, self);
    }
    this.#scanned = old.through;
  }
}
