/** Drives the production core of one attempt to remove a node, on the node that the operator has asked. */

import type { Extents } from '../../src/replication/extents.ts';
import {
  type RemovalEffect,
  type RemovalResults,
  remove,
  type Steps,
  type Verdict,
} from '../../src/replication/removal.ts';
import { database, type RemovalNode, type Surroundings } from './node.ts';

export interface AttemptOptions {
  readonly name: string;
  readonly leader: RemovalNode;
  readonly leaving: RemovalNode;
  /** Changes the members. `answeredAt`: the time of the node's last answer; undefined: the node was never asked. */
  readonly change: (answeredAt: number | undefined, tell: (result: RemovalResults['remove']) => void) => void;
}

export class Attempt {
  verdict: Verdict | undefined;
  readonly #options: AttemptOptions;
  readonly #around: Surroundings;
  readonly #steps: Steps<Verdict>;
  #answeredAt: number | undefined;

  constructor(options: AttemptOptions, around: Surroundings) {
    this.#options = options;
    this.#around = around;
    this.#steps = remove(options.leaving.name, around.bug === 'opened-by-any' ? 'any' : options.name);
    this.#follow(this.#steps.next());
  }

  #follow(step: IteratorResult<RemovalEffect, Verdict>): void {
    const { leader, leaving, name } = this.#options;
    this.#around.world.note(`${leader.name} removes ${leaving.name} (${name})`, step.value.kind, step.value);
    if (step.done === true) this.verdict = step.value;
    else this.#perform(step.value, (result) => this.#follow(this.#steps.next(result)));
  }

  #perform(effect: RemovalEffect, resume: (result: RemovalResults[keyof RemovalResults]) => void): void {
    const { change, leader } = this.#options;
    const { bug } = this.#around;
    switch (effect.kind) {
      case 'look':
        return leader.after(effect.afterMs, () => resume(this.#view()));
      case 'ask':
        return this.#ask(effect, resume);
      case 'survey':
        return resume([]);
      case 'remove':
        return change(this.#answeredAt, (result) =>
          resume(result === 'unknown' && bug === 'unknown-as-refused' ? 'refused' : result),
        );
    }
  }

  #view(): RemovalResults['look'] {
    const { leader, leaving } = this.#options;
    const { members, network, world } = this.#around;
    return {
      now: world.now() / 1_000,
      isLinked: leader === leaving || (leaving.isUp && network.areConnected(leader.name, leaving.name)),
      staying: [...members].filter((node) => node !== leaving).map(({ name }) => name),
    };
  }

  #ask(
    { nodes, question, timeoutMs }: Extract<RemovalEffect, { readonly kind: 'ask' }>,
    resume: (answers: readonly Extents[]) => void,
  ): void {
    const { leader, leaving } = this.#options;
    const { bug, members, world } = this.#around;
    const isTrusted = bug === 'silence-as-copy' && question.op === 'copied';
    const silence = isTrusted ? [{ database, place: Number.MAX_SAFE_INTEGER }] : undefined;
    const answers = new Map<string, Extents>();
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      resume(nodes.map((name) => answers.get(name) ?? silence));
    };
    leader.after(timeoutMs, end);
    for (const node of [...members].filter(({ name }) => nodes.includes(name))) {
      const serve = (answer: (extents: Extents) => void) => {
        if (node === leaving) this.#answeredAt = world.now();
        node.answer(question, answer);
      };
      const hear = (extents: Extents) => {
        answers.set(node.name, extents);
        if (answers.size === nodes.length) end();
      };
      // The transport fails at once when it knows that a link is down.
      if (node.isUp) leader.request(node, serve, hear);
      else leader.after(0, () => hear(undefined));
    }
  }
}
