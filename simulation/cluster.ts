/** The simulated nodes with their network, disks and clocks, and the facts that only an outside observer can know. */

import type { NodeId } from '../src/core/replication/replication-core.ts';
import { ownUrlChangeToAnnounce } from '../src/replication/log/group/address-change.ts';
import { buildNodeId, diskIdHexDigits, nodeNameOfNodeId } from '../src/replication/log/group/node-id.ts';
import type {
  RaftLogEntry,
  RaftMember,
  RaftMembership,
  RaftTerm,
} from '../src/replication/log/group/raft/log-entry.ts';
import type { RaftMessage } from '../src/replication/log/group/raft/messages.ts';
import { renderDocuments } from './application.ts';
import type { Canary } from './canaries.ts';
import type { FinalState } from './checkers/convergence.ts';
import { FencingChecker } from './checkers/fencing.ts';
import { SimulatedClock } from './clock.ts';
import { decodeCommand, type NodeEnvelope } from './commands.ts';
import { SimulatedDisk } from './disk.ts';
import type { AppliedWrite } from './history.ts';
import { SimulatedAddresses } from './hosts.ts';
import { areMajority, mayBeInForce } from './known-memberships.ts';
import { type KeptEntry, LostDisks } from './lost-disks.ts';
import { SimulatedNetwork } from './network.ts';
import type { SeededRandom } from './random.ts';
import type { ReplicaSettings } from './replica.ts';
import { type DiskCopy, SimulatedNode } from './simulated-node.ts';
import { AgreedLogOracle, type ForcedMembershipPoint } from './truth.ts';
import { microsecondsOf, type SimulatedWorld } from './world.ts';

/** Most time until another node learns that a process has ended and its port is closed. */
const closureMsMax = 5;

export interface SimulatedClusterOptions {
  readonly world: SimulatedWorld;
  readonly nodes: number;
  /** The names of the nodes, if all of them are founders. Otherwise one more node waits to join. */
  readonly names?: readonly string[];
  readonly settings: ReplicaSettings;
  readonly canary: Canary;
  readonly driftMillionthsMax: number;
  /** The last founder is a witness. */
  readonly hasWitness: boolean;
  /** Nodes change their addresses, and the others have to find them. */
  readonly hasMoves: boolean;
}

/**
 * `elected`: a node leads in a new highest term. `holds_old_majority`: a leader's followers hold entries that it may not count
 * as committed yet.
 */
export type LeadershipEvent = 'elected' | 'holds_old_majority';

export class SimulatedCluster {
  readonly network: SimulatedNetwork<NodeEnvelope>;
  readonly fencing = new FencingChecker();
  /** The founders, and a node that waits to join, if there is one. */
  readonly nodes: readonly SimulatedNode[];
  readonly #world: SimulatedWorld;
  /** Undefined: nodes find each other by name, without addresses. */
  readonly hosts: SimulatedAddresses | undefined;
  readonly #closures: SeededRandom;
  readonly #truth = new AgreedLogOracle();
  readonly #lostDisks = new LostDisks();
  #watch: ((event: LeadershipEvent, node: SimulatedNode) => void) | undefined;
  #lastElectedTerm = 0;
  #forcing: Omit<ForcedMembershipPoint, 'at'> | undefined;
  #forcedAt = Number.POSITIVE_INFINITY;

  constructor(options: SimulatedClusterOptions) {
    const { world } = options;
    this.#world = world;
    this.#closures = world.random.fork('closures');
    const names = options.names ?? Array.from({ length: options.nodes + 1 }, (_, index) => `n${index + 1}`);
    const hosts = options.hasMoves ? new SimulatedAddresses(names, options.canary) : undefined;
    this.hosts = hosts;
    const members = names.slice(0, options.nodes).map((name, index): RaftMember => {
      const isWitness = options.hasWitness && index === options.nodes - 1;
      const url = hosts?.urlOf(name);
      return {
        id: buildNodeId(name, '1'.padStart(diskIdHexDigits, '0')),
        kind: isWitness ? 'witness' : 'voter',
        ...(url !== undefined && { url }),
      };
    });
    const founders: RaftMembership = { members, lineage: 0 as RaftTerm };
    this.network = new SimulatedNetwork({
      world,
      nodes: names,
      deliver: (_from, to, envelope) => this.node(to).receive(envelope),
    });
    const random = world.random.fork('clocks');
    this.nodes = names.map((name, index) => {
      const drift = random.between(-options.driftMillionthsMax, options.driftMillionthsMax);
      return new SimulatedNode({
        name,
        world,
        disk: new SimulatedDisk({
          world,
          node: name,
          ...(options.canary.waitsForDisk === true && { silenceMsMax: Number.POSITIVE_INFINITY }),
        }),
        clock: new SimulatedClock(world, 1 + drift / 1_000_000, name),
        settings: options.settings,
        canary: options.canary,
        observer: this.#observer(),
        send: (from, to, message) => this.#send({ from, to, message }),
        founders: index < options.nodes ? founders : undefined,
      });
    });
  }

