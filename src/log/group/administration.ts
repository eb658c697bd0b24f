/** Changes that an operator wants in a group: another leader, more or fewer members. Any node may be asked for them. */

import type { NodeId } from '../../replication/strategy.ts';
import { pause } from '../../runtime/pause.ts';
import type { GroupCaller } from './caller.ts';
import type { Hello } from './calls.ts';
import { forcedTerm } from './forced-term.ts';
import type { GroupHome } from './home.ts';
import { asIndex, asTerm, type LogPosition, type MemberKind } from './raft/entry.ts';
import type { MembershipOutcome, PromotionOutcome, TransferOutcome } from './raft/events.ts';
import type { Vote } from './raft/membership.ts';
import type { GroupSettings } from './settings.ts';

/** A node that is to become a member. */
export interface Newcomer {
  readonly name: string;
  readonly kind: 'learner' | 'witness';
  /** The URL at which the others will reach it; undefined where they know it. */
  readonly url?: string | undefined;
}

/** Other members, by name, that change when a node gets its vote. */
export interface Beside {
  /** A silent member that loses its vote first. Only the leader can do that. */
  readonly replaced?: string | undefined;
  /** A learner that becomes a voter in the same change. */
  readonly partner?: string | undefined;
}

export type AdmissionOutcome =
  | MembershipOutcome
  | 'unreachable'
  /** The node belongs to another group, with other founders. */
  | 'other_group'
  /**
   * The witness is from before a membership was forced. It may have counted for writes that were given up, and cannot learn what
   * took their place.
   */
  | 'outdated_witness';

/** One member's answer when all members are asked. */
export interface SurveyedMember {
  readonly name: string;
  readonly kind: MemberKind;
  /** Whether the member answers, with the disk that belongs to its id. */
  readonly answers: boolean;
  /** The end of its log; undefined if it does not answer, or has no log. */
  readonly last?: LogPosition | undefined;
}

export class GroupAdministration {
  readonly #home: GroupHome;
  readonly #caller: GroupCaller;

  constructor(home: GroupHome, caller: GroupCaller) {
    this.#home = home;
    this.#caller = caller;
  }

  /** Makes the leader hand over, whichever node that is. `to` is a node's name; undefined: the voter whose log is furthest. */
  async transferLeadership(to: string | undefined): Promise<TransferOutcome> {
    const target = to === undefined ? undefined : this.#memberNamed(to);
    if (to !== undefined && target === undefined) return 'no_such_voter';
    const answer = await this.#caller.askLeader({ op: 'transfer', to: target });
    return answer?.kind === 'transfer' ? answer.outcome : 'not_leader';
  }

  /** Makes this node stand for leader. If another node leads, that one hands over first. */
  async promote(): Promise<PromotionOutcome> {
    const { desk, id, options, settings } = this.#home;
    const { leader, role } = this.#home.status();
    const mustBeAsked = settings.raft.leaderChoice === 'elected' && leader !== undefined;
    if (!mustBeAsked || leader === options.self || role === 'leader') return desk.promote();
    // A node does not stand against a leader that lives: the leader hands over instead.
    const answer = await this.#caller.askLeader({ op: 'transfer', to: id });
    if (answer?.kind !== 'transfer') return 'not_elected';
    if (answer.outcome === 'no_such_voter') return 'no_voter';
    const leads = await this.#home.until((now) => now.role === 'leader', electionMsMax(settings));
    return leads ? 'elected' : 'not_elected';
  }

