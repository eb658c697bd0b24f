/**
 * Diagnoses a cluster from the status reports of its nodes, for the health summary of the console and of `tercet
 * status`. It lists all problems, the most urgent first, and a cause before its consequences: two full disks come
 * before the majority that they cost.
 *
 * Status, metrics, alerts and the console agree, because all four have their findings from the two tables of this file. A new
 * row is in the metric `tercet_finding` at once, and so in a rule of docs/alerts.yml. The compiler asks for its sentences, and
 * health-summary.test.ts for a situation in which all four name it. The keys are the metric's labels, so they never change.
 */

import { diskErrorCodeFromMessage } from '../errors/error-messages.ts';
import type { DiskErrorCode } from '../errors/errors.ts';
import { acknowledgingDisksOf } from './acknowledging-disks.ts';
import {
  lastBackupPointsOf,
  lastReplicaCheckOf,
  type NodeWithStatusReport,
  nodeNamesOf,
  type ObservedClusterState,
  unmetAckRequirements,
  writableClusterNodes,
} from './observed-cluster-state.ts';
import type { ClusterOverviewNode, DatabaseCountAndNames, WriteAckRequirement } from './overview.ts';
import { type ReplicaShortfalls, unionOfDatabases } from './replica-shortfalls.ts';

/** The facts that a sentence may name. */
export interface HealthFindingDetails {
  readonly nodes: readonly string[];
  /** A second name or text: a region, another node, a count, or a reason that a node gave. */
  readonly other?: string | undefined;
  readonly silentMs?: number | undefined;
  readonly databases?: DatabaseCountAndNames;
}

type Rule = (state: ObservedClusterState, shortfalls: ReplicaShortfalls) => HealthFindingDetails | undefined | false;

/** A follower under load is always a moment behind. */
export const healthyReplicationLagMsMax = 5_000;
/** All links to a frozen node break within this time. Until then it cannot be told from one behind a broken link. */
const partitionMsMin = 5_000;
const freeShareMin = 0.1;
const freeBytesEnough = 10e9;

/** The daily check may miss a day, because a node is away just then. */
const foundEqualAgeMsMax = 3 * 86_400_000;

