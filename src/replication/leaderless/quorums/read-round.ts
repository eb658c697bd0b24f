/**
 * Drives one leaderless quorum read, for `runQuorumRead` and the simulator. The core (core/leaderless/read-coordinator.ts) decides which
 * replicas to ask and what the answer is; this driver sends the requests, sets the timers and repairs stale replicas.
 *
 * Replicas nearly always agree. So the core gets this replica's content only when another replica disagrees, is late or
 * refuses. As long as R replicas report the same digest, a plain local read gives the answer.
 *
 * The core takes time for each leaf and each revision of its path. So its work runs in steps, one event after the other.
 */

import type { DigestFunction, RevisionId } from '../../../core/document/graph/revision.ts';
import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import { hashLeafRevisions } from '../../../core/leaderless/merkle-buckets.ts';
import { type PausableComputation, runWithoutPausing } from '../../../core/leaderless/pausable-work.ts';
import {
  addQuorumReadReply,
  decideQuorumRead,
  discardReplicaReadReply,
  endQuorumReadWait,
  onReplicaReadReplyOverdue,
  planReadRepairs,
  type QuorumReadOutcome,
  type QuorumReadState,
  type QuorumReadStep,
  type ReadRepair,
  type ReplicaReadReply,
  type ReplicaReadRequest,
  startQuorumRead,
} from '../../../core/leaderless/read-coordinator.ts';
import type { RevisionWithPath } from '../../../core/leaderless/replica-leaves.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import type { BatchedPeerReply } from '../messages/peer-call-batcher.ts';
import type { RevisionApplyOutcome } from '../messages/remote-revision-applier.ts';
import type { DigestReadResponse, QualifiedDocumentId } from '../messages/response-codec.ts';
import type { ReplicaDocumentLeaves, ReplicaDocumentResponse } from '../messages/revision-codec.ts';
import type { SendRevisionsToReplica } from '../messages/revision-sender.ts';
import type { PeerLivenessMonitor } from '../owners/liveness-monitor.ts';
import type { LeaderlessDatabaseHandle, LeaderlessReplicaSet } from '../owners/replica-sets.ts';

/** Requests to other replicas. Each calls `done` once, never before it returns. */
export interface ReplicaReadClient<Leaf extends RevisionWithPath> {
  digest(to: string, name: QualifiedDocumentId, done: (reply: BatchedPeerReply<DigestReadResponse>) => void): void;
  /** Asks for a document as an owner: only a replica that may count for the read answers. */
  read(
    to: string,
    name: QualifiedDocumentId,
    done: (reply: BatchedPeerReply<ReplicaDocumentResponse<Leaf>>) => void,
  ): void;
  /** Asks any replica for the documents that it has. */
  documents(
    to: string,
    names: readonly QualifiedDocumentId[],
    done: (reply: BatchedPeerReply<ReplicaDocumentResponse<Leaf>>) => void,
  ): void;
}

/**
 * The services of the node that a round needs. Each calls its callback once, after it has returned, except `fetchAttachments`,
 * which may have nothing to fetch.
 */
export interface QuorumReadPorts<
  Leaf extends RevisionWithPath = RevisionWithHistory,
  Own extends LeaderlessDatabaseHandle = Database,
