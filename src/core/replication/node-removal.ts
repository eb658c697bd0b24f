/**
 * The protocol by which the leader removes a node without losing writes; cluster/node-removal-driver.ts runs it.
 * Single-leader databases are safe in the cluster's log. Others reach the remaining nodes by the usual copying:
 *
 *     leader                              n1, which goes              n4, which came lately
 *     what do you have? ───────────────►  calendar: 250,000
 *     how far have you copied n1? ─────────────────────────────────►  calendar: 45,000       refused: 205,000 to go
 *       … the operator asks again, until little is missing
 *     take no more writes ─────────────►  calendar: 250,010           clients of n1 are told to ask another node
 *     how far? ────────────────────────────────────────────────────►  calendar: 250,010
 *     closed ever since? ──────────────►  yes                         n1 is removed
 *
 * The law: a node is not let go while it has the only copy of an acknowledged write, and a removal ends once faults end.
 *
 * 1. Every member with documents must have everything. A member that does not answer may lack something, so it holds the removal up.
 * 2. The node takes no write once it has said what it has, also after a restart. Only the attempt that closed it opens it again, and
 *    only when that attempt has certainly failed.
 * 3. A closed node opens by itself some time later, because the leader that closed it may be gone.
 * 4. A node stays while its region would have no majority without it.
 *
 * The law has two exceptions. A node that does not answer is removed with a warning, because operators remove nodes that are gone
 * for good. And a node takes writes again if its time is over before it hears of its removal.
 *
 * The core is a generator: it yields one effect at a time, and the driver resumes it with the result.
 */

import {
  caughtUpLagChangesMax,
  copyProgressRequestTimeoutMs,
  type DatabaseFeedProgress,
  type FeedProgressOrLeaveRequest,
  type PeerCopyProgressReply,
  peerCatchUpPollMs,
} from './feed-progress.ts';
import { majoritySizeOf } from './quorum.ts';

/** A comparison of leaderless replicas reads all of their Merkle trees, and copies missing documents. */
const comparisonMsMax = 20_000;
/** A link may fail for a moment on a busy machine. A node whose link is down for so long counts as gone. */
const silenceMsMin = 5_000;
/** After its last write the leaving node waits this long for the others to copy the few missing changes. */
const lastChangesMsMax = 5_000;
/** How long the leaving node refuses writes. This is longer than all steps until it learns of its removal. */
export const leavingNodeWriteBlockMs = 60_000;

export interface NodeRemovalClusterView {
  /** Milliseconds of a clock that never goes back. */
  readonly now: number;
  /** Whether the link to the leaving node is up. */
  readonly isLinked: boolean;
  /** The other members with documents, whether they answer or not. */
  readonly staying: readonly string[];
}

export interface OwnedLeaderlessDatabase {
  readonly database: string;
  readonly otherOwners: readonly string[];
  /** The owners that say that they have all documents. */
  readonly readyOwners: readonly string[];
  /** Whether a voter is still to become an owner: in the place of one that has left, or beside the only one. */
  readonly awaitsOwner: boolean;
}

export type NodeRemovalEffect =
  | { readonly kind: 'look'; readonly afterMs: number }
  | {
      readonly kind: 'ask';
      readonly nodes: readonly string[];
      readonly request: FeedProgressOrLeaveRequest;
      readonly timeoutMs: number;
    }
  | { readonly kind: 'survey'; readonly asksOwners: boolean }
  /** Change the members. */
  | { readonly kind: 'remove' };

export interface NodeRemovalEffectResults {
  readonly look: NodeRemovalClusterView;
  /** One response for each node. */
  readonly ask: readonly PeerCopyProgressReply[];
  readonly survey: readonly OwnedLeaderlessDatabase[];
  readonly remove: 'removed' | 'refused' | 'unknown';
}

export type NodeRemovalSteps<Result> = Generator<
  NodeRemovalEffect,
  Result,
  NodeRemovalEffectResults[keyof NodeRemovalEffectResults]
>;

/** `node` lacks `changes` of the `of` changes of a database. */
export interface ReplicaBacklog extends Pick<DatabaseFeedProgress, 'database' | 'error' | 'passedOver'> {
  readonly node: string;
  readonly changes: number;
  readonly of: number;
}

export type NodeRemovalBlocker =
  | { readonly kind: 'needed'; readonly reason: string }
  | {
      readonly kind: 'only_owner' | 'only_owner_silent' | 'owners_behind' | 'uncopied';
      readonly databases: readonly string[];
    }
  /** `missing`: documents cannot be copied, so it does not help to ask again. */
  | { readonly kind: 'behind' | 'missing'; readonly lacks: readonly ReplicaBacklog[] };

/** `silent`: the node does not answer, so nobody can say what it alone has. */
export type NodeRemovalDecision = { readonly kind: 'copied' | 'silent' } | NodeRemovalBlocker;

