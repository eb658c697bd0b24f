/** Drives the production core of one attempt to remove a node, on the node that the operator has asked. */

import type { PeerCopyProgressReply } from '../../src/core/replication/feed-progress.ts';
import {
  type NodeRemovalDecision,
  type NodeRemovalEffect,
  type NodeRemovalEffectResults,
  type NodeRemovalSteps,
  removeNodeSafely,
} from '../../src/core/replication/node-removal.ts';
import { database, type RemovalNode, type RemovalRunContext } from './node.ts';

export interface RemovalAttemptOptions {
  readonly name: string;
  readonly leader: RemovalNode;
  readonly leaving: RemovalNode;
  /** Changes the members. `wasAsked`: a request of this attempt has reached the leaving node. */
  readonly change: (wasAsked: boolean, tell: (result: NodeRemovalEffectResults['remove']) => void) => void;
}

export class RemovalAttempt {
  decision: NodeRemovalDecision | undefined;
  readonly #options: RemovalAttemptOptions;
  readonly #around: RemovalRunContext;
  readonly #steps: NodeRemovalSteps<NodeRemovalDecision>;
  #wasAsked = false;

  constructor(options: RemovalAttemptOptions, around: RemovalRunContext) {
    this.#options = options;
    this.#around = around;
    this.#steps = removeNodeSafely(options.leaving.name, around.bug === 'opened-by-any' ? 'any' : options.name);
    this.#follow(this.#steps.next());
  }

  #follow(step: IteratorResult<NodeRemovalEffect, NodeRemovalDecision>): void {
    const { leader, leaving, name } = this.#options;
    this.#around.world.note(`${leader.name} removes ${leaving.name} (${name})`, step.value.kind, step.value);
    if (step.done === true) this.decision = step.value;
    else this.#perform(step.value, (result) => this.#follow(this.#steps.next(result)));
  }

  #perform(
    effect: NodeRemovalEffect,
    resume: (result: NodeRemovalEffectResults[keyof NodeRemovalEffectResults]) => void,
  ): void {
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
        return change(this.#wasAsked, (result) =>
          resume(result === 'unknown' && bug === 'unknown-as-refused' ? 'refused' : result),
        );
    }
  }

  #view(): NodeRemovalEffectResults['look'] {
    const { leader, leaving } = this.#options;
    const { members, network, world } = this.#around;
    return {
      now: world.now() / 1_000,
      isLinked: leader === leaving || (leaving.isUp && network.areConnected(leader.name, leaving.name)),
      staying: [...members].filter((node) => node !== leaving).map(({ name }) => name),
    };
  }

  #ask(
    { nodes, request, timeoutMs }: Extract<NodeRemovalEffect, { readonly kind: 'ask' }>,
    resume: (answers: readonly PeerCopyProgressReply[]) => void,
  ): void {
    const { leader, leaving } = this.#options;
    const { bug, members } = this.#around;
    const isTrusted = bug === 'silence-as-copy' && request.op === 'copied';
    const silence = isTrusted ? [{ database, place: Number.MAX_SAFE_INTEGER }] : undefined;
    const answers = new Map<string, PeerCopyProgressReply>();
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      resume(nodes.map((name) => answers.get(name) ?? silence));
    };
    leader.after(timeoutMs, end);
    for (const node of [...members].filter(({ name }) => nodes.includes(name))) {
      const serve = (answer: (extents: PeerCopyProgressReply) => void) => {
        if (node === leaving) this.#wasAsked = true;
        node.answer(request, answer);
      };
      const hear = (extents: PeerCopyProgressReply) => {
        answers.set(node.name, extents);
        if (answers.size === nodes.length) end();
      };
      // The transport fails at once when it knows that a link is down.
      if (node.isUp) leader.request(node, serve, hear);
      else leader.after(0, () => hear(undefined));
    }
  }
}
