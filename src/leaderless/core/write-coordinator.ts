/**
 * One leaderless write, as an accumulator: it takes the answers of replicas, and says which others to ask, what the client may
 * be told, and which owners need a hint.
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
 * 1. An owner and its stand-ins are one of the N: together they count once.
 * 2. Only a `durable` answer counts. A stand-in's counts where the quorum is sloppy, and never for PW.
 * 3. The outcome is `failed` only when every node that was asked has said that it does not have the write.
 * 4. The confirmation of a node that is removed from the cluster is void, unless the client has its answer already.
 * 5. Only a write that is stored somewhere gets hints: a write that failed must not appear later.
 *
 * Left out: revisions and bodies, deadlines (the driver calls `writeIsLate` and `closeWrite`), and the storage of hints
 * (hints.ts).
 */

import type { QuorumKind } from './leaderless-settings.ts';

export interface WritePlan {
  /** All N owners; see placement.ts. */
  readonly owners: readonly string[];
  /** In the order in which to ask them. */
  readonly standIns: readonly string[];
  readonly w: number;
  readonly pw: number;
  readonly quorum: QuorumKind;
  /** Owners that probably do not answer. They are asked all the same, and their stand-ins at once. */
  readonly suspected: readonly string[];
}

/** `refused`: the node definitely does not have the write. `unknown`: it may have it, but its answer was lost or never came. */
export interface WriteReply {
  readonly from: string;
  readonly kind: 'durable' | 'refused' | 'unknown';
}

export interface WriteSend {
  readonly to: string;
  /** The owner for which `to` stands in, and for which it keeps the write as a hint. */
  readonly standsInFor: string | undefined;
}

const nobody: readonly string[] = [];

type AskStatus = 'waiting' | 'late' | WriteReply['kind'];

interface Asked {
  readonly node: string;
  /** The node itself, or the owner for which it stands in. */
  readonly owner: string;
  readonly status: AskStatus;
}

export interface WriteState {
  readonly plan: WritePlan;
  /** Each node once, in the order of asking. The list is short enough to search. */
  readonly asked: readonly Asked[];
  /** Time is up: nodes that have not answered by now do not count. */
  readonly closed: boolean;
}

export interface WriteStep {
  readonly state: WriteState;
  readonly sends: readonly WriteSend[];
}

