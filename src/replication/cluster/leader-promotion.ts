/**
 * Makes this node the cluster's Raft leader when an operator runs `tercet promote`; `Cluster.promote` calls it. A plan
 * says what that does and what it may lose.
 *
 *     promote            an election, or the present leader hands over: nothing committed is lost
 *     promote, forced    this node goes on with the voters that answer; only for a majority that is gone, because writes that
 *                        only the others hold are given up until these nodes come back, and they are fenced
 *
 * Every member is asked before a promotion is forced. If the members that answer can elect a leader, an ordinary promotion is
 * enough and loses less. A majority alone may not be able to: a witness votes only for a node that has every write the witness
 * has counted for, and the disk of the only such voter may be gone.
 */

import type { LeaderChoiceMode } from '../../core/config/config.ts';
import { failure, type TercetError } from '../../core/errors/errors.ts';
import { majoritySizeOf } from '../../core/replication/quorum.ts';
import type { RaftMemberProbeResult } from '../log/group/administration.ts';
import type { RequestedElectionOutcome } from '../log/group/raft/events.ts';
import { isCandidateLogUpToDate } from '../log/group/raft/in-memory-log.ts';
import type { RaftGroup, RaftNodeStatus } from '../log/group/raft-group.ts';
import { formatNodeWasRemovedText } from '../log/group/removal.ts';

export interface LeaderPromotionOptions {
  readonly dryRun: boolean;
  readonly force: boolean;
}

/**
 * Asks each of these voters for its leader; null: it knows none. Voters that do not answer are left out. The request
 * does not use the stream between nodes: if another node runs under the name of this one, the others refuse its stream.
 */
export type PollVotersForLeader = (voters: readonly string[]) => Promise<ReadonlyMap<string, string | null>>;

/** Why there is no link to a node that runs, as after its clock or its secret was changed; undefined: there is no such reason. */
export type ExplainRefusedPeerLink = (name: string) => string | undefined;

/** The advice for a node that answers and has no log open. */
const idleMemberAdvice =
  'It runs, but takes no part in the group: "tercet status" and its log say why, for example a full disk.';

const appointmentLossText =
  'nothing committed; async writes that only the old leader has are recovered when it returns';

/**
 * Promotes this node, or with `dryRun` only tells what that would do.
 * @throws TercetError `precondition_failed`, `not_found`, `removed_from_cluster`, `service_unavailable`
 */
export async function promoteSelfToLeader(
  group: RaftGroup,
  { dryRun, force }: LeaderPromotionOptions,
  leaderChoice: LeaderChoiceMode,
  pollLeaders: PollVotersForLeader = async () => new Map(),
  explainRefusedLink: ExplainRefusedPeerLink = () => undefined,
): Promise<object> {
  const status = group.status();
  const { id, removal, self } = status;
  // The others do not listen to a removed node, so they could not tell it that they have a leader.
  if (removal !== undefined) {
    const reason = `${formatNodeWasRemovedText(id, removal)} If none of the others is left, start it with --new-cluster.`;
    throw failure('removed_from_cluster', reason);
  }
  const members = force ? await group.survey() : [];
  const staying = stayingVoters(status, members);
  const plan = force
    ? forcedPlan(status, { members, staying }, explainRefusedLink)
    : ordinaryPlan(status, leaderChoice);
  const leaders = force ? await pollLeaders(others(status)) : new Map<string, string | null>();
  // A forced leader drops entries that only another member has. So the member whose log is furthest has to be promoted.
  const isFurthest = [undefined, self].includes(successorAmong(members, self)?.name);
  const isStuck = isFurthest && leaders.size > 0 && !isLed(status, leaders);
  const needlessForceError = force
    ? (errorIfMajorityHasLeader(status, leaders) ?? errorIfElectionSuffices(self, members))
    : undefined;
  const blocker =
    errorIfNoCandidate(status, { members, isLed: isLed(status, leaders) }) ??
    (isStuck ? undefined : needlessForceError);
  if (dryRun) {
    const refused = blocker === undefined ? {} : { refused: blocker.reason };
    return { ok: blocker === undefined, dry_run: true, ...refused, ...plan };
  }
  if (blocker !== undefined) throw blocker;
  const outcome = await (force
    ? electOrForce(group, { mayBeElected: needlessForceError !== undefined, staying }, pollLeaders)
    : group.promote());
  if (outcome === 'no_voter') {
    const reason = `${self} is no voter as the cluster has it now: see who the members are, and name one.`;
    throw failure('precondition_failed', reason);
  }
  const ok = outcome === 'elected' || outcome === 'already_leader';
  return { ok, outcome, ...plan, leader: group.status().leader };
}