  start(): void {
    for (const node of this.nodes) node.start();
  }

  /** Finds a node by its name, or by the id of any member that it has been. */
  node(nameOrId: string): SimulatedNode {
    const name = nameOrId.includes('#') ? nodeNameOfNodeId(nameOrId as NodeId) : nameOrId;
    const node = this.nodes.find((one) => one.name === name);
    if (node === undefined) throw new Error(`no node ${nameOrId}`);
    return node;
  }

  /** Calls back at moments at which a fault is most interesting. */
  watch(see: (event: LeadershipEvent, node: SimulatedNode) => void): void {
    this.#watch = see;
  }

  /** The leader with the highest term. */
  leader(): SimulatedNode | undefined {
    const leaders = this.nodes.filter((node) => node.isUp() && node.isLeader());
    return leaders.sort((left, right) => right.term() - left.term())[0];
  }

  /** The membership as the node with the most applied entries knows it. */
  membership(): readonly RaftMember[] {
    const lineage = this.lineage();
    const known = this.nodes.filter((node) => node.membership()?.lineage === lineage);
    known.sort((left, right) => (right.applied()?.index ?? 0) - (left.applied()?.index ?? 0));
    return known[0]?.membership()?.members ?? [];
  }

  /** The latest forced membership in any node's log. */
  lineage(): number {
    return Math.max(0, ...this.nodes.map((node) => node.membership()?.lineage ?? 0));
  }

  /** Whether these members are a majority in every membership that may be in force. */
  isMajority(ids: readonly string[]): boolean {
    return areMajority(ids, mayBeInForce(this.nodes.flatMap((node) => node.known() ?? [])));
  }

  /** Whether a member's disk was replaced, so that the node of its name is another member now. */
  hasStaleMember(): boolean {
    return this.nodes.some((node) => (node.membership()?.members ?? []).some(({ id }) => this.node(id).id !== id));
  }

  /** Replaces a node's disk by an empty one. Data that only this disk had is lost. */
  wipe(node: SimulatedNode): void {
    // The power fails first, because a write that is under way may still reach the disk.
    node.crash();
    const others = this.nodes.filter((other) => other !== node).flatMap(keptEntries);
    this.#lostDisks.lose(node.id, { entries: keptEntries(node), applied: node.appliedOnDisk() }, others);
    node.wipe();
  }

  /** Replaces a node's disk by a copy. Data that only that disk had is lost. */
  putBack(node: SimulatedNode, copy: DiskCopy): void {
    node.crash();
    const others = this.nodes.filter((other) => other !== node).flatMap(keptEntries);
    this.#lostDisks.lose(node.id, { entries: keptEntries(node), applied: node.appliedOnDisk() }, others);
    node.putBack(copy);
  }

  /** Each node whose address is out of date in the group's log asks the leader to update it. */
  announceMoves(): void {
    const leader = this.leader();
    if (leader === undefined) return;
    for (const node of this.nodes.filter((one) => one.isUp())) {
      const change = ownUrlChangeToAnnounce(node.membership(), { id: node.id, url: this.hosts?.urlOf(node.name) });
      const isHeard = node === leader || this.network.areConnected(node.name, leader.name);
      if (change !== undefined && isHeard) leader.request((id) => ({ kind: 'change_membership', id, change }));
    }
  }

  /** Records that a node was told to continue without the others. Its disk may refuse that, which shows later. */
  forcing(forced: Omit<ForcedMembershipPoint, 'at'>): void {
    this.#forcing = forced;
  }

  /** The one order of writes, as far as any node has applied it. */
  appliedWrites(): AppliedWrite[] {
    return this.#truth.writes();
  }

  truth(): AgreedLogOracle {
    return this.#truth;
  }

