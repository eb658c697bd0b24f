/**
 * One run in which operators remove nodes and add others, several at once, while clients write, nodes crash, lines are cut or bad,
 * and documents cannot be copied for a while. A removed node is destroyed at once. Then everything is mended, and each node must be
 * removable while clients go on writing.
 */

import { leavingNodeWriteBlockMs, type NodeRemovalEffectResults } from '../../src/core/replication/node-removal.ts';
import { findFailure } from '../failure.ts';
import type { Violation } from '../history.ts';
import { badLink, calmLink, SimulatedNetwork } from '../network.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import { RemovalAttempt } from './attempt.ts';
import type { RemovalBug } from './canaries.ts';
import { RemovalNode, type RemovalRunContext, type RemovalRunWrite } from './node.ts';

export const removalProfile = 'removal';

export interface RemovalRunOptions {
  readonly seed: number;
  readonly nodes: number;
  /** Simulated seconds in which faults may happen. */
  readonly seconds: number;
  readonly bug: RemovalBug | undefined;
}

/** Each node that is added has a new name. */
const names = Array.from({ length: 24 }, (_, at) => `n${at + 1}`);
/** Attempts that began among faults have ended after this time. */
const attemptMsMax = 45_000;
/** Without faults, one attempt removes a node in this time. */
const calmRemovalMsMax = 3_000;

export function runRemoval({ bug, nodes, seconds, seed }: RemovalRunOptions): RunSummary {
  const world = new SimulatedWorld(seed);
  const network = new SimulatedNetwork<() => void>({ world, nodes: names, deliver: (_from, _to, work) => work() });
  const run = new RemovalRun({
    world,
    network,
    bug,
    random: world.random.fork('removal'),
    members: new Set(),
  });
  const failure = findFailure(new Set(['availability', 'liveness']), () => run.play({ nodes, seconds }));
  return { seed, world, failure, records: run.acknowledged, simulatedSeconds: world.now() / 1_000_000 };
}

class RemovalRun {
  readonly acknowledged: RemovalRunWrite[] = [];
  readonly #around: RemovalRunContext;
  readonly #violations: Violation[] = [];
  /** Writes that were lost with a node that did not answer, or that a violation has named. */
  readonly #givenUp = new Set<RemovalRunWrite>();
  #added = 0;
  #attempts = 0;
  /** The node that operators want to remove. Clients and faults prefer it. */
  #chosen: RemovalNode | undefined;
  #isCalm = false;
  /** The group makes one change of members at a time. */
  #isChanging = false;
  #writePauseMsMax = 40;

  constructor(around: RemovalRunContext) {
    this.#around = around;
  }

  play({ nodes, seconds }: Pick<RemovalRunOptions, 'nodes' | 'seconds'>): readonly Violation[] {
    const { members, network, random } = this.#around;
    while (members.size < nodes) this.#add();
    this.#writeAgainAndAgain();
    this.#repeat(random.pick([300, 1_200]), () => this.#operate(nodes));
    this.#repeat(random.pick([300, 1_500]), () => this.#strike());
    this.#wait(seconds * 1_000);

    this.#isCalm = true;
    network.partition([names]);
    network.setEveryCondition(calmLink);
    for (const write of this.acknowledged) write.unreadableUntil = 0;
    for (const node of members) if (!node.isUp) node.start();
    this.#writePauseMsMax = 2_000;
    this.#wait(attemptMsMax + leavingNodeWriteBlockMs);
    for (const { gate, name } of members) if (gate.isClosed) this.#report('availability', `${name} refuses writes`);
    this.#writePauseMsMax = 40;
    while (members.size > 1 && this.#violations.length === 0) this.#mustBeRemovable(this.#anyMember());
    return this.#violations;
  }

  #mustBeRemovable(node: RemovalNode): void {
    this.#chosen = node;
    const attempt = this.#attempt(this.#anyMember(), node);
    this.#wait(calmRemovalMsMax);
    if (this.#around.members.has(node))
      this.#report('liveness', `${node.name} is not removed: ${JSON.stringify(attempt.decision)}`);
  }

  #writeAgainAndAgain(): void {
    const { random, world } = this.#around;
    const node = this.#likelyMember();
    const unreadableMs = !this.#isCalm && random.chance(0.004) ? random.between(1, 4_000) : 0;
    const write = {
      node: node.name,
      at: world.now(),
      unreadableUntil: world.now() + microsecondsOf(unreadableMs),
    };
    if (node.isUp) node.write(write, () => this.acknowledged.push(write));
    this.#within(this.#writePauseMsMax, () => this.#writeAgainAndAgain());
  }

