/**
 * Drives a pure replication state machine such as the Raft core: it feeds the core with ticks, messages and requests, and carries
 * out its effects on disk and network. RaftInstance runs it in a node, and the simulator with simulated ports.
 *
 *     event ──► core.step ──► persist   one batch on its way to the disk, the rest gathers for the next
 *                             send      at once
 *                             apply     once everything persisted before it is durable, one after the other
 *                             notice    at once, to the node around it: the reply
 *
 * It decides nothing about the protocol, and reaches the world through ports only, so the simulator runs this file as it is.
 * src/core/replication/replication-core.ts lists the duties of a driver; the numbers below are those of that list.
 *
 * The driver uses no JavaScript promises. Each port calls back in a later event than the call, so things happen in exactly the
 * order in which the ports call.
 *
 * Left out: the meaning of a write, an entry or a notice. log-storage.ts makes the bytes for the disk.
 */

import { assert } from '../../../core/errors/errors.ts';
import type {
  NodeId,
  RaftCoreInputEvent,
  RaftCoreOutputEffect,
  RaftCoreStateMachine,
} from '../../../core/replication/replication-core.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';

/** `error` is undefined when everything became durable. */
export type DiskWriteCallback = (error: Error | undefined) => void;

export interface RaftCoreDriverPorts<Message, Write, Entry, Notice> {
  readonly clock: Clock;
  readonly random: RandomSource;
  /** For how many milliseconds the disk has not answered a write; undefined: it always answers. */
  readonly diskSilentMs?: () => number;
  readonly send: (to: NodeId, message: Message) => void;
  /** Makes all writes durable in this order, as one batch. The driver does not call it again before it has called back. */
  readonly persist: (writes: readonly Write[], onDone: DiskWriteCallback) => void;
  /** Makes entries visible, durably. The driver does not call it again before it has called back. */
  readonly apply: (entries: readonly Entry[], onDone: DiskWriteCallback) => void;
  /** Called in the order of the effects. The ports for later effects are called after it. */
  readonly notice: (notice: Notice) => void;
  /** The disk failed, and the driver has stopped. A new core has to begin from the state that the disk holds now. */
  readonly failed: (error: Error) => void;
}

export interface RaftCoreDriverOptions<Message, Request, Write, Entry, Notice> {
  readonly core: RaftCoreStateMachine<
    RaftCoreInputEvent<Message, Request>,
    RaftCoreOutputEffect<Message, Write, Entry, Notice>
  >;
  readonly ports: RaftCoreDriverPorts<Message, Write, Entry, Notice>;
  /** Milliseconds of monotonic time in one tick of the core. */
  readonly tickMs: number;
  /** The timer fires once in this many ticks while the core is idle, with no recent request, write or notice. Default: 1. */
  readonly idleTicks?: number;
}

/** A core is idle after this many times `idleTicks` of quiet. Its short waits, for votes and reads, are over by then. */
const idleAfterIntervals = 8;

interface QueuedEvent<Event, Write> {
  readonly event: Event;
  readonly write: Write | undefined;
}

interface Applying<Entry> {
  /** The number of writes before these entries. The applied state must not be durable before them (4). */
  readonly afterWrites: number;
  readonly entries: readonly Entry[];
}

export class RaftCoreDriver<
  Message,
  Request extends { readonly kind: string },
  Write,
  Entry,
  Notice extends { readonly kind: string },
