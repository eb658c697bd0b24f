/**
 * Turns requests to the Raft core (proposals, reads, changes of leader or members) into promises, and completes each when the
 * core's notice with its number arrives. RaftInstanceSupervisor owns it, and RaftGroup makes its requests through it.
 *
 * Proposals of one tick of the event loop go to the core as one event, so that they become one write and one message.
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { runAtEndOfTick } from '../../../core/runtime/tick-end.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import type { AckPolicyWithTimeout } from './raft/ack-policy.ts';
import type {
  LeadershipTransferOutcome,
  LocalRaftRequest,
  MembershipChangeOutcome,
  RaftNotice,
  RaftProposal,
  RequestedElectionOutcome,
} from './raft/events.ts';
import type { MembershipChange } from './raft/membership.ts';
import type { ConfirmedReadIndex, RaftProposalResult } from './raft-group.ts';

export type ReadIndexResult = ({ readonly kind: 'ready' } & ConfirmedReadIndex) | { readonly kind: 'refused' };

/** Open promises by the number of their request. Each completes once, whatever happens. */
class PendingResults<Result> {
  readonly #open = new Map<number, (result: Result) => void>();

  open(id: number): Promise<Result> {
    return new Promise((resolve) => this.#open.set(id, resolve));
  }

  complete(id: number, result: Result): void {
    const resolve = this.#open.get(id);
    this.#open.delete(id);
    resolve?.(result);
  }

  completeAll(result: Result): void {
    for (const id of [...this.#open.keys()]) this.complete(id, result);
  }
}

export class PendingRaftRequests {
  /** Hands a request to the core; undefined while there is none. */
  readonly #replica: () => { request(request: LocalRaftRequest): void } | undefined;
  readonly #proposals = new PendingResults<RaftProposalResult>();
  readonly #reads = new PendingResults<ReadIndexResult>();
  readonly #transfers = new PendingResults<LeadershipTransferOutcome>();
  readonly #promotions = new PendingResults<RequestedElectionOutcome>();
  readonly #changes = new PendingResults<MembershipChangeOutcome>();
  #batch: RaftProposal[] = [];
  #lastId = 0;

  constructor(replica: () => { request(request: LocalRaftRequest): void } | undefined) {
    this.#replica = replica;
  }

  propose(data: Uint8Array, ack: AckPolicyWithTimeout): Promise<RaftProposalResult> {
    const id = this.#nextId();
    const result = this.#proposals.open(id);
    if (this.#batch.length === 0) runAtEndOfTick(() => this.#flush());
    this.#batch.push({ id, data, ack });
    return result;
  }

  read(): Promise<ReadIndexResult> {
    return this.#submit(this.#reads, (id) => ({ kind: 'read', id }), { kind: 'refused' });
  }

  transfer(to: NodeId | undefined): Promise<LeadershipTransferOutcome> {
    return this.#submit(this.#transfers, (id) => ({ kind: 'transfer', id, to }), 'not_leader');
  }

  promote(): Promise<RequestedElectionOutcome> {
    return this.#submit(this.#promotions, (id) => ({ kind: 'promote', id }), 'no_voter');
  }

  force(forced: Omit<Extract<LocalRaftRequest, { kind: 'force' }>, 'id' | 'kind'>): Promise<RequestedElectionOutcome> {
    return this.#submit(this.#promotions, (id) => ({ kind: 'force', id, ...forced }), 'no_voter');
  }

  change(change: MembershipChange): Promise<MembershipChangeOutcome> {
    return this.#submit(this.#changes, (id) => ({ kind: 'change_membership', id, change }), 'not_leader');
  }

  handleNotice(notice: RaftNotice): void {
    switch (notice.kind) {
      case 'proposal_rejected':
        this.#proposals.complete(notice.id, rejected(notice));
        return;
      case 'acknowledged':
        this.#proposals.complete(notice.id, acknowledged(notice));
        return;
      case 'read_ready':
        this.#reads.complete(notice.id, { kind: 'ready', index: notice.index, by: notice.by });
        return;
      case 'read_refused':
        this.#reads.complete(notice.id, { kind: 'refused' });
        return;
      case 'transfer_ended':
        this.#transfers.complete(notice.id, notice.outcome);
        return;
      case 'promotion_ended':
        this.#promotions.complete(notice.id, notice.outcome);
        return;
      case 'membership_change_ended':
        this.#changes.complete(notice.id, notice.outcome);
        return;
      default:
        return;
    }
  }

  /** Completes all requests after the core is gone. Some of them may still come about. */
  failAll(): void {
    const unsent = this.#batch;
    this.#batch = [];
    for (const { id } of unsent) this.#proposals.complete(id, noGroup);
    this.#proposals.completeAll({ kind: 'unknown' });
    this.#reads.completeAll({ kind: 'refused' });
    this.#transfers.completeAll('not_leader');
    this.#promotions.completeAll('not_elected');
    this.#changes.completeAll('unknown');
  }

  #flush(): void {
    const proposals = this.#batch;
    this.#batch = [];
    const replica = this.#replica();
    if (proposals.length === 0) return;
    if (replica !== undefined) replica.request({ kind: 'propose', proposals });
    else for (const { id } of proposals) this.#proposals.complete(id, noGroup);
  }

  #submit<Result>(
    pending: PendingResults<Result>,
    make: (id: number) => LocalRaftRequest,
    none: Result,
  ): Promise<Result> {
    const replica = this.#replica();
    if (replica === undefined) return Promise.resolve(none);
    const id = this.#nextId();
    const promise = pending.open(id);
    replica.request(make(id));
    return promise;
  }

  #nextId(): number {
    this.#lastId += 1;
    return this.#lastId;
  }
}

const noGroup: RaftProposalResult = { kind: 'rejected', reason: 'no_group', leader: undefined };

function rejected({ reason, leader }: Extract<RaftNotice, { kind: 'proposal_rejected' }>): RaftProposalResult {
  return { kind: 'rejected', reason, leader: leader === undefined ? undefined : nodeNameOfNodeId(leader) };
}

function acknowledged({ outcome, receipt }: Extract<RaftNotice, { kind: 'acknowledged' }>): RaftProposalResult {
  if (outcome === 'unknown') return { kind: 'unknown' };
  return { kind: 'acknowledged', outcome, receipt, index: receipt.index, term: receipt.term };
}