  #operate(size: number): void {
    const { members, random } = this.#around;
    const mayAdd = members.size < size && this.#added < names.length && !this.#isChanging;
    if (mayAdd && random.chance(0.5)) this.#add();
    if (this.#chosen === undefined || !members.has(this.#chosen)) this.#chosen = this.#anyMember();
    const leader = this.#anyMember();
    if (leader.isUp) this.#attempt(leader, this.#likelyMember());
  }

  #attempt(leader: RemovalNode, leaving: RemovalNode): RemovalAttempt {
    const { members, random } = this.#around;
    this.#attempts += 1;
    const change = (wasAsked: boolean, tell: (result: NodeRemovalEffectResults['remove']) => void) => {
      const fate = this.#isCalm ? 'removed' : random.pick(['removed', 'removed', 'refused', 'unknown'] as const);
      const result = this.#isChanging || members.size === 1 || !members.has(leaving) ? 'refused' : fate;
      if (result !== 'removed') leader.after(random.between(1, 300), () => tell(result));
      if (result === 'refused' || (result === 'unknown' && random.chance(0.3))) return;
      this.#isChanging = true;
      // An entry may be committed after its leader has crashed.
      this.#within(1_000, () => {
        this.#isChanging = false;
        this.#letGo(leaving, wasAsked);
        if (result === 'removed' && leader.isUp) tell(result);
      });
    };
    return new RemovalAttempt({ name: `a${this.#attempts}`, leader, leaving, change }, this.#around);
  }

  /** Checks the law at the commit of a removal. */
  #letGo(node: RemovalNode, wasAsked: boolean): void {
    const { members, world } = this.#around;
    world.note('cluster', 'removed', node.name);
    members.delete(node);
    node.crash();
    for (const write of this.acknowledged) {
      const holders = [...members].filter((member) => member.has(write)).length;
      // A member that is being removed may have copied such a write after it said what it has.
      if (!wasAsked && node.has(write) && holders < members.size) this.#givenUp.add(write);
      if (holders > 0 || this.#givenUp.has(write)) continue;
      this.#givenUp.add(write);
      this.#report('last-copy', `${node.name} took along a write that ${write.node} began at ${write.at} µs`);
    }
  }

  #strike(): void {
    const { members, network, random, world } = this.#around;
    const node = [...members].find(({ gate }) => gate.isClosed && random.chance(0.5)) ?? this.#anyMember();
    const fault = random.pick(['crash', 'crash', 'cut', 'bad lines', 'mend', 'mend', 'mend'] as const);
    world.note('nemesis', fault, node.name);
    if (fault === 'crash') {
      node.crash();
      this.#within(random.pick([100, 100, 1_000, 8_000]), () => !node.isUp && members.has(node) && node.start());
    } else if (fault === 'cut') network.partition([[node.name], names.filter((name) => name !== node.name)]);
    // The streams between nodes never deliver a message twice.
    else if (fault === 'bad lines') network.setEveryCondition({ ...badLink(random), duplication: 0, loss: 0.03 });
    else {
      network.partition([names]);
      network.setEveryCondition(calmLink);
    }
  }

  #add(): void {
    const node = new RemovalNode(names[this.#added]!, this.#around);
    this.#added += 1;
    this.#around.members.add(node);
    node.start();
  }

  #anyMember(): RemovalNode {
    return this.#around.random.pick([...this.#around.members]);
  }

  #likelyMember(): RemovalNode {
    const { members, random } = this.#around;
    return this.#chosen !== undefined && members.has(this.#chosen) && random.chance(0.7)
      ? this.#chosen
      : this.#anyMember();
  }

  #report(checker: string, message: string): void {
    this.#violations.push({ checker, message, at: this.#around.world.now() });
  }

  #repeat(pauseMsMax: number, work: () => void): void {
    this.#within(pauseMsMax, () => {
      if (this.#isCalm) return;
      work();
      this.#repeat(pauseMsMax, work);
    });
  }

  #within(delayMsMax: number, work: () => void): void {
    const { random, world } = this.#around;
    world.after(microsecondsOf(random.between(1, delayMsMax)), work);
  }

  #wait(ms: number): void {
    const { world } = this.#around;
    world.runUntil(world.now() + microsecondsOf(ms));
  }
}
