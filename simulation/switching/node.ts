/**
 * A node with one database, whose strategy changes. The log is the production one, and so is every decision of the switch. The
 * strategies are small models with the same promises: writes.ts. participant.ts answers the leader, and leader.ts drives the core.
 */

import { usesLogReplication, usesPullReplication } from '../../src/core/config/strategies.ts';
import type { FeedPosition } from '../../src/core/replication/feed-position.ts';
import { planReplicaAfterStrategySwitch } from '../../src/core/replication/post-switch-replica.ts';
import { isReplicaHolder } from '../../src/core/replication/switch-state.ts';
import type { AckPolicyWithTimeout } from '../../src/replication/log/group/raft/ack-policy.ts';
import { absent } from '../history.ts';
import type { NodeProcess, SimulatedNode } from '../simulated-node.ts';
import type { SimulatedWorld } from '../world.ts';
import type { SwitchingBug } from './canaries.ts';
import { SimulatedSwitchLeader } from './leader.ts';
import type { SwitchingCatalog, SwitchingLedger, SwitchingLedgerEntry, SwitchingLogCommand } from './ledger.ts';
import { SimulatedSwitchParticipant } from './participant.ts';
import { SwitchingReplica, type SwitchingRevision } from './replica.ts';
import { SwitchingWritePath } from './writes.ts';

/** A message between nodes, as far as the laboratory shows it. */
export interface SwitchingMessage {
  readonly kind: string;
  readonly isAnswer: boolean;
  readonly content: unknown;
}

/** What the checkers are told. */
export interface SwitchingObserver {
  applied(node: SwitchingNode, link: SwitchingLedgerEntry): void;
  /** A write has waited at a gate. */
  held(node: SwitchingNode, ms: number): void;
  /** A replica has made a grave of the document with these revisions. */
  forgot(revisions: readonly SwitchingRevision[]): void;
}

export interface SwitchingRunContext {
  readonly world: SimulatedWorld;
  readonly ledger: SwitchingLedger;
  readonly nodes: ReadonlyMap<string, SwitchingNode>;
  /** The node that leads the region of this one, for good. Regions matter to multi-leader databases only. */
  readonly headOf: (name: string) => string;
  /** By identity, the replica that a database began with. It stands for the state with which late nodes are filled. */
  readonly origins: Map<number, SwitchingReplica>;
  readonly send: (from: string, to: string, talk: SwitchingMessage, arrive: () => void) => void;
  /** How long a write waits for its lock, or for the disk. */
  readonly delayMs: () => number;
  readonly witness?: SwitchingObserver;
  readonly bug?: SwitchingBug | undefined;
}

const wholeLog = 'log';
const tendMs = 50;
const majority: AckPolicyWithTimeout = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'fail',
  timeoutTicks: 60,
};

/** The part of a node that outlives a crash. */
export class SwitchingNode {
  readonly name: string;
  readonly machine: SimulatedNode;
  readonly around: SwitchingRunContext;
  applied = absent;
  own: SwitchingReplica;
  copy: SwitchingReplica | undefined;
  /** The revisions of old replicas that have yet to move in. */
  aside: readonly SwitchingRevision[] = [];
  #life: SwitchingProcess | undefined;

  constructor(machine: SimulatedNode, around: SwitchingRunContext) {
    this.name = machine.name;
    this.machine = machine;
    this.around = around;
    this.own = new SwitchingReplica(this.incarnationOf(this.name));
  }

  get catalog(): SwitchingCatalog {
    return this.around.ledger.catalogAt(this.applied);
  }

