/**
 * One leaderless read. The core (leaderless/core/read-coordinator.ts) decides which replicas to ask and what the answer is;
 * this driver sends the questions, sets the timers and repairs stale replicas.
 *
 * Replicas nearly always agree. So the core gets this replica's content only when another replica disagrees, is late or
 * refuses. As long as R replicas report the same digest, a plain local read gives the answer.
 *
 * The core takes time for each leaf and each revision of its path. So its work runs in steps, one event after the other.
 */

import type { Database } from '../../database/database.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import type { Digest, Revision } from '../../document/graph/revision.ts';
import type { Clock } from '../../runtime/ports.ts';
import { digestOfLeaves } from '../core/hash-buckets.ts';
import type { HeldRevision } from '../core/held-revisions.ts';
import type { LeaderlessSettings } from '../core/leaderless-settings.ts';
import {
  addReadReply,
  closeRead,
  type ReadAsk,
  type ReadOutcome,
  type ReadReply,
  type ReadState,
  type ReadStep,
  type Repair,
  readIsLate,
  readIsVoid,
  readOutcome,
  readRepairs,
  startRead,
} from '../core/read-coordinator.ts';
import { type Steps, withoutPause } from '../core/steps.ts';
import type { DocumentName, ToldDigest } from '../messages/answer-codec.ts';
import type { Reply } from '../messages/call-batches.ts';
import type { SendParcel } from '../messages/delivery.ts';
import type { JoinOutcome } from '../messages/joining.ts';
import type { HeldDocument, ToldDocument } from '../messages/revision-codec.ts';
import type { Liveness } from '../owners/liveness.ts';
import type { OwnedDatabase, ReplicaSet } from '../owners/replica-sets.ts';

/** Questions to other replicas. Each calls `done` once, never before it returns. */
export interface ReplicaQuestions<Told extends HeldRevision> {
  digest(to: string, name: DocumentName, done: (reply: Reply<ToldDigest>) => void): void;
  /** Asks for a document as an owner: only a replica that may count for the read answers. */
  read(to: string, name: DocumentName, done: (reply: Reply<ToldDocument<Told>>) => void): void;
  /** Asks any replica for the documents that it has. */
  documents(to: string, names: readonly DocumentName[], done: (reply: Reply<ToldDocument<Told>>) => void): void;
}

/**
 * The services of the node that a round needs. Each calls its callback once, after it has returned, except `fetchContents`,
 * which may have nothing to fetch.
 */
export interface ReadRoundPorts<Told extends HeldRevision = WholeRevision, Own extends OwnedDatabase = Database> {
  readonly self: string;
  readonly digest: Digest;
  readonly clock: Clock;
  readonly liveness: Pick<Liveness, 'patienceMs' | 'preferred'>;
  readonly isMember: (node: string) => boolean;
  /** The digest of the document on this replica. Undefined: the replica knows nothing of it. */
  readonly digestHere: (database: Own, id: string) => string | undefined;
  readonly documentHere: (database: Own, id: string) => Steps<HeldDocument<Told>>;
  readonly caller: ReplicaQuestions<Told>;
  readonly send: SendParcel<Told, Own>;
  /** Joins revisions into this node's replica. */
  readonly joinHere: (set: ReplicaSet<Own>, revisions: readonly Told[], done: (outcome: JoinOutcome) => void) => void;
  /** Fetches missing contents of these revisions from the replica that sent them. */
  readonly fetchContents: (from: string, set: ReplicaSet<Own>, revisions: readonly Told[], done: () => void) => void;
  /** Tells a replica, this one or another, that a document is forgotten elsewhere. Gives whether the replica knows that now. */
  readonly bury: (
    to: string,
    set: ReplicaSet<Own>,
    grave: { readonly id: string; readonly tombstones: readonly Revision[] },
    done: (isBuried: boolean) => void,
  ) => void;
  readonly onRepair: () => void;
}

export type DecidedRead<Told extends HeldRevision = WholeRevision> =
  /** This node's replica has the same state as the others. */
  { readonly kind: 'agreed'; readonly from: readonly string[] } | Exclude<ReadOutcome<Told>, { kind: 'open' }>;

export interface AskedRead<Own extends OwnedDatabase = Database> {
  readonly set: ReplicaSet<Own>;
  readonly settings: LeaderlessSettings;
  readonly id: string;
}

/** Whether this replica can answer the read alone, without a round. */
export function isReadHere({ isWhole }: Pick<ReplicaSet, 'isWhole'>, { r }: Pick<LeaderlessSettings, 'r'>): boolean {
  return r === 1 && isWhole;
}

