/** The happenings of a run so far, and the state of the cluster after each of them. */

import { digest128 } from '../../digest.ts';
import type { LabEvent } from '../happening.ts';
import type { ClusterState } from '../run.ts';
import type { LabSetup } from '../setup.ts';
import { ActiveFaults } from './faults.ts';

export class LabRunHistory {
  readonly events: LabEvent[] = [];
  readonly setup: LabSetup;
  readonly faults: ActiveFaults;
  readonly #states: { readonly at: number; readonly state: ClusterState }[];

  constructor(setup: LabSetup) {
    this.setup = setup;
    this.faults = new ActiveFaults(setup);
    this.#states = [{ at: 0, state: { nodes: {}, answers: {}, waiting: [], ...this.faults.shown() } }];
  }

  add(happening: LabEvent): void {
    this.events.push(happening);
    if (happening.kind === 'acted') this.faults.take(happening);
    const change = this.#changeBy(happening);
    if (change !== undefined) this.#states.push({ at: happening.at, state: { ...this.present, ...change } });
  }

  get present(): ClusterState {
    return this.#states.at(-1)!.state;
  }

  stateAt(time: number): ClusterState {
    return this.#states.findLast(({ at }) => at <= Math.max(0, time))!.state;
  }

  causes(id: number): readonly LabEvent[] {
    const chain: LabEvent[] = [];
    for (let next = this.events[id]; next !== undefined; next = this.events[next.cause ?? -1]) chain.push(next);
    return chain;
  }

  fingerprint(): string {
    return digest128(new TextEncoder().encode(JSON.stringify(this.events))).slice(0, 12);
  }

  #changeBy(happening: LabEvent): Partial<ClusterState> | undefined {
    const { answers, nodes, waiting } = this.present;
    const event = happening.id;
    switch (happening.kind) {
      case 'acted':
        return 'client' in happening.action ? { waiting: [...waiting, event] } : this.faults.shown();
      case 'changed':
        return { nodes: { ...nodes, [happening.node]: { ...happening.state, event } } };
      case 'answered':
        return {
          answers: { ...answers, [happening.client]: { ...happening.answer, event } },
          waiting: waiting.filter((id) => id !== happening.answer.asked),
        };
      default:
        return undefined;
    }
  }
}
