/**
 * Builds the summary of a cluster's health on top of the console and of `tercet status`: the most urgent problem, its
 * effect on reads and writes, and one action.
 *
 *     n2 has not answered since 09:12.   All databases take writes.   Start it, or check its network.
 *
 * 1. The sentence claims nothing about nodes that did not answer. They may be dead, or run well behind a broken link.
 * 2. The effect comes from the whole situation and not from the cause, so it stays true when faults come together.
 */

import { diagnoseCluster, findHealthNotices, type HealthFinding, type HealthProblemCause } from './health-findings.ts';
import type { ClusterHealthTexts } from './health-messages.ts';
import {
  nodeNamesOf,
  type ObservedClusterState,
  observedClusterStateOf,
  unmetAckRequirements,
  writableClusterNodes,
} from './observed-cluster-state.ts';
import type { ClusterOverview, DatabaseCountAndNames } from './overview.ts';
import { findReplicaShortfalls, formatDatabaseNames, type ReplicaShortfalls } from './replica-shortfalls.ts';

export interface HealthAdvice {
  readonly cause: HealthProblemCause | 'well' | 'unreached';
  readonly what: string;
  /** Empty when there is nothing to do. Commands stand between backticks. */
  readonly action: string;
}

export interface ClusterHealthSummary extends HealthAdvice {
  /** `bad`: some reads or writes fail, or nobody can tell. */
  readonly tone: 'good' | 'warn' | 'bad';
  readonly effect: string;
  /** Less urgent causes. */
  readonly others: readonly HealthAdvice[];
  /** No faults, so they count for neither `cause` nor `tone`. */
  readonly notices: readonly HealthAdvice[];
  /** The facts behind all these sentences, for the metrics. */
  readonly findings: readonly HealthFinding[];
}

/** Gives the time of day that was so many milliseconds before the overview. */
type TimeBefore = (milliseconds: number) => string;

/** The asked node stands outside of the cluster, so the rest of its view says nothing. */
const outside: readonly HealthAdvice['cause'][] = ['removed', 'notAdded', 'founding'];

/** Writes fail, and no rule says why. */
const unexplained: HealthFinding = { cause: 'electing', nodes: [] };

/** @param overview undefined when no node answers */
export function summarizeClusterHealth(
  overview: ClusterOverview | undefined,
  messages: ClusterHealthTexts,
  timeBefore: TimeBefore,
): ClusterHealthSummary {
  const state = overview && observedClusterStateOf(overview);
  if (state === undefined)
    return { cause: 'unreached', tone: 'bad', ...messages.unreached, others: [], notices: [], findings: [] };
  const shortfalls = findReplicaShortfalls(state);
  const failures = [
    ...failingWritesOf(state, messages),
    ...failingReadsOf(shortfalls, messages),
    ...incompleteOf(shortfalls, messages),
  ];
  const diagnosed = diagnoseCluster(state, shortfalls);
  const [first = failures.length > 0 ? unexplained : undefined, ...rest] = diagnosed;
  const { effect, isRestUnknown = false, tone } = toneAndEffectOf(state, first?.cause, failures, messages);
  const [others, notices] = isRestUnknown ? [[], []] : [rest, findHealthNotices(state, shortfalls)];
  const advise = (finding: HealthFinding) => adviceOf(finding, messages, timeBefore);
  const well = { cause: 'well', what: messages.well(state.answering.length, state.view.node), action: '' } as const;
  return {
    ...(first === undefined ? well : advise(first)),
    ...{ tone, effect, others: others.map(advise), notices: notices.map(advise) },
    findings: [...(first === undefined ? [] : [first]), ...others, ...notices],
  };
}

function toneAndEffectOf(
  state: ObservedClusterState,
  cause: HealthProblemCause | undefined,
  failures: readonly string[],
  messages: ClusterHealthTexts,
): Pick<ClusterHealthSummary, 'effect' | 'tone'> & { readonly isRestUnknown?: true } {
  if (cause === undefined) return { tone: 'good', effect: writeAvailabilityOf(state, messages) };
  if (outside.includes(cause)) return { tone: 'bad', effect: messages.outside(state.asked.name), isRestUnknown: true };
  if (cause === 'split') return { tone: 'bad', effect: messages.apart };
  if (failures.length === 0) return { tone: 'warn', effect: writeAvailabilityOf(state, messages) };
  if (cause === 'late') return { tone: 'warn', effect: messages.unknown, isRestUnknown: true };
  return { tone: 'bad', effect: [...failures, ...remainingWritesOf(state, messages)].join(' ') };
}

