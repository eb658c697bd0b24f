/**
 * Drives one leaderless quorum write, for `QuorumWritePath` and the simulator. The core (core/leaderless/write-coordinator.ts) decides
 * which nodes get it and when enough have it; this driver sends the revisions, sets the timers and stores hints.
 *
 *     batch of the own replica ──► revisions ──┬─► own disk ──────────┐
 *                                              ├─► n2 ── kept ────────┼─► core: met ──► the client is answered
 *                                              └─► n3 ── (no answer) ─┘          └──► deadline: a hint for n3
 *
 * A round lives until every node has answered or its time is up, even if the client got its answer early.
 */

import type { LeaderlessSettings } from '../../../core/leaderless/leaderless-settings.ts';
import {
  addQuorumWriteReply,
  decideQuorumWrite,
  discardReplicaWriteAck,
  endQuorumWriteWait,
  onReplicaWriteReplyOverdue,
  ownersNeedingHints,
  type QuorumWriteOutcome,
  type QuorumWriteState,
  type QuorumWriteStep,
  type ReplicaWriteReply,
  type ReplicaWriteRequest,
  startQuorumWrite,
} from '../../../core/leaderless/write-coordinator.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import type { SendRevisionsToReplica } from '../messages/revision-sender.ts';
import type { PeerLivenessMonitor } from '../owners/liveness-monitor.ts';
import type { LeaderlessDatabaseHandle, LeaderlessReplicaSet } from '../owners/replica-sets.ts';

export interface QuorumWritePorts<Leaf = RevisionWithHistory, Own extends LeaderlessDatabaseHandle = Database> {
  readonly self: string;
  readonly clock: Clock;
  readonly liveness: Pick<PeerLivenessMonitor, 'isSuspected' | 'hedgeDelayMs'>;
  readonly isMember: (node: string) => boolean;
  readonly send: SendRevisionsToReplica<Leaf, Own>;
  /** Stores hints, to bring the revisions to that owner once it is back. */
  readonly keepHints: (owner: string, set: LeaderlessReplicaSet<Own>, revisions: readonly Leaf[]) => void;
}

export type QuorumWriteDecision = Exclude<QuorumWriteOutcome, { kind: 'open' }>;

export class QuorumWriteRound<Leaf = RevisionWithHistory, Own extends LeaderlessDatabaseHandle = Database> {
  readonly #ports: QuorumWritePorts<Leaf, Own>;
  readonly #set: LeaderlessReplicaSet<Own>;
  readonly #settings: LeaderlessSettings;
  #hinted: Set<string> | undefined;
  #state: QuorumWriteState;
  #revisions: readonly Leaf[] = [];
  /** Called once, when the client may be told. */
  readonly #onDecided: (outcome: QuorumWriteDecision) => void;
  #isDecided = false;
  /** Whether an owner refused the write or probably will miss it. Most writes need no hint, and skip that check. */
  #mayNeedHints: boolean;
  #cancelDeadline: () => void = () => {};
  readonly #firstSends: readonly ReplicaWriteRequest[];

  constructor(
    ports: QuorumWritePorts<Leaf, Own>,
    { set, settings }: { readonly set: LeaderlessReplicaSet<Own>; readonly settings: LeaderlessSettings },
    onDecided: (outcome: QuorumWriteDecision) => void,
  ) {
    this.#ports = ports;
    this.#set = set;
    this.#settings = settings;
    this.#onDecided = onDecided;
    const { owners, fallbackNodes } = set;
    const { quorum, w, pw } = settings;
    const suspected = owners.filter((node) => node !== ports.self && ports.liveness.isSuspected(node));
    const { sends, state } = startQuorumWrite({ owners, fallbackNodes, w, pw, quorum, suspected });
    this.#mayNeedHints = settings.hints && suspected.length > 0;
    this.#state = state;
    this.#firstSends = sends;
  }

  /**
   * Sends the revisions of a write batch to the others. {@link onLocalWriteResult} is told how the batch itself ended.
   * @param transferMs time for the bytes of a large write, beside the timeout
   */
  begin(revisions: readonly Leaf[], transferMs = 0): void {
    this.#revisions = revisions;
    this.#cancelDeadline = this.#ports.clock.after(this.#settings.writeTimeoutMs + transferMs, () => this.#close());
    for (const send of this.#firstSends) this.#send(send);
  }

  onLocalWriteResult(kind: ReplicaWriteReply['kind']): void {
    this.#onReply({ from: this.#ports.self, kind });
  }

  #send({ to, fallbackFor }: ReplicaWriteRequest): void {
    if (to === this.#ports.self) return;
    const { clock, liveness, send } = this.#ports;
    const request = { to, set: this.#set, revisions: this.#revisions, owner: fallbackFor };
    send(request, (outcome) => {
      // A receiver that rejects some of the revisions may have stored the others.
      const isSome = outcome === 'rejected' && this.#revisions.length > 1;
      const kind = outcome !== 'rejected' ? outcome : isSome ? 'unknown' : 'refused';
      this.#onReply({ from: to, kind });
    });
    // A late answer matters only when a fallback node could be asked.
    if (fallbackFor !== undefined || this.#set.fallbackNodes.length === 0) return;
    clock.after(liveness.hedgeDelayMs(to), () => this.#applyStep(onReplicaWriteReplyOverdue(this.#state, to)));
  }

  #onReply(reply: ReplicaWriteReply): void {
    if (reply.kind !== 'durable') this.#mayNeedHints = this.#settings.hints;
    this.#applyStep(addQuorumWriteReply(this.#state, reply));
  }

  #close(): void {
    this.#mayNeedHints = this.#settings.hints;
    this.#applyStep({ state: endQuorumWriteWait(this.#state), sends: [] });
  }

  #applyStep({ state, sends }: QuorumWriteStep): void {
    this.#state = state;
    for (const send of sends) this.#send(send);
    const outcome = this.#isDecided ? undefined : this.#outcome();
    if (outcome !== undefined && outcome.kind !== 'open') {
      this.#isDecided = true;
      this.#onDecided(outcome);
    }
    if (this.#mayNeedHints) this.#storeNeededHints();
    if (this.#isComplete()) this.#cancelDeadline();
  }

  /** Voids the confirmations of nodes that are not members any more, then asks the core for the outcome. */
  #outcome(): QuorumWriteOutcome {
    const { isMember, self } = this.#ports;
    for (const { node, status } of this.#state.asked) {
      if (status === 'durable' && node !== self && !isMember(node)) {
        this.#state = discardReplicaWriteAck(this.#state, node);
        this.#mayNeedHints = this.#settings.hints;
      }
    }
    return decideQuorumWrite(this.#state);
  }

  #storeNeededHints(): void {
    this.#hinted ??= new Set();
    for (const owner of ownersNeedingHints(this.#state)) {
      if (this.#hinted.has(owner)) continue;
      this.#hinted.add(owner);
      if (owner === this.#ports.self) this.#delegateHint(owner);
      else this.#ports.keepHints(owner, this.#set, this.#revisions);
    }
  }

  /** This node's disk refused the write and would refuse the hint too, so a replica that has the write keeps it. */
  #delegateHint(owner: string): void {
    const keeper = this.#state.asked.find(({ node, status }) => status === 'durable' && node !== owner);
    if (keeper === undefined) return;
    const request = { to: keeper.node, set: this.#set, revisions: this.#revisions, owner };
    // If this fails, anti-entropy finds what is missing here.
    this.#ports.send(request, () => {});
  }

  #isComplete(): boolean {
    for (const { status } of this.#state.asked) {
      if (status === 'waiting' || status === 'late') return false;
    }
    return true;
  }
}