export class ReadRound<Told extends HeldRevision = WholeRevision, Own extends OwnedDatabase = Database> {
  readonly #ports: ReadRoundPorts<Told, Own>;
  readonly #set: ReplicaSet<Own>;
  readonly #settings: LeaderlessSettings;
  readonly #id: string;
  readonly #onDecided: (decided: DecidedRead<Told>) => void;
  readonly #run: (steps: Steps<void>) => void;
  /** The work on the events that the core has yet to finish, the oldest first. */
  readonly #events: Steps<void>[] = [];
  readonly #ownDigest: string | undefined;
  /** Replicas with the same digest as this one, as long as no replica disagrees. */
  readonly #agreeing: string[];
  readonly #repairing = new Set<string>();
  readonly #beganMs: number;
  readonly #firstAsks: readonly ReadAsk[];
  #isAgreed: boolean;
  #isDecided = false;
  #state: ReadState<Told>;
  #cancelTimer: () => void = () => {};

  /** Only an owner may start a round. @param run runs steps to their end, now or with pauses */
  constructor(
    ports: ReadRoundPorts<Told, Own>,
    { set, settings, id }: AskedRead<Own>,
    onDecided: (decided: DecidedRead<Told>) => void,
    run: (steps: Steps<void>) => void = withoutPause,
  ) {
    this.#ports = ports;
    this.#set = set;
    this.#settings = settings;
    this.#id = id;
    this.#onDecided = onDecided;
    this.#run = run;
    const { clock, digest, digestHere, liveness, self } = ports;
    this.#ownDigest = digestHere(set.database, id);
    this.#isAgreed = set.isWhole;
    this.#agreeing = set.isWhole ? [self] : [];
    const others = liveness.preferred(set.owners.filter((node) => node !== self));
    const { r, pr, quorum, readRepair } = settings;
    const owners = [self, ...others];
    const plan = { owners, standIns: set.standIns, r, pr, quorum, readRepair, digests: true };
    const { asks, state } = startRead<Told>(plan, digest);
    this.#state = state;
    this.#firstAsks = asks;
    this.#beganMs = clock.monotonic();
  }

