/** Takes transactions as the leader. src/core/replication/transaction.ts decides on them, and this desk keeps its invariants. */

import { decideTransaction, idsLockedByTransaction } from '../src/core/replication/transaction.ts';
import type { AckPolicyWithTimeout } from '../src/replication/log/group/raft/ack-policy.ts';
import type { RaftNotice } from '../src/replication/log/group/raft/events.ts';
import type { Canary } from './canaries.ts';
import { encodeCommand, traceDocument } from './commands.ts';
import type { SimulatedTransaction } from './history.ts';
import type { ResponseCallback, TransactionAnswer } from './requests.ts';
import type { LogWriteHandlerPorts } from './write-handler.ts';

const ack: AckPolicyWithTimeout = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'fail',
  timeoutTicks: 20,
};

interface Attempt {
  readonly transaction: SimulatedTransaction;
  readonly answer: ResponseCallback<TransactionAnswer>;
  readonly isAfterBarrier: boolean;
}

export class TransactionHandler {
  readonly #ports: LogWriteHandlerPorts;
  readonly #canary: Canary;
  /** Both by the id of the proposal. */
  readonly #answers = new Map<number, Attempt['answer']>();
  readonly #locks = new Map<number, { readonly ids: readonly string[]; index?: number }>();
  readonly #waiting: Attempt[] = [];

  constructor(ports: LogWriteHandlerPorts, canary: Canary) {
    this.#ports = ports;
    this.#canary = canary;
  }

  transact(transaction: SimulatedTransaction, answer: Attempt['answer']): void {
    this.#try({ transaction, answer, isAfterBarrier: false });
  }

  hear(notice: RaftNotice): void {
    if (notice.kind === 'proposal_logged') {
      const lock = this.#locks.get(notice.id);
      if (lock !== undefined) lock.index = notice.position.index;
    } else if (notice.kind === 'proposal_rejected') {
      this.#locks.delete(notice.id);
      this.#respond(notice.id, this.#tryAgain());
    } else if (notice.kind === 'acknowledged') {
      this.#respond(
        notice.id,
        notice.outcome === 'met' ? this.#told('committed', notice.receipt.index) : this.#tryAgain(),
      );
    } else if (notice.kind === 'role' && notice.role !== 'leader') this.#locks.clear();
  }

  applied(): void {
    for (const [id, { index }] of this.#locks)
      if (index !== undefined && index <= this.#ports.appliedIndex()) this.#locks.delete(id);
    for (const attempt of this.#waiting.splice(0)) this.#try(attempt);
  }

  #try(attempt: Attempt): void {
    const { appliedValue: current, knowsWholeLog, nextId, propose, readBarrier } = this.#ports;
    const { decideTransaction: decide = decideTransaction, lockedIds: idsOf = idsLockedByTransaction } = this.#canary;
    const { answer, isAfterBarrier } = attempt;
    const { reads, value, writes } = attempt.transaction;
    if (!knowsWholeLog()) return answer(this.#tryAgain());
    const ids = idsOf(reads, writes);
    const isLocked = [...this.#locks.values()].some((lock) => lock.ids.some((id) => ids.includes(id)));
    if (isLocked) return void this.#waiting.push(attempt);
    const trace = current(traceDocument(value)) === value ? 'made' : 'not_made';
    const { kind } = decide({ reads, current, traces: writes.map(() => trace) });
    if (kind === 'commit' && writes.length > 0) {
      const id = nextId();
      this.#answers.set(id, answer);
      this.#locks.set(id, { ids });
      propose(id, encodeCommand({ kind: 'transaction', writes, value }), ack);
    } else if (kind === 'repeated' || isAfterBarrier)
      answer(this.#told(kind === 'conflict' ? 'conflict' : 'committed'));
    else
      readBarrier((isReady) => (isReady ? this.#try({ ...attempt, isAfterBarrier: true }) : answer(this.#tryAgain())));
  }

  #told(kind: 'committed' | 'conflict', index = this.#ports.appliedIndex()): TransactionAnswer {
    return { kind, index, lineage: this.#ports.lineage() };
  }

  #tryAgain(): TransactionAnswer {
    return { kind: 'try_again', leader: this.#ports.leader() };
  }

  #respond(id: number, told: TransactionAnswer): void {
    this.#answers.get(id)?.(told);
    this.#answers.delete(id);
  }
}
