/**
 * Holds back the writes of a replica while its database switches to another replication strategy. `Database` passes
 * every write through the gate, and the switch closes it in stages.
 *
 *     open ─► closed ─► shut ─► frozen ─► the replica is retired, and its successor takes the writes
 *       ▲        │        │        │
 *       └────────┴────────┴────────┘  reopened
 *
 *     closed   new requests wait; those that have begun still write
 *     shut     writes wait; other replicas still get the revisions of writes that have passed
 *     frozen   nothing changes the replica
 *
 * 1. A write passes as a whole or not at all, so a write that is refused here may begin anew.
 * 2. Only the cluster's log opens the gate. When a write has waited too long, the write fails and the gate stays shut.
 */

import { leaderWaitTimeoutMs } from '../../core/config/config.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { awaitWithTimeout } from '../../core/runtime/timeouts.ts';

/** Requests that have begun get so long to end before the gate shuts. A large body cannot be read a second time. */
const graceMs = 250;

interface Closing {
  /** The index of the `close` in the cluster's log. */
  readonly index: number;
  stage: 'closed' | 'shut' | 'frozen';
  readonly ended: Promise<true>;
  readonly end: () => void;
}

class InFlightCounter {
  #count = 0;
  #onEmpty: (() => void)[] | undefined;

  track<Result>(work: Promise<Result>): Promise<Result> {
    const leave = () => {
      this.#count -= 1;
      if (this.#count === 0 && this.#onEmpty !== undefined) for (const notify of this.#onEmpty.splice(0)) notify();
    };
    this.#count += 1;
    work.then(leave, leave);
    return work;
  }

  async empty(): Promise<void> {
    if (this.#count === 0) return;
    await new Promise<void>((resolve) => {
      this.#onEmpty = [...(this.#onEmpty ?? []), resolve];
    });
  }
}

export class StrategySwitchWriteGate {
  readonly #clock: Clock;
  readonly #writes = new InFlightCounter();
  #requests: InFlightCounter | undefined;
  #closing: Closing | undefined;
  #refusal: TercetError | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isClosed(): boolean {
    return this.#closing !== undefined;
  }

  get isFrozen(): boolean {
    return this.#closing?.stage === 'frozen';
  }

  /** Follows the cluster's log. @param index of the `close` in force; undefined: there is none */
  follow(index: number | undefined): void {
    if (this.#closing?.index === index || this.#refusal !== undefined) return;
    this.#closing?.end();
    this.#closing = undefined;
    if (index === undefined) return;
    let end = () => {};
    const ended = new Promise<true>((resolve) => {
      end = () => resolve(true);
    });
    this.#closing = { index, stage: 'closed', ended, end };
  }

  /** Resolves when the writes that have passed have ended. */
  async shut(): Promise<void> {
    const closing = this.#closing;
    if (this.#requests !== undefined) await awaitWithTimeout(this.#clock, graceMs, this.#requests.empty());
    if (closing?.stage === 'closed') closing.stage = 'shut';
    await this.#writes.empty();
  }

  freeze(): void {
    if (this.#closing !== undefined) this.#closing.stage = 'frozen';
  }

  /** Refuses the writes that wait, and all later ones. */
  end(refusal: TercetError): void {
    if (this.#closing === undefined) return;
    this.#refusal = refusal;
    this.freeze();
    this.#closing.end();
  }

  /** Makes the write now, or once the gate has opened. @throws TercetError as {@link opened} */
  pass<Result>(write: () => Promise<Result>): Promise<Result> {
    if (this.#closing === undefined || this.#closing.stage === 'closed') return this.#writes.track(write());
    return this.opened().then(() => this.pass(write));
  }

  /** Lets {@link shut} wait a moment for a request that will write. */
  expect(request: Promise<void>): Promise<void> {
    this.#requests ??= new InFlightCounter();
    return this.#requests.track(request);
  }

  /** Resolves when the present closing is over. @throws TercetError when the replica was retired, or the wait is too long */
  async opened(): Promise<void> {
    const isOver =
      this.#closing === undefined || (await awaitWithTimeout(this.#clock, leaderWaitTimeoutMs, this.#closing.ended));
    if (this.#refusal !== undefined) throw this.#refusal;
    if (isOver !== true) {
      const reason = 'The database is being switched, and this node has not heard the outcome; nothing was changed.';
      throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
    }
  }
}

export function strategySwitchedError(): TercetError {
  const reason = 'The database has just been switched; nothing was changed. Try again.';
  return failure('service_unavailable', reason, { subcode: 'switched' });
}

export function isStrategySwitchedError(error: unknown): boolean {
  return error instanceof TercetError && error.subcode === 'switched';
}
