/**
 * Records what happens in a world, and why. The world runs one callback at a time, so there is one present cause. A callback
 * takes that cause along over the network, over the disk, and through the backlog of a paused process:
 *
 *     acted ─► sent write ─► arrived ─► sent entries ─► arrived ─► persisted ─► sent accepted ─► … ─► answered
 *
 * After each callback the recorder looks at the node, and records its state if that has changed.
 */

import type { InFlightMessage, MessageArrivalHook } from '../../network.ts';
import type { Callback, CausalityObserver, SimulatedWorld } from '../../world.ts';
import type { LabEventPayload, LabMessage, NodeState } from '../happening.ts';
import type { LabRunHistory } from './history.ts';
import { silenceReason, stateChangeReason } from './reasons.ts';
import type { StrategyStage } from './stage.ts';

interface Cause {
  /** The place whose state may change. Undefined: any. */
  readonly node: string | undefined;
  /** A tick or a heartbeat. Timers that it sets begin new chains, or every chain would lead through all ticks before it. */
  readonly isRoutine: boolean;
  /** A timer is recorded only now, when it has a first consequence. */
  readonly id: (consequence: LabEventPayload) => number;
}

const unstarted: Omit<NodeState, 'status'> = { role: 'follower', documents: [], kept: [] };

export class LabEventRecorder implements CausalityObserver {
  readonly #world: SimulatedWorld;
  readonly #history: LabRunHistory;
  readonly #machines: readonly string[];
  readonly #look: StrategyStage['look'];
  readonly #last = new Map<string, NodeState>();
  #cause: Cause | undefined;

  constructor(world: SimulatedWorld, history: LabRunHistory, machines: readonly string[], look: StrategyStage['look']) {
    this.#world = world;
    this.#history = history;
    this.#machines = machines;
    this.#look = look;
  }

  /** Returns the id of the new happening. */
  record(occurrence: LabEventPayload): number {
    return this.#add(occurrence, this.#cause?.id(occurrence));
  }

  /** Runs work as a consequence of this happening. */
  because(id: number, work: Callback): void {
    this.#under({ node: undefined, isRoutine: false, id: () => id }, work);
  }

  /** Runs regular work that has consequences only if the state of the node calls for them. */
  becauseOfState(node: string, work: Callback): void {
    const { event } = this.#history.present.nodes[node]!;
    this.#under({ node, isRoutine: false, id: () => event }, work);
  }

  carry<Values extends unknown[]>(callback: Callback<Values>): Callback<Values> {
    const cause = this.#cause;
    return (...values) => this.#under(cause, () => callback(...values));
  }

  timer(node: string, callback: Callback): Callback {
    const setBy = this.#cause?.isRoutine ? undefined : this.#cause;
    const id = this.#onDemand(
      { kind: 'timer', node },
      (next) => silenceReason(this.#history, node, next) ?? setBy?.id(next),
    );
    return () => this.#under({ node, isRoutine: true, id }, callback);
  }

  persisting<Outcome>(node: string, callback: Callback<[Outcome]>): Callback<[Outcome]> {
    const persisted = { kind: 'persisted', node } as const;
    const cause = this.#cause?.id(persisted);
    return (outcome) => {
      const id = this.#add(persisted, cause);
      this.#under({ node, isRoutine: false, id: () => id }, () => callback(outcome));
    };
  }

  sent(flight: InFlightMessage<LabMessage>): MessageArrivalHook {
    const { from, message, to } = flight;
    const { faults } = this.#history;
    const occurrence = { kind: 'sent', ...flight } as const;
    const reason = this.#cause?.isRoutine ? stateChangeReason(this.#history, from, message) : undefined;
    const sent = reason === undefined ? this.record(occurrence) : this.#add(occurrence, reason);
    const cutAtStart = faults.cutBy(from, to);
    return (deliver) => {
      if (deliver === undefined) this.#add({ kind: 'lost', sent, reason: 'cut' }, cutAtStart ?? faults.cutBy(from, to));
      else if (faults.status(to) === 'down') this.#add({ kind: 'lost', sent, reason: 'down' }, faults.stoppedBy(to));
      else {
        const id = this.#add({ kind: 'arrived', sent }, sent);
        this.#under({ node: to, isRoutine: message.topic === 'routine', id: () => id }, deliver);
      }
    };
  }

  /** Records the present states of all machines, or of one. */
  see(node?: string): void {
    for (const name of this.#machines) {
      if (node !== undefined && node !== name) continue;
      const state = this.#stateOf(name);
      if (isSame(state, this.#last.get(name))) continue;
      this.#last.set(name, state);
      this.record({ kind: 'changed', node: name, state });
    }
  }

  #stateOf(name: string): NodeState {
    const status = this.#history.faults.status(name);
    const seen = this.#look(name);
    if (seen !== undefined) return Object.assign(seen, { status });
    const last = this.#last.get(name) ?? unstarted;
    // An office in an epoch ends with the process.
    return {
      ...last,
      role: last.epoch === undefined ? last.role : 'follower',
      status,
    };
  }

  #onDemand(occurrence: LabEventPayload, causeOf: (consequence: LabEventPayload) => number | undefined): Cause['id'] {
    let id: number | undefined;
    return (consequence) => {
      id ??= this.#add(occurrence, causeOf(consequence));
      return id;
    };
  }

  #under(cause: Cause | undefined, work: Callback): void {
    const outer = this.#cause;
    if (cause === outer) return work();
    // The changes so far belong to the outer cause.
    if (outer !== undefined) this.see(outer.node);
    this.#cause = cause;
    work();
    this.see(cause?.node);
    this.#cause = outer;
  }

  #add(occurrence: LabEventPayload, cause: number | undefined): number {
    const id = this.#history.events.length;
    this.#history.add({ id, at: this.#world.now(), ...(cause !== undefined && { cause }), ...occurrence });
    return id;
  }
}

/** Compares plain data. Most of a state is unchanged after a tick, and shared parts cost nothing. */
function isSame(left: unknown, right: unknown): boolean {
  if (left === right) return true;
  if (!(left instanceof Object && right instanceof Object)) return false;
  if (Array.isArray(left) && Array.isArray(right))
    return left.length === right.length && left.every((item, index) => isSame(item, right[index]));
  for (const key in left) if (!isSame(left[key as keyof object], right[key as keyof object])) return false;
  for (const key in right) if (!(key in left)) return false;
  return true;
}
