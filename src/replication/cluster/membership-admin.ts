/**
 * Changes the members of the cluster's Raft group for the `/_cluster/nodes` endpoints: adds, promotes and removes nodes
 * while writes go on. Each request of an operator is checked first, and a refusal says what to do.
 *
 *   add      meet the node at its URL (streams both ways) ─► hello ─► a change of members in the log
 *   promote  a learner that has caught up becomes a voter; a silent member loses its vote first, or the cluster would need the new one
 *   remove   the others forget the node, unless `--peers` names it
 *
 * HTTP brings each request to the leader. So the leader itself has reached a new node before it adds it.
 */

import {
  isLoopbackHost,
  isValidNodeName,
  type LeaderChoiceMode,
  normalizeNodeUrl,
  type PeerNode,
} from '../../core/config/config.ts';
import { failure, type TercetError } from '../../core/errors/errors.ts';
import { majoritySizeOf } from '../../core/replication/quorum.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { AddRaftMemberOutcome } from '../log/group/administration.ts';
import type { RaftGroup, RaftMemberStatus } from '../log/group/raft-group.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type {
  AddedClusterMember,
  AddNodeRequest,
  ClusterMembershipService,
  NodeRemovalQuorumPreview,
} from '../services/node-services.ts';
import type { NodeAddressBook } from './address-book.ts';

/** The time that a new node has to open its stream to this one. It is shorter if no process listens at the address. */
const connectMsMax = 5_000;
const startingMsMax = 1_000;
const pollMs = 25;

export interface ClusterMembershipAdminContext {
  readonly group: () => RaftGroup;
  readonly addresses: NodeAddressBook;
  readonly transport: Pick<PeerTransport, 'linkState' | 'takesPeers'>;
  /** Without a secret, only nodes on this machine can be added. */
  readonly hasSecret: boolean;
  readonly leaderChoice: LeaderChoiceMode;
  readonly clock: Clock;
}

export class ClusterMembershipAdmin implements ClusterMembershipService {
  readonly #context: ClusterMembershipAdminContext;

  constructor(context: ClusterMembershipAdminContext) {
    this.#context = context;
  }

