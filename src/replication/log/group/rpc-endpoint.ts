/**
 * Sends and serves the management RPCs of a Raft group (hello, join, leadership transfer, membership change), and finds the
 * leader for them. The group's maintenance task and the operator's commands call it.
 */

import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { sendPeerRequest, servePeerRequest } from '../../peers/typed-requests.ts';
import { decideNextRaftJoinStep, type PendingClusterJoins } from './joining.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import type { MembershipChangeOutcome } from './raft/events.ts';
import { lastLogPosition } from './raft/in-memory-log.ts';
import type { RaftInstanceSupervisor } from './replica-supervisor.ts';
import {
  type RaftGroupRpcRequest,
  type RaftGroupRpcResponse,
  type RaftHelloResponse,
  type RaftJoinRequest,
  type RequestableMembershipChange,
  raftGroupRpcPeerRequest,
} from './rpc-messages.ts';

const helloMsMax = 1_000;
const changeRetryMsMax = 3_000;
/** Outcomes after which nothing was done, and another attempt may soon succeed. */
const transientOutcomes: readonly MembershipChangeOutcome[] = [
  'not_leader',
  'not_ready',
  'transferring',
  'change_in_progress',
];

export class RaftGroupRpcEndpoint {
  /** All nodes, this one included, in order. */
  readonly names: readonly string[];
  readonly #supervisor: RaftInstanceSupervisor;
  readonly #joinRequests = new Map<string, RaftJoinRequest>();
  /** Since when a node that has caught up waits for its vote, by the monotonic clock. */
  #waitingSince: number | undefined;
  #mayAnswerHello = true;

  constructor(supervisor: RaftInstanceSupervisor) {
    const { self, peers } = supervisor.options;
    this.#supervisor = supervisor;
    this.names = [self, ...peers].sort();
  }

  /** Undefined: the node does not answer, or has no answer yet. */
  async hello(peer: string): Promise<RaftHelloResponse | undefined> {
    const response = await this.#call(peer, { op: 'hello' }, helloMsMax);
    if (response?.kind !== 'hello') return undefined;
    // From now on this node must not say that it knows no group, even before that is on disk. The requester might found another.
    if (response.hello.founders !== undefined && this.#supervisor.record === undefined) this.#mayAnswerHello = false;
    return response.hello;
  }

  /** Undefined: no leader could be reached. */
  async callLeader(call: RaftGroupRpcRequest): Promise<RaftGroupRpcResponse | undefined> {
    const own = await this.#handle(call);
    if (own.kind !== 'elsewhere') return own;
    const { self } = this.#supervisor.options;
    const { leader } = this.#supervisor.statusSummary();
    for (const peer of leader === undefined || leader === self ? this.#supervisor.others() : [leader]) {
      const response = await this.#call(peer, call);
      if (response !== undefined && response.kind !== 'elsewhere') return response;
    }
    return undefined;
  }

  /** Asks again for a moment while a new leader begins its term, or another change is still under way. */
  async changeMembers(
    change: RequestableMembershipChange,
    alsoTransient?: MembershipChangeOutcome,
  ): Promise<MembershipChangeOutcome> {
    const { options, settings } = this.#supervisor;
    const deadline = options.clock.monotonic() + changeRetryMsMax;
    for (;;) {
      const response = await this.callLeader({ op: 'change', change });
      const outcome = response?.kind === 'change' ? response.outcome : 'not_leader';
      const isTransient = transientOutcomes.includes(outcome) || outcome === alsoTransient;
      if (!isTransient || options.clock.monotonic() >= deadline) return outcome;
      await sleepOnClock(options.clock, settings.retryMs);
    }
  }

  serve(from: string, bytes: Uint8Array): Promise<Uint8Array> {
    return servePeerRequest(raftGroupRpcPeerRequest, { bytes, from }, (call) => this.#handle(call));
  }

  async #call(peer: string, call: RaftGroupRpcRequest, timeoutMs?: number): Promise<RaftGroupRpcResponse | undefined> {
    try {
      return await sendPeerRequest(this.#supervisor.options.transport, peer, raftGroupRpcPeerRequest, call, timeoutMs);
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      const mayBeDone = call.op === 'change' && error.delivery === 'unknown';
      return mayBeDone ? { kind: 'change', outcome: 'unknown' } : undefined;
    }
  }

  async #handle(call: RaftGroupRpcRequest): Promise<RaftGroupRpcResponse> {
    const { requests, replica } = this.#supervisor;
    if (call.op === 'hello') return { kind: 'hello', hello: this.#ownHello() };
    if (call.op === 'join') return this.#join(call.joining);
    if (replica?.raft.role.kind !== 'leader') return { kind: 'elsewhere' };
    switch (call.op) {
      case 'transfer':
        return { kind: 'transfer', outcome: await requests.transfer(call.to) };
      case 'change':
        return { kind: 'change', outcome: await requests.change(call.change) };
    }
  }

  #ownHello(): RaftHelloResponse {
    const { id, record, replica } = this.#supervisor;
    if (record === undefined && !this.#mayAnswerHello) throw new PeerRequestRefusal('it is about to belong to a group');
    const last = replica === undefined ? undefined : lastLogPosition(replica.raft.log);
    return { id, names: this.names, founders: record?.founders, last };
  }

  async #join(joinRequest: RaftJoinRequest): Promise<RaftGroupRpcResponse> {
    const { replica, requests, options } = this.#supervisor;
    this.#joinRequests.set(nodeNameOfNodeId(joinRequest.id), joinRequest);
    const step =
      replica === undefined ? 'not_leader' : decideNextRaftJoinStep(replica.raft, joinRequest, this.#joiningNodes());
    if (step === 'no_majority') this.#waitingSince ??= options.clock.monotonic();
    else if (typeof step === 'object' || step === 'not_leader') this.#waitingSince = undefined;
    if (step === 'not_leader') return { kind: 'elsewhere' };
    return { kind: 'change', outcome: typeof step === 'string' ? step : await requests.change(step) };
  }

  #joiningNodes(): PendingClusterJoins {
    const { arriving, clock, isExpected, mayFound, peers, promotesAll } = this.#supervisor.options;
    // A node that may not found a group was given no names by an operator. It has only learned which nodes there are, and not
    // what they are to be.
    const named = mayFound === false ? [] : peers;
    const waitedMs = this.#waitingSince === undefined ? 0 : clock.monotonic() - this.#waitingSince;
    const awaitsAbsent = arriving === undefined && waitedMs < this.#supervisor.settings.absentThirdMsMax;
    return {
      isExpected: isExpected ?? ((name) => named.includes(name)),
      joinRequests: this.#joinRequests,
      announced: arriving?.() ?? (awaitsAbsent ? named : []),
      awaitsAbsent,
      promotesAll,
    };
  }
}
