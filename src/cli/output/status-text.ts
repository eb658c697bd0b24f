/** The text of `tercet status`. Pure: the nodes' answers in, text out. */

import {
  leaderOf,
  regionsIn,
  type SeenNode,
  type ShownCluster,
  type ShownLink,
  type ShownSilence,
} from '../../overview/core/status-answers.ts';
import { alignedLines } from '../../reporting/columns.ts';

interface TextOptions {
  /** Whether the text has escape sequences for a terminal. */
  readonly isStyled: boolean;
}

const epochsShownMax = 5;
export const databasesShownMax = 8;

const columns = ['NODE', 'ROLE', 'TERM', 'APPLIED', 'LAG', 'LEADER', 'URL', 'VERSION'];

export function statusText(seen: readonly SeenNode[], { isStyled }: TextOptions): string {
  const style = (code: string, text: string): string => (isStyled ? `\u001b[${code}m${text}\u001b[0m` : text);
  const leader = leaderOf(seen);
  const regions = seen.map((node) => regionOf(node, seen));
  const heading = regions.some((region) => region !== undefined) ? [...columns, 'REGION'] : columns;
  const rows = seen.map((node, at) =>
    [...rowOf(node, leader), node.cluster?.version ?? '-', regions[at] ?? '-'].slice(0, heading.length),
  );
  const [title = '', ...lines] = alignedLines([heading, ...rows]);
  const body = lines.map((line, index) => {
    const { cluster } = seen[index] as SeenNode;
    if (cluster === undefined) return style('31', line);
    return cluster === leader ? style('1', line) : line;
  });
  const table = [style('2', title), ...body].join('\n');
  const warnings = warningsOf(seen).map((text) => `\n${style('33', text)}\n`);
  const facts = `${leader === undefined ? '' : factsOf(leader)}${regionsOf(seen)}`;
  return `${summary(leader, seen)}\n\n${table}\n${facts}${warnings.join('')}`;
}

function warningsOf(seen: readonly SeenNode[]): readonly string[] {
  const removed = seen.flatMap(({ cluster }) => cluster?.removed?.advice ?? []);
  const disks = seen.flatMap(({ cluster, name }) => (cluster?.disk ? [`The disk of ${name}: ${cluster.disk}`] : []));
  const odds = oddsOf(seen);
  const detour = seen.map(({ cluster }) => cluster?.topology).find((topology) => topology?.detour);
  const detours = detour
    ? [`Regions copy from all others, not as --topology ${detour.name} says: ${detour.detour}.`]
    : [];
  // Every member reports the split from its own side, so one report is enough.
  const split = seen.find(({ cluster, isStranger }) => cluster?.split && !isStranger)?.cluster?.split?.advice;
  const paragraphs = [missingVotesOf(seen), silencesOf(seen), fillingOf(seen)].map((lines) => lines.join('\n'));
  return [...paragraphs, ...disks, odds, split, ...removed, ...detours].flatMap((text) => text || []);
}

/** A node that does not answer is found among the members of a region. */
function regionOf({ cluster, name }: SeenNode, seen: readonly SeenNode[]): string | undefined {
  const region = regionsIn(seen).find(({ nodes }) => nodes.some((node) => node.name === name));
  return cluster?.region_name ?? region?.name ?? undefined;
}

function missingVotesOf(seen: readonly SeenNode[]): readonly string[] {
  const ofCluster = leaderOf(seen) ? [] : seen.flatMap(({ cluster }) => cluster?.missing_votes ?? []);
  return [...ofCluster.slice(0, 1), ...regionsIn(seen).flatMap((region) => region.missing_votes ?? [])];
}

/** This command may reach nodes that do not reach each other, so each line names the nodes that wait for an answer. */
function silencesOf(seen: readonly SeenNode[]): readonly string[] {
  const lines = (kind: string, silent: (cluster: ShownCluster) => readonly ShownSilence[]) => {
    const told = seen.flatMap(({ cluster, name: by }) =>
      ((cluster && silent(cluster)) ?? []).map((silence) => ({ ...silence, by })),
    );
    return [...new Set(told.map(({ name }) => name))].toSorted().map((name) => {
      const own = told.filter((silence) => silence.name === name);
      const seconds = Math.round(Math.max(...own.map((silence) => silence.silent_ms)) / 1_000);
      return `${kind} ${name} has not answered for ${seconds} s (asked by ${own.map(({ by }) => by).join(', ')}).`;
    });
  };
  return [...lines('Region', (cluster) => cluster.silent_regions), ...lines('Node', (cluster) => cluster.silent_nodes)];
}

function fillingOf(seen: readonly SeenNode[]): readonly string[] {
  return seen.flatMap(({ cluster, name }) =>
    cluster?.filling ? [`${cluster.filling.replace(/^this node/, name)}.`] : [],
  );
}

