/**
 * One leaderless read, as an accumulator: it takes the answers of replicas, and says which others to ask, what the document is,
 * and which replicas need a repair.
 *
 *     R = 2 of n1 n2 n3
 *     asks                 n1: all it has         n2: a digest of its leaves
 *     answers              v6, digest 4a…         digest e1…          they differ
 *     asks                                        n2: all it has
 *     answers                                     v7, made from v6
 *     outcome              v7, from n1 and n2; n1 is stale and is sent v7
 *
 * The answers are joined by the union of their revision graphs, so no clock decides which one is newer: either v6 is an
 * ancestor of v7, or they are siblings and both are the answer.
 *
 * Invariants:
 * 1. A replica counts towards R once it has sent its leaves, or a digest that equals that of leaves which another replica sent.
 *    It counts only while its node is in the cluster.
 * 2. The answer is the union of all replicas that counted. With fewer than R and PR the outcome is `unreached`.
 * 3. A repair sends leaves that its receiver does not have. It removes nothing, so siblings survive it.
 * 4. A revision that is alive on one replica and in the grave of another is not part of the answer (leaderless/core/graves.ts).
 *    The replica that holds it is told of the grave: until then a read of other replicas would give another answer.
 * 5. With blocking repair the answer waits until R replicas hold all of it, so that no later read can see less.
 *
 * Left out: bodies (types that extend `Held` add them), deadlines (the driver calls `readIsLate` and `closeRead`), and the
 * transport of repairs.
 */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { believedLeaves } from './graves.ts';
import { type HeldRevision, lackingOf, unionOfHeld } from './held-revisions.ts';
import type { LeaderlessSettings, QuorumKind } from './leaderless-settings.ts';
import type { Steps } from './steps.ts';

export interface ReadPlan {
  /** All N owners in the order in which to ask them: this node's replica first, then the fastest. */
  readonly owners: readonly string[];
  /** Nodes to ask when owners do not answer, if the quorum is sloppy. */
  readonly standIns: readonly string[];
  readonly r: number;
  readonly pr: number;
  readonly quorum: QuorumKind;
  readonly readRepair: LeaderlessSettings['readRepair'];
  /** Whether to ask all but the first for digests. Where replicas usually differ, asking all for their leaves is quicker. */
  readonly digests: boolean;
}

export type ReadReply<Held extends HeldRevision> =
  /**
   * All leaves, tombstones included, and their digest as below; no leaves when the replica does not know the document. If only
   * a grave is left, `grave` has its tombstones, and the digest is that of the tombstones.
   */
  | {
      readonly kind: 'full';
      readonly from: string;
      readonly digest: string | undefined;
      readonly held: readonly Held[];
      readonly grave?: readonly Revision[] | undefined;
    }
  /** See digestOfLeaves. Undefined: the replica does not know the document. */
  | { readonly kind: 'digest'; readonly from: string; readonly digest: string | undefined }
  /** The replica cannot answer: it is away, or is still being filled after it lost its disk. */
  | { readonly kind: 'refused'; readonly from: string }
  /** The replica has stored a repair: these leaves, and these tombstones as a grave. */
  | ({ readonly kind: 'repaired'; readonly from: string } & Omit<Repair<Held>, 'to'>);

export interface ReadAsk {
  readonly to: string;
  readonly want: 'full' | 'digest';
}

/** The state of the document on one replica. */
interface Holding<Held> {
  readonly held: readonly Held[];
  readonly grave: readonly Revision[];
}

interface Asked<Held> {
  readonly want: ReadAsk['want'];
  readonly status: 'waiting' | 'late' | 'answered' | 'refused';
  /** The digest that the replica sent, and its leaves if it sent them. */
  readonly digest: string | undefined;
  readonly holding: Holding<Held> | undefined;
}

export interface ReadState<Held extends HeldRevision> {
  readonly plan: ReadPlan;
  readonly digest: Digest;
  readonly asked: ReadonlyMap<string, Asked<Held>>;
  /** Leaves by their digest. They also tell the state of replicas that sent only the same digest. */
  readonly known: ReadonlyMap<string, Holding<Held>>;
  readonly closed: boolean;
}

export interface ReadStep<Held extends HeldRevision> {
  readonly state: ReadState<Held>;
  readonly asks: readonly ReadAsk[];
}

export type ReadOutcome<Held> =
  | { readonly kind: 'open' }
  /**
   * `leaves` are in order, best first, and empty when no replica knows the document. `grave` has the tombstones of all its
   * graves, `from` the owners and stand-ins that counted.
   */
  | {
      readonly kind: 'answered';
      readonly leaves: readonly Held[];
      readonly grave: readonly Revision[];
      readonly from: readonly string[];
    }
  /** Too few replicas answered, or, with blocking repair, too few have stored the answer. */
  | { readonly kind: 'unreached'; readonly from: readonly string[]; readonly during: 'read' | 'repair' };

export interface Repair<Held> {
  readonly to: string;
  readonly revisions: readonly Held[];
  /** Tombstones to bury the receiver's live revisions, which other replicas know to be dead. Otherwise empty. */
  readonly grave: readonly Revision[];
}

