/**
 * An operator's commands for a Raft group: transfer or force leadership, and add, promote or remove members. They work on any
 * node. RaftGroup inherits them, and the cluster's admin code (membership-admin.ts, leader-promotion.ts) calls them.
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import { termForForcedLeadership } from './forced-term.ts';
import type { LeadershipTransferOutcome, MembershipChangeOutcome, RequestedElectionOutcome } from './raft/events.ts';
import { asLogIndex, asRaftTerm, type LogPosition, type RaftMemberKind } from './raft/log-entry.ts';
import type { AddVotingMemberChange } from './raft/membership.ts';
import type { RaftInstanceSupervisor } from './replica-supervisor.ts';
import type { RaftGroupRpcEndpoint } from './rpc-endpoint.ts';
import type { RaftHelloResponse } from './rpc-messages.ts';
import type { RaftGroupSettings } from './settings.ts';

export interface NewRaftMember {
  readonly name: string;
  readonly kind: 'learner' | 'witness';
  /** The URL at which the others will reach it; undefined where they know it. */
  readonly url?: string | undefined;
}

/** Other members, by name, that change when a node gets its vote. */
export interface LearnerPromotionSideChanges {
  /** A silent member that loses its vote first. Only the leader can do that. */
  readonly replaced?: string | undefined;
  /** A learner that becomes a voter in the same change. */
  readonly partner?: string | undefined;
}

export type AddRaftMemberOutcome =
  | MembershipChangeOutcome
  | 'unreachable'
  /** The node belongs to another group, with other founders. */
  | 'other_group'
  /**
   * The witness is from before a membership was forced. It may have counted for writes that were given up, and cannot learn what
   * took their place.
   */
  | 'outdated_witness';

export interface RaftMemberProbeResult {
  readonly name: string;
  readonly kind: RaftMemberKind;
  /** Whether the member answers, with the disk that belongs to its id. */
  readonly answers: boolean;
  /** The end of its log; undefined if it does not answer, or has no log. */
  readonly last?: LogPosition | undefined;
}

export class RaftGroupAdministration {
  readonly #supervisor: RaftInstanceSupervisor;
  readonly #rpc: RaftGroupRpcEndpoint;

  constructor(supervisor: RaftInstanceSupervisor, rpc: RaftGroupRpcEndpoint) {
    this.#supervisor = supervisor;
    this.#rpc = rpc;
  }

  /** Makes the leader hand over, whichever node that is. `to` is a node's name; undefined: the voter whose log is furthest. */
  async transferLeadership(to: string | undefined): Promise<LeadershipTransferOutcome> {
    const target = to === undefined ? undefined : this.#memberNamed(to);
    if (to !== undefined && target === undefined) return 'no_such_voter';
    const response = await this.#rpc.callLeader({ op: 'transfer', to: target });
    return response?.kind === 'transfer' ? response.outcome : 'not_leader';
  }

  /** Makes this node stand for leader. If another node leads, that one hands over first. */
  async promote(): Promise<RequestedElectionOutcome> {
    const { requests, id, options, settings } = this.#supervisor;
    const { leader, role } = this.#supervisor.status();
    const needsTransfer = settings.raft.leaderChoice === 'elected' && leader !== undefined;
    if (!needsTransfer || leader === options.self || role === 'leader') return requests.promote();
    // A node does not stand against a leader that lives: the leader hands over instead.
    const response = await this.#rpc.callLeader({ op: 'transfer', to: id });
    if (response?.kind !== 'transfer') return 'not_elected';
    if (response.outcome === 'no_such_voter') return 'no_voter';
    const leads = await this.#supervisor.until((now) => now.role === 'leader', electionMsMax(settings));
    return leads ? 'elected' : 'not_elected';
  }

