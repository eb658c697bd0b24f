/**
 * Stages figure 8 of the Raft paper again and again: it shows why a leader may not count entries of earlier terms.
 *
 *   1. n1 is elected, and cut off at once with n2: the first entry of its term is on those two only.
 * 2. The other three elect n5, which is cut off at once, alone: the first entry of its term is on its own disk only. n1 and n2
 *    are back.
 * 3. n1 or n2 is elected again, and sends the others the entry of step 1. Once a majority has that, but not the first entry of
 *    the new term, the leader is cut off. n5 is back, and may win, because its last term is higher. It then replaces the entry
 *    of step 1, even if a majority has it.
 *
 * A leader that called the entry committed in step 3 was wrong. Random faults produce this sequence too rarely.
 */

import type { LeadershipEvent, SimulatedCluster } from './cluster.ts';
import type { SeededRandom } from './random.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { microsecondsOf, type SimulatedWorld } from './world.ts';

const sceneTimeoutMs = 4_000;

type Scene = 'first_leader' | 'second_leader' | 'third_leader' | 'last_leader';

export interface FigureEightOptions {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly random: SeededRandom;
  readonly isActive: () => boolean;
}

export class FigureEight {
  readonly #options: FigureEightOptions;
  #scene: Scene = 'first_leader';
  /** Grows with every change of scene, so that the time-out of an old scene does not end a later one. */
  #changes = 0;

  constructor(options: FigureEightOptions) {
    this.#options = options;
  }

  start(): void {
    this.#options.cluster.watch((event, node) => {
      // The reaction waits for the end of the step that caused the event.
      this.#options.world.after(0, () => this.#see(event, node));
    });
  }

  #see(event: LeadershipEvent, node: SimulatedNode): void {
    if (!this.#options.isActive() || !node.isLeader()) return;
    if (this.#scene === 'first_leader' && event === 'elected') {
      this.#cutOff(node, 1);
      this.#enterScene('second_leader');
    } else if (this.#scene === 'second_leader' && event === 'elected') {
      this.#cutOff(node, 0);
      this.#enterScene('third_leader');
    } else if (this.#scene === 'third_leader' && event === 'holds_old_majority') {
      this.#cutOff(node, 0);
      this.#enterScene('last_leader');
    }
  }

  #enterScene(scene: Scene): void {
    this.#scene = scene;
    this.#changes += 1;
    const change = this.#changes;
    this.#options.world.after(microsecondsOf(sceneTimeoutMs), () => {
      if (!this.#options.isActive() || change !== this.#changes) return;
      this.#options.cluster.network.partition([this.#options.cluster.nodes.map((node) => node.name)]);
      this.#scene = 'first_leader';
      // The play starts again with the next election.
      this.#cutOff(this.#options.cluster.leader() ?? this.#options.random.pick(this.#options.cluster.nodes), 0);
    });
  }

  /** Separates a node and `companions` others from the rest, and reconnects the rest. */
  #cutOff(node: SimulatedNode, companions: number): void {
    const { world, cluster, random } = this.#options;
    const others = cluster.nodes.filter((other) => other !== node).map(({ name }) => name);
    const some = [node.name, ...random.sample(others, companions)];
    const rest = others.filter((id) => !some.includes(id));
    world.note('nemesis', 'parts', { scene: this.#scene, groups: [some, rest] });
    cluster.network.partition([some, rest]);
  }
}
