/**
 * Finds in a cluster overview the databases that cannot be read, lack data, or have too few replicas. `tercet status`,
 * the console, the metrics and the plan of a forced promotion all call it, so they agree.
 *
 * The cluster's log brings single-leader and multi-leader databases to every node, so the findings about nodes cover those.
 * A silent member keeps its disk: its copy exists, and is only out of reach.
 */

import {
  type NodeWithStatusReport,
  nodeNamesOf,
  type ObservedClusterState,
  observedClusterStateOf,
} from './observed-cluster-state.ts';
import type { ClusterOverview, DatabaseCountAndNames, DatabasesWithSameOwnerNodes, NodeHealth } from './overview.ts';

/**
 * - `unreachable`: no owner answers.
 * - `unreadable`: fewer owners answer than a read needs.
 * - `few_copies`: the cluster's voters could hold more of the wanted copies.
 * - `one_copy`: one copy is wanted, although there are more voters.
 * - `local`: the database is on one of several nodes, and not in the cluster's catalog.
 * - `restoring`: a restore is running or was interrupted.
 * - `lost`: all copies were lost, and the database has not been replaced since.
 */
type ShortfallKind = 'unreachable' | 'unreadable' | 'few_copies' | 'one_copy' | 'local' | 'restoring' | 'lost';

interface Shortfall extends DatabaseCountAndNames {
  /** The owners that do not answer for these databases. */
  readonly missing: readonly string[];
}

export type ReplicaShortfalls = Readonly<Record<ShortfallKind, Shortfall>>;

export const listedDatabaseNamesMax = 5;

const none: Shortfall = { databases: 0, names: [], missing: [] };

/** Undefined: the asked node does not answer. */
export function replicaShortfallsInOverview(overview: ClusterOverview): ReplicaShortfalls | undefined {
  const state = observedClusterStateOf(overview);
  return state && findReplicaShortfalls(state);
}

export function findReplicaShortfalls(state: ObservedClusterState): ReplicaShortfalls {
  const { answering, silent, view } = state;
  const members = nodeNamesOf(view.nodes);
  const voters = new Set(nodeNamesOf(view.nodes.filter(({ kind }) => kind === 'voter'))).size;
  // A node without a part in the cluster has an empty directory. The answer of a late node may be on its way.
  const serving = answering.filter(({ cluster: { disk, kind } }) => kind !== null || disk);
  const reached = nodeNamesOf([...serving, ...silent.filter(({ late }) => late)]);
  const found = { unreachable: none, unreadable: none, few_copies: none, one_copy: none };
  for (const placement of latestOf(answering, 'placements') ?? []) {
    const { owners, r, wanted } = placement;
    const inReach = owners.filter((owner) => reached.includes(owner));
    const missing = owners.filter((owner) => !reached.includes(owner));
    const add = (kind: keyof typeof found, some: DatabaseCountAndNames) => {
      if (some.databases > 0) found[kind] = mergeShortfalls(found[kind], { ...some, missing });
    };
    if (inReach.length === 0) {
      add('unreachable', placement);
      continue;
    }
    const copies = (nodes: readonly string[]) => nodes.map((node) => bootstrappingOn(answering, node, placement));
    const onMembers = owners.filter((owner) => members.includes(owner));
    add('unreadable', withTooFewCopies(r, copies(inReach), placement));
    add('few_copies', withTooFewCopies(Math.min(wanted, voters), copies(onMembers), placement));
    if (wanted === 1 && voters > 1) add('one_copy', placement);
  }
  return {
    ...found,
    local: voters > 1 ? onOneNode(answering) : none,
    restoring: { ...none, ...latestOf(answering, 'restoring') },
    lost: { ...none, ...unionOfDatabases(answering.flatMap(({ health }) => health?.lost ?? [])) },
  };
}

/** Whether a database is in a state that nobody has asked for. */
export function hasReplicaShortfallFault(shortfalls: ReplicaShortfalls): boolean {
  const faults = ['few_copies', 'lost', 'restoring', 'unreachable', 'unreadable'] as const;
  return faults.some((kind) => shortfalls[kind].databases > 0);
}

/** `a, b`, or `a, b, c, d, e and 9995 more`. */
export function formatDatabaseNames(
  { databases, names }: DatabaseCountAndNames,
  more: (count: number) => string,
): string {
  return names.join(', ') + (databases > names.length ? more(databases - names.length) : '');
}

/** From the node that has applied most of the log, because a node that catches up passes through outdated states. */
function latestOf<Key extends keyof NodeHealth>(answering: readonly NodeWithStatusReport[], key: Key) {
  const [best] = answering
    .filter(({ cluster, health }) => health?.[key] && cluster.kind !== 'witness')
    .toSorted((left, right) => right.cluster.applied - left.cluster.applied);
  return best?.health?.[key];
}

function bootstrappingOn(
  answering: readonly NodeWithStatusReport[],
  node: string,
  { owners, r, wanted }: DatabasesWithSameOwnerNodes,
) {
  const own = answering.find(({ name }) => name === node)?.health?.placements;
  const same = own?.find((each) => each.owners.join() === owners.join() && each.r === r && each.wanted === wanted);
  return same?.filling ?? none;
}

/**
 * The databases that have fewer complete copies than needed. Nodes name only the first databases that they bootstrap, so the names are
 * certain, and a larger number is an estimate.
 * @param bootstrapping for each owner that counts, the databases of which it has only a part
 */
function withTooFewCopies(
  needed: number,
  bootstrapping: readonly DatabaseCountAndNames[],
  all: DatabaseCountAndNames,
): DatabaseCountAndNames {
  const spare = bootstrapping.length - needed;
  if (spare < 0) return all;
  const reported = bootstrapping.flatMap(({ names }) => names);
  const names = [...new Set(reported)].filter((name) => reported.filter((each) => each === name).length > spare);
  const unnamedCounts = bootstrapping.map((each) => each.databases - each.names.length).sort((a, b) => b - a);
  return names.length === 0 ? none : { names, databases: names.length + (unnamedCounts[spare] ?? 0) };
}

/** Nodes that have local databases of the same name copy them from each other. */
function onOneNode(answering: readonly NodeWithStatusReport[]): Shortfall {
  const locals = answering.flatMap(({ health }) => health?.local ?? []);
  const reported = locals.flatMap(({ names }) => names);
  return locals
    .map(({ databases, names }) => {
      const own = names.filter((name) => reported.indexOf(name) === reported.lastIndexOf(name));
      return own.length === 0 ? none : { ...none, names: own, databases: databases - names.length + own.length };
    })
    .reduce(mergeShortfalls, none);
}

/** Several nodes may report one database, and each names only the first few. So a large number is a lower bound. */
export function unionOfDatabases(reported: readonly DatabaseCountAndNames[]): DatabaseCountAndNames {
  const names = [...new Set(reported.flatMap((each) => each.names))].sort();
  const databases = Math.max(names.length, ...reported.map((each) => each.databases));
  return { databases, names: names.slice(0, listedDatabaseNamesMax) };
}

function mergeShortfalls(left: Shortfall, right: Shortfall): Shortfall {
  return {
    databases: left.databases + right.databases,
    names: [...left.names, ...right.names].sort().slice(0, listedDatabaseNamesMax),
    missing: [...new Set([...left.missing, ...right.missing])].sort(),
  };
}