/** If the members that answer should be able to elect a leader, this tries an election first: it would lose nothing. */
async function electOrForce(
  group: RaftGroup,
  { mayBeElected, staying }: { readonly mayBeElected: boolean; readonly staying: readonly string[] },
  pollLeaders: PollVotersForLeader,
): Promise<RequestedElectionOutcome> {
  if (mayBeElected) {
    const outcome = await group.promote();
    const status = group.status();
    if (outcome === 'elected' || isLed(status, await pollLeaders(others(status)))) return outcome;
  }
  return group.forcePromotion(staying);
}

/**
 * The other voters that keep their votes under a forced leader, so that writes do not depend on its disk alone. A voter with
 * entries that this node lacks has to give them up first, and is taken in again.
 */
function stayingVoters(status: RaftNodeStatus, members: readonly RaftMemberProbeResult[]): readonly string[] {
  // Voters that should be able to elect a leader, and are not, would hold up the forced one as well.
  if (successorAmong(members, status.self) !== undefined) return [];
  return members
    .filter((member) => member.name !== status.self && isRespondingVoter(member))
    .filter(({ last }) => last !== undefined && !isLogAhead(last, status))
    .map(({ name }) => name);
}

function isLed({ leader }: RaftNodeStatus, leaders: ReadonlyMap<string, string | null>): boolean {
  return leader !== undefined || [...leaders.values()].some((each) => each !== null);
}

function others({ members, self }: RaftNodeStatus): readonly string[] {
  return members.filter(({ kind, name }) => kind !== 'learner' && name !== self).map(({ name }) => name);
}

/** Refuses to force while a majority has a leader. Undefined: no majority goes on without this node. */
function errorIfMajorityHasLeader(
  status: RaftNodeStatus,
  leaders: ReadonlyMap<string, string | null>,
): TercetError | undefined {
  const leader = [...leaders.values()].find((each) => each !== null);
  if (leader === undefined || leaders.size < majoritySizeOf(others(status).length + 1)) return undefined;
  const names = [...leaders.keys()].join(', ');
  return failure(
    'precondition_failed',
    `${names} answer, and ${leader} leads them: there is nothing to force. If they do not listen to ${status.self}, its log says why; another node of that name may run.`,
  );
}

/** A living leader hands over when its successor has everything. An appointment does not wait for that. */
function ordinaryPlan({ leader, self, ...status }: RaftNodeStatus, leaderChoice: LeaderChoiceMode): object {
  const isHandedOver = leader === self || (leader !== undefined && leaderChoice === 'elected');
  return {
    node: self,
    leader,
    may_lose: isHandedOver ? 'nothing' : appointmentLossText,
    uncommitted_entries_here: uncommitted(status),
    fenced: leader === undefined || leader === self ? [] : [leader],
  };
}

function forcedPlan(
  status: RaftNodeStatus,
  { members, staying }: { readonly members: readonly RaftMemberProbeResult[]; readonly staying: readonly string[] },
  explainRefusedLink: ExplainRefusedPeerLink,
): object {
  const others = members.filter(({ name }) => name !== status.self);
  const unreachable = others.filter(({ answers }) => !answers).map(({ name }) => name);
  const ahead = others.flatMap(({ kind, name, last }) => {
    if (last === undefined || !isLogAhead(last, status)) return [];
    const more = Math.max(0, last.index - status.lastIndex);
    const without = kind === 'witness' ? ', without their documents' : '';
    return [`${name}: ${more === 0 ? 'entries of a later term' : `${more} entries more`}${without}`];
  });
  return {
    node: status.self,
    leader: status.leader,
    may_lose: lossText(unreachable, isLearner(status)),
    correct_first: others.flatMap(({ answers, last, name }) => {
      const why = answers ? (last === undefined ? idleMemberAdvice : undefined) : explainRefusedLink(name);
      return why === undefined ? [] : [`${name}: ${why}`];
    }),
    known_only_to: ahead,
    uncommitted_entries_here: uncommitted(status),
    goes_on_with: staying,
    fenced: others.map(({ name }) => name).filter((name) => !staying.includes(name)),
  };
}

