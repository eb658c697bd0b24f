/**
 * The pure state machine of a leaderless quorum write, which `QuorumWriteRound` on a node and the coordinating client drive.
 * It takes the answers of replicas, and says which others to ask, what the client may be told, and which owners need a hint.
 *
 *     N = 3, W = 2, sloppy           n1 durable   n2 late         n3 durable
 *     sends at once                  n1  n2  n3
 *     n2 is late                                  ask n4 to stand in for n2
 *     n1 and n3 are durable          met: 2 of 3; n4 keeps n2's copy, or a hint here does
 *
 * A write is a revision, which its receivers join into their graphs by a union. So it does no harm to send it twice, or to lose
 * an answer. The coordinator may be an owner, another node, or a client. Where it is an owner, its own disk answers like the
 * other owners.
 *
 * Invariants:
 * 1. An owner and its fallback nodes are one of the N: together they count once.
 * 2. Only a `durable` answer counts. A fallback node's counts where the quorum is sloppy, and never for PW.
 * 3. The outcome is `failed` only when every node that was asked has said that it does not have the write.
 * 4. The confirmation of a node that is removed from the cluster is void, unless the client has its answer already.
 * 5. Only a write that is stored somewhere gets hints: a write that failed must not appear later.
 *
 * Left out: revisions and bodies, deadlines (the driver calls `onReplicaWriteReplyOverdue` and `endQuorumWriteWait`), and the storage of hints
 * (hint-scheduler.ts).
 */

import type { QuorumStrictness } from './leaderless-settings.ts';

export interface QuorumWritePlan {
  /** All N owners; see placement.ts. */
  readonly owners: readonly string[];
  /** In the order in which to ask them. */
  readonly fallbackNodes: readonly string[];
  readonly w: number;
  readonly pw: number;
  readonly quorum: QuorumStrictness;
  /** Owners that probably do not answer. They are asked all the same, and their fallback nodes at once. */
  readonly suspected: readonly string[];
}

/** `refused`: the node definitely does not have the write. `unknown`: it may have it, but its answer was lost or never came. */
export interface ReplicaWriteReply {
  readonly from: string;
  readonly kind: 'durable' | 'refused' | 'unknown';
}

export interface ReplicaWriteRequest {
  readonly to: string;
  /** The owner for which `to` stands in, and for which it keeps the write as a hint. */
  readonly fallbackFor: string | undefined;
}

const nobody: readonly string[] = [];

type RequestStatus = 'waiting' | 'late' | ReplicaWriteReply['kind'];

interface ReplicaProgress {
  readonly node: string;
  /** The node itself, or the owner for which it stands in. */
  readonly owner: string;
  readonly status: RequestStatus;
}

export interface QuorumWriteState {
  readonly plan: QuorumWritePlan;
  /** Each node once, in the order of asking. The list is short enough to search. */
  readonly asked: readonly ReplicaProgress[];
  /** Time is up: nodes that have not answered by now do not count. */
  readonly closed: boolean;
}

export interface QuorumWriteStep {
  readonly state: QuorumWriteState;
  readonly sends: readonly ReplicaWriteRequest[];
}

/** The nodes that had the write on disk at the time of the answer. */
export interface QuorumWriteAcks {
  readonly owners: readonly string[];
  readonly fallbackNodes: readonly string[];
  /** How many of the N count towards W. */
  readonly reached: number;
}

/**
 * - `open`: not decided yet.
 * - `met`: W and PW are reached.
 * - `partial`: the write is stored, but W and PW are not reached in time; hints and repair go on.
 * - `unknown`: no node said that it has the write, and some node may have it.
 * - `failed`: the write is definitely stored nowhere.
 */
export type QuorumWriteOutcome =
  | { readonly kind: 'open' }
  | { readonly kind: 'met' | 'partial' | 'unknown' | 'failed'; readonly receipt: QuorumWriteAcks };

/** Sends the write to all owners, the coordinator's own disk included if it is one. */
export function startQuorumWrite(plan: QuorumWritePlan): QuorumWriteStep {
  const asked: ReplicaProgress[] = [];
  const sends: ReplicaWriteRequest[] = [];
  for (const owner of plan.owners) {
    asked.push({ node: owner, owner, status: 'waiting' });
    sends.push({ to: owner, fallbackFor: undefined });
  }
  let step: QuorumWriteStep = { state: { plan, asked, closed: false }, sends };
  for (const owner of plan.owners) {
    if (plan.suspected.includes(owner)) step = concatSteps(step, sendToFallback(step.state, owner));
  }
  return step;
}

export function addQuorumWriteReply(state: QuorumWriteState, reply: ReplicaWriteReply): QuorumWriteStep {
  const before = progressOf(state, reply.from);
  // A durable write stays durable, even if a repeated or delayed answer says otherwise.
  if (before === undefined || before.status === 'durable') return { state, sends: [] };
  const next = withStatus(state, reply.from, reply.kind);
  return reply.kind === 'durable' ? { state: next, sends: [] } : sendToFallback(next, before.owner);
}

/** The node answers later than it usually does: its answer still counts, but a fallback node is asked too. */
export function onReplicaWriteReplyOverdue(state: QuorumWriteState, node: string): QuorumWriteStep {
  const before = progressOf(state, node);
  if (before?.status !== 'waiting') return { state, sends: [] };
  return sendToFallback(withStatus(state, node, 'late'), before.owner);
}

