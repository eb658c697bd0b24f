/** The faults that are in force after some actions. Cuts, delays and stopped machines keep the id of the action that caused them. */

import type { LabEventOf, NodeState } from '../happening.ts';
import type { ClusterState } from '../run.ts';
import type { LabQuorum, LabSetup } from '../setup.ts';
import { namesOf } from './stage.ts';

export class ActiveFaults {
  readonly #setup: LabSetup;
  readonly #cuts = new Map<string, { readonly from: string; readonly to: string; readonly id: number }>();
  readonly #stopped = new Map<string, { readonly status: 'down' | 'paused'; readonly id: number }>();
  readonly #delays = new Map<string, { readonly ms: number; readonly id: number }>();
  readonly #skews = new Map<string, ClusterState['skews'][string]>();
  #quorum: LabQuorum | undefined;

  constructor(setup: LabSetup) {
    this.#setup = setup;
    this.#quorum = setup.settings.quorum;
  }

  take({ action, id }: LabEventOf<'acted'>): void {
    switch (action.kind) {
      case 'kill':
        if (this.status(action.node) !== 'down') this.#stopped.set(action.node, { status: 'down', id });
        return;
      case 'pause':
        if (this.status(action.node) === 'up') this.#stopped.set(action.node, { status: 'paused', id });
        return;
      case 'resume':
      case 'restart':
        if (action.kind === 'restart' || this.status(action.node) === 'paused') this.#stopped.delete(action.node);
        return;
      case 'cut':
      case 'mend':
        return this.#setLine(action, action.kind === 'cut' ? id : undefined);
      case 'isolate':
        for (const to of namesOf(this.#setup, 'node')) this.#setLine({ from: action.node, to }, id);
        return;
      case 'rejoin':
        for (const { name } of this.#setup.places) this.#setLine({ from: action.node, to: name }, undefined);
        return;
      case 'slow':
        if (action.ms === 0) this.#delays.delete(action.node);
        else this.#delays.set(action.node, { ms: action.ms, id });
        return;
      case 'skew': {
        const { ms, node, percent = 100 } = action;
        if (ms === 0 && percent === 100) this.#skews.delete(node);
        else this.#skews.set(node, { ms, percent });
        return;
      }
      case 'quorum':
        this.#quorum = { n: action.n, r: action.r, w: action.w };
        return;
      case 'heal':
        for (const faults of [this.#cuts, this.#stopped, this.#delays, this.#skews]) faults.clear();
    }
  }

  status(name: string): NodeState['status'] {
    return this.#stopped.get(name)?.status ?? 'up';
  }

  stoppedBy(name: string): number | undefined {
    return this.#stopped.get(name)?.id;
  }

  cutBy(from: string, to: string): number | undefined {
    return this.#cuts.get(`${from}>${to}`)?.id;
  }

  slowedBy(name: string): number | undefined {
    return this.#delays.get(name)?.id;
  }

  shown(): Pick<ClusterState, 'cuts' | 'slowMs' | 'skews' | 'quorum'> {
    return {
      cuts: [...this.#cuts.values()].map(({ from, to }) => ({ from, to })),
      slowMs: Object.fromEntries([...this.#delays].map(([name, { ms }]) => [name, ms])),
      skews: Object.fromEntries(this.#skews),
      ...(this.#quorum && { quorum: this.#quorum }),
    };
  }

  #setLine({ from, isOneWay, to }: { from: string; to: string; isOneWay?: boolean }, id: number | undefined): void {
    if (from === to) return;
    if (id === undefined) this.#cuts.delete(`${from}>${to}`);
    else this.#cuts.set(`${from}>${to}`, { from, to, id: this.cutBy(from, to) ?? id });
    if (isOneWay !== true) this.#setLine({ from: to, to: from, isOneWay: true }, id);
  }
}

export function quorumWithin(n: number, { r, w }: LabQuorum): LabQuorum {
  return { n, r: Math.min(r, n), w: Math.min(w, n) };
}
