/** Drives the production core of a switch on the cluster's leader, and takes an operator's requests. */

import {
  leadSwitch,
  type Steps,
  type SwitchEffect,
  type SwitchResults,
  standingMsMax,
} from '../../src/cluster/switching/core/leading.ts';
import {
  chooseBase,
  confirmers,
  hindrancesOf,
  type Situation,
  type Standing,
  type Standings,
} from '../../src/cluster/switching/core/standing.ts';
import type { FormerFeed } from '../../src/replication/former-feeds.ts';
import type { Placement } from '../../src/replication/switch-state.ts';
import type { Told } from './copies.ts';
import type { Life } from './node.ts';

type Result = SwitchResults<Placement>[keyof SwitchResults<Placement>];
type Asking = Omit<Extract<SwitchEffect<Placement>, { readonly kind: 'ask' }>, 'kind'>;

export class Leader {
  readonly #life: Life;
  readonly #heard = new Map<string, Standing>();
  /** The feeds with landmarks that have ended in the present try, by incarnation. */
  readonly #feeds = new Map<string, FormerFeed>();
  #isLeading = false;

  constructor(life: Life) {
    this.#life = life;
  }

  /** Begins a switch, unless something hinders it. */
  prepare(to: Placement): void {
    const { identity } = this.#life.node.catalog;
    const situation = { ...this.#situation(), to };
    const asking = {
      nodes: confirmers(situation),
      question: { op: 'standing' },
      timeoutMs: standingMsMax,
    } as const;
    this.#ask(identity, asking, (standings) => {
      const base = chooseBase(situation, standings);
      if (base !== undefined && hindrancesOf(situation, standings, base).length === 0)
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
    this.#follow(catalog.identity, leadSwitch(), undefined);
  }

  #follow(identity: number, steps: Steps<Placement>, result: Result): void {
    const life = this.#life;
    const { done, value: effect } = steps.next(result);
    const resume = (next: Result) => this.#follow(identity, steps, next);
    if (done === true) this.#isLeading = false;
    else if (effect.kind === 'ask') this.#ask(identity, effect, resume);
    else if (effect.kind === 'log') {
      const ended = effect.command.kind === 'succeed' && { feeds: [...this.#feeds.values()] };
      life.propose({ ...effect.command, ...ended, identity }, () => resume(undefined));
    } else if (effect.afterMs === 0) resume(this.#view(identity));
    else life.after(effect.afterMs, () => resume(this.#view(identity)));
  }

  #view(identity: number): SwitchResults<Placement>['look'] {
    const { leads, node, now } = this.#life;
    const state = node.catalog.switching;
    return leads && state && node.catalog.identity === identity ? { ...this.#situation(), now, state } : undefined;
  }

  #situation(): Omit<Situation, 'to'> {
    const { catalog, name } = this.#life.node;
    const members = catalog.members.map((member) => ({ name: member, hasDocuments: true, canSwitch: true }));
    return { from: catalog.placement, leader: name, members };
  }

  #ask(identity: number, { nodes, question, timeoutMs }: Asking, resume: (standings: Standings) => void): void {
    const life = this.#life;
    const { bug, world } = life.node.around;
    const standings = new Map<string, Standing>();
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      world.note(life.node.name, `asked ${question.op}`, Object.fromEntries(standings));
      resume(new Map(standings));
    };
    life.after(bug === 'waits-for-silent' ? standingMsMax : timeoutMs, end);
    if (question.op === 'shut') this.#feeds.clear();
    const hear = (node: string, { landmarks, ...standing }: Told) => {
      const { incarnation } = standing.own;
      if (landmarks !== undefined && !isOver) this.#feeds.set(incarnation, { incarnation, chapters: [], landmarks });
      standings.set(node, standing);
      this.#heard.set(node, standing);
      if (standings.size === nodes.length) end();
    };
    if (bug === 'node-unheard' && (question.op === 'shut' || question.op === 'end'))
      life.after(timeoutMs / 4, () => {
        for (const node of nodes) if (!isOver && this.#heard.has(node)) hear(node, this.#heard.get(node)!);
      });
    for (const node of nodes)
      life.request<Told>(
        node,
        [question.op, question],
        ({ copies }, answer) => copies.answer(identity, question, answer),
        (standing) => hear(node, standing),
      );
  }
}
