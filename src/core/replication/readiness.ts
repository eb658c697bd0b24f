/**
 * The state machine that decides whether a starting node has enough data to serve a database. The readiness gate
 * (cluster/readiness/) advances it, and request routing asks it. The last stage, `whole`, means ready.
 *
 *     empty disk ─► replaying ─► copying ─► whole          a restart goes on in the same stage
 *     whole disk ─► returning ────────────► whole          also without a leader, after a short wait
 *
 * A node that replays the cluster's log has the databases of long ago. At the end of the log it has the right ones, but the
 * multi-leader ones are empty until it has copied them, or has got them from its region.
 *
 * 1. A node with an empty disk never becomes ready by waiting. Only other nodes can tell what it lacks.
 * 2. A ready node needs no other node: it takes multi-leader writes while it is cut off. unconfirmed-writes.ts keeps those writes if
 *    their database was deleted meanwhile.
 * 3. A node takes no write with its one disk while its region has a group that could take it.
 * 4. Only a ready node founds the group of a region, unless all nodes are empty. So a region's snapshot makes a node ready.
 *
 * Left out: the content of leaderless replicas, which core/leaderless/bootstrap.ts decides on, and the writes that a restarted node has
 * missed. Only `/readyz` waits for those (cluster/readiness/startup-catch-up.ts).
 */

export type NodeReadinessStage = 'replaying' | 'copying' | 'returning' | 'whole';

export type NotReadyReason = Exclude<NodeReadinessStage, 'whole'> | 'entering' | 'moving';

/**
 * `relayed`: a write that has passed these checks at the node of its client. `copy`: another node reads or writes for a
 * replication, which does not mind incomplete data.
 */
export type ReplicaRequestKind = 'read' | 'write' | 'relayed' | 'copy';

/** `outside`: a node of the region answers and has a group, whose snapshot is not here. `alone`: no such node answers. */
export type RegionJoinState = 'inside' | 'outside' | 'alone';

export interface ReplicaReadinessFacts {
  readonly stage: NodeReadinessStage;
  readonly place: RegionJoinState;
  /** How the documents reach a node: by the cluster's log, from other leaders, or by comparing leaderless replicas. */
  readonly content: 'logged' | 'pulled' | 'compared';
  /** Whether documents of this node are still on their way into the replica that it got from its region. */
  readonly isMovingIn: boolean;
}

/** Undefined: the node may answer. */
export function notReadyReasonOf(
  { content, isMovingIn, place, stage }: ReplicaReadinessFacts,
  use: ReplicaRequestKind,
): NotReadyReason | undefined {
  if (stage === 'replaying') return stage;
  // A request to a single-leader database names the consistency that it needs.
  if (content === 'logged') return undefined;
  if (stage === 'returning') return stage;
  if (content === 'compared' || use === 'copy') return undefined;
  if (stage === 'copying') return stage;
  if (place === 'outside' && use !== 'read') return 'entering';
  return isMovingIn && use !== 'relayed' ? 'moving' : undefined;
}

/** Whether the node had an empty disk, and does not have everything yet. */
export function isNodeBootstrapStage(stage: NodeReadinessStage): stage is 'replaying' | 'copying' {
  return stage === 'replaying' || stage === 'copying';
}

/** Whether the node copies from other leaders. An empty node that will get its region's snapshot would copy everything twice. */
export function mayStartMultiLeaderPull(stage: NodeReadinessStage, place: RegionJoinState): boolean {
  return stage !== 'replaying' && !(stage === 'copying' && place === 'outside');
}

export interface InitialReadinessStageInput {
  /** The stage that the disk names. A disk names one only while the node bootstraps. */
  readonly stored: NodeReadinessStage | undefined;
  readonly hasAppliedLog: boolean;
  readonly hasPeers: boolean;
}

export function initialReadinessStage({
  hasAppliedLog,
  hasPeers,
  stored,
}: InitialReadinessStageInput): NodeReadinessStage {
  if (stored !== undefined) return stored;
  if (hasAppliedLog) return 'returning';
  return hasPeers ? 'replaying' : 'whole';
}

/** How long a node waits after its start for others that do not answer. A request may wait longer, so it is not refused. */
export const startupPeerWaitMsMax = 3_000;
/** A leader that has lost its majority may be known and never confirm anything. */
const returningMsMax = 30_000;

/** Another member with documents, as a bootstrapping node sees it. */
export interface NodeBootstrapSource {
  readonly name: string;
  /** `copied`: everything is here that the member had at its first answer. `failing`: it answers, but gives no changes. */
  readonly progress: 'silent' | 'failing' | 'behind' | 'copied';
  readonly isReady: boolean;
  /** Whether the member has a group in the region of this node, or is silent and might have one. */
  readonly mayHaveGroup: boolean;
}

export interface NextReadinessStageInput {
  readonly sinceStartMs: number;
  /** Since the node last applied an entry of the cluster's log, or since its start. */
  readonly sinceAppliedMs: number;
  /** Whether the node has applied everything that the cluster's log had at the node's start. */
  readonly isCatalogCurrent: boolean;
  readonly knowsLeader: boolean;
  /** Whether the node has heard enough of the others to know its {@link RegionJoinState}. */
  readonly knowsJoinState: boolean;
  readonly hasPulledDatabases: boolean;
  /** Whether the node has its region's snapshot, and has applied the region's log to its end. */
  readonly isRegionCurrent: boolean;
  /** Undefined: the members were not asked. */
  readonly sources: readonly NodeBootstrapSource[] | undefined;
}

export function nextReadinessStage(stage: NodeReadinessStage, facts: NextReadinessStageInput): NodeReadinessStage {
  const { hasPulledDatabases, isCatalogCurrent, knowsLeader, sinceStartMs, sources } = facts;
  switch (stage) {
    case 'replaying':
      if (!isCatalogCurrent) return stage;
      return hasPulledDatabases ? 'copying' : 'whole';
    case 'copying': {
      const isCopied = sources !== undefined && awaitedNodeBootstrapSource(sources) === undefined;
      return facts.isRegionCurrent || isCopied ? 'whole' : stage;
    }
    case 'returning': {
      if (isCatalogCurrent) return facts.knowsJoinState || sinceStartMs >= startupPeerWaitMsMax ? 'whole' : stage;
      // A node that still applies what it has missed lacks databases and rights, however long that takes.
      return facts.sinceAppliedMs >= (knowsLeader ? returningMsMax : startupPeerWaitMsMax) ? 'whole' : stage;
    }
    case 'whole':
      return stage;
  }
}

/**
 * A member for which a node outside a region's group has to wait; undefined: the node has copied enough. One ready member is
 * enough while the rest is away. Members that are bootstrapping themselves are enough only if there is no other one.
 */
export function awaitedNodeBootstrapSource<Member extends NodeBootstrapSource>(
  sources: readonly Member[],
): Member | undefined {
  const hasReadyCopy = sources.some(({ isReady, progress }) => isReady && progress === 'copied');
  return (
    sources.find(({ mayHaveGroup, progress }) => mayHaveGroup || progress === 'behind') ??
    (hasReadyCopy ? undefined : sources.find(({ progress }) => progress !== 'copied'))
  );
}
