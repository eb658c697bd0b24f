/**
 * The pure state machine of a leaderless quorum read, which `QuorumReadRound` on a node and the coordinating client drive. It
 * takes the answers of replicas, and says which others to ask, what the document is, and which replicas need read repair.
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
 * 4. A revision that is alive on one replica and in the grave of another is not part of the answer (core/leaderless/graves.ts).
 *    The replica that holds it is told of the grave: until then a read of other replicas would give another answer.
 * 5. With blocking repair the answer waits until R replicas hold all of it, so that no later read can see less.
 *
 * Left out: bodies (types that extend `Leaf` add them), deadlines (the driver calls `onReplicaReadReplyOverdue` and `endQuorumReadWait`), and the
 * transport of repairs.
 */

import type { DigestFunction, RevisionId } from '../document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../document/graph/tree-projection.ts';
import { dropResurrectedLeaves } from './graves.ts';
import type { LeaderlessSettings, QuorumStrictness } from './leaderless-settings.ts';
import type { PausableComputation } from './pausable-work.ts';
import { findLeavesMissingOnReplica, type RevisionWithPath, unionReplicaLeaves } from './replica-leaves.ts';

export interface QuorumReadPlan {
  /** All N owners in the order in which to ask them: this node's replica first, then the fastest. */
  readonly owners: readonly string[];
  /** Nodes to ask when owners do not answer, if the quorum is sloppy. */
  readonly fallbackNodes: readonly string[];
  readonly r: number;
  readonly pr: number;
  readonly quorum: QuorumStrictness;
  readonly readRepair: LeaderlessSettings['readRepair'];
  /** Whether to ask all but the first for digests. Where replicas usually differ, asking all for their leaves is quicker. */
  readonly digests: boolean;
}

export type ReplicaReadReply<Leaf extends RevisionWithPath> =
  /**
   * All leaves, tombstones included, and their digest as below; no leaves when the replica does not know the document. If only
   * a grave is left, `grave` has its tombstones, and the digest is that of the tombstones.
   */
  | {
      readonly kind: 'full';
      readonly from: string;
      readonly digest: string | undefined;
      readonly held: readonly Leaf[];
      readonly grave?: readonly RevisionId[] | undefined;
    }
  /** See hashLeafRevisions. Undefined: the replica does not know the document. */
  | { readonly kind: 'digest'; readonly from: string; readonly digest: string | undefined }
  /** The replica cannot answer: it is away, or is still bootstrapping after it lost its disk. */
  | { readonly kind: 'refused'; readonly from: string }
  /** The replica has stored a repair: these leaves, and these tombstones as a grave. */
  | ({ readonly kind: 'repaired'; readonly from: string } & Omit<ReadRepair<Leaf>, 'to'>);

export interface ReplicaReadRequest {
  readonly to: string;
  readonly want: 'full' | 'digest';
}

interface DocumentState<Leaf> {
  readonly held: readonly Leaf[];
  readonly grave: readonly RevisionId[];
}

interface ReplicaProgress<Leaf> {
  readonly want: ReplicaReadRequest['want'];
  readonly status: 'waiting' | 'late' | 'answered' | 'refused';
  /** The digest that the replica sent, and its leaves if it sent them. */
  readonly digest: string | undefined;
  readonly documentState: DocumentState<Leaf> | undefined;
}

export interface QuorumReadState<Leaf extends RevisionWithPath> {
  readonly plan: QuorumReadPlan;
  readonly digest: DigestFunction;
  readonly asked: ReadonlyMap<string, ReplicaProgress<Leaf>>;
  /** Leaves by their digest. They also tell the state of replicas that sent only the same digest. */
  readonly known: ReadonlyMap<string, DocumentState<Leaf>>;
  readonly closed: boolean;
}

export interface QuorumReadStep<Leaf extends RevisionWithPath> {
  readonly state: QuorumReadState<Leaf>;
  readonly requests: readonly ReplicaReadRequest[];
}