const notAnswered = { digest: undefined, holding: undefined };
const nothing = { held: [], grave: [] };

/** Asks R replicas, the first for its leaves. */
export function startRead<Held extends HeldRevision>(plan: ReadPlan, digest: Digest): ReadStep<Held> {
  return askedEnough({
    state: { plan, digest, asked: new Map(), known: new Map(), closed: false },
    asks: [],
  });
}

export function* addReadReply<Held extends HeldRevision>(
  state: ReadState<Held>,
  reply: ReadReply<Held>,
): Steps<ReadStep<Held>> {
  const before = state.asked.get(reply.from);
  if (before === undefined) return { state, asks: [] };
  switch (reply.kind) {
    case 'repaired':
      return { state: withAsked(state, reply.from, yield* repaired(state, before, reply)), asks: [] };
    case 'refused':
      if (before.holding !== undefined) return { state, asks: [] };
      return decided(withAsked(state, reply.from, { ...before, status: 'refused' }));
    case 'digest':
      // The replica is sending its leaves, so its earlier digest adds nothing.
      if (before.want === 'full') return { state, asks: [] };
      return decided(
        withAsked(state, reply.from, {
          ...before,
          status: 'answered',
          digest: reply.digest,
          holding: undefined,
        }),
      );
    case 'full': {
      const { digest, held, grave = [] } = reply;
      const same = digest === undefined ? undefined : state.known.get(digest);
      // The digest of a grave equals that of its tombstones, but a grave does not hold them as leaves.
      const holding = same?.held.length === held.length ? same : { held, grave };
      const known = digest === undefined ? state.known : new Map(state.known).set(digest, holding);
      return decided(withAsked({ ...state, known }, reply.from, { want: 'full', status: 'answered', digest, holding }));
    }
  }
}

/** The replica answers later than it usually does, so another one is asked as well (speculative retry). */
export function readIsLate<Held extends HeldRevision>(state: ReadState<Held>, node: string): ReadStep<Held> {
  const before = state.asked.get(node);
  if (before?.status !== 'waiting') return { state, asks: [] };
  return decided(withAsked(state, node, { ...before, status: 'late' }));
}

/**
 * Voids the answer of a node that was removed from the cluster, and asks another one: the node that takes its place need not
 * have that answer.
 */
export function readIsVoid<Held extends HeldRevision>(state: ReadState<Held>, node: string): ReadStep<Held> {
  const before = state.asked.get(node);
  if (before?.status !== 'answered') return { state, asks: [] };
  return decided(withAsked(state, node, { ...before, status: 'refused' }));
}

/** Ends the read. Later answers are still taken, and lead to repairs. */
export function closeRead<Held extends HeldRevision>(state: ReadState<Held>): ReadState<Held> {
  return { ...state, closed: true };
}

function isReadEnough<Held extends HeldRevision>(state: ReadState<Held>): boolean {
  const { plan } = state;
  const from = countedOf(state);
  return from.length >= plan.r && from.filter((node) => plan.owners.includes(node)).length >= plan.pr;
}

export function* readOutcome<Held extends HeldRevision>(state: ReadState<Held>): Steps<ReadOutcome<Held>> {
  const { plan, asked, closed } = state;
  const from = countedOf(state);
  if (!isReadEnough(state)) {
    const isOver = closed || ![...asked.values()].some(isStillOpen);
    return isOver ? { kind: 'unreached', from, during: 'read' } : { kind: 'open' };
  }
  if (plan.readRepair === 'blocking') {
    const stale = new Set((yield* readRepairs(state)).map(({ to }) => to));
    const fresh = from.filter((node) => !stale.has(node));
    if (fresh.length < plan.r) {
      return closed ? { kind: 'unreached', from: fresh, during: 'repair' } : { kind: 'open' }; // Invariant 5.
    }
  }
  return { kind: 'answered', leaves: yield* unionOf(state), grave: graveIn(state), from };
}

/**
 * Repairs for all replicas that have answered so far, late ones included; none before R have. A replica that sent only a digest
 * unlike all others is sent all leaves.
 */
export function* readRepairs<Held extends HeldRevision>(state: ReadState<Held>): Steps<readonly Repair<Held>[]> {
  const { plan, asked, digest } = state;
  if (plan.readRepair === 'off' || !isReadEnough(state)) return [];
  const answers = [...asked].filter(([, { status }]) => status === 'answered');
  const holdings = new Set(answers.map(([, ask]) => holdingOf(state, ask)));
  // Replicas that agree need no repair, also when they agree on a grave.
  if (holdings.size === 1) return [];
  const leaves = yield* unionOf(state);
  const dead = graveIn(state);
  const repairs: Repair<Held>[] = [];
  for (const [to, ask] of answers) {
    const holding = holdingOf(state, ask);
    const lacking = holding === undefined ? leaves : yield* lackingOf(leaves, holding.held, digest);
    const revisions = lacking.filter(({ revision }) => !isKnownDead(revision, holding));
    // The leaves that are sent may end the receiver's live revisions already: then it needs no grave.
    const isBuried = dead.length > 0 && leaves.every(isDeleted);
    const left = isBuried ? yield* unionOfHeld([holding?.held ?? [], revisions], digest) : [];
    const grave = left.every(isDeleted) ? [] : dead;
    if (revisions.length > 0 || grave.length > 0) repairs.push({ to, revisions, grave });
  }
  return repairs;
}