> {
  readonly self: string;
  readonly digest: DigestFunction;
  readonly clock: Clock;
  readonly liveness: Pick<PeerLivenessMonitor, 'hedgeDelayMs' | 'sortByPreference'>;
  readonly isMember: (node: string) => boolean;
  /** The digest of the document on this replica. Undefined: the replica knows nothing of it. */
  readonly localDigest: (database: Own, id: string) => string | undefined;
  readonly localDocument: (database: Own, id: string) => PausableComputation<ReplicaDocumentLeaves<Leaf>>;
  readonly caller: ReplicaReadClient<Leaf>;
  readonly send: SendRevisionsToReplica<Leaf, Own>;
  readonly applyLocally: (
    set: LeaderlessReplicaSet<Own>,
    revisions: readonly Leaf[],
    done: (outcome: RevisionApplyOutcome) => void,
  ) => void;
  /** Fetches missing contents of these revisions from the replica that sent them. */
  readonly fetchAttachments: (
    from: string,
    set: LeaderlessReplicaSet<Own>,
    revisions: readonly Leaf[],
    done: () => void,
  ) => void;
  /** Tells a replica, this one or another, that a document is forgotten elsewhere. Gives whether the replica knows that now. */
  readonly sendGrave: (
    to: string,
    set: LeaderlessReplicaSet<Own>,
    grave: { readonly id: string; readonly tombstones: readonly RevisionId[] },
    done: (isBuried: boolean) => void,
  ) => void;
  readonly onRepair: () => void;
}

export type QuorumReadDecision<Leaf extends RevisionWithPath = RevisionWithHistory> =
  /** This node's replica has the same state as the others. */
  { readonly kind: 'agreed'; readonly from: readonly string[] } | Exclude<QuorumReadOutcome<Leaf>, { kind: 'open' }>;

export interface QuorumReadRequest<Own extends LeaderlessDatabaseHandle = Database> {
  readonly set: LeaderlessReplicaSet<Own>;
  readonly settings: LeaderlessSettings;
  readonly id: string;
}

export function canReadFromLocalReplica(
  { isCaughtUp }: Pick<LeaderlessReplicaSet, 'isCaughtUp'>,
  { r }: Pick<LeaderlessSettings, 'r'>,
): boolean {
  return r === 1 && isCaughtUp;
}

export class QuorumReadRound<
  Leaf extends RevisionWithPath = RevisionWithHistory,
  Own extends LeaderlessDatabaseHandle = Database,