export type QuorumReadOutcome<Leaf> =
  | { readonly kind: 'open' }
  /**
   * `leaves` are in order, best first, and empty when no replica knows the document. `grave` has the tombstones of all
   * its graves, `from` the owners and fallback nodes that counted.
   */
  | {
      readonly kind: 'answered';
      readonly leaves: readonly Leaf[];
      readonly grave: readonly RevisionId[];
      readonly from: readonly string[];
    }
  /** Too few replicas answered, or, with blocking repair, too few have stored the answer. */
  | { readonly kind: 'unreached'; readonly from: readonly string[]; readonly during: 'read' | 'repair' };

export interface ReadRepair<Leaf> {
  readonly to: string;
  readonly revisions: readonly Leaf[];
  /** Tombstones to bury the receiver's live revisions, which other replicas know to be dead. Otherwise empty. */
  readonly grave: readonly RevisionId[];
}

const notAnswered = { digest: undefined, documentState: undefined };
const noDocument = { held: [], grave: [] };

/** Asks R replicas, the first for its leaves. */
export function startQuorumRead<Leaf extends RevisionWithPath>(
  plan: QuorumReadPlan,
  digest: DigestFunction,
): QuorumReadStep<Leaf> {
  return requestUntilQuorum({
    state: { plan, digest, asked: new Map(), known: new Map(), closed: false },
    requests: [],
  });
}

export function* addQuorumReadReply<Leaf extends RevisionWithPath>(
  state: QuorumReadState<Leaf>,
  reply: ReplicaReadReply<Leaf>,
): PausableComputation<QuorumReadStep<Leaf>> {
  const before = state.asked.get(reply.from);
  if (before === undefined) return { state, requests: [] };
  switch (reply.kind) {
    case 'repaired':
      return { state: withProgress(state, reply.from, yield* applyRepair(state, before, reply)), requests: [] };
    case 'refused':
      if (before.documentState !== undefined) return { state, requests: [] };
      return resolveDigestMismatch(withProgress(state, reply.from, { ...before, status: 'refused' }));
    case 'digest':
      // The replica is sending its leaves, so its earlier digest adds nothing.
      if (before.want === 'full') return { state, requests: [] };
      return resolveDigestMismatch(
        withProgress(state, reply.from, {
          ...before,
          status: 'answered',
          digest: reply.digest,
          documentState: undefined,
        }),
      );
    case 'full': {
      const { digest, held, grave = [] } = reply;
      const same = digest === undefined ? undefined : state.known.get(digest);
      // The digest of a grave equals that of its tombstones, but a grave does not hold them as leaves.
      const documentState = same?.held.length === held.length ? same : { held, grave };
      const known = digest === undefined ? state.known : new Map(state.known).set(digest, documentState);
      return resolveDigestMismatch(
        withProgress({ ...state, known }, reply.from, { want: 'full', status: 'answered', digest, documentState }),
      );
    }
  }
}

/** The replica answers later than it usually does, so another one is asked as well (speculative retry). */
export function onReplicaReadReplyOverdue<Leaf extends RevisionWithPath>(
  state: QuorumReadState<Leaf>,
  node: string,
): QuorumReadStep<Leaf> {
  const before = state.asked.get(node);
  if (before?.status !== 'waiting') return { state, requests: [] };
  return resolveDigestMismatch(withProgress(state, node, { ...before, status: 'late' }));
}

/** Voids the answer of a removed node, and asks another one: the node's successor need not have that answer. */
export function discardReplicaReadReply<Leaf extends RevisionWithPath>(
  state: QuorumReadState<Leaf>,
  node: string,
): QuorumReadStep<Leaf> {
  const before = state.asked.get(node);
  if (before?.status !== 'answered') return { state, requests: [] };
  return resolveDigestMismatch(withProgress(state, node, { ...before, status: 'refused' }));
}

/** Ends the read. Later answers are still taken, and lead to repairs. */
export function endQuorumReadWait<Leaf extends RevisionWithPath>(state: QuorumReadState<Leaf>): QuorumReadState<Leaf> {
  return { ...state, closed: true };
}