  async add({ name, url, kind }: AddNodeRequest, partner?: string): Promise<AddedClusterMember> {
    const peer = this.#validateNewPeer({ name, url });
    const { addresses, group } = this.#context;
    if (partner !== undefined && kind !== 'witness')
      throw failure('bad_request', 'A learner gets no vote: `with` is for a witness, or for promoting a learner.');
    if (partner !== undefined) this.#learnerNamed(partner);
    const replaced = kind === 'witness' ? await this.#chooseSilentMemberToDemote() : undefined;
    addresses.invite(peer);
    let outcome: AddRaftMemberOutcome = 'unreachable';
    try {
      await this.#waitForLink(peer);
      outcome = await group().addMember({ name, kind, url: peer.url }, { partner, replaced });
    } finally {
      // The membership has the address of a node that was added. If the outcome is unknown, the node may have been added.
      if (outcome !== 'committed' && outcome !== 'unknown') addresses.withdrawInvitation(name);
    }
    if (outcome !== 'committed')
      throw refusal(outcome, outcome === 'lagging' ? (partner ?? name) : name, this.#members());
    return kind === 'witness' ? this.#describeVotingMember(name, replaced) : this.#describeMember(name);
  }

  async promote(name: string, replaced?: string, partner?: string): Promise<AddedClusterMember> {
    const { id } = this.#learnerNamed(name);
    if (partner !== undefined && this.#learnerNamed(partner).id === id)
      throw failure('bad_request', `\`with\` has to name another learner than ${name}.`);
    const silent = await this.#chooseSilentMemberToDemote(replaced);
    const outcome = await this.#context.group().promoteLearner(id, { partner, replaced: silent });
    const named = outcome === 'lagging' && partner !== undefined ? `${name} or ${partner}` : name;
    if (outcome !== 'committed') throw refusal(outcome, named, this.#members());
    return replaced !== undefined && (silent ?? replaced) === replaced
      ? this.#describeMember(name)
      : this.#describeVotingMember(name, silent);
  }

  async remove(name: string): Promise<void> {
    const { id, leftBehind = [], members, role } = this.#context.group().status();
    const known = [...members, ...leftBehind];
    // A node that was being taken in with a new disk has several.
    const disks = known.filter((each) => each.name === name || each.id === name);
    if (disks.length === 0) throw noSuchMemberError(name, known);
    if (role === 'leader' && disks.some((disk) => disk.id === id)) await this.#handOver(name);
    for (const disk of disks) {
      const outcome = await this.#context.group().removeMember(disk.id);
      if (outcome !== 'committed') throw refusal(outcome, name, this.#members());
    }
  }

  async planRemoval(name: string): Promise<NodeRemovalQuorumPreview> {
    const { leader, leftBehind = [], members } = this.#context.group().status();
    const known = [...members, ...leftBehind];
    const stays = (each: Pick<RaftMemberStatus, 'id' | 'name'>) => each.name !== name && each.id !== name;
    if (known.every(stays)) throw noSuchMemberError(name, known);
    const votingMembers = members.filter((each) => each.kind !== 'learner' && stays(each));
    const silent = await this.#silentVotingMembers();
    const inTouch = votingMembers.filter((each) => !silent.includes(each.name)).length;
    const needed = majoritySizeOf(Math.max(1, votingMembers.length));
    const handsOver = leader === name;
    const blocker = () => {
      if (leader === undefined) return refusal('not_leader', name, members);
      if (votingMembers.every(({ kind }) => kind !== 'voter')) return refusal('last_voter', name, members);
      if (handsOver && this.#context.leaderChoice === 'appointed') return appointLeaderFirstError(name);
      return inTouch < needed ? refusal('no_majority', name, members) : undefined;
    };
    return { voters: votingMembers.length, needed, inTouch, handsOver, blocker: blocker() };
  }

  /** Makes another node the leader, which then removes this one. So the cluster is never without a leader. @throws TercetError */
  async #handOver(name: string): Promise<void> {
    const hasSuccessor = this.#members().some((other) => other.kind === 'voter' && other.name !== name);
    if (!hasSuccessor) return;
    if (this.#context.leaderChoice === 'appointed') throw appointLeaderFirstError(name);
    if ((await this.#context.group().transferLeadership(undefined)) === 'done') throw failure('not_leader');
  }

  #validateNewPeer({ name, url: text }: PeerNode): PeerNode {
    const { addresses, hasSecret, transport } = this.#context;
    if (!isValidNodeName(name))
      throw failure('bad_request', `${JSON.stringify(name)} cannot be a node's name: use for example n4.`);
    const url = normalizeNodeUrl(text);
    if (url === undefined) {
      throw failure(
        'bad_request',
        `${JSON.stringify(text)} is no URL of a node: write it without path or password, for example http://10.0.0.4:5984.`,
      );
    }
    const { members, self } = this.#context.group().status();
    const present = members.find((member) => member.name === name);
    if (present !== undefined)
      throw failure('conflict', `${name} is a ${present.kind} already.`, { subcode: 'already_member' });
    if (name === self) throw failure('conflict', `${name} is the node that was asked.`);
    const fixed = addresses.operatorGivenUrlOf(name);
    if (fixed !== undefined && fixed !== url)
      throw failure('conflict', `${self} was told that ${name} is at ${fixed}: use that, or correct its --peers.`);
    const other = addresses.peers().find((peer) => peer.url === url && peer.name !== name);
    if (other !== undefined) throw failure('conflict', `${url} is the address of ${other.name}.`);
    if (!transport.takesPeers || (!hasSecret && !isLoopbackHost(new URL(url).hostname))) {
      throw failure(
        'precondition_failed',
        `${self} was started without a secret, by which nodes know each other: restart all with the same --secret-file.`,
      );
    }
    if (addresses.urlOf(self) === undefined) {
      throw failure(
        'precondition_failed',
        `${self} does not know where others reach it: restart it with --advertise http://HOST:PORT.`,
      );
    }
    return { name, url };
  }

  /** @throws TercetError `service_unavailable` with the reason */
  async #waitForLink({ name, url }: PeerNode): Promise<void> {
    const { clock, transport } = this.#context;
    const invitedAt = clock.monotonic();
    for (;;) {
      const state = transport.linkState(name);
      if (state.kind === 'up') return;
      const isUnderWay = state.kind !== 'down' || state.isPassing === true;
      const timeoutMs = isUnderWay ? connectMsMax : state.isRefused ? 0 : startingMsMax;
      if (clock.monotonic() - invitedAt >= timeoutMs) {
        const why = state.kind === 'down' ? state.reason : 'it does not answer';
        throw failure(
          'service_unavailable',
          `${name} cannot be reached at ${url} (${why}): is it running, with --node ${name} and --join? Nothing was changed.`,
        );
      }
      await sleepOnClock(clock, pollMs);
    }
  }

  #members(): readonly RaftMemberStatus[] {
    return this.#context.group().status().members;
  }

  #memberNamed(name: string): RaftMemberStatus {
    const members = this.#members();
    const member = members.find((each) => each.name === name || each.id === name);
    if (member === undefined) throw noSuchMemberError(name, members);
    return member;
  }

  #learnerNamed(name: string): RaftMemberStatus {
    const member = this.#memberNamed(name);
    if (member.kind === 'voter') throw failure('conflict', `${name} is a voter already.`);
    if (member.kind === 'witness')
      throw failure('conflict', `${name} is a witness, which has no documents: remove it, and add it as a learner.`);
    return member;
  }

  /** Asks the members, because one that stopped a moment ago still seems to be in touch. */
  async #silentVotingMembers(): Promise<readonly string[]> {
    const members = await this.#context.group().survey();
    return members.filter(({ kind, last }) => kind !== 'learner' && last === undefined).map(({ name }) => name);
  }

  /** The silent member that loses its vote before a node gets one: the one that is replaced, or any if the others would be no majority. */
  async #chooseSilentMemberToDemote(replaced?: string): Promise<string | undefined> {
    const silent = await this.#silentVotingMembers();
    const votingMembers = this.#members().filter(({ kind }) => kind !== 'learner');
    if (replaced !== undefined && silent.includes(replaced)) return replaced;
    return votingMembers.length - silent.length < majoritySizeOf(votingMembers.length + 1) ? silent[0] : undefined;
  }

