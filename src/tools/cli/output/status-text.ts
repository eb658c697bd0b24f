/** Formats the output of the CLI command `tercet status`: a table of the nodes, their leader and lag, and warnings. */

import {
  type ClusterStatusResponse,
  findLeaderStatus,
  latestRegionStatuses,
  type PolledNodeStatus,
  type ReplicationLinkJson,
  type SilentPeerJson,
} from '../../../core/overview/status-responses.ts';
import { alignTableColumns } from '../../reporting/text-table.ts';

const listedEpochsMax = 5;
export const statusListedDatabasesMax = 8;

const columns = ['NODE', 'ROLE', 'TERM', 'APPLIED', 'LAG', 'LEADER', 'URL', 'VERSION'];

/** With `isStyled` the text has escape sequences for a terminal. */
export function formatClusterStatus(statuses: readonly PolledNodeStatus[], { isStyled = false }): string {
  const style = (code: string, text: string): string => (isStyled ? `\u001b[${code}m${text}\u001b[0m` : text);
  const leader = findLeaderStatus(statuses);
  const regions = statuses.map((node) => regionOf(node, statuses));
  const heading = regions.some((region) => region !== undefined) ? [...columns, 'REGION'] : columns;
  const rows = statuses.map((node, at) =>
    [...rowOf(node, leader), node.cluster?.version ?? '-', regions[at] ?? '-'].slice(0, heading.length),
  );
  const [title = '', ...lines] = alignTableColumns([heading, ...rows]);
  const body = lines.map((line, index) => {
    const { cluster } = statuses[index] as PolledNodeStatus;
    if (cluster === undefined) return style('31', line);
    return cluster === leader ? style('1', line) : line;
  });
  const table = [style('2', title), ...body].join('\n');
  const warnings = warningsOf(statuses).map((text) => `\n${style('33', text)}\n`);
  const facts = `${leader === undefined ? '' : factsOf(leader)}${regionsOf(statuses)}`;
  return `${summary(leader, statuses)}\n\n${table}\n${facts}${warnings.join('')}`;
}

function warningsOf(statuses: readonly PolledNodeStatus[]): readonly string[] {
  const removed = statuses.flatMap(({ cluster }) => cluster?.removed?.advice ?? []);
  const disks = statuses.flatMap(({ cluster, name }) =>
    cluster?.disk ? [`The disk of ${name}: ${cluster.disk}`] : [],
  );
  const leaderChoiceWarning = leaderChoiceWarningOf(statuses);
  const detour = statuses.map(({ cluster }) => cluster?.topology).find((topology) => topology?.detour);
  const detours = detour
    ? [`Regions copy from all others, not as --topology ${detour.name} says: ${detour.detour}.`]
    : [];
  // Every member reports the split from its own side, so one report is enough.
  const split = statuses.find(({ cluster, isStranger }) => cluster?.split && !isStranger)?.cluster?.split?.advice;
  const paragraphs = [missingVotesOf(statuses), silencesOf(statuses), bootstrapWarningsOf(statuses)].map((lines) =>
    lines.join('\n'),
  );
  return [...paragraphs, ...disks, leaderChoiceWarning, split, ...removed, ...detours].flatMap((text) => text || []);
}

/** A node that does not answer is found among the members of a region. */
function regionOf({ cluster, name }: PolledNodeStatus, statuses: readonly PolledNodeStatus[]): string | undefined {
  const region = latestRegionStatuses(statuses).find(({ nodes }) => nodes.some((node) => node.name === name));
  return cluster?.region_name ?? region?.name ?? undefined;
}

function missingVotesOf(statuses: readonly PolledNodeStatus[]): readonly string[] {
  const ofCluster = findLeaderStatus(statuses) ? [] : statuses.flatMap(({ cluster }) => cluster?.missing_votes ?? []);
  return [...ofCluster.slice(0, 1), ...latestRegionStatuses(statuses).flatMap((region) => region.missing_votes ?? [])];
}

/** This command may reach nodes that do not reach each other, so each line names the nodes that wait for an answer. */
function silencesOf(statuses: readonly PolledNodeStatus[]): readonly string[] {
  const lines = (kind: string, silent: (cluster: ClusterStatusResponse) => readonly SilentPeerJson[]) => {
    const reported = statuses.flatMap(({ cluster, name: by }) =>
      ((cluster && silent(cluster)) ?? []).map((silence) => ({ ...silence, by })),
    );
    return [...new Set(reported.map(({ name }) => name))].toSorted().map((name) => {
      const own = reported.filter((silence) => silence.name === name);
      const seconds = Math.round(Math.max(...own.map((silence) => silence.silent_ms)) / 1_000);
      return `${kind} ${name} has not answered for ${seconds} s (asked by ${own.map(({ by }) => by).join(', ')}).`;
    });
  };
  return [...lines('Region', (cluster) => cluster.silent_regions), ...lines('Node', (cluster) => cluster.silent_nodes)];
}

function bootstrapWarningsOf(statuses: readonly PolledNodeStatus[]): readonly string[] {
  return statuses.flatMap(({ cluster, name }) =>
    cluster?.filling ? [`${cluster.filling.replace(/^this node/, name)}.`] : [],
  );
}