/** A warning when nodes were started with different rules: they would not agree on which node may lead. */
function oddsOf(seen: readonly SeenNode[]): string | undefined {
  const choices = seen.flatMap(({ cluster, name }) =>
    cluster === undefined ? [] : [{ name, choice: cluster.leader_choice }],
  );
  if (new Set(choices.map(({ choice }) => choice)).size < 2) return undefined;
  const said = choices.map(({ choice, name }) => `${name} ${choice}`).join(', ');
  return `Warning: leaders are chosen in different ways (${said}): start all nodes with the same --leader-choice.`;
}

/** The last epochs, how writes are acknowledged, and which nodes are expected back. */
function factsOf(cluster: ShownCluster): string {
  const { acknowledgement, epochs, left_behind: behind } = cluster;
  const led = epochs.slice(-epochsShownMax).map(({ first_index: from, leader, term }) => {
    return `${leader.replace(/#.*/, '')} from ${from} (term ${term})`;
  });
  const acks = Object.entries(acknowledgement).map(([name, { ack, followers, on_timeout: late }]) => {
    return `${name} ${ack}${followers === undefined ? '' : `(${followers})`}, late: ${late}`;
  });
  const shown = acks.slice(0, databasesShownMax);
  const rest = cluster.acknowledgement_total - shown.length;
  const more = rest > 0 ? [`and ${rest} more`] : [];
  const facts = [
    ...(led.length === 0 ? [] : [`Led by: ${led.join(', ')}`]),
    ...(acks.length === 0 ? [] : [`Acknowledged: ${[...shown, ...more].join('; ')}`]),
    ...(behind.length === 0 ? [] : [`Left behind until they return or are removed: ${behind.join(', ')}`]),
  ];
  return facts.length === 0 ? '' : `\n${facts.join('\n')}\n`;
}

/** One line for each region with several nodes, and one for each link that is behind. */
function regionsOf(seen: readonly SeenNode[]): string {
  const lines = regionsIn(seen).map(({ leader, name, nodes }) => {
    // The newer disk of a node comes later, and stands for it.
    const kinds = new Map(nodes.map((node) => [node.name, node.kind]));
    const members = [...kinds].map(([node, kind]) => (kind === 'learner' ? `${node} as learner` : node)).join(', ');
    return `Region ${name}: ${leader === null ? 'nobody leads' : `${leader} leads`} (${members})\n`;
  });
  const behind = seen.flatMap(({ cluster, name }) => (cluster?.links ?? []).flatMap((link) => linkText(name, link)));
  return lines.length + behind.length === 0 ? '' : `\n${[...lines, ...behind].join('')}`;
}

/** Empty for a link through which the node has everything. */
function linkText(name: string, { changes_pending: changes, error, from, lag_ms: lag }: ShownLink) {
  const since = ` (${(lag / 1_000).toFixed(1)} s)`;
  if (error !== null) return [`${name} gets no changes of ${from}${since}: ${error}\n`];
  return changes ? [`${name} lacks ${changes} changes of ${from}${since}\n`] : [];
}

function summary(leader: ShownCluster | undefined, seen: readonly SeenNode[]): string {
  if (leader === undefined) {
    const waiting = seen.find(({ cluster }) => cluster?.awaits_admission && !cluster.split);
    return waiting === undefined ? 'Nobody leads: single-leader databases take no writes.' : howToAdd(waiting);
  }
  const { has_quorum: hasQuorum, quorum: health } = leader;
  const heard = health === null || health.in_touch === null ? '' : ` (${health.in_touch} of ${health.voters} voters)`;
  const quorum = `${hasQuorum === false ? 'without a quorum' : 'with a quorum'}${heard}`;
  return `${leader.node} leads in term ${leader.term}, ${quorum}; committed up to ${leader.commit}.`;
}

function howToAdd({ name, url }: SeenNode): string {
  const command = `tercet node add ${name}=${url} --url URL`;
  return `${name} is no member yet: take it in with "${command}", the URL of a member. Nodes in the --peers of the members are taken in without a command.`;
}

function rowOf({ name, url, cluster, isStranger }: SeenNode, leader: ShownCluster | undefined): string[] {
  const known = leader?.nodes.findLast((member) => member.name === name);
  const lag = lagText(known);
  if (cluster === undefined) return [name, 'unreachable', '-', '-', lag, '-', url ?? '-'];
  const { kind, removed, role, term, applied, leader: believed } = cluster;
  if (isStranger) return [name, 'other group', String(term), String(applied), '-', believed ?? '-', url ?? '-'];
  const isLate = leader !== undefined && term < leader.term;
  // A member can be without a part when its disk is full or when it was just added.
  const withoutPart = known === undefined && !cluster.disk ? 'no member' : 'no part';
  const shownRole = kind === 'voter' ? role : (kind ?? (removed ? 'removed' : withoutPart));
  return [
    name,
    isLate && role === 'leader' ? 'deposed' : shownRole,
    String(term),
    String(applied),
    cluster === leader ? '-' : lag,
    believed ?? '-',
    url ?? '-',
  ];
}

function lagText(member: ShownCluster['nodes'][number] | undefined): string {
  const entries = member?.lag_entries ?? undefined;
  if (entries === undefined) return '-';
  const since = member?.lag_ms ?? 0;
  return entries === 0 ? '0' : `${entries} (${(since / 1_000).toFixed(1)} s)`;
}