/** A grave knows its own tombstones. It does not need tombstones that only end the branches of a merge. */
function isKnownDead<Held>(revision: Revision, holding: Holding<Held> | undefined): boolean {
  if (holding === undefined || holding.grave.length === 0) return false;
  return holding.grave.includes(revision) || hasDerivedForm(revision);
}

function isDeleted({ deleted }: HeldRevision): boolean {
  return deleted;
}

/** Replicas whose leaves are known, and so are part of the answer. */
function countedOf<Held extends HeldRevision>(state: ReadState<Held>): readonly string[] {
  return [...state.asked].flatMap(([node, ask]) =>
    ask.status === 'answered' && holdingOf(state, ask) !== undefined ? [node] : [],
  );
}

/** Leaves out revisions that a grave declares dead: their replica was away when the others forgot the tombstone. */
function* unionOf<Held extends HeldRevision>(state: ReadState<Held>): Steps<readonly Held[]> {
  const leaves = yield* unionOfHeld(
    holdingsIn(state).map(({ held }) => held),
    state.digest,
  );
  return believedLeaves(leaves, graveIn(state));
}

function graveIn<Held extends HeldRevision>(state: ReadState<Held>): readonly Revision[] {
  return [...new Set(holdingsIn(state).flatMap(({ grave }) => grave))];
}

function holdingsIn<Held extends HeldRevision>({ asked }: ReadState<Held>): readonly Holding<Held>[] {
  return [...new Set([...asked.values()].flatMap(({ holding = [] }) => holding))];
}

/** The leaves that a replica sent, or those that another replica with the same digest sent. */
function holdingOf<Held extends HeldRevision>(
  { known }: ReadState<Held>,
  { holding, digest }: Asked<Held>,
): Holding<Held> | undefined {
  return holding ?? (digest === undefined ? nothing : known.get(digest));
}

/** After a repair the replica holds its own leaves and those it was sent, except those that its new grave ended. */
function* repaired<Held extends HeldRevision>(
  state: ReadState<Held>,
  ask: Asked<Held>,
  { grave, revisions }: Omit<Repair<Held>, 'to'>,
): Steps<Asked<Held>> {
  const before = holdingOf(state, ask) ?? nothing;
  const held = yield* unionOfHeld([before.held, revisions], state.digest);
  if (grave.length === 0) return { ...ask, want: 'full', holding: { held, grave: before.grave } };
  const dead = held.filter(isDeleted).map(({ revision }) => revision);
  return { ...ask, want: 'full', holding: { held: [], grave: [...before.grave, ...grave, ...dead] } };
}

/** If digests disagree, asks one replica of each digest for its leaves. */
function decided<Held extends HeldRevision>(state: ReadState<Held>): ReadStep<Held> {
  const isFullUnderWay = [...state.asked.values()].some((ask) => ask.want === 'full' && ask.status === 'waiting');
  // The leaves that are on their way may have the digest in question, so nothing is asked before they arrive.
  if (state.closed || isFullUnderWay) return askedEnough({ state, asks: [] });
  const asks: ReadAsk[] = [];
  const kinds = new Set<string | undefined>();
  let next = state;
  for (const [to, ask] of state.asked) {
    if (ask.status !== 'answered' || holdingOf(state, ask) !== undefined || kinds.has(ask.digest)) continue;
    kinds.add(ask.digest);
    next = withAsked(next, to, { ...ask, want: 'full', status: 'waiting' });
    asks.push({ to, want: 'full' });
  }
  return askedEnough({ state: next, asks });
}

/** Asks further replicas until enough have answered or are likely to answer in time. */
function askedEnough<Held extends HeldRevision>({ state, asks }: ReadStep<Held>): ReadStep<Held> {
  const { plan, closed } = state;
  if (closed) return { state, asks };
  const more = [...asks];
  let next = state;
  const candidates = plan.quorum === 'sloppy' ? [...plan.owners, ...plan.standIns] : plan.owners;
  for (const to of candidates) {
    if (next.asked.has(to)) continue;
    const hopeful = [...next.asked].filter(([, { status }]) => status === 'waiting' || status === 'answered');
    const owners = hopeful.filter(([node]) => plan.owners.includes(node)).length;
    if (hopeful.length >= plan.r && owners >= plan.pr) break;
    const want = plan.digests && hopeful.some(([, ask]) => ask.want === 'full') ? 'digest' : 'full';
    next = withAsked(next, to, { want, status: 'waiting', ...notAnswered });
    more.push({ to, want });
  }
  return { state: next, asks: more };
}

function isStillOpen<Held>({ status }: Asked<Held>): boolean {
  return status === 'waiting' || status === 'late';
}

function withAsked<Held extends HeldRevision>(state: ReadState<Held>, node: string, ask: Asked<Held>): ReadState<Held> {
  return { ...state, asked: new Map(state.asked).set(node, ask) };
}