/** A warning when nodes were started with different rules: they would not agree on which node may lead. */
function leaderChoiceWarningOf(statuses: readonly PolledNodeStatus[]): string | undefined {
  const choices = statuses.flatMap(({ cluster, name }) =>
    cluster === undefined ? [] : [{ name, choice: cluster.leader_choice }],
  );
  if (new Set(choices.map(({ choice }) => choice)).size < 2) return undefined;
  const said = choices.map(({ choice, name }) => `${name} ${choice}`).join(', ');
  return `Warning: leaders are chosen in different ways (${said}): start all nodes with the same --leader-choice.`;
}

/** The last epochs, how writes are acknowledged, and which nodes are expected back. */
function factsOf(cluster: ClusterStatusResponse): string {
  const { acknowledgement, epochs, left_behind: behind } = cluster;
  const led = epochs.slice(-listedEpochsMax).map(({ first_index: from, leader, term }) => {
    return `${leader.replace(/#.*/, '')} from ${from} (term ${term})`;
  });
  const acks = Object.entries(acknowledgement).map(([name, { ack, followers, on_timeout: late }]) => {
    return `${name} ${ack}${followers === undefined ? '' : `(${followers})`}, late: ${late}`;
  });
  const listed = acks.slice(0, statusListedDatabasesMax);
  const rest = cluster.acknowledgement_total - listed.length;
  const more = rest > 0 ? [`and ${rest} more`] : [];
  const facts = [
    ...(led.length === 0 ? [] : [`Led by: ${led.join(', ')}`]),
    ...(acks.length === 0 ? [] : [`Acknowledged: ${[...listed, ...more].join('; ')}`]),
    ...(behind.length === 0 ? [] : [`Left behind until they return or are removed: ${behind.join(', ')}`]),
  ];
  return facts.length === 0 ? '' : `\n${facts.join('\n')}\n`;
}

/** One line for each region with several nodes, and one for each link that is behind. */
function regionsOf(statuses: readonly PolledNodeStatus[]): string {
  const lines = latestRegionStatuses(statuses).map(({ leader, name, nodes }) => {
    // The newer disk of a node comes later, and stands for it.
    const kinds = new Map(nodes.map((node) => [node.name, node.kind]));
    const members = [...kinds].map(([node, kind]) => (kind === 'learner' ? `${node} as learner` : node)).join(', ');
    return `Region ${name}: ${leader === null ? 'nobody leads' : `${leader} leads`} (${members})\n`;
  });
  const behind = statuses.flatMap(({ cluster, name }) =>
    (cluster?.links ?? []).flatMap((link) => linkText(name, link)),
  );
  return lines.length + behind.length === 0 ? '' : `\n${[...lines, ...behind].join('')}`;
}

/** Empty for a link through which the node has everything. */
function linkText(name: string, { changes_pending: changes, error, from, lag_ms: lag }: ReplicationLinkJson) {
  const since = ` (${(lag / 1_000).toFixed(1)} s)`;
  if (error !== null) return [`${name} gets no changes of ${from}${since}: ${error}\n`];
  return changes ? [`${name} lacks ${changes} changes of ${from}${since}\n`] : [];
}

function summary(leader: ClusterStatusResponse | undefined, statuses: readonly PolledNodeStatus[]): string {
  if (leader === undefined) {
    const waiting = statuses.find(({ cluster }) => cluster?.awaits_admission && !cluster.split);
    return waiting === undefined ? 'Nobody leads: single-leader databases take no writes.' : howToAdd(waiting);
  }
  const { has_quorum: hasQuorum, quorum: health } = leader;
  const votersText =
    health === null || health.in_touch === null ? '' : ` (${health.in_touch} of ${health.voters} voters)`;
  const quorum = `${hasQuorum === false ? 'without a quorum' : 'with a quorum'}${votersText}`;
  return `${leader.node} leads in term ${leader.term}, ${quorum}; committed up to ${leader.commit}.`;
}

function howToAdd({ name, url }: PolledNodeStatus): string {
  const command = `tercet node add ${name}=${url} --url URL`;
  return `${name} is no member yet: take it in with "${command}", the URL of a member. Nodes in the --peers of the members are taken in without a command.`;
}

function rowOf(
  { name, url, cluster, isStranger }: PolledNodeStatus,
  leader: ClusterStatusResponse | undefined,
): string[] {
  const known = leader?.nodes.findLast((member) => member.name === name);
  const lag = lagText(known);
  if (cluster === undefined) return [name, 'unreachable', '-', '-', lag, '-', url ?? '-'];
  const { kind, removed, role, term, applied, leader: knownLeader } = cluster;
  if (isStranger) return [name, 'other group', String(term), String(applied), '-', knownLeader ?? '-', url ?? '-'];
  const hasOlderTerm = leader !== undefined && term < leader.term;
  // A member may take no part in the Raft group when its disk is full or when it was just added.
  const withoutPart = known === undefined && !cluster.disk ? 'no member' : 'no part';
  const roleText = kind === 'voter' ? role : (kind ?? (removed ? 'removed' : withoutPart));
  return [
    name,
    hasOlderTerm && role === 'leader' ? 'deposed' : roleText,
    String(term),
    String(applied),
    cluster === leader ? '-' : lag,
    knownLeader ?? '-',
    url ?? '-',
  ];
}

function lagText(member: ClusterStatusResponse['nodes'][number] | undefined): string {
  const entries = member?.lag_entries ?? undefined;
  if (entries === undefined) return '-';
  const since = member?.lag_ms ?? 0;
  return entries === 0 ? '0' : `${entries} (${(since / 1_000).toFixed(1)} s)`;
}