/** Removes the node unless there is a blocker. @param attempt a name that no other attempt has */
export function* removeNodeSafely(node: string, attempt: string): NodeRemovalSteps<NodeRemovalDecision> {
  let view = yield* observe(0);
  const silentAt = view.now + silenceMsMin;
  while (!view.isLinked && view.now < silentAt) view = yield* observe(peerCatchUpPollMs);
  const precheck = yield* check(node, view);
  if (precheck.kind === 'silent') yield* perform({ kind: 'remove' });
  if (precheck.kind !== 'copied') return precheck;
  const blocker = yield* drain(node, attempt);
  const change = blocker === undefined ? yield* perform({ kind: 'remove' }) : 'refused';
  if (change === 'refused') yield* requestExtents([node], { op: 'open', attempt }); // Invariant 2.
  return blocker ?? precheck;
}

/** Makes the checks for which the node need not refuse writes. `copied` means here that at most a few changes are missing. */
export function* precheckNodeRemoval(node: string): NodeRemovalSteps<NodeRemovalDecision> {
  return yield* check(node, yield* observe(0));
}

function* check(node: string, { isLinked, staying }: NodeRemovalClusterView): NodeRemovalSteps<NodeRemovalDecision> {
  if (!isLinked) {
    const owners = yield* checkOwners([]);
    return owners?.kind === 'only_owner' ? { ...owners, kind: 'only_owner_silent' } : { kind: 'silent' };
  }
  const [extents] = yield* requestExtents([node], { op: 'extent', leaves: true });
  if (extents === undefined) return noResponseBlocker(node);
  const blocker =
    neededBlockerIn(extents) ?? (yield* checkOwners(staying)) ?? (yield* checkOwnDatabases(extents, staying));
  if (blocker !== undefined) return blocker;
  const lacks = yield* backlogsOf(node, extents, staying);
  const changes = lacks.reduce((sum, backlog) => sum + backlog.changes, 0);
  const mustWait = changes > caughtUpLagChangesMax || lacks.some(({ error }) => error !== undefined);
  return mustWait ? blockerOf(lacks) : { kind: 'copied' };
}

/** Closes the node, and waits until the others have its last changes. */
function* drain(node: string, attempt: string): NodeRemovalSteps<NodeRemovalBlocker | undefined> {
  const [last] = yield* requestExtents([node], { op: 'close', attempt }, comparisonMsMax);
  if (last === undefined) return noResponseBlocker(node);
  let view = yield* observe(0);
  for (const deadline = view.now + lastChangesMsMax; ; view = yield* observe(peerCatchUpPollMs)) {
    const lacks = yield* backlogsOf(node, last, view.staying);
    if (lacks.length === 0) break;
    const blocker = blockerOf(lacks);
    if (blocker.kind === 'missing' || view.now >= deadline) return blocker;
  }
  // Invariant 2. Sequences cannot show new writes, because they also grow by the changes that the node copies from others.
  const [since] = yield* requestExtents([node], { op: 'extent', leaves: true, attempt });
  if (since === undefined) return noResponseBlocker(node);
  // Invariant 1. The members that were asked may be about to leave, too.
  const newcomer = (yield* observe(0)).staying.find((name) => !view.staying.includes(name));
  return newcomer === undefined ? neededBlockerIn(since) : { kind: 'needed', reason: `${newcomer} has just joined` };
}

/** Invariant 1. */
function* backlogsOf(
  leaving: string,
  extents: readonly DatabaseFeedProgress[],
  staying: readonly string[],
): NodeRemovalSteps<readonly ReplicaBacklog[]> {
  const responses = yield* requestExtents(staying, { op: 'copied', from: leaving });
  const failed = extents.filter(({ error }) => error !== undefined);
  const lacks = failed.map((extent): ReplicaBacklog => ({ ...extent, node: leaving, changes: 0, of: 0 }));
  for (const [at, node] of staying.entries()) {
    const copied = new Map(responses[at]?.map((extent) => [extent.database, extent]));
    const silence = responses[at] ? undefined : 'it does not answer: if it is gone for good, remove it first';
    for (const { database, place: of } of extents) {
      const { error = silence, passedOver, place = 0 } = copied.get(database) ?? {};
      if (place < of) lacks.push({ node, database, changes: of - place, of, error, passedOver });
    }
  }
  return lacks;
}

/** A leaderless database must not be lost with the node, nor have fewer copies than it could. */
function* checkOwners(staying: readonly string[]): NodeRemovalSteps<NodeRemovalBlocker | undefined> {
  const owned = yield* perform({ kind: 'survey', asksOwners: staying.length > 0 });
  const alone = owned.filter(({ awaitsOwner, otherOwners }) => otherOwners.length === 0 && !awaitsOwner);
  const behind = owned.filter(({ awaitsOwner, otherOwners, readyOwners }) => {
    const others = otherOwners.filter((owner) => staying.includes(owner));
    return awaitsOwner || others.length === 0 || others.some((owner) => !readyOwners.includes(owner));
  });
  if (alone.length > 0) return { kind: 'only_owner', databases: namesOf(alone) };
  return staying.length > 0 && behind.length > 0 ? { kind: 'owners_behind', databases: namesOf(behind) } : undefined;
}

