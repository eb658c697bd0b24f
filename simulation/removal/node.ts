/** A node with one multi-leader database. It takes writes through the production gate, copies the other members, and answers them. */

import type { DatabaseFeedProgress, FeedProgressOrLeaveRequest } from '../../src/core/replication/feed-progress.ts';
import { LeavingNodeWriteGate } from '../../src/core/replication/node-removal.ts';
import type { SimulatedNetwork } from '../network.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { RemovalBug } from './canaries.ts';

export interface RemovalRunContext {
  readonly world: SimulatedWorld;
  readonly random: SeededRandom;
  readonly network: SimulatedNetwork<() => void>;
  /** The committed members. The cluster's log is not simulated, and all nodes know them at once. */
  readonly members: Set<RemovalNode>;
  readonly bug: RemovalBug | undefined;
}

export interface RemovalRunWrite {
  readonly node: string;
  readonly at: number;
  /** Until then other nodes cannot copy it, and pass it over. */
  unreadableUntil: number;
}

export const database = 'notes';
const copyPauseMsMax = 400;
const drainPauseMs = 5;

export class RemovalNode {
  readonly name: string;
  /** The writes on the disk, in the order of the feed. */
  readonly feed: RemovalRunWrite[] = [];
  isUp = false;
  gate = new LeavingNodeWriteGate(() => 0);
  readonly #around: RemovalRunContext;
  readonly #stored = new Set<RemovalRunWrite>();
  /** The checkpoints on the disk, by the name of the source. */
  readonly #copies = new Map<string, { readonly place: number; readonly passedOver: readonly RemovalRunWrite[] }>();
  #run = 0;

  constructor(name: string, around: RemovalRunContext) {
    this.name = name;
    this.#around = around;
  }

  has(write: RemovalRunWrite): boolean {
    return this.#stored.has(write);
  }

  start(): void {
    const { bug, world } = this.#around;
    this.isUp = true;
    const stored = bug === 'closing-not-stored' ? [] : this.gate.closings;
    this.gate = new LeavingNodeWriteGate(() => (bug === 'closed-for-ever' ? 0 : world.now() / 1_000));
    for (const { attempt, forMs } of stored) this.gate.close(attempt, forMs);
    this.#copyAgainAndAgain();
  }

  crash(): void {
    this.isUp = false;
    this.#run += 1;
  }

  /** Runs work later, unless the process has ended by then. */
  after(delayMs: number, work: () => void): void {
    this.#around.world.after(microsecondsOf(delayMs), this.#whileUp(work));
  }

  write(write: RemovalRunWrite, onAcknowledged: () => void): void {
    const { bug, random } = this.#around;
    const hasBegun = this.gate.beginWrite();
    if (!hasBegun && bug !== 'gate-ignored') return;
    this.after(random.between(1, random.chance(0.1) ? 600 : 10), () => {
      this.#store(write);
      if (hasBegun) this.gate.endWrite();
      onAcknowledged();
    });
  }

  /** The answer may never come. */
  request<Answer>(
    other: RemovalNode,
    serve: (answer: (told: Answer) => void) => void,
    onAnswer: (told: Answer) => void,
  ): void {
    const hear = this.#whileUp(onAnswer);
    this.#send(other, () => other.isUp && serve((told) => other.#send(this, () => hear(told))));
  }

  answer(request: FeedProgressOrLeaveRequest, answer: (extents: readonly DatabaseFeedProgress[]) => void): void {
    const { bug, world } = this.#around;
    world.note(this.name, 'is asked', request);
    if (request.op === 'copied') return answer([this.#copied(request.from)]);
    const attempt = 'attempt' in request ? request.attempt : undefined;
    if (request.op === 'open') this.gate.open(attempt);
    if (request.op === 'close') this.gate.close(attempt);
    const isNeeded = request.op === 'extent' && attempt !== undefined && !this.gate.isClosedBy(attempt);
    if (isNeeded) return answer([{ database: '', place: 0, error: 'it was open', isNeeded }]);
    const tell = () => {
      if (request.op === 'close' && this.gate.isDraining && bug !== 'writes-under-way') this.after(drainPauseMs, tell);
      else answer([{ database, place: this.feed.length }]);
    };
    tell();
  }

  /** Takes a second look at the writes that the copy has passed over. */
  #copied(from: string): DatabaseFeedProgress {
    const { bug } = this.#around;
    const { passedOver = [], place = 0 } = this.#copies.get(from) ?? {};
    const missing = passedOver.filter((write) => (bug === 'no-second-look' ? !this.has(write) : !this.#take(write)));
    if (missing.length === 0 || bug === 'passed-over-forgotten') return { database, place };
    const text = `lacks ${missing.length} documents`;
    return { database, place: 0, error: text, passedOver: { text, isMissing: true } };
  }

  #copyAgainAndAgain(): void {
    const { members, random } = this.#around;
    for (const source of members) if (source !== this) this.#copy(source);
    this.after(random.between(10, copyPauseMsMax), () => this.#copyAgainAndAgain());
  }

  #copy(source: RemovalNode): void {
    const known = this.#copies.get(source.name);
    const { passedOver = [], place = 0 } = known ?? {};
    this.request<readonly RemovalRunWrite[]>(
      source,
      (answer) => answer(source.feed.slice(place)),
      (writes) => {
        if (this.#copies.get(source.name) !== known) return;
        const skipped = writes.filter((write) => !this.#take(write));
        this.#copies.set(source.name, {
          place: place + writes.length,
          passedOver: [...passedOver, ...skipped],
        });
      },
    );
  }

  /** Returns whether the write is here afterwards. */
  #take(write: RemovalRunWrite): boolean {
    if (this.#around.world.now() >= write.unreadableUntil) this.#store(write);
    return this.has(write);
  }

  #store(write: RemovalRunWrite): void {
    if (this.has(write)) return;
    this.#stored.add(write);
    this.feed.push(write);
  }

  #send(to: RemovalNode, message: () => void): void {
    if (to === this) this.after(0, message);
    else this.#around.network.send(this.name, to.name, message);
  }

  #whileUp<Values extends unknown[]>(work: (...values: Values) => void): (...values: Values) => void {
    const run = this.#run;
    return (...values) => {
      if (run === this.#run) work(...values);
    };
  }
}
