/** The CLI command `tercet status`, run by main.ts: shows the health, the leader and the lag of a cluster's nodes. */

import { acknowledgingDisksOf } from '../../core/overview/acknowledging-disks.ts';
import { englishClusterHealthTexts } from '../../core/overview/health-messages.ts';
import { summarizeClusterHealth } from '../../core/overview/health-summary.ts';
import {
  lastBackupPointsOf,
  lastReplicaCheckOf,
  type ObservedClusterState,
  observedClusterStateOf,
} from '../../core/overview/observed-cluster-state.ts';
import type { ClusterOverview } from '../../core/overview/overview.ts';
import {
  formatDatabaseNames,
  hasReplicaShortfallFault,
  replicaShortfallsInOverview,
} from '../../core/overview/replica-shortfalls.ts';
import { isClusterHealthy, type PolledNodeStatus } from '../../core/overview/status-responses.ts';
import { formatAge, formatTimeOfDay } from '../../server/overview/short-time.ts';
import { fetchClusterOverview } from '../admin/cluster-overview.ts';
import { formatCountWithNoun } from '../reporting/counts.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp } from './input/flags.ts';
import { formatClusterStatus, statusListedDatabasesMax } from './output/status-text.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const statusFlags = {
  ...nodeConnectionFlags,
  json: { help: 'Print the answers of the nodes as JSON, for programs.' },
} as const satisfies CliFlagTable;

const description = `Shows the state of all nodes and regions. Exits with 1 when the cluster or a region has no leader, when a region does not
answer another one, when --peers names nodes that are in different groups, or when a database cannot be read, is lost
or half restored, or has too few copies; otherwise with 0.`;

const epilog = `  tercet status
  tercet status --url http://10.0.0.2:5984 --user anna:secret`;

/** @returns the exit code @throws OptionsError */
export function runStatusCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet status [flags]', description, statusFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: statusFlags, operands: [], help }, showStatus);
}

async function showStatus({ node, values }: CliCommandContext): Promise<number> {
  const isJson = values.has('json');
  const overview = await fetchClusterOverview(node, isJson ? '' : `?limit=${statusListedDatabasesMax}`);
  const statuses = nodeStatusesIn(overview);
  const text = isJson
    ? `${JSON.stringify(statuses, null, 2)}\n`
    : `${formatHealthSummary(overview)}\n\n${formatClusterStatus(statuses, { isStyled: isStyled() })}${formatFacts(overview)}`;
  process.stdout.write(text);
  const shortfalls = replicaShortfallsInOverview(overview);
  return isClusterHealthy(statuses) && !(shortfalls && hasReplicaShortfallFault(shortfalls)) ? 0 : 1;
}

function isStyled(): boolean {
  return process.stdout.isTTY === true && (process.env.NO_COLOR ?? '') === '';
}

function formatHealthSummary(overview: ClusterOverview): string {
  const timeBefore = (milliseconds: number) => formatTimeOfDay(Date.now() - milliseconds, 'en-GB');
  const { action, effect, notices, others, what } = summarizeClusterHealth(
    overview,
    englishClusterHealthTexts,
    timeBefore,
  );
  const lines = [
    `${what} ${effect}`,
    action,
    ...others.map((other) => `Also: ${other.what} ${other.action}`),
    ...notices.map((notice) => `Note: ${notice.what} ${notice.action}`),
  ];
  return lines.filter(Boolean).join('\n').replaceAll('`', '"');
}

function formatFacts(overview: ClusterOverview): string {
  const state = observedClusterStateOf(overview);
  const paragraphs =
    state === undefined ? [] : [acknowledgingDiskLines(state), [...checkLines(state), ...backupPointLines(state)]];
  return paragraphs.map((lines) => (lines.length === 0 ? '' : `\n${lines.join('\n')}\n`)).join('');
}

function acknowledgingDiskLines(state: ObservedClusterState): readonly string[] {
  const reporting = state.answering.filter(({ health }) => health?.acknowledging_disks?.length);
  return acknowledgingDisksOf(state).map(({ disks, nodes, strategy, ...databases }) => {
    const names = formatDatabaseNames(databases, englishClusterHealthTexts.more);
    const where = nodes.length < reporting.length ? `, through ${nodes.join(', ')}` : '';
    return `An acknowledged write is on ${formatCountWithNoun(disks, 'disk')}: ${names} (${strategy}${where}).`;
  });
}

function checkLines(state: ObservedClusterState): readonly string[] {
  const check = lastReplicaCheckOf(state);
  if (check === undefined) return [];
  if (check.equal_age_ms === undefined)
    return ['No check has found all replicas equal yet. "tercet check" compares them now.'];
  return [`All replicas were last found equal ${formatAge(check.equal_age_ms, 'en')}.`];
}

function backupPointLines(state: ObservedClusterState): readonly string[] {
  return lastBackupPointsOf(state).map(({ age_ms: ageMs, complete, target, verified }) => {
    const made = `The last point in ${target} was made ${formatAge(ageMs, 'en')}${complete ? '' : ', and may lack data'}.`;
    if (verified === undefined) return made;
    return `${made} --verify found ${verified.damaged ? 'damage' : 'no damage'} ${formatAge(verified.age_ms, 'en')}.`;
  });
}

function nodeStatusesIn({ node, nodes }: ClusterOverview): readonly PolledNodeStatus[] {
  const otherGroupNodes = nodes.find(({ name }) => name === node)?.cluster?.split?.nodes ?? [];
  return nodes.map(({ cluster, health, name, url }) => {
    const isStranger = otherGroupNodes.some((other) => other.name === name);
    return { name, url, cluster, health, ...(isStranger && { isStranger }) };
  });
}