> {
  readonly #core: RaftCoreDriverOptions<Message, Request, Write, Entry, Notice>['core'];
  readonly #ports: RaftCoreDriverPorts<Message, Write, Entry, Notice>;
  readonly #tickMs: number;
  readonly #idleTicks: number;
  #events: QueuedEvent<RaftCoreInputEvent<Message, Request>, Write>[] = [];
  #isStepping = false;
  #isStopped = false;
  #tick = -1;
  #busyTick = 0;
  #timerTick = 0;
  #cancelTimer: () => void = () => {};
  #writes: Write[] = [];
  #isPersistBusy = false;
  #writesQueued = 0;
  #writesDurable = 0;
  #lastTicket = 0;
  #applying: Applying<Entry>[] = [];
  #isApplyBusy = false;

  constructor(options: RaftCoreDriverOptions<Message, Request, Write, Entry, Notice>) {
    const { core, ports, tickMs, idleTicks = 1 } = options;
    this.#core = core;
    this.#ports = ports;
    this.#tickMs = tickMs;
    this.#idleTicks = idleTicks;
  }

  get isIdle(): boolean {
    return this.#tick - this.#busyTick >= idleAfterIntervals * this.#idleTicks;
  }

  start(): void {
    this.#busyTick = this.#dueTick();
    this.#drain();
    this.#setTimer();
  }

  /** Ends at once: the driver calls no port any more, and ignores answers that still come. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#events = [];
  }

  receive(from: NodeId, message: Message): void {
    this.#enqueue({ kind: 'received', from, message });
  }

  /**
   * Sends a request to the core, which answers by notices. A `write` of the node's own becomes durable in one batch with the
   * core's write for this request, if there is one, and before all later writes.
   */
  request(request: Request, write?: Write): void {
    this.#enqueue(request, write);
  }

  #enqueue(event: RaftCoreInputEvent<Message, Request>, write?: Write): void {
    if (this.#isStopped) return;
    this.#events.push({ event, write });
    // A port that is called during a step may tell the core something. That waits for the end of the step (1).
    if (!this.#isStepping) this.#drain();
  }

  #drain(): void {
    this.#isStepping = true;
    let isDrained = false;
    try {
      do {
        this.#stepDueTick();
        const queued = this.#events.shift();
        if (queued !== undefined) this.#step(queued.event, queued.write);
      } while (this.#events.length > 0);
      isDrained = true;
    } finally {
      this.#isStepping = false;
      // A core that threw broke an invariant: it must not send or write anything more.
      if (!isDrained) this.stop();
    }
  }

  /** Time that passed comes first (5): a process that was stopped must know that before it answers anything. */
  #stepDueTick(): void {
    const tick = this.#dueTick();
    if (tick <= this.#tick) return;
    // The process was stopped for as long as the timer is late.
    const missed = this.#tick < 0 ? 0 : Math.max(0, tick - Math.max(this.#timerTick, this.#tick + 1));
    this.#tick = tick;
    const diskSilence = Math.floor((this.#ports.diskSilentMs?.() ?? 0) / this.#tickMs);
    this.#step({ kind: 'tick', now: tick, missed, diskSilence, random: this.#ports.random.next() });
  }

  #dueTick(): number {
    return Math.floor(this.#ports.clock.monotonic() / this.#tickMs);
  }

  #setTimer(): void {
    if (this.#isStopped) return;
    const ticks = this.isIdle ? this.#idleTicks : 1;
    this.#timerTick = (Math.floor(this.#dueTick() / ticks) + 1) * ticks;
    // Timers count whole milliseconds, and one that fires before its tick wakes the process in vain.
    const delayMs = Math.max(Math.ceil(this.#timerTick * this.#tickMs - this.#ports.clock.monotonic()), 0);
    this.#cancelTimer();
    this.#cancelTimer = this.#ports.clock.after(delayMs, () => {
      this.#drain();
      this.#setTimer();
    });
  }

  #endIdle(): void {
    const wasIdle = this.isIdle;
    this.#busyTick = this.#tick;
    if (wasIdle && this.#timerTick > this.#tick + 1) this.#setTimer();
  }

  #step(event: RaftCoreInputEvent<Message, Request>, write?: Write): void {
    if (event.kind !== 'tick' && event.kind !== 'received') this.#endIdle();
    if (write !== undefined) this.#queue(write);
    for (const effect of this.#core.step(event)) {
      if (this.#isStopped) return;
      if (effect.kind !== 'send') this.#endIdle();
      this.#begin(effect);
    }
    this.#persistNext();
    this.#applyNext();
  }

  #begin(effect: RaftCoreOutputEffect<Message, Write, Entry, Notice>): void {
    if (!isOwn<Message, Write, Entry, Notice>(effect)) {
      this.#ports.notice(effect);
      return;
    }
    switch (effect.kind) {
      case 'send':
        this.#ports.send(effect.to, effect.message);
        return;
      case 'persist':
        assert(effect.ticket > this.#lastTicket, 'tickets grow');
        this.#lastTicket = effect.ticket;
        this.#queue(effect.write);
        return;
      case 'apply':
        this.#applying.push({ afterWrites: this.#writesQueued, entries: effect.entries });
        return;
    }
  }

  #queue(write: Write): void {
    this.#writes.push(write);
    this.#writesQueued += 1;
  }

  /**
   * Persists one batch at a time (2). If the next one were handed over early, the disk might refuse the first batch and take the
   * second, and the log would have a hole.
   */
  #persistNext(): void {
    if (this.#isPersistBusy || this.#isStopped || this.#writes.length === 0) return;
    const writes = this.#writes;
    const [queued, ticket] = [this.#writesQueued, this.#lastTicket];
    this.#writes = [];
    this.#isPersistBusy = true;
    this.#ports.persist(writes, (error) => {
      if (this.#isStopped) return;
      if (error !== undefined) return this.#fail(error);
      this.#isPersistBusy = false;
      this.#writesDurable = queued;
      this.#enqueue({ kind: 'persisted', ticket });
    });
  }

  #applyNext(): void {
    const firstEarly = this.#applying.findIndex(({ afterWrites }) => afterWrites > this.#writesDurable);
    const count = firstEarly < 0 ? this.#applying.length : firstEarly;
    if (this.#isApplyBusy || this.#isStopped || count === 0) return;
    const entries: Entry[] = [];
    for (const applying of this.#applying.splice(0, count)) {
      for (const entry of applying.entries) entries.push(entry);
    }
    this.#isApplyBusy = true;
    this.#ports.apply(entries, (error) => {
      if (this.#isStopped) return;
      if (error !== undefined) return this.#fail(error);
      this.#isApplyBusy = false;
      this.#applyNext();
    });
  }

  /** Ends this driver after a failed disk (6). */
  #fail(error: Error): void {
    this.stop();
    this.#ports.failed(error);
  }
}

function isOwn<Message, Write, Entry, Notice extends { readonly kind: string }>(
  effect: RaftCoreOutputEffect<Message, Write, Entry, Notice>,
): effect is RaftCoreOutputEffect<Message, Write, Entry, never> {
  return effect.kind === 'send' || effect.kind === 'persist' || effect.kind === 'apply';
}