/** No node copies a database that it does not have, such as a replica that a drop has kept. */
function* checkOwnDatabases(
  extents: readonly DatabaseFeedProgress[],
  staying: readonly string[],
): NodeRemovalSteps<NodeRemovalBlocker | undefined> {
  const own = namesOf(extents.filter(({ isOwn, place }) => isOwn === true && place > 0));
  if (own.length === 0) return undefined;
  const known = (yield* requestExtents(staying, { op: 'extent' })).map(
    (extents) => extents && new Set(namesOf(extents)),
  );
  const databases = own.filter((database) => known.some((names) => names?.has(database) === false));
  return databases.length === 0 ? undefined : { kind: 'uncopied', databases };
}

function blockerOf(lacks: readonly ReplicaBacklog[]): NodeRemovalBlocker {
  const missing = lacks.filter(({ passedOver }) => passedOver?.isMissing === true);
  return missing.length > 0 ? { kind: 'missing', lacks: missing } : { kind: 'behind', lacks };
}

function neededBlockerIn(extents: readonly DatabaseFeedProgress[]): NodeRemovalBlocker | undefined {
  const reason = extents.find(({ isNeeded }) => isNeeded === true)?.error;
  return reason === undefined ? undefined : { kind: 'needed', reason };
}

const noResponseBlocker = (node: string): NodeRemovalBlocker => ({
  kind: 'needed',
  reason: `${node} does not say what it has`,
});
const namesOf = (rows: readonly { readonly database: string }[]) => rows.map(({ database }) => database);
const observe = (afterMs: number) => perform({ kind: 'look', afterMs });
const requestExtents = (
  nodes: readonly string[],
  request: FeedProgressOrLeaveRequest,
  timeoutMs = copyProgressRequestTimeoutMs,
) => perform({ kind: 'ask', nodes, request, timeoutMs });

function* perform<Effect extends NodeRemovalEffect>(
  effect: Effect,
): NodeRemovalSteps<NodeRemovalEffectResults[Effect['kind']]> {
  return (yield effect) as NodeRemovalEffectResults[Effect['kind']];
}

/** The leaving node's side of invariants 2 and 3. Each write that only this node would have passes through the gate. */
export class LeavingNodeWriteGate {
  readonly #now: () => number;
  /** Until when each attempt keeps the node closed. */
  readonly #closedUntil = new Map<string | undefined, number>();
  #writes = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  get isClosed(): boolean {
    for (const attempt of this.#closedUntil.keys()) if (!this.isClosedBy(attempt)) this.open(attempt);
    return this.#closedUntil.size > 0;
  }

  /** Whether writes that came before the closing are still under way. The node cannot say what it has until they end. */
  get isDraining(): boolean {
    return this.#writes > 0 && this.isClosed;
  }

  isClosedBy(attempt: string | undefined): boolean {
    return this.#now() < (this.#closedUntil.get(attempt) ?? Number.NEGATIVE_INFINITY);
  }

  /** The node stores these before it answers, and closes the gate with them again after a restart. */
  get closings(): readonly { readonly attempt: string | undefined; readonly forMs: number }[] {
    const all = [...this.#closedUntil].map(([attempt, until]) => ({ attempt, forMs: until - this.#now() }));
    return all.filter(({ forMs }) => forMs > 0);
  }

  close(attempt: string | undefined, forMs = leavingNodeWriteBlockMs): void {
    this.#closedUntil.set(attempt, this.#now() + Math.min(forMs, leavingNodeWriteBlockMs));
  }

  open(attempt: string | undefined): void {
    this.#closedUntil.delete(attempt);
  }

  /** False: the write has to be refused. Otherwise {@link endWrite} has to follow. */
  beginWrite(): boolean {
    if (this.isClosed) return false;
    this.#writes += 1;
    return true;
  }

  endWrite(): void {
    this.#writes -= 1;
  }
}

/** The voters of the leaving node's region: all, the others that are members of the cluster, and those of them that do not answer. */
export type LeavingNodeRegionVoters = Readonly<Record<'all' | 'away' | 'staying', readonly string[]>>;

/** Whether every write of the region is on a node that stays: some majority has the write, and each majority has one that stays. */
export function doRegionWritesSurviveRemoval({ all, staying }: LeavingNodeRegionVoters): boolean {
  return staying.length > 0 && staying.length * 2 >= all.length;
}

/** Invariant 4. */
export function isNeededForRegionQuorum(node: string, { all, away, staying }: LeavingNodeRegionVoters): boolean {
  return all.includes(node) && away.length > 0 && staying.length - away.length < majoritySizeOf(staying.length);
}
