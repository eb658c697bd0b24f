/**
 * Everything that is wrong with a cluster, the most urgent first. A cause stands before its consequences: two full disks come
 * before the majority that they cost. sentences.ts has the words.
 */

import { diskCodeInWords } from '../../errors/error-messages.ts';
import type { DiskCode } from '../../errors/errors.ts';
import type { Need, OverviewNode, SomeDatabases } from './overview.ts';
import type { Shortfalls } from './shortfalls.ts';
import { type AnsweringNode, namesOf, type Situation, unmetNeeds, writersIn } from './situation.ts';

/** The facts that a sentence may name. */
export interface Found {
  readonly nodes: readonly string[];
  /** A second name or text: a region, another node, or a reason that a node gave. */
  readonly other?: string | undefined;
  readonly silentMs?: number | undefined;
  readonly databases?: SomeDatabases;
}

type Rule = (situation: Situation, shortfalls: Shortfalls) => Found | undefined | false;

/** A follower under load is always a moment behind. */
export const lagMsMax = 5_000;
/** All links to a frozen node break within this time. Until then it cannot be told from one behind a broken link. */
const cutMsMin = 5_000;
const freeShareMin = 0.1;
const freeBytesEnough = 10e9;

const rules = {
  removed: ({ asked }) => Boolean(asked.cluster.removed) && { nodes: [asked.name] },
  split: ({ asked }) => some(asked.cluster.split?.nodes ?? [], asked.name),
  notAdded: ({ asked: { cluster, name, url }, view }) =>
    cluster.awaits_admission && !namesOf(view.nodes).includes(name) && { nodes: [name], other: url ?? 'URL' },
  refused: ({ answering, silent }) => {
    const refused = [...silent, ...answering].filter(({ refusal }) => refusal !== undefined);
    return some(refused, refused[0]?.refusal);
  },
  refusedElsewhere: ({ answering }) => refusalAmong(answering),
  diskFull: disks('disk_full'),
  diskSilent: disks('disk_silent'),
  diskFailed: disks('disk_failure'),
  openFiles: disks('too_many_open_files'),
  late: ({ silent }) => silent.every(({ late }) => late) && some(silent),
  founding: ({ asked, silent, view }) => view.nodes.length === 0 && !asked.cluster.disk && some(silent, asked.name),
  onlyWitnesses: (situation) =>
    situation.answering.every(({ cluster }) => cluster.kind === 'witness') && some(situation.silent),
  minority: (situation) => {
    const silent = situation.silent.filter(({ name }) => situation.group.missing.includes(name));
    return situation.group.spare < 0 && silence(silent, furthest(situation));
  },
  lostVotes: (situation) => {
    const { answering, group } = situation;
    const emptied = answering.filter(({ cluster, name }) => group.missing.includes(name) && !cluster.disk);
    return group.spare < 0 && some(emptied, furthest(situation));
  },
  cut: ({ answering, asked, silent }) => {
    const isReachedByOthers = ({ last_heard_ms: silentMs = 0, name }: OverviewNode) =>
      silentMs > cutMsMin && answering.some((node) => node !== asked && node.health?.linked.includes(name));
    const cuts = answering.map(({ cluster, health, name }) => {
      // A node that has just returned is linked, and still counts as silent for a second.
      const unheard = namesOf(cluster.silent_nodes).filter((peer) => !health?.linked.includes(peer));
      return some(
        answering.filter((node) => unheard.includes(node.name)),
        name,
      );
    });
    return some(silent.filter(isReachedByOthers), asked.name) ?? cuts.find(Boolean);
  },
  notAppointed: (situation) =>
    lacksLeader(situation) && situation.view.leader_choice === 'appointed' && { nodes: [], other: furthest(situation) },
  leaderSilent: (situation) => {
    const last = situation.view.epochs.at(-1)?.leader.replace(/#.*/, '');
    return lacksLeader(situation) && some(situation.silent.filter(({ name }) => name === last));
  },
  electing: (situation) => lacksLeader(situation) && { nodes: [] },
  regionMinority: ({ regions }) => {
    const region = regions.find(({ missing, spare }) => spare < 0 && missing.length > 0);
    return region && { nodes: region.missing, other: region.name };
  },
  regionSilent: ({ answering, silent }) => {
    const lost = silent.find(({ region }) => region && answering.every((node) => node.region !== region));
    return (
      lost &&
      silence(
        silent.filter(({ region }) => region === lost.region),
        lost.region ?? '',
      )
    );
  },
  silent: ({ silent }) => silence(silent),
  regionElecting: ({ regions }) => {
    const region = regions.find(({ leader, missing, spare }) => !leader && (spare >= 0 || !missing.length));
    return region && { nodes: [], other: region.name };
  },
  diskForgot: disks('lost_writes'),
  damaged: where(({ health }) => health?.damaged_values),
  certificateExpired: where(({ health }) => health?.certificate === 'expired'),
  ownerRemoved: where(({ cluster }) => cluster.filling?.includes('takes the place of')),
  filling: where(({ cluster }) => cluster.filling),
  idle: where(({ cluster }) => cluster.kind === null && !cluster.disk),
  unreachable: short('unreachable'),
  unreadable: short('unreadable'),
  lost: short('lost'),
  restoring: short('restoring'),
  fewCopies: short('few_copies', ({ silent }) => namesOf(silent)),
  diskLow: where(({ health }) => health?.room && isLow(health.room)),
  lagging: ({ answering, view }) => {
    const members = [...view.nodes, ...answering.flatMap(({ cluster }) => cluster.region?.nodes ?? [])];
    return some(members.filter(({ lag_ms: lagMs }) => (lagMs ?? 0) > lagMsMax));
  },
  leftBehind: ({ view: { left_behind: nodes } }) => nodes.length > 0 && { nodes },
  copying: ({ answering, silent, view }) => {
    const away = [...silent.flatMap(({ name, region }) => [name, region]), ...view.left_behind];
    const behind = answering.flatMap(({ cluster: { links }, name }) =>
      links
        .filter(({ from, lag_ms: lagMs }) => lagMs > lagMsMax && !away.includes(from))
        .map(({ error, from }) => ({ nodes: [name], other: error ? `${from} (${error})` : from })),
    );
    return behind[0];
  },
  tooFewNodes: (situation) => {
    const { group, silent, view } = situation;
    // No further node helps a database whose owners have all left.
    const canBeHelped = (need: Need) =>
      !('owners' in need) || view.nodes.some(({ name }) => need.owners.includes(name));
    const isComplete = silent.length + group.missing.length === 0 && group.leader !== undefined;
    return isComplete && unmetNeeds(situation).some(canBeHelped) && { nodes: [] };
  },
  replications: where(({ health }) => health?.failing_replications),
  certificateEnding: where(({ health }) => health?.certificate === 'ending'),
  choicesDiffer: differing(({ cluster }) => cluster.leader_choice),
  detour: ({ answering }) => {
    const other = answering.map(({ cluster }) => cluster.topology?.detour).find(Boolean);
    return other ? { nodes: [], other } : undefined;
  },
  fewVoters: ({ answering, group }) =>
    group.electors.length < 3 && some(answering.filter(({ cluster }) => cluster.kind === 'learner')),
  versionsDiffer: differing(({ cluster }) => cluster.version),
} satisfies Record<string, Rule>;

export type Cause = keyof typeof rules;
export type Finding = Found & { readonly cause: Cause };

/** These causes follow from any more urgent one about the same nodes. */
const consequences: readonly Cause[] = [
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
const vacancies: readonly Cause[] = ['onlyWitnesses', 'minority', 'notAppointed', 'leaderSilent', 'electing'];

export function findingsOf(situation: Situation, shortfalls: Shortfalls): readonly Finding[] {
  const findings: Finding[] = [];
  for (const [cause, rule] of Object.entries(rules) as [Cause, Rule][]) {
    const found = rule(situation, shortfalls);
    const isSaid = vacancies.includes(cause) && findings.some((each) => vacancies.includes(each.cause));
    if (!found || isSaid) continue;
    const isNew = (name: string) => findings.every(({ nodes }) => !nodes.includes(name));
    const nodes = consequences.includes(cause) ? found.nodes.filter(isNew) : found.nodes;
    if (nodes.length > 0 || found.nodes.length === 0) findings.push({ ...found, nodes, cause });
  }
  return findings;
}

export function isLow(room: { readonly free_bytes: number; readonly size_bytes: number }): boolean {
  return room.free_bytes < Math.min(freeShareMin * room.size_bytes, freeBytesEnough);
}

function some(nodes: readonly { readonly name: string }[], other?: string): Found | undefined {
  return nodes.length === 0 ? undefined : { nodes: [...new Set(namesOf(nodes))], other };
}

function silence(nodes: readonly OverviewNode[], other?: string): Found | undefined {
  const found = some(nodes, other);
  return found && { ...found, silentMs: Math.min(...nodes.map((node) => node.last_heard_ms ?? 0)) };
}

/** A link between two other nodes. Both ends are named, so its consequences for either end are left out. */
function refusalAmong(answering: readonly AnsweringNode[]): Found | undefined {
  const refusals = answering.flatMap(({ health, name }) =>
    (health?.refusals ?? [])
      .filter(({ peer }) => namesOf(answering).includes(peer))
      .map(({ peer, reason }) => ({ nodes: [name, peer], other: reason })),
  );
  return refusals[0];
}

function where(isSo: (node: AnsweringNode) => unknown): Rule {
  return ({ answering }) => some(answering.filter(isSo));
}

/** @param blamed the nodes to name, in place of the missing owners */
function short(kind: keyof Shortfalls, blamed?: (situation: Situation) => readonly string[]): Rule {
  return (situation, { [kind]: shortfall }) =>
    shortfall.databases > 0 && { nodes: blamed?.(situation) ?? shortfall.missing, databases: shortfall };
}

function disks(code: DiskCode): Rule {
  return where(({ cluster }) => (cluster.disk_code ?? diskCodeInWords(cluster.disk ?? '')) === code);
}

function differing(of: (node: AnsweringNode) => string): Rule {
  return ({ answering }) =>
    new Set(answering.map(of)).size > 1 && {
      nodes: [],
      other: answering.map((node) => `${node.name} ${of(node)}`).join(', '),
    };
}

/** Whether enough nodes could vote, and none of them leads. A leader whose disk fails still answers, so its disk is the cause. */
function lacksLeader({ group, view }: Situation): boolean {
  return group.leader === undefined && group.spare >= 0 && !(view.role === 'leader' && view.disk);
}

/** The node to promote. The dry run names one that knows still more. */
function furthest(situation: Situation): string {
  const rank = ({ cluster }: AnsweringNode) => Number(cluster.kind === 'voter');
  const [best] = writersIn(situation).toSorted(
    (left, right) => rank(right) - rank(left) || right.cluster.commit - left.cluster.commit,
  );
  return best?.name ?? 'NODE';
}