/** The nodes that had the write on disk at the time of the answer. */
export interface WriteReceipt {
  readonly owners: readonly string[];
  readonly standIns: readonly string[];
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
export type WriteOutcome =
  | { readonly kind: 'open' }
  | { readonly kind: 'met' | 'partial' | 'unknown' | 'failed'; readonly receipt: WriteReceipt };

/** Sends the write to all owners, the coordinator's own disk included if it is one. */
export function startWrite(plan: WritePlan): WriteStep {
  const asked: Asked[] = [];
  const sends: WriteSend[] = [];
  for (const owner of plan.owners) {
    asked.push({ node: owner, owner, status: 'waiting' });
    sends.push({ to: owner, standsInFor: undefined });
  }
  let step: WriteStep = { state: { plan, asked, closed: false }, sends };
  for (const owner of plan.owners) {
    if (plan.suspected.includes(owner)) step = joined(step, replaced(step.state, owner));
  }
  return step;
}

export function addWriteReply(state: WriteState, reply: WriteReply): WriteStep {
  const before = askOf(state, reply.from);
  // A durable write stays durable, even if a repeated or delayed answer says otherwise.
  if (before === undefined || before.status === 'durable') return { state, sends: [] };
  const next = withStatus(state, reply.from, reply.kind);
  return reply.kind === 'durable' ? { state: next, sends: [] } : replaced(next, before.owner);
}

/** The node answers later than it usually does: its answer still counts, but a stand-in is asked too. */
export function writeIsLate(state: WriteState, node: string): WriteStep {
  const before = askOf(state, node);
  if (before?.status !== 'waiting') return { state, sends: [] };
  return replaced(withStatus(state, node, 'late'), before.owner);
}

/**
 * Voids the confirmation of a node that was removed from the cluster. The other owners may already have filled the node that
 * takes its place, and that node does not hear of writes that they take afterwards.
 */
export function writeIsVoid(state: WriteState, node: string): WriteState {
  return askOf(state, node)?.status === 'durable' ? withStatus(state, node, 'unknown') : state;
}

/** Ends the write: owners that do not have it now get hints. Later answers are still taken, and settle hints. */
export function closeWrite(state: WriteState): WriteState {
  return { ...state, closed: true };
}

function isEnough({ pw, w }: WritePlan, { owners, reached }: WriteReceipt): boolean {
  return reached >= w && owners.length >= pw;
}

const open: WriteOutcome = { kind: 'open' };

export function writeOutcome(state: WriteState): WriteOutcome {
  const receipt = receiptOf(state);
  if (isEnough(state.plan, receipt)) return { kind: 'met', receipt };
  if (!state.closed && mayBecomeEnough(state)) return open;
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
export function owedHints(state: WriteState): readonly string[] {
  const { asked, closed, plan } = state;
  if (!asked.some(({ status }) => status === 'durable')) return []; // Invariant 5.
  return plan.owners.filter((owner) => {
    const status = askOf(state, owner)?.status;
    if (status === 'durable' || holdsFor(state, owner).length > 0) return false;
    return closed || status !== 'waiting' || plan.suspected.includes(owner);
  });
}

function receiptOf(state: WriteState): WriteReceipt {
  const { asked, plan } = state;
  const owners = plan.owners.filter((owner) => askOf(state, owner)?.status === 'durable');
  // Most writes have no stand-ins.
  if (asked.length === plan.owners.length) return { owners, standIns: nobody, reached: owners.length };
  const standIns = plan.owners.flatMap((owner) => holdsFor(state, owner));
  const stoodFor = plan.owners.filter((owner) => !owners.includes(owner) && holdsFor(state, owner).length > 0);
  // Invariants 1 and 2.
  const reached = owners.length + (plan.quorum === 'sloppy' ? stoodFor.length : 0);
  return { owners, standIns, reached };
}

/** Stand-ins that have stored the write for this owner. */
function holdsFor({ asked }: WriteState, owner: string): readonly string[] {
  return asked.flatMap(({ node, owner: of, status }) =>
    of === owner && node !== owner && status === 'durable' ? [node] : [],
  );
}

/** Whether the answers that are still missing could be enough. */
function mayBecomeEnough({ asked, plan }: WriteState): boolean {
  const mayCount = (status: AskStatus) => status === 'durable' || mayStillAnswer(status);
  const owners = asked.filter(({ node, owner, status }) => node === owner && mayCount(status)).length;
  if (asked.length === plan.owners.length) return owners >= plan.w && owners >= plan.pw;
  const slots = plan.owners.filter((owner) => asked.some((ask) => ask.owner === owner && mayCount(ask.status))).length;
  return slots >= plan.w && owners >= plan.pw;
}

function mayStillAnswer(status: AskStatus): boolean {
  return status === 'waiting' || status === 'late';
}

/** Asks the next stand-in for an owner, unless one has been asked already or none is left. */
function replaced(state: WriteState, owner: string): WriteStep {
  const { asked, plan } = state;
  if (plan.quorum === 'strict' || state.closed) return { state, sends: [] };
  const isStoodFor = asked.some(
    ({ node, owner: of, status }) => of === owner && node !== owner && (status === 'waiting' || status === 'durable'),
  );
  const next = plan.standIns.find((node) => askOf(state, node) === undefined);
  if (isStoodFor || next === undefined) return { state, sends: [] };
  const grown: readonly Asked[] = [...asked, { node: next, owner, status: 'waiting' }];
  return { state: { ...state, asked: grown }, sends: [{ to: next, standsInFor: owner }] };
}

function askOf({ asked }: WriteState, node: string): Asked | undefined {
  return asked.find((ask) => ask.node === node);
}

function withStatus({ asked, closed, plan }: WriteState, node: string, status: AskStatus): WriteState {
  const changed = asked.map((ask) => (ask.node === node ? { node, owner: ask.owner, status } : ask));
  return { plan, asked: changed, closed };
}

function joined(first: WriteStep, then: WriteStep): WriteStep {
  return { state: then.state, sends: [...first.sends, ...then.sends] };
}