  /** @param silent the member that has lost its vote although the operator did not name it */
  #describeVotingMember(name: string, silent: string | undefined): AddedClusterMember {
    const members = this.#members();
    if (silent !== undefined) {
      const remedy = members.some((member) => member.name === silent) ? 'Promote it' : 'Add it again';
      const warning = `${silent} does not answer and has lost its vote, so that the cluster does not depend on ${name}. ${remedy} when it is back, or remove it.`;
      return { ...this.#describeMember(name), warning };
    }
    if (members.filter(({ kind }) => kind !== 'learner').length !== 2) return this.#describeMember(name);
    const warning = 'The cluster has two voters and needs both. Add a third one, or a witness.';
    return { ...this.#describeMember(name), warning };
  }

  #describeMember(name: string): AddedClusterMember {
    const { id, kind, url } = this.#memberNamed(name);
    return { name, id, kind, url: this.#context.addresses.urlOf(name) ?? url };
  }
}

function appointLeaderFirstError(name: string): TercetError {
  return failure('precondition_failed', `${name} leads: appoint another one first, with "tercet promote".`);
}

function noSuchMemberError(name: string, members: readonly Pick<RaftMemberStatus, 'name'>[]): TercetError {
  const names = members.map((member) => member.name).toSorted();
  return failure('not_found', `${JSON.stringify(name)} is no member; there are ${names.join(', ')}.`);
}

/** Says why the change was not made, and what an operator can do. */
function refusal(
  outcome: Exclude<AddRaftMemberOutcome, 'committed'>,
  name: string,
  members: readonly RaftMemberStatus[],
): TercetError {
  switch (outcome) {
    case 'already_so':
      return failure('conflict', `${name} is a member of that kind already.`);
    case 'no_such_member':
      return noSuchMemberError(name, members);
    case 'other_group':
      return failure(
        'conflict',
        `${name} has a group of its own, because it ran alone: start it with --join and an empty data directory.`,
      );
    case 'outdated_witness':
      return failure(
        'conflict',
        `${name} is from before a leader was forced, and may have counted for writes that were given up: start it with --join and an empty data directory.`,
      );
    case 'unreachable':
      return failure('service_unavailable', `${name} does not answer; nothing was changed.`);
    case 'last_voter':
      return failure('precondition_failed', `${name} is the last voter: add another one first.`);
    case 'not_alone':
      return failure(
        'precondition_failed',
        'Two nodes get their votes together only beside a single voter: give one after the other.',
      );
    case 'no_majority':
      return failure(
        'precondition_failed',
        `After this change too few voters would be in touch, and the group could not go on: bring them back, or remove those that are gone first.`,
      );
    case 'lagging': {
      const lag = members.find((member) => member.name === name)?.lagEntries;
      const behind = lag === undefined ? 'is still catching up' : `lacks ${lag} entries`;
      return failure('precondition_failed', `${name} ${behind}: try again when it has caught up.`, {
        subcode: 'learner_lags',
      });
    }
    case 'not_leader':
      return failure('no_leader', 'Nobody leads at the moment; nothing was changed.');
    case 'not_ready':
    case 'transferring':
    case 'change_in_progress':
      return failure('service_unavailable', 'Another change is under way; nothing was changed.', {
        retryAfterSeconds: 1,
      });
    case 'unknown':
      return failure(
        'write_outcome_unknown',
        'The leader was lost while the change was on its way: see what the members are now.',
      );
  }
}