  /** Runs work in the node's process: later if that is paused, and never if there is none. */
  run(work: (life: SwitchingProcess) => void): void {
    const process = this.machine.process();
    process?.run(() => {
      if (this.#life?.process.life !== process.life) {
        this.#life = new SwitchingProcess(this, process);
        this.#life.start();
      }
      work(this.#life);
    });
  }

  /** The node that writes the feed of this one first. */
  headOf(name: string, { placement } = this.catalog): string {
    return usesPullReplication(placement) ? this.around.headOf(name) : name;
  }

  incarnationOf(name: string, catalog = this.catalog): string {
    return `${catalog.identity}@${usesLogReplication(catalog.placement) ? 'log' : this.headOf(name, catalog)}`;
  }

  /** Returns false if the node has to wait until it is filled. */
  apply(link: SwitchingLedgerEntry): boolean {
    const { catalog, command } = link;
    const before = this.catalog;
    if (catalog.identity !== before.identity && !this.#succeed(catalog)) return false;
    if (catalog.switching?.prepared !== before.switching?.prepared) this.copy = undefined;
    if (command.kind === 'write' && command.identity === catalog.identity)
      this.own.add([this.own.revisionOf(command.draft)]);
    if (command.kind === 'late' && command.identity === catalog.identity) {
      const branchFlag = this.around.bug === 'late-write-wins' ? {} : ({ isBranch: true } as const);
      this.own.add(command.revisions.map((revision) => ({ ...revision, ...branchFlag })));
    }
    if (command.kind === 'offer' && command.identity === catalog.identity) {
      const continuesLeaf = ({ document, parent }: SwitchingRevision) => this.own.leaves(document)[0]?.id === parent;
      for (const revision of command.revisions)
        if (this.around.bug !== 'old-edits-dropped' || continuesLeaf(revision)) this.own.add([revision]);
    }
    this.applied = link.number;
    this.around.witness?.applied(this, link);
    return true;
  }

  #succeed(catalog: SwitchingCatalog): boolean {
    const { bug, origins, world } = this.around;
    const holds = isReplicaHolder(catalog.placement, this.name);
    const heir = { own: this.own.held, copy: this.copy?.held, isHolder: holds };
    const succession = planReplicaAfterStrategySwitch(heir, catalog.beginning!);
    const taken = { replica: this.own, copy: this.copy, nothing: origins.get(catalog.identity) }[succession.takes];
    if (holds && taken === undefined) return false;
    world.note(this.name, 'succeeds', succession);
    if (succession.takes !== 'replica' && succession.old === 'moves_in' && bug !== 'late-replica-deleted')
      this.aside = [...this.aside, ...this.own.changes()];
    if (holds && !origins.has(catalog.identity)) origins.set(catalog.identity, taken!);
    const incarnation = this.incarnationOf(this.name, catalog);
    const { at, feeds = [] } = catalog.beginning!;
    const ended = [{ incarnation: at.incarnation, chapters: [], end: at.place }, ...feeds];
    this.own = holds ? taken!.continuedAs(incarnation, ended) : new SwitchingReplica(incarnation);
    if (bug === 'graves-not-copied' && succession.takes === 'copy') this.own.loseGraves();
    if (bug === 'graves-end-with-leaderless' && catalog.placement.owners === undefined) this.own.loseGraves();
    return true;
  }
}

/** One process of a node. */
export class SwitchingProcess {
  readonly node: SwitchingNode;
  readonly process: NodeProcess;
  readonly writes: SwitchingWritePath;
  readonly copies: SimulatedSwitchParticipant;
  readonly leader: SimulatedSwitchLeader;
  /** The last command that this leader proposed in its term. */
  #proposed: { readonly term: number; readonly number: number } | undefined;
  #waiting: { readonly isDue: () => boolean; readonly work: () => void }[] = [];

  constructor(node: SwitchingNode, process: NodeProcess) {
    this.node = node;
    this.process = process;
    this.writes = new SwitchingWritePath(this);
    this.copies = new SimulatedSwitchParticipant(this);
    this.leader = new SimulatedSwitchLeader(this);
  }

  start(): void {
    this.#follow();
    this.#tend();
  }

  get now(): number {
    return this.process.clock.monotonic();
  }

  /** Whether this node leads, and has applied all commands of earlier leaders. */
  get leads(): boolean {
    const { applied, machine } = this.node;
    return machine.isLeader() && machine.applied()!.epochTerm === machine.term() && applied === this.#committed;
  }