/**
 * Voids the confirmation of a node that was removed from the cluster. The other owners may already have bootstrapped
 * the node that takes its place, and that node does not hear of writes that they take afterwards.
 */
export function discardReplicaWriteAck(state: QuorumWriteState, node: string): QuorumWriteState {
  return progressOf(state, node)?.status === 'durable' ? withStatus(state, node, 'unknown') : state;
}

/** Ends the write: owners that do not have it now get hints. Later answers are still taken, and make hints needless. */
export function endQuorumWriteWait(state: QuorumWriteState): QuorumWriteState {
  return { ...state, closed: true };
}

function isQuorumMet({ pw, w }: QuorumWritePlan, { owners, reached }: QuorumWriteAcks): boolean {
  return reached >= w && owners.length >= pw;
}

const open: QuorumWriteOutcome = { kind: 'open' };

export function decideQuorumWrite(state: QuorumWriteState): QuorumWriteOutcome {
  const receipt = receiptOf(state);
  if (isQuorumMet(state.plan, receipt)) return { kind: 'met', receipt };
  if (!state.closed && mayStillMeetQuorum(state)) return open;
  const statuses = state.asked.map(({ status }) => status);
  if (statuses.includes('durable')) return { kind: 'partial', receipt };
  // W cannot be reached any more, but another answer may show whether the write is stored at all.
  if (!state.closed && statuses.some(mayStillAnswer)) return open;
  return { kind: statuses.every((status) => status === 'refused') ? 'failed' : 'unknown', receipt };
}

/**
 * Owners for which the coordinator must keep a hint at present, in the order of the owners. An owner that answers after all
 * leaves this list, and its hint may go.
 */
export function ownersNeedingHints(state: QuorumWriteState): readonly string[] {
  const { asked, closed, plan } = state;
  if (!asked.some(({ status }) => status === 'durable')) return []; // Invariant 5.
  return plan.owners.filter((owner) => {
    const status = progressOf(state, owner)?.status;
    if (status === 'durable' || durableFallbacksOf(state, owner).length > 0) return false;
    return closed || status !== 'waiting' || plan.suspected.includes(owner);
  });
}

function receiptOf(state: QuorumWriteState): QuorumWriteAcks {
  const { asked, plan } = state;
  const owners = plan.owners.filter((owner) => progressOf(state, owner)?.status === 'durable');
  // Most writes have no fallback nodes.
  if (asked.length === plan.owners.length) return { owners, fallbackNodes: nobody, reached: owners.length };
  const fallbackNodes = plan.owners.flatMap((owner) => durableFallbacksOf(state, owner));
  const coveredOwners = plan.owners.filter(
    (owner) => !owners.includes(owner) && durableFallbacksOf(state, owner).length > 0,
  );
  // Invariants 1 and 2.
  const reached = owners.length + (plan.quorum === 'sloppy' ? coveredOwners.length : 0);
  return { owners, fallbackNodes, reached };
}

function durableFallbacksOf({ asked }: QuorumWriteState, owner: string): readonly string[] {
  return asked.flatMap(({ node, owner: of, status }) =>
    of === owner && node !== owner && status === 'durable' ? [node] : [],
  );
}

/** Whether the answers that are still missing could be enough. */
function mayStillMeetQuorum({ asked, plan }: QuorumWriteState): boolean {
  const mayCount = (status: RequestStatus) => status === 'durable' || mayStillAnswer(status);
  const owners = asked.filter(({ node, owner, status }) => node === owner && mayCount(status)).length;
  if (asked.length === plan.owners.length) return owners >= plan.w && owners >= plan.pw;
  const slots = plan.owners.filter((owner) =>
    asked.some((progress) => progress.owner === owner && mayCount(progress.status)),
  ).length;
  return slots >= plan.w && owners >= plan.pw;
}

function mayStillAnswer(status: RequestStatus): boolean {
  return status === 'waiting' || status === 'late';
}

/** Asks the next fallback node for an owner, unless one has been asked already or none is left. */
function sendToFallback(state: QuorumWriteState, owner: string): QuorumWriteStep {
  const { asked, plan } = state;
  if (plan.quorum === 'strict' || state.closed) return { state, sends: [] };
  const hasFallback = asked.some(
    ({ node, owner: of, status }) => of === owner && node !== owner && (status === 'waiting' || status === 'durable'),
  );
  const next = plan.fallbackNodes.find((node) => progressOf(state, node) === undefined);
  if (hasFallback || next === undefined) return { state, sends: [] };
  const grown: readonly ReplicaProgress[] = [...asked, { node: next, owner, status: 'waiting' }];
  return { state: { ...state, asked: grown }, sends: [{ to: next, fallbackFor: owner }] };
}

function progressOf({ asked }: QuorumWriteState, node: string): ReplicaProgress | undefined {
  return asked.find((progress) => progress.node === node);
}

function withStatus({ asked, closed, plan }: QuorumWriteState, node: string, status: RequestStatus): QuorumWriteState {
  const changed = asked.map((progress) =>
    progress.node === node ? { node, owner: progress.owner, status } : progress,
  );
  return { plan, asked: changed, closed };
}

function concatSteps(first: QuorumWriteStep, then: QuorumWriteStep): QuorumWriteStep {
  return { state: then.state, sends: [...first.sends, ...then.sends] };
}