const rules = {
  removed: ({ asked }) => Boolean(asked.cluster.removed) && { nodes: [asked.name] },
  split: ({ asked }) => detailsOfNodes(asked.cluster.split?.nodes ?? [], asked.name),
  notAdded: ({ asked: { cluster, name, url }, view }) =>
    cluster.awaits_admission && !nodeNamesOf(view.nodes).includes(name) && { nodes: [name], other: url ?? 'URL' },
  refused: ({ answering, silent }) => {
    const refused = [...silent, ...answering].filter(({ refusal }) => refusal !== undefined);
    return detailsOfNodes(refused, refused[0]?.refusal);
  },
  refusedElsewhere: ({ answering }) => refusalAmong(answering),
  diskFull: diskRule('disk_full'),
  diskSilent: diskRule('disk_silent'),
  diskFailed: diskRule('disk_failure'),
  openFiles: diskRule('too_many_open_files'),
  late: ({ silent }) => silent.every(({ late }) => late) && detailsOfNodes(silent),
  founding: ({ asked, silent, view }) =>
    view.nodes.length === 0 && !asked.cluster.disk && detailsOfNodes(silent, asked.name),
  onlyWitnesses: (state) =>
    state.answering.every(({ cluster }) => cluster.kind === 'witness') && detailsOfNodes(state.silent),
  minority: (state) => {
    const silent = state.silent.filter(({ name }) => state.group.missing.includes(name));
    return state.group.spare < 0 && detailsOfSilence(silent, promotionCandidate(state));
  },
  lostVotes: (state) => {
    const { answering, group } = state;
    const emptied = answering.filter(({ cluster, name }) => group.missing.includes(name) && !cluster.disk);
    return group.spare < 0 && detailsOfNodes(emptied, promotionCandidate(state));
  },
  cut: ({ answering, asked, silent }) => {
    const isReachedByOthers = ({ last_heard_ms: silentMs = 0, name }: ClusterOverviewNode) =>
      silentMs > partitionMsMin && answering.some((node) => node !== asked && node.health?.linked.includes(name));
    const partitions = answering.map(({ cluster, health, name }) => {
      // A node that has just returned is linked, and still counts as silent for a second.
      const unheard = nodeNamesOf(cluster.silent_nodes).filter((peer) => !health?.linked.includes(peer));
      const unreached = answering.filter((node) => unheard.includes(node.name));
      return detailsOfNodes(unreached, name);
    });
    return detailsOfNodes(silent.filter(isReachedByOthers), asked.name) ?? partitions.find(Boolean);
  },
  notAppointed: (state) =>
    lacksLeader(state) && state.view.leader_choice === 'appointed' && { nodes: [], other: promotionCandidate(state) },
  leaderSilent: (state) => {
    const last = state.view.epochs.at(-1)?.leader.replace(/#.*/, '');
    return lacksLeader(state) && detailsOfNodes(state.silent.filter(({ name }) => name === last));
  },
  electing: (state) => lacksLeader(state) && { nodes: [] },
  regionMinority: ({ regions }) => {
    const region = regions.find(({ missing, spare }) => spare < 0 && missing.length > 0);
    return region && { nodes: region.missing, other: region.name };
  },
  regionSilent: ({ answering, silent }) => {
    const lost = silent.find(({ region }) => region && answering.every((node) => node.region !== region));
    const ofRegion = silent.filter(({ region }) => region === lost?.region);
    return lost && detailsOfSilence(ofRegion, lost.region ?? '');
  },
  silent: ({ silent }) => detailsOfSilence(silent),
  regionElecting: ({ regions }) => {
    const region = regions.find(({ leader, missing, spare }) => !leader && (spare >= 0 || !missing.length));
    return region && { nodes: [], other: region.name };
  },
  diskForgot: diskRule('lost_writes'),
  damaged: nodesWhere(({ health }) => health?.damaged_values),
  replicasDiffer: (state) => {
    const check = lastReplicaCheckOf(state);
    return check !== undefined && check.differing.databases > 0 && { nodes: check.nodes, databases: check.differing };
  },
  bucketDamaged: nodesWhere(({ health }) => health?.bucket?.damaged_contents),
  bucketFailing: bucketRule(['failing', 'unconfigured']),
  certificateExpired: nodesWhere(({ health }) => health?.certificate === 'expired'),
  // A status has no code for this cause, only the advice that cluster/readiness/readiness-gate.ts puts into `filling`.
  ownerRemoved: nodesWhere(({ cluster }) => cluster.filling?.includes('takes the place of')),
  filling: (state) =>
    detailsOfNodes(state.answering.filter((node) => node.cluster.filling || awaitsItsVote(state, node))),
  idle: nodesWhere(({ cluster }) => cluster.kind === null && !cluster.disk),
  unreachable: shortfallRule('unreachable'),
  unreadable: shortfallRule('unreadable'),
  lost: shortfallRule('lost'),
  restoring: shortfallRule('restoring'),
  fewCopies: shortfallRule('few_copies', ({ silent }) => nodeNamesOf(silent)),
  diskLow: nodesWhere(({ health }) => health?.room && isDiskSpaceLow(health.room)),
  lagging: ({ answering, view }) => {
    const members = [...view.nodes, ...answering.flatMap(({ cluster }) => cluster.region?.nodes ?? [])];
    return detailsOfNodes(members.filter(({ lag_ms: lagMs }) => (lagMs ?? 0) > healthyReplicationLagMsMax));
  },
  notReady: ({ answering, group, regions }) => {
    // The rules above name the causes of these checks.
    const named = ['store', 'membership', 'data'];
    if (group.leader === undefined) named.push('leader');
    const reasonOf = ({ health, region }: NodeWithStatusReport) => {
      const isRegionUnled = regions.some(({ leader, name }) => name === region && leader === undefined);
      const failed = Object.entries(health?.not_ready ?? {});
      return failed.find(([check]) => !named.includes(check) && !(check === 'region' && isRegionUnled))?.[1];
    };
    const unready = answering.filter(reasonOf);
    return unready[0] && detailsOfNodes(unready, reasonOf(unready[0]));
  },
  leftBehind: ({ view: { left_behind: nodes } }) => nodes.length > 0 && { nodes },
  copying: ({ answering, silent, view }) => {
    const away = [...silent.flatMap(({ name, region }) => [name, region]), ...view.left_behind];
    const behind = answering.flatMap(({ cluster: { links }, name }) =>
      links
        .filter(({ from, lag_ms: lagMs }) => lagMs > healthyReplicationLagMsMax && !away.includes(from))
        .map(({ error, from }) => ({ nodes: [name], other: error ? `${from} (${error})` : from })),
    );
    return behind[0];
  },
  tooFewNodes: (state) => {
    const { group, silent, view } = state;
    // No further node helps a database whose owners have all left.
    const canBeHelped = (need: WriteAckRequirement) =>
      !('owners' in need) || view.nodes.some(({ name }) => need.owners.includes(name));
    const isComplete = silent.length + group.missing.length === 0 && group.leader !== undefined;
    return isComplete && unmetAckRequirements(state).some(canBeHelped) && { nodes: [] };
  },
  replications: ({ answering }) => {
    const failing = answering.filter(({ health }) => health?.failing_replications);
    return detailsOfNodes(failing, `${failing.reduce((sum, { health }) => sum + health!.failing_replications, 0)}`);
  },
  missingDocuments: nodesWhere(({ health }) => health?.missing_documents),
  bucketUnused: bucketRule(['waiting', 'paused', 'foreign']),
  backupDamaged: (state) => {
    const point = lastBackupPointsOf(state).find(({ verified }) => verified?.damaged);
    return point && { nodes: [], other: point.target, silentMs: point.verified?.age_ms };
  },
  backupOverdue: (state) => {
    const late = lastBackupPointsOf(state).find(({ overdue }) => overdue);
    return late && { nodes: [], other: late.target, silentMs: late.age_ms };
  },
  certificateEnding: nodesWhere(({ health }) => health?.certificate === 'ending'),
  choicesDiffer: mismatchRule(({ cluster }) => cluster.leader_choice),
  detour: ({ answering }) => {
    const other = answering.map(({ cluster }) => cluster.topology?.detour).find(Boolean);
    return other ? { nodes: [], other } : undefined;
  },
  fewVoters: ({ answering, group }) =>
    group.electors.length < 3 && detailsOfNodes(answering.filter(({ cluster }) => cluster.kind === 'learner')),
  versionsDiffer: mismatchRule(({ cluster }) => cluster.version),
  newSecretsDiffer: (state) => {
    const { newSecrets, rotating } = secretRotationOf(state);
    const other = rotating.map((node) => `${node.name} ${secretsOf(node).at(-1)}`).join(', ');
    return newSecrets.size > 1 && { nodes: [], other };
  },
  newSecretMissing: (state) => detailsOfNodes(secretRotationOf(state).lacking),
  // The operator goes on at this sentence, so every node has to confirm it.
  oldSecretAccepted: (state) => {
    const { lacking, newSecrets, rotating } = secretRotationOf(state);
    const isKnown = state.silent.length === 0 && state.answering.every(({ health }) => health !== undefined);
    return isKnown && lacking.length === 0 && newSecrets.size === 1 && detailsOfNodes(rotating);
  },
  // These two may wait for one database's people for days, and must not push another finding from the headline.
  quarantine: databasesRule('quarantined'),
  quotaReached: databasesRule('full'),
} satisfies Record<string, Rule>;

/** States that somebody may have chosen, and that the operator should know of. They leave "All is well" standing. */
const noticeRules = {
  twoVoters: ({ group }) => group.electors.length === 2 && { nodes: [] },
  oneCopy: shortfallRule('one_copy'),
  localOnly: shortfallRule('local'),
  oneDisk: (state) => {
    const rows = acknowledgingDisksOf(state).filter(({ disks }) => disks === 1);
    const hasMoreDisks = state.view.nodes.filter(({ kind }) => kind === 'voter').length > 1;
    return hasMoreDisks && rows.length > 0 && { nodes: [], databases: unionOfDatabases(rows) };
  },
  writesRefused: databasesRule('refusing'),
  notFoundEqual: (state) => {
    const check = lastReplicaCheckOf(state);
    const isOld = (check?.equal_age_ms ?? Number.POSITIVE_INFINITY) > foundEqualAgeMsMax;
    return check?.has_run === true && check.differing.databases === 0 && isOld && { nodes: [] };
  },
} satisfies Record<string, Rule>;

export type HealthProblemCause = keyof typeof rules | keyof typeof noticeRules;
export type HealthFinding = HealthFindingDetails & { readonly cause: HealthProblemCause };

/** These causes follow from any more urgent one about the same nodes. */
const consequences: readonly HealthProblemCause[] = [
  'minority',
  'cut',
  'regionSilent',
  'diskLow',
  'silent',
  'filling',
  'idle',
  'lagging',
  'copying',
];

/** Each of these says that no leader answers, so the first one is enough. */
const noLeaderCauses: readonly HealthProblemCause[] = [
  'onlyWitnesses',
  'minority',
  'notAppointed',
  'leaderSilent',
  'electing',
];

export function diagnoseCluster(state: ObservedClusterState, shortfalls: ReplicaShortfalls): readonly HealthFinding[] {
  const findings: HealthFinding[] = [];
  for (const [cause, rule] of Object.entries(rules) as [HealthProblemCause, Rule][]) {
    const found = rule(state, shortfalls);
    const isReported = noLeaderCauses.includes(cause) && findings.some((each) => noLeaderCauses.includes(each.cause));
    if (!found || isReported) continue;
    const isNew = (name: string) => findings.every(({ nodes }) => !nodes.includes(name));
    const nodes = consequences.includes(cause) ? found.nodes.filter(isNew) : found.nodes;
    if (nodes.length > 0 || found.nodes.length === 0) findings.push({ ...found, nodes, cause });
  }
  return findings;
}

export function findHealthNotices(
  state: ObservedClusterState,
  shortfalls: ReplicaShortfalls,
): readonly HealthFinding[] {
  return (Object.entries(noticeRules) as [HealthProblemCause, Rule][]).flatMap(([cause, rule]) => {
    const found = rule(state, shortfalls);
    return found ? [{ ...found, cause }] : [];
  });
}

export function isDiskSpaceLow(space: { readonly free_bytes: number; readonly size_bytes: number }): boolean {
  return space.free_bytes < Math.min(freeShareMin * space.size_bytes, freeBytesEnough);
}

function detailsOfNodes(nodes: readonly { readonly name: string }[], other?: string): HealthFindingDetails | undefined {
  return nodes.length === 0 ? undefined : { nodes: [...new Set(nodeNamesOf(nodes))], other };
}

function detailsOfSilence(nodes: readonly ClusterOverviewNode[], other?: string): HealthFindingDetails | undefined {
  const found = detailsOfNodes(nodes, other);
  return found && { ...found, silentMs: Math.min(...nodes.map((node) => node.last_heard_ms ?? 0)) };
}

/** A link between two other nodes. Both ends are named, so its consequences for either end are left out. */
function refusalAmong(answering: readonly NodeWithStatusReport[]): HealthFindingDetails | undefined {
  const refusals = answering.flatMap(({ health, name }) =>
    (health?.refusals ?? [])
      .filter(({ peer }) => nodeNamesOf(answering).includes(peer))
      .map(({ peer, reason }) => ({ nodes: [name, peer], other: reason })),
  );
  return refusals[0];
}

function secretsOf({ health }: NodeWithStatusReport): readonly string[] {
  return health?.secret_fingerprints ?? [];
}

/** `rotating`: the nodes with two secrets. `lacking`: the nodes without a new one that these have. */
function secretRotationOf({ answering }: ObservedClusterState) {
  const rotating = answering.filter((node) => secretsOf(node).length > 1);
  const newSecrets = new Set(rotating.map((node) => secretsOf(node).at(-1)));
  const lacking = answering.filter(
    (node) => rotating.length > 0 && node.health !== undefined && !newSecrets.has(secretsOf(node).at(-1)),
  );
  return { lacking, newSecrets, rotating };
}

function nodesWhere(predicate: (node: NodeWithStatusReport) => unknown): Rule {
  return ({ answering }) => detailsOfNodes(answering.filter(predicate));
}

/** @param blamed the nodes to name, in place of the missing owners */
function shortfallRule(
  kind: keyof ReplicaShortfalls,
  blamed?: (state: ObservedClusterState) => readonly string[],
): Rule {
  return (state, { [kind]: shortfall }) =>
    shortfall.databases > 0 && { nodes: blamed?.(state) ?? shortfall.missing, databases: shortfall };
}

/** Names the databases that any node reports, and those nodes. */
function databasesRule(key: 'full' | 'quarantined' | 'refusing'): Rule {
  return ({ answering }) => {
    const reporting = answering.filter(({ health }) => health?.[key]?.databases);
    const databases = unionOfDatabases(reporting.map(({ health }) => health![key]!));
    return reporting.length > 0 && { nodes: nodeNamesOf(reporting), databases };
  };
}

function bucketRule(states: readonly string[]): Rule {
  return ({ answering }) => {
    const nodes = answering.filter(({ health }) => health?.bucket?.problem && states.includes(health.bucket.state));
    return detailsOfNodes(nodes, nodes[0]?.health?.bucket?.problem);
  };
}

function diskRule(code: DiskErrorCode): Rule {
  return nodesWhere(({ cluster }) => (cluster.disk_code ?? diskErrorCodeFromMessage(cluster.disk ?? '')) === code);
}

function mismatchRule(of: (node: NodeWithStatusReport) => string): Rule {
  return ({ answering }) =>
    new Set(answering.map(of)).size > 1 && {
      nodes: [],
      other: answering.map((node) => `${node.name} ${of(node)}`).join(', '),
    };
}

/** Whether enough nodes could vote, and none of them leads. A leader whose disk fails still answers, so its disk is the cause. */
function lacksLeader({ group, view }: ObservedClusterState): boolean {
  return group.leader === undefined && group.spare >= 0 && !(view.role === 'leader' && view.disk);
}

/** The node to promote. The dry run names one that knows still more. */
function promotionCandidate(state: ObservedClusterState): string {
  const rank = ({ cluster }: NodeWithStatusReport) => Number(cluster.kind === 'voter');
  const [best] = writableClusterNodes(state).toSorted(
    (left, right) => rank(right) - rank(left) || right.cluster.commit - left.cluster.commit,
  );
  return best?.name ?? 'NODE';
}

/** A voter that has lost its disk is a learner until it has caught up, in the cluster and in its region. */
function awaitsItsVote({ group, regions }: ObservedClusterState, { cluster, name }: NodeWithStatusReport): boolean {
  if (cluster.kind === 'learner' && group.electors.includes(name)) return true;
  const region = cluster.kind === 'voter' && regions.find(({ electors }) => electors.includes(name));
  return !!region && (region.missing.includes(name) || cluster.region?.role === 'learner');
}