> {
  readonly #ports: QuorumReadPorts<Leaf, Own>;
  readonly #set: LeaderlessReplicaSet<Own>;
  readonly #settings: LeaderlessSettings;
  readonly #id: string;
  readonly #onDecided: (decided: QuorumReadDecision<Leaf>) => void;
  readonly #run: (steps: PausableComputation<void>) => void;
  /** The work on the events that the core has yet to finish, the oldest first. */
  readonly #events: PausableComputation<void>[] = [];
  readonly #ownDigest: string | undefined;
  /** Replicas with the same digest as this one, as long as no replica disagrees. */
  readonly #agreeing: string[];
  readonly #repairing = new Set<string>();
  readonly #beganMs: number;
  readonly #firstRequests: readonly ReplicaReadRequest[];
  #isAgreed: boolean;
  #isDecided = false;
  #state: QuorumReadState<Leaf>;
  #cancelTimer: () => void = () => {};

  /** Only an owner may start a round. @param run runs steps to their end, now or with pauses */
  constructor(
    ports: QuorumReadPorts<Leaf, Own>,
    { set, settings, id }: QuorumReadRequest<Own>,
    onDecided: (decided: QuorumReadDecision<Leaf>) => void,
    run: (steps: PausableComputation<void>) => void = runWithoutPausing,
  ) {
    this.#ports = ports;
    this.#set = set;
    this.#settings = settings;
    this.#id = id;
    this.#onDecided = onDecided;
    this.#run = run;
    const { clock, digest, localDigest, liveness, self } = ports;
    this.#ownDigest = localDigest(set.database, id);
    this.#isAgreed = set.isCaughtUp;
    this.#agreeing = set.isCaughtUp ? [self] : [];
    const others = liveness.sortByPreference(set.owners.filter((node) => node !== self));
    const { r, pr, quorum, readRepair } = settings;
    const owners = [self, ...others];
    const plan = { owners, fallbackNodes: set.fallbackNodes, r, pr, quorum, readRepair, digests: true };
    const { requests, state } = startQuorumRead<Leaf>(plan, digest);
    this.#state = state;
    this.#firstRequests = requests;
    this.#beganMs = clock.monotonic();
  }

  begin(): void {
    for (const request of this.#firstRequests) this.#sendRequest(request);
    this.#setTimer();
  }

  #enqueue(event: PausableComputation<void>): void {
    if (this.#events.push(event) === 1) this.#run(this.#drainEvents());
  }

  *#drainEvents(): PausableComputation<void> {
    for (; this.#events.length > 0; this.#events.shift()) yield* this.#events[0]!;
  }

  #sendRequest({ to, want }: ReplicaReadRequest): void {
    const { caller, self } = this.#ports;
    const name = { identity: this.#set.identity, id: this.#id };
    if (to === self) {
      if (!this.#isAgreed) this.#enqueue(this.#addLocalReply());
      // Fallback nodes are asked with `documents`: only owners answer `read` and `digest`, and one that has not heard
      // yet that it is an owner refuses.
    } else if (!this.#set.owners.includes(to)) {
      caller.documents(to, [name], (reply) => this.#onDocument(to, reply));
    } else if (want === 'digest') caller.digest(to, name, (reply) => this.#onDigest(to, reply));
    else caller.read(to, name, (reply) => this.#onDocument(to, reply));
  }

  #onDigest(from: string, reply: BatchedPeerReply<DigestReadResponse>): void {
    const response = reply.kind === 'answered' ? reply.answers[0] : undefined;
    if (response === undefined || response.kind === 'no_database') return this.#disagree({ kind: 'refused', from });
    const digest = response.kind === 'digest' ? response.digest : undefined;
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
    const { localDigest } = this.#ports;
    if (this.#settings.readRepair !== 'blocking') return false;
    return localDigest(this.#set.database, this.#id) !== this.#ownDigest;
  }

  #onDocument(from: string, reply: BatchedPeerReply<ReplicaDocumentResponse<Leaf>>): void {
    const response = reply.kind === 'answered' ? reply.answers[0] : undefined;
    if (response === 'not_now') return this.#sendRequest({ to: from, want: 'full' });
    if (response === undefined || response === 'no_database') return this.#disagree({ kind: 'refused', from });
    this.#ports.fetchAttachments(from, this.#set, response.revisions, () =>
      this.#disagree(this.#fullReply(from, response)),
    );
  }

  #disagree(reply?: ReplicaReadReply<Leaf>): void {
    this.#enqueue(this.#handOver(reply));
  }

  /** Hands the read over to the core, with all answers so far. */
  *#handOver(reply?: ReplicaReadReply<Leaf>): PausableComputation<void> {
    if (this.#isDecided && this.#isAgreed) return;
    if (this.#isAgreed) {
      this.#isAgreed = false;
      yield* this.#addLocalReply();
      const [, ...others] = this.#agreeing;
      for (const from of others) yield* this.#add({ kind: 'digest', from, digest: this.#ownDigest });
    }
    if (reply !== undefined) yield* this.#add(reply);
  }

  *#addLocalReply(): PausableComputation<void> {
    const { localDocument, self } = this.#ports;
    if (!this.#set.isCaughtUp) return yield* this.#add({ kind: 'refused', from: self });
    const held = yield* localDocument(this.#set.database, this.#id);
    yield* this.#add(this.#fullReply(self, held));
  }

  *#add(reply: ReplicaReadReply<Leaf>): PausableComputation<void> {
    yield* this.#applyStep(yield* addQuorumReadReply(this.#state, reply));
  }

  *#applyStep(step: QuorumReadStep<Leaf>): PausableComputation<void> {
    const { requests, state } = this.#isDecided ? step : this.#withoutRemoved(step);
    this.#state = state;
    for (const request of requests) this.#sendRequest(request);
    yield* this.#repair();
    if (this.#isDecided) return;
    const outcome = yield* decideQuorumRead(this.#state);
    if (outcome.kind !== 'open') this.#decide(outcome);
  }

  /** Voids the answers of nodes that this node does not count as members any more. */
  #withoutRemoved({ requests, state }: QuorumReadStep<Leaf>): QuorumReadStep<Leaf> {
    const { isMember, self } = this.#ports;
    let step: QuorumReadStep<Leaf> = { requests, state };
    for (const node of state.asked.keys()) {
      if (node === self || isMember(node)) continue;
      const next = discardReplicaReadReply(step.state, node);
      step = { state: next.state, requests: [...step.requests, ...next.requests] };
    }
    return step;
  }

  *#repair(): PausableComputation<void> {
    for (const repair of yield* planReadRepairs(this.#state)) {
      const { grave, revisions, to } = repair;
      const name = `${to} ${revisions.map(({ revision }) => revision).join()} ${grave.join()}`;
      if (this.#repairing.has(name)) continue;
      this.#repairing.add(name);
      this.#ports.onRepair();
      this.#sendRepair(repair, () => this.#sendGrave(repair));
    }
  }

  #sendRepair({ revisions, to }: ReadRepair<Leaf>, done: () => void): void {
    const { applyLocally, self, send } = this.#ports;
    const set = this.#set;
    const onOutcome = (outcome: string) => {
      if (outcome === 'durable') done();
    };
    if (revisions.length === 0) done();
    else if (to === self) applyLocally(set, revisions, onOutcome);
    else send({ to, set, revisions }, onOutcome);
  }

  #sendGrave({ grave, revisions, to }: ReadRepair<Leaf>): void {
    const done = () => this.#enqueue(this.#add({ kind: 'repaired', from: to, revisions, grave }));
    if (grave.length === 0) return done();
    this.#ports.sendGrave(to, this.#set, { id: this.#id, tombstones: grave }, (isBuried) => {
      if (isBuried) done();
    });
  }

  #decide(decided: QuorumReadDecision<Leaf>): void {
    if (this.#isDecided) return;
    this.#isDecided = true;
    this.#cancelTimer();
    this.#onDecided(decided);
  }

  #fullReply(from: string, { grave, revisions }: ReplicaDocumentLeaves<Leaf>): ReplicaReadReply<Leaf> {
    const leaves = revisions.length > 0 ? revisions.map(({ revision }) => revision) : grave;
    const digest = leaves.length === 0 ? undefined : hashLeafRevisions(leaves, this.#ports.digest);
    return { kind: 'full', from, digest, held: revisions, grave };
  }

  /** One timer serves all nodes that were asked: it runs for the longest of their hedge delays. */
  #setTimer(): void {
    const { clock, liveness, self } = this.#ports;
    const waiting = [...this.#state.asked].filter(([node, request]) => node !== self && request.status === 'waiting');
    const leftMs = this.#settings.readTimeoutMs - (clock.monotonic() - this.#beganMs);
    const hedgeDelayMs = waiting.reduce((most, [node]) => Math.max(most, liveness.hedgeDelayMs(node)), 0);
    const isLast = waiting.length === 0 || hedgeDelayMs >= leftMs;
    this.#cancelTimer = clock.after(isLast ? leftMs : hedgeDelayMs, () => {
      this.#enqueue(isLast ? this.#close() : this.#onLate(waiting.map(([node]) => node)));
    });
  }

  *#onLate(nodes: readonly string[]): PausableComputation<void> {
    const answered = new Set(this.#agreeing);
    yield* this.#handOver();
    for (const node of nodes)
      if (!answered.has(node)) yield* this.#applyStep(onReplicaReadReplyOverdue(this.#state, node));
    if (!this.#isDecided) this.#setTimer();
  }

  *#close(): PausableComputation<void> {
    yield* this.#handOver();
    yield* this.#applyStep({ state: endQuorumReadWait(this.#state), requests: [] });
  }
}