function lossText(unreachable: readonly string[], isOfLearner: boolean): string {
  const whose = unreachable.length === 0 ? 'other nodes' : unreachable.join(', ');
  const text = `what only ${whose} hold, acknowledged writes among it; it is recovered when they do`;
  return isOfLearner ? `${text}. No acknowledgement waited for this node, a learner: it may lack any of them` : text;
}

function isLearner({ id, members }: RaftNodeStatus): boolean {
  return members.some((member) => member.id === id && member.kind === 'learner');
}

/** The order of logs in the Raft paper (§5.4.1): the later last term wins; with equal terms the longer log does. */
function isLogAhead(last: { readonly index: number; readonly term: number }, { lastIndex, lastTerm }: RaftNodeStatus) {
  return last.term > lastTerm || (last.term === lastTerm && last.index > lastIndex);
}

function uncommitted({ commit, lastIndex }: Pick<RaftNodeStatus, 'commit' | 'lastIndex'>): number {
  return Math.max(0, lastIndex - commit);
}

interface SurveyResult {
  /** Empty unless the promotion is forced. */
  readonly members: readonly RaftMemberProbeResult[];
  /** Whether a member that answers knows a leader. */
  readonly isLed: boolean;
}

/**
 * Why this node cannot lead; undefined: it can. If forced, a learner may lead when no voter answers, and so may a node that was
 * left behind by a leader that is gone.
 */
function errorIfNoCandidate(status: RaftNodeStatus, surveyed: SurveyResult): TercetError | undefined {
  const { fencedOut, id, members, role, self, stopped } = status;
  const refused = (reason: string) => failure('precondition_failed', reason);
  if (stopped) {
    return failure(
      'service_unavailable',
      `${self} takes no part in the cluster at the moment, and its log says why: name another node.`,
    );
  }
  const isForced = surveyed.members.length > 0;
  if (fencedOut && (surveyed.isLed || !isForced))
    return refused(`A majority went on without ${self}: it is taken in again by itself.`);
  // Members are found by their disk: a node that lost its disk has the name of a voter, and is none.
  const kind = members.find((member) => member.id === id)?.kind;
  switch (kind) {
    case 'voter':
      return undefined;
    case 'learner':
      if (isForced && !surveyed.members.some(isRespondingVoter)) return undefined;
      return refused(
        `${self} is a learner, which cannot lead: make it a voter first, with "tercet node promote ${self}", or name one.`,
      );
    case 'witness':
      return refused(`${self} is a witness, which cannot lead: name a voter.`);
    case undefined:
      return role === 'leader'
        ? refused(`${self} leads only until its own removal is committed: name a voter.`)
        : failure('not_found', `${self} is no member of the cluster: name a voter.`);
  }
}

function isRespondingVoter({ answers, kind }: RaftMemberProbeResult): boolean {
  return answers && kind === 'voter';
}

/** Refuses to force where an ordinary promotion is enough. Undefined: only forcing helps. */
function errorIfElectionSuffices(self: string, members: readonly RaftMemberProbeResult[]): TercetError | undefined {
  const successor = successorAmong(members, self);
  if (successor === undefined) return undefined;
  const votingMembers = members.filter(({ kind }) => kind !== 'learner');
  const reached = votingMembers.filter(({ answers }) => answers);
  const names = reached.map(({ name }) => name).join(', ');
  return failure(
    'precondition_failed',
    `${reached.length} of ${votingMembers.length} voters can be reached (${names}), which is a majority: use "tercet promote ${successor.name}" without --force.`,
  );
}

/** A voter that the members which answer can elect, this node if possible. */
function successorAmong(members: readonly RaftMemberProbeResult[], self: string): RaftMemberProbeResult | undefined {
  const votingMembers = members.filter(({ kind }) => kind !== 'learner');
  const reached = votingMembers.filter(({ answers }) => answers);
  const electable = reached.filter(
    (member) => member.kind === 'voter' && votesFor(member, reached) >= majoritySizeOf(votingMembers.length),
  );
  return electable.find(({ name }) => name === self) ?? electable[0];
}

/** The number of members that would vote for it. A member whose last entry is not known yet counts, too. */
function votesFor({ last }: RaftMemberProbeResult, votingMembers: readonly RaftMemberProbeResult[]): number {
  return votingMembers.filter((other) => !last || !other.last || isCandidateLogUpToDate(last, other.last)).length;
}
