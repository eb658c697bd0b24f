/**
 * The interface between the pure Raft state machine (the core) and its I/O driver in log/group/: events in, effects
 * out.
 *
 * A core never waits, looks at a clock, rolls dice or touches a disk. A driver tells it what happened, the core answers with
 * effects, and the driver carries them out. The same core therefore runs in production, in the simulator and in a browser page,
 * and the same events always give the same effects.
 *
 *     driver                                   core
 *     tick, received, persisted, request  ──►  step
 *     persist, send, apply, notices       ◄──  effects
 *
 * The duties of a driver:
 * 1. One event at a time, and the effects of one step begin, in list order, before the next event.
 * 2. `persist` effects become durable in the order of their tickets, each as a whole or not at all. `persisted` with a ticket
 *    says that this one and all before it are durable. The work itself may go on while other events come.
 * 3. `send` may leave at once, may be lost, repeated and overtaken. Some messages must not leave before a write is on the disk.
 *    The core itself holds these back until `persisted` says so: a driver cannot get "persist before send" wrong.
 * 4. `apply` is done in order, and its result becomes durable after every `persist` that came before it.
 * 5. Ticks count monotonic time, not calls: before any other event the driver tells the tick that is due. A process that slept
 *    for ten seconds learns this before it answers anything. Several ticks may be told as one.
 * 6. After a failed `persist` the driver stops this core, because nobody knows what its disk holds. It starts a new core from the
 *    state that it reads there.
 */

declare const nodeIdBrand: unique symbol;

/**
 * Names one replica's disk, not a machine. A node whose disk was wiped comes back under another id, so that it cannot vote as the
 * former one.
 */
export type NodeId = string & { readonly [nodeIdBrand]: true };

export interface RaftClockTickEvent {
  readonly kind: 'tick';
  /** Ticks of monotonic time since any fixed time; never less than before. */
  readonly now: number;
  /**
   * How many of the ticks since the last one passed while this process did nothing, as after a pause or under load. It heard no
   * other replica in them, which says nothing about the others. Undefined: 0.
   */
  readonly missed?: number;
  /** For how many ticks the disk has not answered a write. Undefined: 0. */
  readonly diskSilence?: number;
  /** Uniform in [0, 1), fresh with every tick: the core's only source of chance. */
  readonly random: number;
}

/** An event that a core is told. `Request` has the requests of the node around it. */
export type RaftCoreInputEvent<Message, Request> =
  | RaftClockTickEvent
  | { readonly kind: 'received'; readonly from: NodeId; readonly message: Message }
  | { readonly kind: 'persisted'; readonly ticket: number }
  | Request;

/** An effect that a core wants. `Notice` has the messages to the node around it. */
export type RaftCoreOutputEffect<Message, Write, Entry, Notice> =
  | { readonly kind: 'persist'; readonly ticket: number; readonly write: Write }
  | { readonly kind: 'send'; readonly to: NodeId; readonly message: Message }
  /** These entries cannot be lost any more: make them visible. They follow the entries of the `apply` before. */
  | { readonly kind: 'apply'; readonly entries: readonly Entry[] }
  | Notice;

export interface RaftCoreStateMachine<Event, Effect> {
  step(event: Event): readonly Effect[];
  /** Throws when the core broke a rule of its own. */
  checkInvariants(): void;
}
