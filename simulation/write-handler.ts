/**
 * Takes writes as the leader. It compares the value that a write expects with the applied state and with its log, and proposes
 * only writes that fit. So each entry of the log fits the entries before it.
 *
 * A leader knows the whole log once it has applied the first entry of its term: all later entries are its own proposals, which
 * this desk keeps until they are applied. Until then it refuses writes. It reports a conflict only after a linearizable read
 * has confirmed it, because the state of a deposed leader, or a write that may still vanish, proves nothing.
 */

import type {
  AckPolicyWithTimeout,
  ProposalAckOutcome,
  ProposalAckReceipt,
} from '../src/replication/log/group/raft/ack-policy.ts';
import type { RaftMembership } from '../src/replication/log/group/raft/log-entry.ts';
import { votingMembersOf } from '../src/replication/log/group/raft/membership.ts';
import { encodeCommand, type WriteCommand } from './commands.ts';
import type { AckPromise } from './history.ts';
import type { ResponseCallback, WriteAnswer, WriteRequest } from './requests.ts';

interface Pending {
  readonly request: WriteRequest;
  readonly answer: ResponseCallback<WriteAnswer>;
}

interface InFlight {
  readonly id: number;
  readonly value: number;
  index: number | undefined;
}

export interface LogWriteHandlerPorts {
  readonly self: string;
  readonly propose: (id: number, data: Uint8Array, ack: AckPolicyWithTimeout) => void;
  readonly nextId: () => number;
  readonly leader: () => string | undefined;
  /** Whether this node leads, and has applied all entries from before its term. */
  readonly knowsWholeLog: () => boolean;
  readonly appliedValue: (document: string) => number;
  readonly appliedIndex: () => number;
  /** Calls back with true once the applied state is as new as that of any leader at the time of the call, or with false. */
  readonly readBarrier: (ready: (isReady: boolean) => void) => void;
  readonly membership: () => RaftMembership | undefined;
  readonly durableOn: (index: number, term: number) => readonly string[];
  readonly lineage: () => number;
  /** A planted bug: a recovered write becomes current if it wins by the rule for branches. */
  readonly letsLateWritesWin: boolean;
}

export class LogWriteHandler {
  readonly #ports: LogWriteHandlerPorts;
  readonly #pending = new Map<number, Pending>();
  /** By document, oldest first. The last write counts, or the one before it if the last one is rejected. */
  readonly #inFlight = new Map<string, readonly InFlight[]>();

  constructor(ports: LogWriteHandlerPorts) {
    this.#ports = ports;
  }

  write(request: WriteRequest, answer: ResponseCallback<WriteAnswer>): void {
    const { propose, nextId, knowsWholeLog, leader } = this.#ports;
    if (!knowsWholeLog()) return answer({ kind: 'refused', leader: leader() });
    const held = this.#heldOf(request.document);
    if (held !== request.expected) return this.#proveConflict(request, answer);
    const id = nextId();
    this.#pending.set(id, { request, answer });
    const { document, expected, value, ack } = request;
    this.#hold(id, document, value);
    const isToldEarly = ack.policy.kind === 'async' || ack.onTimeout === 'degrade';
    propose(id, encodeCommand({ kind: 'write', document, expected, value, isToldEarly }), ack);
  }

  /**
   * Recovers a write that only a deposed leader had, under `id`. It becomes current if there is no later write, and otherwise a
   * branch. Returns false if this leader does not know the whole log yet, and so cannot decide.
   */
  recover(id: number, { document, expected, value }: WriteCommand, ack: AckPolicyWithTimeout): boolean {
    const { propose, knowsWholeLog, letsLateWritesWin } = this.#ports;
    if (!knowsWholeLog()) return false;
    const held = this.#heldOf(document);
    const isCurrent = held === expected || (letsLateWritesWin && value % 2 === 0);
    if (isCurrent) this.#hold(id, document, value);
    propose(id, encodeCommand({ kind: 'recovered', document, expected, value, isCurrent }), ack);
    return true;
  }

  logged(id: number, index: number): void {
    for (const writes of this.#inFlight.values()) {
      for (const inFlight of writes) if (inFlight.id === id) inFlight.index = index;
    }
  }

  rejected(id: number, leader: string | undefined): void {
    this.#forgetInFlight((inFlight) => inFlight.id === id);
    this.#respond(id, { kind: 'refused', leader });
  }

  acknowledged(id: number, outcome: ProposalAckOutcome, receipt: ProposalAckReceipt): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    if (outcome === 'unknown' || outcome === 'timed_out') return this.#respond(id, { kind: 'unknown' });
    const { index, term } = receipt;
    const ack = this.#promiseOf(pending.request, outcome);
    const durableOn = this.#membersAmong(this.#ports.durableOn(index, term));
    const { lineage, self: leader } = this.#ports;
    this.#respond(id, { kind: 'acknowledged', index, term, leader, ack, durableOn, lineage: lineage() });
  }

  /** Drops writes that are applied now. */
  applied(): void {
    const index = this.#ports.appliedIndex();
    this.#forgetInFlight((inFlight) => inFlight.index !== undefined && inFlight.index <= index);
  }

  /** In another term, this leader's pending writes are in its log, or nowhere. */
  deposed(): void {
    this.#inFlight.clear();
  }

  #proveConflict(request: WriteRequest, answer: ResponseCallback<WriteAnswer>): void {
    this.#ports.readBarrier((isReady) => {
      const isConflict = isReady && this.#ports.appliedValue(request.document) !== request.expected;
      answer(
        isConflict
          ? { kind: 'conflict', index: this.#ports.appliedIndex(), lineage: this.#ports.lineage() }
          : { kind: 'refused', leader: this.#ports.leader() },
      );
    });
  }

  #promiseOf({ ack: { policy } }: WriteRequest, outcome: ProposalAckOutcome): AckPromise {
    if (outcome === 'degraded' || policy.kind === 'async') return { kind: 'async', disksMin: 1 };
    const membership = this.#ports.membership();
    const size = membership === undefined ? 1 : votingMembersOf(membership).length;
    if (policy.kind === 'sync') return { kind: 'sync', disksMin: size };
    const disks = policy.followers === 'majority' ? Math.floor(size / 2) + 1 : policy.followers + 1;
    return { kind: 'semi-sync', disksMin: disks };
  }

  #membersAmong(nodes: readonly string[]): readonly string[] {
    const membership = this.#ports.membership();
    if (membership === undefined) return nodes;
    const counted = new Set<string>(votingMembersOf(membership).map((member) => member.id));
    return nodes.filter((node) => counted.has(node));
  }

  #heldOf(document: string): number {
    return this.#inFlight.get(document)?.at(-1)?.value ?? this.#ports.appliedValue(document);
  }

  #hold(id: number, document: string, value: number): void {
    const before = this.#inFlight.get(document) ?? [];
    this.#inFlight.set(document, [...before, { id, value, index: undefined }]);
  }

  #forgetInFlight(isOver: (inFlight: InFlight) => boolean): void {
    for (const [document, writes] of this.#inFlight) {
      const rest = writes.filter((inFlight) => !isOver(inFlight));
      if (rest.length === 0) this.#inFlight.delete(document);
      else this.#inFlight.set(document, rest);
    }
  }

  #respond(id: number, told: WriteAnswer): void {
    this.#pending.get(id)?.answer(told);
    this.#pending.delete(id);
  }
}
