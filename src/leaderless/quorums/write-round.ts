/**
 * One leaderless write. The core (leaderless/core/write-coordinator.ts) decides which nodes get it and when enough have it;
 * this driver sends the revisions, sets the timers and stores hints for owners that missed it.
 *
 *     turn of the own database ──► revisions ──┬─► own disk ──────────┐
 *                                              ├─► n2 ── kept ────────┼─► core: met ──► the client is answered
 *                                              └─► n3 ── (no answer) ─┘          └──► deadline: a hint for n3
 *
 * A round lives until every node has answered or its time is up, even if the client got its answer early.
 */

import type { Database } from '../../database/database.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { LeaderlessSettings } from '../core/leaderless-settings.ts';
import {
  addWriteReply,
  closeWrite,
  owedHints,
  startWrite,
  type WriteOutcome,
  type WriteReply,
  type WriteSend,
  type WriteState,
  type WriteStep,
  writeIsLate,
  writeIsVoid,
  writeOutcome,
} from '../core/write-coordinator.ts';
import type { SendParcel } from '../messages/delivery.ts';
import type { Liveness } from '../owners/liveness.ts';
import type { OwnedDatabase, ReplicaSet } from '../owners/replica-sets.ts';

/** The services of the node that a round needs. */
export interface WriteRoundPorts<Told = WholeRevision, Own extends OwnedDatabase = Database> {
  readonly self: string;
  readonly clock: Clock;
  readonly liveness: Pick<Liveness, 'isSuspected' | 'patienceMs'>;
  readonly isMember: (node: string) => boolean;
  readonly send: SendParcel<Told, Own>;
  /** Stores hints, to bring the revisions to that owner once it is back. */
  readonly keepHints: (owner: string, set: ReplicaSet<Own>, revisions: readonly Told[]) => void;
}

export type DecidedOutcome = Exclude<WriteOutcome, { kind: 'open' }>;

export class WriteRound<Told = WholeRevision, Own extends OwnedDatabase = Database> {
  readonly #ports: WriteRoundPorts<Told, Own>;
  readonly #set: ReplicaSet<Own>;
  readonly #settings: LeaderlessSettings;
  #hinted: Set<string> | undefined;
  #state: WriteState;
  #revisions: readonly Told[] = [];
  /** Called once, when the client may be told. */
  readonly #onDecided: (outcome: DecidedOutcome) => void;
  #isDecided = false;
  /** Whether an owner refused the write or probably will miss it. Most writes need no hint, and skip that check. */
  #mayOwe: boolean;
  #cancelDeadline: () => void = () => {};
  readonly #firstSends: readonly WriteSend[];

  constructor(
    ports: WriteRoundPorts<Told, Own>,
    { set, settings }: { readonly set: ReplicaSet<Own>; readonly settings: LeaderlessSettings },
    onDecided: (outcome: DecidedOutcome) => void,
  ) {
    this.#ports = ports;
    this.#set = set;
    this.#settings = settings;
    this.#onDecided = onDecided;
    const { owners, standIns } = set;
    const { quorum, w, pw } = settings;
    const suspected = owners.filter((node) => node !== ports.self && ports.liveness.isSuspected(node));
    const { sends, state } = startWrite({ owners, standIns, w, pw, quorum, suspected });
    this.#mayOwe = settings.hints && suspected.length > 0;
    this.#state = state;
    this.#firstSends = sends;
  }

  /**
   * Sends the revisions of a database's turn to the others. {@link settledHere} is told how the turn itself ended.
   * @param transferMs time for the bytes of a large write, beside the timeout
   */
  begin(revisions: readonly Told[], transferMs = 0): void {
    this.#revisions = revisions;
    this.#cancelDeadline = this.#ports.clock.after(this.#settings.writeTimeoutMs + transferMs, () => this.#close());
    for (const send of this.#firstSends) this.#send(send);
  }

  settledHere(kind: WriteReply['kind']): void {
    this.#onReply({ from: this.#ports.self, kind });
  }

  #send({ to, standsInFor }: WriteSend): void {
    if (to === this.#ports.self) return;
    const { clock, liveness, send } = this.#ports;
    const parcel = { to, set: this.#set, revisions: this.#revisions, owner: standsInFor };
    send(parcel, (outcome) => {
      // A receiver that rejects some of the revisions may have stored the others.
      const isSome = outcome === 'rejected' && this.#revisions.length > 1;
      const kind = outcome !== 'rejected' ? outcome : isSome ? 'unknown' : 'refused';
      this.#onReply({ from: to, kind });
    });
    // A late answer matters only when a stand-in could be asked.
    if (standsInFor !== undefined || this.#set.standIns.length === 0) return;
    clock.after(liveness.patienceMs(to), () => this.#take(writeIsLate(this.#state, to)));
  }

  #onReply(reply: WriteReply): void {
    if (reply.kind !== 'durable') this.#mayOwe = this.#settings.hints;
    this.#take(addWriteReply(this.#state, reply));
  }

  #close(): void {
    this.#mayOwe = this.#settings.hints;
    this.#take({ state: closeWrite(this.#state), sends: [] });
  }

  #take({ state, sends }: WriteStep): void {
    this.#state = state;
    for (const send of sends) this.#send(send);
    const outcome = this.#isDecided ? undefined : this.#outcome();
    if (outcome !== undefined && outcome.kind !== 'open') {
      this.#isDecided = true;
      this.#onDecided(outcome);
    }
    if (this.#mayOwe) this.#keepOwed();
    if (this.#isComplete()) this.#cancelDeadline();
  }

  /** Voids the confirmations of nodes that are not members any more, then asks the core for the outcome. */
  #outcome(): WriteOutcome {
    const { isMember, self } = this.#ports;
    for (const { node, status } of this.#state.asked) {
      if (status === 'durable' && node !== self && !isMember(node)) {
        this.#state = writeIsVoid(this.#state, node);
        this.#mayOwe = this.#settings.hints;
      }
    }
    return writeOutcome(this.#state);
  }

  #keepOwed(): void {
    this.#hinted ??= new Set();
    for (const owner of owedHints(this.#state)) {
      if (this.#hinted.has(owner)) continue;
      this.#hinted.add(owner);
      if (owner === this.#ports.self) this.#entrust(owner);
      else this.#ports.keepHints(owner, this.#set, this.#revisions);
    }
  }

  /**
   * Asks a replica that has the write to keep the hint: this node's disk refused the write, so it would refuse the hint too.
   */
  #entrust(owner: string): void {
    const keeper = this.#state.asked.find(({ node, status }) => status === 'durable' && node !== owner);
    if (keeper === undefined) return;
    const parcel = { to: keeper.node, set: this.#set, revisions: this.#revisions, owner };
    // If this fails, anti-entropy finds what is missing here.
    this.#ports.send(parcel, () => {});
  }

  #isComplete(): boolean {
    for (const { status } of this.#state.asked) {
      if (status === 'waiting' || status === 'late') return false;
    }
    return true;
  }
}