  after(delayMs: number, work: () => void): void {
    this.process.clock.after(delayMs, () => {
      work();
      this.wake();
    });
  }

  when(isDue: () => boolean, work: () => void): void {
    if (isDue()) work();
    else this.#waiting.push({ isDue, work });
  }

  /** Runs the waiting work that is due. */
  wake(): void {
    for (const { isDue, work } of this.#waiting.splice(0)) this.when(isDue, work);
  }

  /** The answer may never come. */
  request<Told>(
    to: string,
    [kind, content]: readonly [kind: string, content: unknown],
    serve: (life: SwitchingProcess, answer: (told: Told) => void) => void,
    hear: (told: Told) => void,
  ): void {
    const { around, name } = this.node;
    if (to === name) return serve(this, hear);
    const answer = (told: Told) =>
      around.send(to, name, { kind, isAnswer: true, content: told }, () => this.process.run(() => hear(told)));
    around.send(name, to, { kind, isAnswer: false, content }, () =>
      around.nodes.get(to)!.run((life) => serve(life, answer)),
    );
  }

  /** Calls back once the command is applied here, or has failed. */
  propose(command: SwitchingLogCommand, done: (outcome: 'applied' | 'refused' | 'unknown') => void): void {
    const { around, machine } = this.node;
    if (!this.leads) return done('refused');
    const term = machine.term();
    const expected = this.#proposed?.term === term ? this.#proposed.number : this.node.applied;
    const number = around.ledger.add(expected, command);
    around.world.note(this.node.name, `logs ${number}`, command);
    this.#proposed = { term, number };
    machine.write({ document: wholeLog, expected, value: number, ack: majority }, ({ kind }) => {
      if (kind === 'acknowledged')
        this.when(
          () => this.node.applied >= number,
          () => done('applied'),
        );
      else done(kind === 'unknown' ? kind : 'refused');
    });
  }

  /** Whether all commands that this leader has proposed are applied. */
  get isLogDrained(): boolean {
    return this.#proposed?.term !== this.node.machine.term() || this.node.applied >= this.#proposed.number;
  }

  /** Calls back with the replica that answers a read. Undefined: this node cannot answer. */
  read(answer: (replica: SwitchingReplica | undefined) => void): void {
    const { around, catalog, machine, name } = this.node;
    const tell = () => answer(isReplicaHolder(this.node.catalog.placement, name) ? this.node.own : undefined);
    const isClosed = catalog.switching?.closed !== undefined && around.bug !== 'read-without-barrier';
    if (!usesLogReplication(catalog.placement) && !isClosed) return tell();
    machine.read({ document: wholeLog, level: 'linearizable', after: 0, staleMsMax: 0 }, (told) => {
      if (told.kind === 'refused') answer(undefined);
      else this.when(() => this.node.applied >= told.value, tell);
    });
  }

  /** The place from which a reader of the feed goes on. */
  resume(token: FeedPosition): number {
    const { around, catalog, own } = this.node;
    const isAtEnd = catalog.beginning?.gathered.some(
      ({ incarnation, place }) => incarnation === token.incarnation && place === token.place,
    );
    return own.resume(isAtEnd && around.bug === 'end-taken-for-end' ? catalog.beginning!.at : token);
  }

  get #committed(): number {
    return this.node.machine.applied()!.documents.get(wholeLog) ?? absent;
  }

  /** A read for a session returns once the log has applied one more entry. */
  #follow(): void {
    const { machine } = this.node;
    const after = machine.applied()!.index + 1;
    machine.read({ document: wholeLog, level: 'session', after, staleMsMax: 0 }, () => this.#follow());
    this.#catchUp();
  }

  #catchUp(): void {
    const { applied, around } = this.node;
    around.ledger.between(applied, this.#committed).every((link) => this.node.apply(link));
    this.wake();
  }

  #tend(): void {
    this.#catchUp();
    this.writes.tend();
    this.copies.tend();
    this.leader.tend();
    this.after(tendMs, () => this.#tend());
  }
}