  /** Values that were recovered, and values that are still on the disk of a removed or replaced member. */
  recoveredValues(): ReadonlySet<number> {
    const members = new Set<string>(this.membership().map((member) => member.id));
    const outside = this.nodes.filter((node) => !members.has(node.id));
    const values = outside.flatMap(keptEntries).map(({ value }) => value);
    return new Set([...this.#truth.recovered(), ...this.#lostDisks.destroyed(), ...values]);
  }

  /** Whether a member still has entries that are to be recovered. */
  isHandingOver(): boolean {
    return this.membership().some(({ id }) => this.node(id).id === id && this.node(id).handsOver());
  }

  /** The states of all members that are up. */
  finalStates(): FinalState[] {
    return this.membership().flatMap(({ id }) => {
      const node = this.node(id);
      if (node.id !== id) return [];
      const state = node.applied();
      const documents = state === undefined ? 'nothing' : renderDocuments(state);
      return [{ node: id, index: node.appliedIndex(), documents: node.isWitness() ? undefined : documents }];
    });
  }

  /** Reports the lineage of every node to the checkers, once everything works again. */
  seeEnd(): void {
    const at = this.#world.now();
    const forced = this.#forcing;
    if (forced !== undefined && forced.lineage === this.lineage())
      this.#truth.forced({ ...forced, at: this.#forcedAt });
    const known = this.nodes.filter((node) => node.isUp() && node.membership() !== undefined);
    this.fencing.seeEnd(known.map((node) => ({ at, node: node.id, lineage: node.lineage() })));
  }

  #send(envelope: NodeEnvelope): void {
    const { from, to, message } = envelope;
    if (message.kind === 'raft') {
      if (isPromise(message.message)) this.fencing.seePromise(from, message.message);
      if (message.message.kind === 'append_accepted')
        this.#lostDisks.said(from, message.message.term, message.message.match);
    }
    const [here, there] = [nodeNameOfNodeId(from as NodeId), nodeNameOfNodeId(to as NodeId)];
    // The message is for a member whose disk was replaced, so no process receives it.
    if (here === there) return;
    const isFound = this.hosts?.reach(here, there, (name) => this.#listens(here, name)) ?? true;
    if (isFound) this.network.send(here, there, envelope);
  }

  #listens(from: string, to: string): boolean {
    return this.node(to).isUp() && this.network.areConnected(from, to);
  }

  #seeNode(node: SimulatedNode): void {
    this.hosts?.setMembers(node.name, node.membership());
    const [term, isLeader, lineage] = [node.term(), node.isLeader(), node.lineage()];
    this.fencing.see({ at: this.#world.now(), node: node.id, term, isLeader, lineage });
    if (!isLeader) return;
    if (lineage === this.#forcing?.lineage) this.#forcedAt = Math.min(this.#forcedAt, this.#world.now());
    if (term > this.#lastElectedTerm) {
      this.#lastElectedTerm = term;
      this.#watch?.('elected', node);
    }
    if (node.holdsOldMajority()) this.#watch?.('holds_old_majority', node);
  }

  /**
   * The machine of a dead process closes its connections at once, and refuses new ones. Others often learn of the crash that
   * way, unless the machine failed too.
   */
  tellGone({ id, name }: SimulatedNode): void {
    for (const node of this.nodes.filter((other) => other.name !== name)) {
      const delay = microsecondsOf(this.#closures.next() * closureMsMax);
      if (!this.#closures.chance(0.7) || !this.network.areConnected(name, node.name)) continue;
      this.#world.after(
        delay,
        this.#world.carry(() => node.request(() => ({ kind: 'gone', node: id }))),
      );
    }
  }

  #observer() {
    return {
      seeStart: ({ name }: SimulatedNode) => this.hosts?.start(name),
      seeCrash: (node: SimulatedNode) => this.tellGone(node),
      seeNode: (node: SimulatedNode) => this.#seeNode(node),
      seeApplied: (node: SimulatedNode, entries: readonly RaftLogEntry[]) => {
        for (const entry of entries) this.#seeApplied(node, entry);
      },
      durableOn: (index: number, term: number) => [
        ...this.nodes.filter((node) => node.holds(index, term)).map((node) => node.id),
        ...this.#lostDisks.heldBy(index, term),
      ],
    };
  }

  #seeApplied(node: SimulatedNode, { index, term, body }: RaftLogEntry): void {
    // A witness knows the position of an entry, but not its content.
    if (body.kind === 'withheld') return;
    const command = body.kind === 'data' ? decodeCommand(body.data) : undefined;
    const what = command === undefined ? body.kind : `${command.kind} ${command.value}`;
    const [at, lineage] = [this.#world.now(), node.lineage()];
    const content = `${what} of term ${term}`;
    this.fencing.seeApplied({ at, node: node.id, index, lineage, content });
    this.#truth.see({ index, term, lineage, command });
  }
}

function keptEntries(node: SimulatedNode): KeptEntry[] {
  return node
    .entriesOnDisk()
    .flatMap(({ body, index, term }) =>
      body.kind === 'data' ? [{ index, term, value: decodeCommand(body.data).value }] : [],
    );
}

/** Whether a message binds its sender: the data behind it was durable. */
function isPromise(message: RaftMessage): boolean {
  switch (message.kind) {
    case 'append_request':
    case 'append_accepted':
    case 'heartbeat_request':
      return true;
    case 'vote_response':
      return message.granted;
    default:
      return false;
  }
}