  begin(): void {
    for (const ask of this.#firstAsks) this.#ask(ask);
    this.#setTimer();
  }

  #inTurn(event: Steps<void>): void {
    if (this.#events.push(event) === 1) this.#run(this.#takeEvents());
  }

  *#takeEvents(): Steps<void> {
    for (; this.#events.length > 0; this.#events.shift()) yield* this.#events[0]!;
  }

  #ask({ to, want }: ReadAsk): void {
    const { caller, self } = this.#ports;
    const name = { identity: this.#set.identity, id: this.#id };
    if (to === self) {
      if (!this.#isAgreed) this.#inTurn(this.#tellOwn());
      // Stand-ins are asked with `documents`: only owners answer `read` and `digest`, and one that has not heard yet that it is
      // an owner refuses.
    } else if (!this.#set.owners.includes(to)) {
      caller.documents(to, [name], (reply) => this.#onDocument(to, reply));
    } else if (want === 'digest') caller.digest(to, name, (reply) => this.#onDigest(to, reply));
    else caller.read(to, name, (reply) => this.#onDocument(to, reply));
  }

  #onDigest(from: string, reply: Reply<ToldDigest>): void {
    const told = reply.kind === 'answered' ? reply.answers[0] : undefined;
    if (told === undefined || told.kind === 'no_database') return this.#disagree({ kind: 'refused', from });
    const digest = told.kind === 'digest' ? told.digest : undefined;
    const isRemoved = (node: string) => node !== this.#ports.self && !this.#ports.isMember(node);
    const isAnyRemoved = isRemoved(from) || this.#agreeing.some(isRemoved);
    if (!this.#isAgreed || digest !== this.#ownDigest || isAnyRemoved)
      return this.#disagree({ kind: 'digest', from, digest });
    this.#agreeing.push(from);
    if (this.#agreeing.length < this.#settings.r || this.#agreeing.length < this.#settings.pr) return;
    if (this.#isNewerHere()) return this.#disagree();
    this.#decide({ kind: 'agreed', from: this.#agreeing });
    this.#cancelTimer();
  }

  /** With blocking repair a newer local state must not be shown: fewer than R replicas may have it. */
  #isNewerHere(): boolean {
    const { digestHere } = this.#ports;
    if (this.#settings.readRepair !== 'blocking') return false;
    return digestHere(this.#set.database, this.#id) !== this.#ownDigest;
  }

  #onDocument(from: string, reply: Reply<ToldDocument<Told>>): void {
    const told = reply.kind === 'answered' ? reply.answers[0] : undefined;
    if (told === 'not_now') return this.#ask({ to: from, want: 'full' });
    if (told === undefined || told === 'no_database') return this.#disagree({ kind: 'refused', from });
    this.#ports.fetchContents(from, this.#set, told.revisions, () => this.#disagree(this.#fullReply(from, told)));
  }

  #disagree(reply?: ReadReply<Told>): void {
    this.#inTurn(this.#handOver(reply));
  }

  /** Hands the read over to the core, with all answers so far. */
  *#handOver(reply?: ReadReply<Told>): Steps<void> {
    if (this.#isDecided && this.#isAgreed) return;
    if (this.#isAgreed) {
      this.#isAgreed = false;
      yield* this.#tellOwn();
      const [, ...others] = this.#agreeing;
      for (const from of others) yield* this.#add({ kind: 'digest', from, digest: this.#ownDigest });
    }
    if (reply !== undefined) yield* this.#add(reply);
  }

  *#tellOwn(): Steps<void> {
    const { documentHere, self } = this.#ports;
    if (!this.#set.isWhole) return yield* this.#add({ kind: 'refused', from: self });
    const held = yield* documentHere(this.#set.database, this.#id);
    yield* this.#add(this.#fullReply(self, held));
  }

  *#add(reply: ReadReply<Told>): Steps<void> {
    yield* this.#take(yield* addReadReply(this.#state, reply));
  }

  *#take(step: ReadStep<Told>): Steps<void> {
    const { asks, state } = this.#isDecided ? step : this.#withoutRemoved(step);
    this.#state = state;
    for (const ask of asks) this.#ask(ask);
    yield* this.#repair();
    if (this.#isDecided) return;
    const outcome = yield* readOutcome(this.#state);
    if (outcome.kind !== 'open') this.#decide(outcome);
  }

  /** Voids the answers of nodes that this node does not count as members any more. */
  #withoutRemoved({ asks, state }: ReadStep<Told>): ReadStep<Told> {
    const { isMember, self } = this.#ports;
    let step: ReadStep<Told> = { asks, state };
    for (const node of state.asked.keys()) {
      if (node === self || isMember(node)) continue;
      const next = readIsVoid(step.state, node);
      step = { state: next.state, asks: [...step.asks, ...next.asks] };
    }
    return step;
  }

  *#repair(): Steps<void> {
    for (const repair of yield* readRepairs(this.#state)) {
      const { grave, revisions, to } = repair;
      const name = `${to} ${revisions.map(({ revision }) => revision).join()} ${grave.join()}`;
      if (this.#repairing.has(name)) continue;
      this.#repairing.add(name);
      this.#ports.onRepair();
      this.#join(repair, () => this.#bury(repair));
    }
  }

  #join({ revisions, to }: Repair<Told>, done: () => void): void {
    const { joinHere, self, send } = this.#ports;
    const set = this.#set;
    const settled = (outcome: string) => {
      if (outcome === 'durable') done();
    };
    if (revisions.length === 0) done();
    else if (to === self) joinHere(set, revisions, settled);
    else send({ to, set, revisions }, settled);
  }

  #bury({ grave, revisions, to }: Repair<Told>): void {
    const done = () => this.#inTurn(this.#add({ kind: 'repaired', from: to, revisions, grave }));
    if (grave.length === 0) return done();
    this.#ports.bury(to, this.#set, { id: this.#id, tombstones: grave }, (isBuried) => {
      if (isBuried) done();
    });
  }

  #decide(decided: DecidedRead<Told>): void {
    if (this.#isDecided) return;
    this.#isDecided = true;
    this.#cancelTimer();
    this.#onDecided(decided);
  }

  #fullReply(from: string, { grave, revisions }: HeldDocument<Told>): ReadReply<Told> {
    const leaves = revisions.length > 0 ? revisions.map(({ revision }) => revision) : grave;
    const digest = leaves.length === 0 ? undefined : digestOfLeaves(leaves, this.#ports.digest);
    return { kind: 'full', from, digest, held: revisions, grave };
  }

  /** One timer serves all nodes that were asked: it runs for the longest of their patience times. */
  #setTimer(): void {
    const { clock, liveness, self } = this.#ports;
    const waiting = [...this.#state.asked].filter(([node, ask]) => node !== self && ask.status === 'waiting');
    const leftMs = this.#settings.readTimeoutMs - (clock.monotonic() - this.#beganMs);
    const patienceMs = waiting.reduce((most, [node]) => Math.max(most, liveness.patienceMs(node)), 0);
    const isLast = waiting.length === 0 || patienceMs >= leftMs;
    this.#cancelTimer = clock.after(isLast ? leftMs : patienceMs, () => {
      this.#inTurn(isLast ? this.#close() : this.#missed(waiting.map(([node]) => node)));
    });
  }

  *#missed(nodes: readonly string[]): Steps<void> {
    const answered = new Set(this.#agreeing);
    yield* this.#handOver();
    for (const node of nodes) if (!answered.has(node)) yield* this.#take(readIsLate(this.#state, node));
    if (!this.#isDecided) this.#setTimer();
  }

  *#close(): Steps<void> {
    yield* this.#handOver();
    yield* this.#take({ state: closeRead(this.#state), asks: [] });
  }
}
