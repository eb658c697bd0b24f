/**
 * A node with one database, whose strategy changes. The log is the production one, and so is every decision of the switch. The
 * strategies are small models with the same promises: writes.ts. copies.ts answers the leader, and leader.ts drives the core.
 */

import { isLogged, isPulled } from '../../src/config/strategies.ts';
import type { AckRule } from '../../src/log/group/raft/ack-policy.ts';
import type { Position } from '../../src/replication/position.ts';
import { successionOf } from '../../src/replication/succession.ts';
import { isHolder } from '../../src/replication/switch-state.ts';
import { absent } from '../history.ts';
import type { NodeProcess, SimulatedNode } from '../simulated-node.ts';
import type { World } from '../world.ts';
import type { SwitchingBug } from './canaries.ts';
import { Copies } from './copies.ts';
import { Leader } from './leader.ts';
import type { Catalog, Command, Ledger, Link } from './ledger.ts';
import { Replica, type Revision } from './replica.ts';
import { Writes } from './writes.ts';

/** A message between nodes, as far as the laboratory shows it. */
export interface Talk {
  readonly kind: string;
  readonly isAnswer: boolean;
  readonly content: unknown;
}

/** What the checkers are told. */
export interface Witness {
  applied(node: SwitchingNode, link: Link): void;
  /** A write has waited at a gate. */
  held(node: SwitchingNode, ms: number): void;
  /** A replica has made a grave of the document with these revisions. */
  forgot(revisions: readonly Revision[]): void;
}

export interface Surroundings {
  readonly world: World;
  readonly ledger: Ledger;
  readonly nodes: ReadonlyMap<string, SwitchingNode>;
  /** The node that leads the region of this one, for good. Regions matter to multi-leader databases only. */
  readonly headOf: (name: string) => string;
  /** By identity, the replica that a database began with. It stands for the state with which late nodes are filled. */
  readonly origins: Map<number, Replica>;
  readonly send: (from: string, to: string, talk: Talk, arrive: () => void) => void;
  /** How long a write waits for its lock, or for the disk. */
  readonly delayMs: () => number;
  readonly witness?: Witness;
  readonly bug?: SwitchingBug | undefined;
}

const wholeLog = 'log';
const tendMs = 50;
const majority: AckRule = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'fail',
  timeoutTicks: 60,
};

/** The part of a node that outlives a crash. */
export class SwitchingNode {
  readonly name: string;
  readonly machine: SimulatedNode;
  readonly around: Surroundings;
  applied = absent;
  own: Replica;
  copy: Replica | undefined;
  /** The revisions of old replicas that have yet to move in. */
  aside: readonly Revision[] = [];
  #life: Life | undefined;

  constructor(machine: SimulatedNode, around: Surroundings) {
    this.name = machine.name;
    this.machine = machine;
    this.around = around;
    this.own = new Replica(this.incarnationOf(this.name));
  }

  get catalog(): Catalog {
    return this.around.ledger.catalogAt(this.applied);
  }

  /** Runs work in the node's process: later if that is paused, and never if there is none. */
  run(work: (life: Life) => void): void {
    const process = this.machine.process();
    process?.run(() => {
      if (this.#life?.process.life !== process.life) {
        this.#life = new Life(this, process);
        this.#life.start();
      }
      work(this.#life);
    });
  }

  /** The node that writes the feed of this one first. */
  headOf(name: string, { placement } = this.catalog): string {
    return isPulled(placement) ? this.around.headOf(name) : name;
  }

  incarnationOf(name: string, catalog = this.catalog): string {
    return `${catalog.identity}@${isLogged(catalog.placement) ? 'log' : this.headOf(name, catalog)}`;
  }

  /** Returns false if the node has to wait until it is filled. */
  apply(link: Link): boolean {
    const { catalog, command } = link;
    const before = this.catalog;
    if (catalog.identity !== before.identity && !this.#succeed(catalog)) return false;
    if (catalog.switching?.prepared !== before.switching?.prepared) this.copy = undefined;
    if (command.kind === 'write' && command.identity === catalog.identity)
      this.own.add([this.own.revisionOf(command.draft)]);
    if (command.kind === 'late' && command.identity === catalog.identity) {
      const mark = this.around.bug === 'late-write-wins' ? {} : ({ isBranch: true } as const);
      this.own.add(command.revisions.map((revision) => ({ ...revision, ...mark })));
    }
    if (command.kind === 'offer' && command.identity === catalog.identity) {
      const continuesLeaf = ({ document, parent }: Revision) => this.own.leaves(document)[0]?.id === parent;
      for (const revision of command.revisions)
        if (this.around.bug !== 'old-edits-dropped' || continuesLeaf(revision)) this.own.add([revision]);
    }
    this.applied = link.number;
    this.around.witness?.applied(this, link);
    return true;
  }

  #succeed(catalog: Catalog): boolean {
    const { bug, origins, world } = this.around;
    const holds = isHolder(catalog.placement, this.name);
    const heir = { own: this.own.held, copy: this.copy?.held, isHolder: holds };
    const succession = successionOf(heir, catalog.beginning!);
    const taken = { replica: this.own, copy: this.copy, nothing: origins.get(catalog.identity) }[succession.takes];
    if (holds && taken === undefined) return false;
    world.note(this.name, 'succeeds', succession);
    if (succession.takes !== 'replica' && succession.old === 'moves_in' && bug !== 'late-replica-deleted')
      this.aside = [...this.aside, ...this.own.changes()];
    if (holds && !origins.has(catalog.identity)) origins.set(catalog.identity, taken!);
    const incarnation = this.incarnationOf(this.name, catalog);
    const { at, feeds = [] } = catalog.beginning!;
    const ended = [{ incarnation: at.incarnation, chapters: [], end: at.place }, ...feeds];
    this.own = holds ? taken!.continuedAs(incarnation, ended) : new Replica(incarnation);
    if (bug === 'graves-not-copied' && succession.takes === 'copy') this.own.loseGraves();
    if (bug === 'graves-end-with-leaderless' && catalog.placement.owners === undefined) this.own.loseGraves();
    return true;
  }
}

/** One process of a node. */
export class Life {
  readonly node: SwitchingNode;
  readonly process: NodeProcess;
  readonly writes: Writes;
  readonly copies: Copies;
  readonly leader: Leader;
  /** The last command that this leader proposed in its term. */
  #proposed: { readonly term: number; readonly number: number } | undefined;
  #waiting: { readonly isDue: () => boolean; readonly work: () => void }[] = [];

  constructor(node: SwitchingNode, process: NodeProcess) {
    this.node = node;
    this.process = process;
    this.writes = new Writes(this);
    this.copies = new Copies(this);
    this.leader = new Leader(this);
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
    serve: (life: Life, answer: (told: Told) => void) => void,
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
  propose(command: Command, done: (outcome: 'applied' | 'refused' | 'unknown') => void): void {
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
  read(answer: (replica: Replica | undefined) => void): void {
    const { around, catalog, machine, name } = this.node;
    const tell = () => answer(isHolder(this.node.catalog.placement, name) ? this.node.own : undefined);
    const isClosed = catalog.switching?.closed !== undefined && around.bug !== 'read-without-barrier';
    if (!isLogged(catalog.placement) && !isClosed) return tell();
    machine.read({ document: wholeLog, level: 'linearizable', after: 0, staleMsMax: 0 }, (told) => {
      if (told.kind === 'refused') answer(undefined);
      else this.when(() => this.node.applied >= told.value, tell);
    });
  }

  /** The place from which a reader of the feed goes on. */
  resume(token: Position): number {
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
