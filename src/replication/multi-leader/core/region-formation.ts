/**
 * Decides how the nodes of one region of a multi-leader cluster form their Raft group; `RegionManager` asks after each poll.
 * Each node starts as a region of its own. When there is another node of its region, it joins that one's group, or founds one.
 *
 *     n1 seoul, no group      founds a group with itself alone, because it is the first of two by name
 *     n2 seoul, no group      joins the group of n1
 *     n3 seoul, in another group: leaves it and joins this one, because it has more members
 *
 * Nobody has to be asked before a group is founded. Two groups of one region are no danger: they replicate with each other, as
 * regions do, until one of them gives way.
 */

/** What a node says of the region that it belongs to. */
export interface RegionStatus {
  /** The name of the region; undefined: the node is a region of its own. */
  readonly region: string | undefined;
  /** The id of the region's group; undefined: the node has none. */
  readonly group: string | undefined;
  /** The node as a member of that group. With a wiped disk it is another member. */
  readonly id?: string | undefined;
  readonly members: readonly string[];
  readonly leader: string | undefined;
  /** See topology.ts. */
  readonly topology?: string | undefined;
  /** Whether this node could copy from every other region: these answer and have leaders, and its disk takes data. */
  readonly passesOn?: boolean;
  /** Whether the node began with an empty disk, and has neither taken nor copied a document yet. */
  readonly isEmpty?: boolean;
}

export interface RegionFormationInput {
  readonly self: string;
  readonly region: string;
  /** What the other nodes of the cluster say; undefined: a node has not answered yet. */
  readonly others: ReadonlyMap<string, RegionStatus | undefined>;
  /** Whether this node has waited long enough for silent nodes. */
  readonly hasWaitTimedOut: boolean;
  /** Whether this node had an empty disk, and has not copied the others yet. Default: no. */
  readonly isBootstrapping?: boolean;
  /** Whether a check has found that the replicas of a multi-leader database differ. Default: no. */
  readonly hasOddCopies?: boolean;
}

export type RegionFormationDecision =
  | { readonly kind: 'found' }
  | { readonly kind: 'join'; readonly group: string; readonly members: readonly string[] }
  | { readonly kind: 'wait'; readonly reason: string };

/** What a node without a group does. */
export function decideRegionFormation({
  isBootstrapping,
  hasOddCopies,
  hasWaitTimedOut,
  others,
  region,
  self,
}: RegionFormationInput): RegionFormationDecision {
  const [best] = groupsOf(region, others);
  if (best !== undefined) return { kind: 'join', ...best };
  // The replicas of the founder become those of the region. In a new cluster they lack nothing.
  const isNewCluster = [...others.values()].every((status) => status?.isEmpty === true);
  if (isBootstrapping === true && !isNewCluster) return { kind: 'wait', reason: 'this node is bootstrapping' };
  if (hasOddCopies === true) return { kind: 'wait', reason: 'replicas differ: run "tercet check --repair"' };
  const silent = [...others].find(([, status]) => status === undefined);
  if (silent !== undefined && !hasWaitTimedOut) return { kind: 'wait', reason: `${silent[0]} does not answer` };
  const [first] = [...others].flatMap(([name, status]) => (status?.region === region ? [name] : [])).sort();
  if (first === undefined) return { kind: 'wait', reason: `no other node is in ${region}` };
  return first < self ? { kind: 'wait', reason: `${first} founds the group` } : { kind: 'found' };
}

/** Whether the members of a group should leave it for another group of their region. Each brings its documents along. */
export function shouldMoveToBetterRegionGroup(
  own: { readonly region: string; readonly group: string; readonly members: readonly string[] },
  others: RegionFormationInput['others'],
): boolean {
  const [best] = groupsOf(own.region, others);
  return best !== undefined && best.group !== own.group && compareGroups(best, own) < 0;
}

export function regionHasRaftGroup(region: string, others: RegionFormationInput['others']): boolean {
  return groupsOf(region, others).length > 0;
}

export type KnownRegionRaftGroup = { readonly group: string; readonly members: readonly string[] };

/** The groups that nodes of this region name, best first. */
function groupsOf(region: string, others: RegionFormationInput['others']): readonly KnownRegionRaftGroup[] {
  const known = [...others.values()].flatMap((status) => {
    const { group, members = [] } = status ?? {};
    return group !== undefined && status?.region === region && members.length > 0 ? [{ group, members }] : [];
  });
  return known.sort(compareGroups);
}

/** Every node has to prefer the same group: the larger one, then the lower id. */
function compareGroups(a: KnownRegionRaftGroup, b: KnownRegionRaftGroup): number {
  return b.members.length - a.members.length || (a.group < b.group ? -1 : a.group > b.group ? 1 : 0);
}
