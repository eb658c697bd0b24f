/** Drives the production core of a switch on the cluster's leader, and takes an operator's requests. */

import type { PreSwitchFeed } from '../../src/core/replication/pre-switch-feeds.ts';
import type { ReplicationStrategyAndOwners } from '../../src/core/replication/switch-state.ts';
import {
  leadStrategySwitch,
  type StrategySwitchEffect,
  type StrategySwitchEffectGenerator,
  type StrategySwitchEffectResults,
  strategySwitchStatusTimeoutMs,
} from '../../src/replication/cluster/switching/core/switch-leader.ts';
import {
  chooseStrategySwitchBaseReplica,
  findStrategySwitchBlockers,
  nodesRequiredForStrategySwitch,
  type StrategySwitchNodeStatus,
  type StrategySwitchStatusByNode,
  type StrategySwitchTopology,
} from '../../src/replication/cluster/switching/core/switch-status.ts';
import type { SwitchingProcess } from './node.ts';
import type { SimulatedSwitchResponse } from './participant.ts';

type Result =
  StrategySwitchEffectResults<ReplicationStrategyAndOwners>[keyof StrategySwitchEffectResults<ReplicationStrategyAndOwners>];
type Asking = Omit<Extract<StrategySwitchEffect<ReplicationStrategyAndOwners>, { readonly kind: 'ask' }>, 'kind'>;

export class SimulatedSwitchLeader {
  readonly #life: SwitchingProcess;
  readonly #heard = new Map<string, StrategySwitchNodeStatus>();
  /** The feeds with landmarks that have ended in the present try, by incarnation. */
  readonly #feeds = new Map<string, PreSwitchFeed>();
  #isLeading = false;

  constructor(life: SwitchingProcess) {
    this.#life = life;
  }

  /** Begins a switch, unless something hinders it. */
  prepare(to: ReplicationStrategyAndOwners): void {
    const { identity } = this.#life.node.catalog;
    const situation = { ...this.#situation(), to };
    const asking = {
      nodes: nodesRequiredForStrategySwitch(situation),
      request: { op: 'standing' },
      timeoutMs: strategySwitchStatusTimeoutMs,
    } as const;
    this.#ask(identity, asking, (statuses) => {
      const base = chooseStrategySwitchBaseReplica(situation, statuses);
      if (base !== undefined && findStrategySwitchBlockers(situation, statuses, base).length === 0)
        this.#life.propose({ kind: 'prepare', identity, to, base }, () => undefined);
    });
  }

  cancel(): void {
    const { identity, switching } = this.#life.node.catalog;
    if (switching !== undefined)
      this.#life.propose({ kind: 'cancel', identity, prepared: switching.prepared }, () => undefined);
  }

  tend(): void {
    const { around, catalog } = this.#life.node;
    if (this.#isLeading || !this.#life.leads || catalog.switching === undefined) return;
    if (around.bug === 'successor-idle' && catalog.switching.closed !== undefined) return;
    this.#isLeading = true;
    this.#follow(catalog.identity, leadStrategySwitch(), undefined);
  }

  #follow(identity: number, steps: StrategySwitchEffectGenerator<ReplicationStrategyAndOwners>, result: Result): void {
    const life = this.#life;
    const { done, value: effect } = steps.next(result);
    const resume = (next: Result) => this.#follow(identity, steps, next);
    if (done === true) this.#isLeading = false;
    else if (effect.kind === 'ask') this.#ask(identity, effect, resume);
    // Simulated disks change no byte in silence.
    else if (effect.kind === 'compare') resume({ kind: 'equal' });
    else if (effect.kind === 'log') {
      const ended = effect.command.kind === 'succeed' && { feeds: [...this.#feeds.values()] };
      life.propose({ ...effect.command, ...ended, identity }, () => resume(undefined));
    } else if (effect.afterMs === 0) resume(this.#view(identity));
    else life.after(effect.afterMs, () => resume(this.#view(identity)));
  }

  #view(identity: number): StrategySwitchEffectResults<ReplicationStrategyAndOwners>['look'] {
    const { leads, node, now } = this.#life;
    const state = node.catalog.switching;
    return leads && state && node.catalog.identity === identity ? { ...this.#situation(), now, state } : undefined;
  }

  #situation(): Omit<StrategySwitchTopology, 'to'> {
    const { catalog, name } = this.#life.node;
    const members = catalog.members.map((member) => ({ name: member, hasDocuments: true, canSwitch: true }));
    return { from: catalog.placement, leader: name, members };
  }

  #ask(
    identity: number,
    { nodes, request, timeoutMs }: Asking,
    resume: (statuses: StrategySwitchStatusByNode) => void,
  ): void {
    const life = this.#life;
    const { bug, world } = life.node.around;
    const statuses = new Map<string, StrategySwitchNodeStatus>();
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      world.note(life.node.name, `asked ${request.op}`, Object.fromEntries(statuses));
      resume(new Map(statuses));
    };
    life.after(bug === 'waits-for-silent' ? strategySwitchStatusTimeoutMs : timeoutMs, end);
    if (request.op === 'shut') this.#feeds.clear();
    const hear = (node: string, { landmarks, ...status }: SimulatedSwitchResponse) => {
      const { incarnation } = status.own;
      if (landmarks !== undefined && !isOver) this.#feeds.set(incarnation, { incarnation, chapters: [], landmarks });
      statuses.set(node, status);
      this.#heard.set(node, status);
      if (statuses.size === nodes.length) end();
    };
    if (bug === 'node-unheard' && (request.op === 'shut' || request.op === 'end'))
      life.after(timeoutMs / 4, () => {
        for (const node of nodes) if (!isOver && this.#heard.has(node)) hear(node, this.#heard.get(node)!);
      });
    for (const node of nodes)
      life.request<SimulatedSwitchResponse>(
        node,
        [request.op, request],
        ({ copies }, answer) => copies.answer(identity, request, answer),
        (status) => hear(node, status),
      );
  }
}