function isQuorumMet<Leaf extends RevisionWithPath>(state: QuorumReadState<Leaf>): boolean {
  const { plan } = state;
  const from = countedReplicas(state);
  return from.length >= plan.r && from.filter((node) => plan.owners.includes(node)).length >= plan.pr;
}

export function* decideQuorumRead<Leaf extends RevisionWithPath>(
  state: QuorumReadState<Leaf>,
): PausableComputation<QuorumReadOutcome<Leaf>> {
  const { plan, asked, closed } = state;
  const from = countedReplicas(state);
  if (!isQuorumMet(state)) {
    const isOver = closed || ![...asked.values()].some(isStillOpen);
    return isOver ? { kind: 'unreached', from, during: 'read' } : { kind: 'open' };
  }
  if (plan.readRepair === 'blocking') {
    const stale = new Set((yield* planReadRepairs(state)).map(({ to }) => to));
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
export function* planReadRepairs<Leaf extends RevisionWithPath>(
  state: QuorumReadState<Leaf>,
): PausableComputation<readonly ReadRepair<Leaf>[]> {
  const { plan, asked, digest } = state;
  if (plan.readRepair === 'off' || !isQuorumMet(state)) return [];
  const answers = [...asked].filter(([, { status }]) => status === 'answered');
  const documentStates = new Set(answers.map(([, progress]) => documentStateOf(state, progress)));
  // Replicas that agree need no repair, also when they agree on a grave.
  if (documentStates.size === 1) return [];
  const leaves = yield* unionOf(state);
  const dead = graveIn(state);
  const repairs: ReadRepair<Leaf>[] = [];
  for (const [to, progress] of answers) {
    const documentState = documentStateOf(state, progress);
    const missing =
      documentState === undefined ? leaves : yield* findLeavesMissingOnReplica(leaves, documentState.held, digest);
    const revisions = missing.filter(({ revision }) => !isKnownDead(revision, documentState));
    // The leaves that are sent may end the receiver's live revisions already: then it needs no grave.
    const isBuried = dead.length > 0 && leaves.every(isDeleted);
    const left = isBuried ? yield* unionReplicaLeaves([documentState?.held ?? [], revisions], digest) : [];
    const grave = left.every(isDeleted) ? [] : dead;
    if (revisions.length > 0 || grave.length > 0) repairs.push({ to, revisions, grave });
  }
  return repairs;
}

/** A grave knows its own tombstones. It does not need tombstones that only end the branches of a merge. */
function isKnownDead<Leaf>(revision: RevisionId, documentState: DocumentState<Leaf> | undefined): boolean {
  if (documentState === undefined || documentState.grave.length === 0) return false;
  return documentState.grave.includes(revision) || looksLikeDerivedTombstone(revision);
}

function isDeleted({ deleted }: RevisionWithPath): boolean {
  return deleted;
}

/** Replicas whose leaves are known, and so are part of the answer. */
function countedReplicas<Leaf extends RevisionWithPath>(state: QuorumReadState<Leaf>): readonly string[] {
  return [...state.asked].flatMap(([node, progress]) =>
    progress.status === 'answered' && documentStateOf(state, progress) !== undefined ? [node] : [],
  );
}

/** Leaves out revisions that a grave declares dead: their replica was away when the others forgot the tombstone. */
function* unionOf<Leaf extends RevisionWithPath>(state: QuorumReadState<Leaf>): PausableComputation<readonly Leaf[]> {
  const leaves = yield* unionReplicaLeaves(
    documentStatesIn(state).map(({ held }) => held),
    state.digest,
  );
  return dropResurrectedLeaves(leaves, graveIn(state));
}

function graveIn<Leaf extends RevisionWithPath>(state: QuorumReadState<Leaf>): readonly RevisionId[] {
  return [...new Set(documentStatesIn(state).flatMap(({ grave }) => grave))];
}

function documentStatesIn<Leaf extends RevisionWithPath>({
  asked,
}: QuorumReadState<Leaf>): readonly DocumentState<Leaf>[] {
  return [...new Set([...asked.values()].flatMap(({ documentState = [] }) => documentState))];
}

/** The leaves that a replica sent, or those that another replica with the same digest sent. */
function documentStateOf<Leaf extends RevisionWithPath>(
  { known }: QuorumReadState<Leaf>,
  { documentState, digest }: ReplicaProgress<Leaf>,
): DocumentState<Leaf> | undefined {
  return documentState ?? (digest === undefined ? noDocument : known.get(digest));
}

/** After a repair the replica holds its own leaves and those it was sent, except those that its new grave ended. */
function* applyRepair<Leaf extends RevisionWithPath>(
  state: QuorumReadState<Leaf>,
  progress: ReplicaProgress<Leaf>,
  { grave, revisions }: Omit<ReadRepair<Leaf>, 'to'>,
): PausableComputation<ReplicaProgress<Leaf>> {
  const before = documentStateOf(state, progress) ?? noDocument;
  const held = yield* unionReplicaLeaves([before.held, revisions], state.digest);
  if (grave.length === 0) return { ...progress, want: 'full', documentState: { held, grave: before.grave } };
  const dead = held.filter(isDeleted).map(({ revision }) => revision);
  return { ...progress, want: 'full', documentState: { held: [], grave: [...before.grave, ...grave, ...dead] } };
}

/** If digests disagree, asks one replica of each digest for its leaves. */
function resolveDigestMismatch<Leaf extends RevisionWithPath>(state: QuorumReadState<Leaf>): QuorumReadStep<Leaf> {
  const isFullUnderWay = [...state.asked.values()].some(
    (progress) => progress.want === 'full' && progress.status === 'waiting',
  );
  // The leaves that are on their way may have the digest in question, so nothing is asked before they arrive.
  if (state.closed || isFullUnderWay) return requestUntilQuorum({ state, requests: [] });
  const requests: ReplicaReadRequest[] = [];
  const kinds = new Set<string | undefined>();
  let next = state;
  for (const [to, progress] of state.asked) {
    if (progress.status !== 'answered' || documentStateOf(state, progress) !== undefined || kinds.has(progress.digest))
      continue;
    kinds.add(progress.digest);
    next = withProgress(next, to, { ...progress, want: 'full', status: 'waiting' });
    requests.push({ to, want: 'full' });
  }
  return requestUntilQuorum({ state: next, requests });
}

/** Asks further replicas until enough have answered or are likely to answer in time. */
function requestUntilQuorum<Leaf extends RevisionWithPath>({
  state,
  requests,
}: QuorumReadStep<Leaf>): QuorumReadStep<Leaf> {
  const { plan, closed } = state;
  if (closed) return { state, requests };
  const more = [...requests];
  let next = state;
  const candidates = plan.quorum === 'sloppy' ? [...plan.owners, ...plan.fallbackNodes] : plan.owners;
  for (const to of candidates) {
    if (next.asked.has(to)) continue;
    const expected = [...next.asked].filter(([, { status }]) => status === 'waiting' || status === 'answered');
    const owners = expected.filter(([node]) => plan.owners.includes(node)).length;
    if (expected.length >= plan.r && owners >= plan.pr) break;
    const want = plan.digests && expected.some(([, progress]) => progress.want === 'full') ? 'digest' : 'full';
    next = withProgress(next, to, { want, status: 'waiting', ...notAnswered });
    more.push({ to, want });
  }
  return { state: next, requests: more };
}

function isStillOpen<Leaf>({ status }: ReplicaProgress<Leaf>): boolean {
  return status === 'waiting' || status === 'late';
}

function withProgress<Leaf extends RevisionWithPath>(
  state: QuorumReadState<Leaf>,
  node: string,
  progress: ReplicaProgress<Leaf>,
): QuorumReadState<Leaf> {
  return { ...state, asked: new Map(state.asked).set(node, progress) };
}