  /**
   * This node goes on with these nodes (and itself) although the majority is lost, which is then fenced out. Entries that only
   * the others had are given up until these come back.
   */
  async forcePromotion(voters: readonly string[]): Promise<PromotionOutcome> {
    const { desk, id, options, record, removal } = this.#home;
    // A removed node hears nothing from the others, so it looks alone to itself. It may not have asked yet whether it was
    // removed.
    if (record !== undefined) await removal.ask(record.founders);
    if (this.#home.standing().removal !== undefined) return 'no_voter';
    const { leftBehind = [], lineage = 0, members: known, term } = this.#home.status();
    // Of two disks of one node, the later one is the one that is there.
    const ids = [
      id,
      ...voters.flatMap((name) => (known.findLast((each) => each.name === name)?.id as NodeId | undefined) ?? []),
    ];
    // Nodes that return look for this one at the address in the membership. It may have moved since it was last a member of
    // theirs.
    const ownUrl = options.urlOf?.(options.self);
    const members = [...new Set(ids)].map((member) => {
      const url = (member === id ? ownUrl : undefined) ?? known.find((each) => each.id === member)?.url;
      return { id: member, kind: 'voter' as const, ...(url !== undefined && { url }) };
    });
    const place = [...known, ...leftBehind]
      .map((each) => each.id)
      .toSorted()
      .indexOf(id);
    const facts = { nowMs: options.clock.now(), known: Math.max(term, lineage), place };
    return desk.force({ term: forcedTerm(facts), members });
  }

  /** Takes a node in, whichever node leads. The new node must be reachable, also from here. */
  async addMember({ name, kind, url }: Newcomer, beside: Beside = {}): Promise<AdmissionOutcome> {
    if (this.#memberNamed(name) !== undefined) return 'already_so';
    const hello = await this.#acquainted(name);
    if (hello === undefined) return 'unreachable';
    const founders = this.#home.record?.founders ?? [];
    if (hello.founders !== undefined && hello.founders.join() !== founders.join()) return 'other_group';
    const { last = { index: 0, term: 0 } } = hello;
    const { lineage = 0 } = this.#home.status();
    if (kind === 'witness' && last.index > 0 && last.term < lineage) return 'outdated_witness';
    const newcomer = { node: hello.id, ...(url !== undefined && { url }) };
    return kind === 'learner'
      ? this.#caller.changeMembers({ kind: 'add_learner', ...newcomer })
      : this.#giveVote({ kind: 'add_witness', ...newcomer }, beside);
  }

  /**
   * Greets a node until it answers. The node's own stream to this one may still be on its way, and its answers before that are
   * lost.
   */
  async #acquainted(name: string): Promise<Hello | undefined> {
    const { options, settings } = this.#home;
    const deadline = options.clock.monotonic() + settings.acquaintanceMsMax;
    for (;;) {
      const hello = await this.#caller.hello(name);
      if (hello !== undefined || options.clock.monotonic() >= deadline) return hello;
      await pause(options.clock, settings.retryMs);
    }
  }

  /** Asks every member, within a second or so. */
  survey(): Promise<readonly SurveyedMember[]> {
    const { lastIndex, lastTerm, members, self } = this.#home.status();
    return Promise.all(
      members.map(async ({ id, name, kind }): Promise<SurveyedMember> => {
        const own = { index: asIndex(lastIndex), term: asTerm(lastTerm) };
        if (name === self) return { name, kind, answers: id === this.#home.id, last: own };
        const hello = await this.#caller.hello(name);
        const answers = hello?.id === id;
        return { name, kind, answers, last: answers ? hello.last : undefined };
      }),
    );
  }

  async promoteLearner(name: string, beside: Beside = {}): Promise<MembershipOutcome> {
    const node = this.#memberNamed(name);
    return node === undefined ? 'no_such_member' : this.#giveVote({ kind: 'promote_learner', node }, beside);
  }

  async #giveVote(vote: Vote, beside: Beside): Promise<MembershipOutcome> {
    if (beside.partner !== undefined) {
      const partner = this.#memberNamed(beside.partner);
      return partner === undefined ? 'no_such_member' : this.#caller.changeMembers({ ...vote, partner });
    }
    const old = beside.replaced === undefined ? undefined : this.#memberNamed(beside.replaced);
    if (old === undefined) return this.#caller.changeMembers(vote);
    const outcome = await this.#home.desk.change({ kind: 'demote', node: old, successor: vote.node });
    if (outcome !== 'committed' && outcome !== 'already_so') return outcome;
    // The learner had caught up, and lacks only this change.
    return this.#caller.changeMembers(vote, 'lagging');
  }

  /**
   * Removes a member. A leader that is removed leads until that is committed. After that there is no leader until another member
   * misses it.
   */
  async removeMember(name: string): Promise<MembershipOutcome> {
    const { leftBehind } = this.#home.status();
    const missing = leftBehind?.find((each) => each.id === name || each.name === name);
    const node = this.#memberNamed(name) ?? (missing?.id as NodeId | undefined);
    return node === undefined ? 'no_such_member' : this.#caller.changeMembers({ kind: 'remove', node });
  }

  /** Finds a member by its name, or by its id where one name may mean two disks. */
  #memberNamed(name: string): NodeId | undefined {
    const member = this.#home.status().members.find((each) => each.id === name || each.name === name);
    return member === undefined ? undefined : (member.id as NodeId);
  }
}

function electionMsMax({ raft, tickMs }: GroupSettings): number {
  return 2 * raft.electionTicksMax * tickMs;
}