  /**
   * This node goes on with these nodes (and itself) although the majority is lost, which is then fenced out. Entries that only
   * the others had are given up until these come back.
   */
  async forcePromotion(voters: readonly string[]): Promise<RequestedElectionOutcome> {
    const { requests, id, options, record, removal } = this.#supervisor;
    // A removed node hears from no other, so it seems to be the last one. It may not have asked yet whether it was removed.
    if (record !== undefined) await removal.poll(record.founders);
    if (this.#supervisor.statusSummary().removal !== undefined) return 'no_voter';
    const { leftBehind = [], lineage = 0, members: known, term } = this.#supervisor.status();
    // Of two disks of one node, the later one is the one that is there.
    const ids = [
      id,
      ...voters.flatMap((name) => (known.findLast((each) => each.name === name)?.id as NodeId | undefined) ?? []),
    ];
    // Returning nodes look for this one at the address in the membership, and it may have moved since they last saw it.
    const ownUrl = options.urlOf?.(options.self);
    const members = [...new Set(ids)].map((member) => {
      const url = (member === id ? ownUrl : undefined) ?? known.find((each) => each.id === member)?.url;
      return { id: member, kind: 'voter' as const, ...(url !== undefined && { url }) };
    });
    const rank = [...known, ...leftBehind]
      .map((each) => each.id)
      .toSorted()
      .indexOf(id);
    const input = { nowMs: options.clock.now(), known: Math.max(term, lineage), rank };
    return requests.force({ term: termForForcedLeadership(input), members });
  }

  /** Takes a node in, whichever node leads. The new node must be reachable, also from here. */
  async addMember(
    { name, kind, url }: NewRaftMember,
    accompanying: LearnerPromotionSideChanges = {},
  ): Promise<AddRaftMemberOutcome> {
    if (this.#memberNamed(name) !== undefined) return 'already_so';
    const hello = await this.#awaitHello(name);
    if (hello === undefined) return 'unreachable';
    const founders = this.#supervisor.record?.founders ?? [];
    if (hello.founders !== undefined && hello.founders.join() !== founders.join()) return 'other_group';
    const { last = { index: 0, term: 0 } } = hello;
    const { lineage = 0 } = this.#supervisor.status();
    if (kind === 'witness' && last.index > 0 && last.term < lineage) return 'outdated_witness';
    const newcomer = { node: hello.id, ...(url !== undefined && { url }) };
    return kind === 'learner'
      ? this.#rpc.changeMembers({ kind: 'add_learner', ...newcomer })
      : this.#giveVote({ kind: 'add_witness', ...newcomer }, accompanying);
  }

  /** Greets a node until it answers. Its answers are lost until its own stream to this node is open. */
  async #awaitHello(name: string): Promise<RaftHelloResponse | undefined> {
    const { options, settings } = this.#supervisor;
    const deadline = options.clock.monotonic() + settings.helloWaitMsMax;
    for (;;) {
      const hello = await this.#rpc.hello(name);
      if (hello !== undefined || options.clock.monotonic() >= deadline) return hello;
      await sleepOnClock(options.clock, settings.retryMs);
    }
  }

  /** Asks every member, within a second or so. */
  survey(): Promise<readonly RaftMemberProbeResult[]> {
    const { lastIndex, lastTerm, members, self } = this.#supervisor.status();
    return Promise.all(
      members.map(async ({ id, name, kind }): Promise<RaftMemberProbeResult> => {
        const own = { index: asLogIndex(lastIndex), term: asRaftTerm(lastTerm) };
        if (name === self) return { name, kind, answers: id === this.#supervisor.id, last: own };
        const hello = await this.#rpc.hello(name);
        const answers = hello?.id === id;
        return { name, kind, answers, last: answers ? hello.last : undefined };
      }),
    );
  }

  async promoteLearner(name: string, accompanying: LearnerPromotionSideChanges = {}): Promise<MembershipChangeOutcome> {
    const node = this.#memberNamed(name);
    return node === undefined ? 'no_such_member' : this.#giveVote({ kind: 'promote_learner', node }, accompanying);
  }

  async #giveVote(
    vote: AddVotingMemberChange,
    accompanying: LearnerPromotionSideChanges,
  ): Promise<MembershipChangeOutcome> {
    if (accompanying.partner !== undefined) {
      const partner = this.#memberNamed(accompanying.partner);
      return partner === undefined ? 'no_such_member' : this.#rpc.changeMembers({ ...vote, partner });
    }
    const old = accompanying.replaced === undefined ? undefined : this.#memberNamed(accompanying.replaced);
    if (old === undefined) return this.#rpc.changeMembers(vote);
    const outcome = await this.#supervisor.requests.change({ kind: 'demote', node: old, successor: vote.node });
    if (outcome !== 'committed' && outcome !== 'already_so') return outcome;
    // The learner had caught up, and lacks only this change.
    return this.#rpc.changeMembers(vote, 'lagging');
  }

  /** A removed leader leads until that is committed. The group then has no leader until another member misses it. */
  async removeMember(name: string): Promise<MembershipChangeOutcome> {
    const { leftBehind } = this.#supervisor.status();
    const missing = leftBehind?.find((each) => each.id === name || each.name === name);
    const node = this.#memberNamed(name) ?? (missing?.id as NodeId | undefined);
    return node === undefined ? 'no_such_member' : this.#rpc.changeMembers({ kind: 'remove', node });
  }

  /** Finds a member by its name, or by its id where one name may mean two disks. */
  #memberNamed(name: string): NodeId | undefined {
    const { members } = this.#supervisor.status();
    return members.find((each) => each.id === name || each.name === name)?.id as NodeId | undefined;
  }
}

function electionMsMax({ raft, tickMs }: RaftGroupSettings): number {
  return 2 * raft.electionTicksMax * tickMs;
}
