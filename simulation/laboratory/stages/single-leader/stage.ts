/** A group with the production Raft core and driver. As in production, a node forwards writes, and waits a while for a leader. */

import type { NodeId } from '../../../../src/core/replication/replication-core.ts';
import type { PendingClusterJoins } from '../../../../src/replication/log/group/joining.ts';
import { nodeNameOfNodeId } from '../../../../src/replication/log/group/node-id.ts';
import type { AckPolicy } from '../../../../src/replication/log/group/raft/ack-policy.ts';
import type { SimulatedCluster } from '../../../cluster.ts';
import { absent } from '../../../history.ts';
import type { SimulatedNode } from '../../../simulated-node.ts';
import { microsecondsOf } from '../../../world.ts';
import {
  ackOf,
  type LabReplyCallback,
  namesOf,
  type PendingLabRequest,
  type StageContext,
  type StrategyStage,
} from '../../engine/stage.ts';
import type { LabAckPolicy } from '../../setup.ts';
import { calmGroup } from '../calm-group.ts';
import { ValueTextTable } from '../values.ts';
import { latestValue, SingleLeaderView } from './view.ts';
import { singleLeaderWords } from './words.ts';

const policies: Readonly<Record<LabAckPolicy, AckPolicy>> = {
  async: { kind: 'async' },
  'semi-sync': { kind: 'semi_sync', followers: 'majority' },
  sync: { kind: 'sync' },
};
const leaderWait = microsecondsOf(3_000);
const retryTime = microsecondsOf(20);
const joiningTime = microsecondsOf(300);
const expectsAll: PendingClusterJoins = {
  isExpected: () => true,
  joinRequests: new Map(),
  announced: [],
  awaitsAbsent: false,
};

export class SingleLeaderStage implements StrategyStage {
  readonly messages = singleLeaderWords;
  readonly drainMs = 2_500;
  protected readonly surroundings: StageContext;
  protected readonly values = new ValueTextTable();
  readonly #cluster: SimulatedCluster;
  readonly #view = new SingleLeaderView(this.values);

  constructor(surroundings: StageContext) {
    const { lines, setup, world } = surroundings;
    this.surroundings = surroundings;
    this.#cluster = calmGroup(
      world,
      namesOf(setup, 'node'),
      setup.settings.isAppointed ? 'appointed' : 'elected',
      setup.settings.hasNewcomer,
    );
    lines.include(this.#cluster.network, ({ from, message }) => this.#view.saidBy(message, this.machine(from)));
  }

  start(): void {
    this.#cluster.start();
    if (this.surroundings.setup.settings.hasNewcomer) this.#joinLater(this.#cluster.nodes.at(-1)!);
  }

  machine(name: string): SimulatedNode {
    return this.#cluster.node(name);
  }

  look(name: string) {
    return this.#view.stateOf(this.machine(name));
  }

  promote(name: string): void {
    const [node, leader] = [this.machine(name), this.#cluster.leader()];
    if (leader === undefined || leader === node || this.surroundings.setup.settings.isAppointed)
      node.request((id) => ({ kind: 'promote', id }));
    else leader.request((id) => ({ kind: 'transfer', id, to: node.id }));
  }

  serve(request: PendingLabRequest, reply: LabReplyCallback): void {
    const { world } = this.surroundings;
    const process = this.machine(request.node).process();
    const deadline = world.now() + leaderWait;
    const attempt = world.carry(() =>
      process?.run(() =>
        this.#attempt(request, (result) => {
          if (result.outcome === 'refused' && world.now() < deadline) world.after(retryTime, attempt);
          else reply(result);
        }),
      ),
    );
    attempt();
  }

  /** A new node asks the leader again and again, and the leader takes one step each time. */
  #joinLater(newcomer: SimulatedNode): void {
    const { lines, recorder, world } = this.surroundings;
    const ask = (leader: SimulatedNode) =>
      lines.send(newcomer.name, leader.name, { kind: 'joining', topic: 'repair', values: [] }, () => {
        const change = leader.joiningStep(newcomer.id, expectsAll);
        if (typeof change === 'object') leader.request((id) => ({ kind: 'change_membership', id, change }));
      });
    world.after(joiningTime, () => {
      const leader = this.#cluster.leader();
      if (leader !== undefined && newcomer.isUp() && !newcomer.isVoter())
        recorder.becauseOfState(newcomer.name, () => ask(leader));
      this.#joinLater(newcomer);
    });
  }

  #attempt(request: PendingLabRequest, reply: LabReplyCallback): void {
    if (request.kind === 'read') return this.#read(request, reply);
    const node = this.machine(request.node);
    const [leader, process] = [node.knownLeader(), node.process()!];
    // The machine of a dead leader refuses the connection, so the write has certainly not happened.
    if (leader === undefined || this.machine(leader).process() === undefined) return reply({ outcome: 'refused' });
    if (leader === node.id) return this.#write(request, reply);
    const forwarded = { ...request, node: nodeNameOfNodeId(leader) };
    this.surroundings.lines.ask(
      node.name,
      forwarded,
      (_, back) =>
        this.machine(leader)
          .process()
          ?.run(() => this.#write(forwarded, back)),
      (result) => process.run(() => reply(result)),
    );
  }

  #write(request: Extract<PendingLabRequest, { kind: 'write' }>, reply: LabReplyCallback): void {
    const { document } = request;
    const node = this.machine(request.node);
    const policy = policies[ackOf(this.surroundings.setup, request)!];
    const ack = { policy, onTimeout: 'block', timeoutTicks: 1 } as const;
    const value = this.values.add(request.value);
    node.write({ document, expected: latestValue(node, document), value, ack }, (told) => {
      if (told.kind !== 'acknowledged') return reply({ outcome: told.kind });
      reply({
        outcome: 'ok',
        position: told.index,
        copies: told.durableOn.map((id) => nodeNameOfNodeId(id as NodeId)),
      });
    });
  }

  #read(request: Extract<PendingLabRequest, { kind: 'read' }>, reply: LabReplyCallback): void {
    const { after = 0, consistency = 'linearizable', document, node } = request;
    this.machine(node).read({ document, level: consistency, after, staleMsMax: 0 }, (told) => {
      if (told.kind === 'refused') return reply({ outcome: 'refused' });
      const values = told.value === absent ? [] : [this.values.textOf(told.value, node)];
      reply({ outcome: 'ok', position: told.index, values, copies: [node] });
    });
  }
}