function adviceOf(finding: HealthFinding, messages: ClusterHealthTexts, timeBefore: TimeBefore): HealthAdvice {
  const { cause, databases, nodes, other = '', silentMs = 0 } = finding;
  const named = { nodes: nodes.join(', '), isOne: nodes.length === 1, other, since: timeBefore(silentMs) };
  const [what, action] = messages.causes[cause]({
    ...named,
    databases: databases ? formatDatabaseNames(databases, messages.more) : '',
    only: databases && onlyNameOf(databases),
  });
  return { cause, what, action };
}

/** A name with characters such as `$` or `/` would need other quoting in a shell than in a path, so it stays out of commands. */
function onlyNameOf({ databases, names: [name = ''] }: DatabaseCountAndNames): string | undefined {
  return databases === 1 && /^[\w-]+$/.test(name) ? name : undefined;
}

/** One sentence for each kind of write that fails. */
function failingWritesOf(state: ObservedClusterState, messages: ClusterHealthTexts): readonly string[] {
  const { answering, group, regions, silent } = state;
  const here = nodeNamesOf(answering).join(', ');
  if (answering.every(({ cluster }) => cluster.disk)) return [messages.noWrites(here)];
  const unled = nodeNamesOf(regions.filter(({ leader }) => leader === undefined));
  const unmet = unmetAckRequirements(state);
  const count = unmet.reduce((sum, { databases }) => sum + databases, 0);
  // Invariant 1: a silent node may lead others.
  const ofLog = silent.length === 0 ? messages.noLeader : messages.noLeaderAt(state.asked.name);
  return [
    ...(group.leader === undefined ? [ofLog] : []),
    ...(unled.length > 0 ? [messages.noRegionLeader(unled.join(', '))] : []),
    ...(unmet[0] ? [messages.unconfirmed(unmet[0].example, count - 1)] : []),
  ];
}

function failingReadsOf(
  { unreachable, unreadable }: ReplicaShortfalls,
  messages: ClusterHealthTexts,
): readonly string[] {
  const names = [...unreachable.names, ...unreadable.names];
  const databases = unreachable.databases + unreadable.databases;
  return databases === 0 ? [] : [messages.noReads(formatDatabaseNames({ databases, names }, messages.more))];
}

function incompleteOf(shortfalls: ReplicaShortfalls, messages: ClusterHealthTexts): readonly string[] {
  return (['lost', 'restoring'] as const)
    .filter((kind) => shortfalls[kind].databases > 0)
    .map((kind) => messages.incomplete[kind](formatDatabaseNames(shortfalls[kind], messages.more)));
}

/** The writes that go on without a leader of the cluster. */
function remainingWritesOf(state: ObservedClusterState, messages: ClusterHealthTexts): readonly string[] {
  const { asked, catalog, group, regions } = state;
  const isWriter = writableClusterNodes(state).includes(asked) && !asked.cluster.filling;
  const goOn = isWriter && catalog?.databases['multi-leader'] && regions.every(({ leader }) => leader);
  return group.leader === undefined && goOn ? [messages.multiLeaderWrites(asked.name)] : [];
}

function writeAvailabilityOf(state: ObservedClusterState, messages: ClusterHealthTexts): string {
  const { answering, catalog, group } = state;
  if (catalog === undefined) return messages.hasLeader;
  const keepers = answering.filter(({ cluster }) => cluster.kind !== 'witness');
  const ready = writableClusterNodes(state).filter(
    ({ cluster }) => !cluster.filling && cluster.leader === group.leader,
  );
  if (ready.length === 0) return messages.hasLeader;
  const which = answering.some(({ health }) => health?.full?.databases) ? messages.withRoom : messages.allDatabases;
  const writes =
    ready.length < keepers.length ? messages.writesAt(which, nodeNamesOf(ready).join(', ')) : messages.writes(which);
  return group.spare === 0 && group.missing.length > 0 ? `${writes} ${messages.noSpare}` : writes;
}
