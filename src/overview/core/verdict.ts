/**
 * The sentence on top of the console and of `tercet status`: the most urgent cause, its effect, and one action.
 *
 *     n2 has not answered since 09:12.   All databases take writes.   Start it, or check its network.
 *
 * 1. The sentence claims nothing about nodes that did not answer. They may be dead, or run well behind a broken link.
 * 2. The effect comes from the whole situation and not from the cause, so it stays true when faults come together.
 */

import { type Cause, type Finding, findingsOf } from './findings.ts';
import type { Overview, SomeDatabases } from './overview.ts';
import type { Sentences } from './sentences.ts';
import { listed, type Shortfalls, shortfallsOf } from './shortfalls.ts';
import { namesOf, type Situation, situationOf, unmetNeeds, writersIn } from './situation.ts';

export interface Advice {
  readonly cause: Cause | 'well' | 'unreached';
  readonly what: string;
  /** Empty when there is nothing to do. Commands stand between backticks. */
  readonly action: string;
}

export interface Verdict extends Advice {
  /** `bad`: some reads or writes fail, or nobody can tell. */
  readonly tone: 'good' | 'warn' | 'bad';
  readonly effect: string;
  /** Less urgent causes. */
  readonly others: readonly Advice[];
}

/** Gives the time of day that was so many milliseconds before the overview. */
type TimeBefore = (milliseconds: number) => string;

/** The asked node stands outside of the cluster, so the rest of its view says nothing. */
const outside: readonly Advice['cause'][] = ['removed', 'notAdded', 'founding'];

/** @param overview undefined when no node answers */
export function verdictOf(overview: Overview | undefined, words: Sentences, timeBefore: TimeBefore): Verdict {
  const situation = overview && situationOf(overview);
  if (situation === undefined) return { cause: 'unreached', tone: 'bad', ...words.unreached, others: [] };
  const shortfalls = shortfallsOf(situation);
  const findings = findingsOf(situation, shortfalls);
  const [first, ...others] = findings.map((finding) => adviceOf(finding, words, timeBefore));
  const limits = [
    ...limitsOf(situation, words),
    ...failingReadsOf(shortfalls, words),
    ...incompleteOf(shortfalls, words),
  ];
  if (first === undefined && limits.length === 0) {
    const what = words.well(situation.answering.length, situation.view.node);
    const votes = situation.group.electors.length === 2 ? [words.twoVoters] : [];
    const action = [...votes, ...singleCopiesOf(shortfalls, words)].join(' ');
    return { cause: 'well', tone: 'good', what, effect: freedomOf(situation, words), action, others };
  }
  const advice = first ?? adviceOf({ cause: 'electing', nodes: [] }, words, timeBefore);
  if (outside.includes(advice.cause))
    return { ...advice, tone: 'bad', effect: words.outside(situation.asked.name), others: [] };
  if (advice.cause === 'split') return { ...advice, tone: 'bad', effect: words.apart, others };
  if (limits.length === 0) return { ...advice, tone: 'warn', effect: freedomOf(situation, words), others };
  if (advice.cause === 'late') return { ...advice, tone: 'warn', effect: words.unknown, others: [] };
  return { ...advice, tone: 'bad', effect: [...limits, ...remainderOf(situation, words)].join(' '), others };
}

function adviceOf(finding: Finding, words: Sentences, timeBefore: TimeBefore): Advice {
  const { cause, databases, nodes, other = '', silentMs = 0 } = finding;
  const named = { nodes: nodes.join(', '), isOne: nodes.length === 1, other, since: timeBefore(silentMs) };
  const [what, action] = words.causes[cause]({
    ...named,
    databases: databases ? listed(databases, words.more) : '',
    only: databases && onlyNameOf(databases),
  });
  return { cause, what, action };
}

/** A name with characters such as `$` or `/` would need other quoting in a shell than in a path, so it stays out of commands. */
function onlyNameOf({ databases, names: [name = ''] }: SomeDatabases): string | undefined {
  return databases === 1 && /^[\w-]+$/.test(name) ? name : undefined;
}

/** One sentence for each kind of write that fails. */
function limitsOf(situation: Situation, words: Sentences): readonly string[] {
  const { answering, group, regions, silent } = situation;
  const here = namesOf(answering).join(', ');
  if (answering.every(({ cluster }) => cluster.disk)) return [words.noWrites(here)];
  const unled = namesOf(regions.filter(({ leader }) => leader === undefined));
  const unmet = unmetNeeds(situation);
  const count = unmet.reduce((sum, { databases }) => sum + databases, 0);
  // Invariant 1: a silent node may lead others.
  const ofLog = silent.length === 0 ? words.noLeader : words.noLeaderAt(situation.asked.name);
  return [
    ...(group.leader === undefined ? [ofLog] : []),
    ...(unled.length > 0 ? [words.noRegionLeader(unled.join(', '))] : []),
    ...(unmet[0] ? [words.unconfirmed(unmet[0].example, count - 1)] : []),
  ];
}

function failingReadsOf({ unreachable, unreadable }: Shortfalls, words: Sentences): readonly string[] {
  const names = [...unreachable.names, ...unreadable.names];
  const databases = unreachable.databases + unreadable.databases;
  return databases === 0 ? [] : [words.noReads(listed({ databases, names }, words.more))];
}

function incompleteOf(shortfalls: Shortfalls, words: Sentences): readonly string[] {
  return (['lost', 'restoring'] as const)
    .filter((kind) => shortfalls[kind].databases > 0)
    .map((kind) => words.incomplete[kind](listed(shortfalls[kind], words.more)));
}

/** A single copy that somebody has asked for is no fault, but the operator should know of it. */
function singleCopiesOf(shortfalls: Shortfalls, words: Sentences): readonly string[] {
  return (['one_copy', 'local'] as const)
    .filter((kind) => shortfalls[kind].databases > 0)
    .map((kind) => words.singleCopy[kind](listed(shortfalls[kind], words.more), onlyNameOf(shortfalls[kind])));
}

/** The writes that go on without a leader of the cluster. */
function remainderOf(situation: Situation, words: Sentences): readonly string[] {
  const { asked, catalog, group, regions } = situation;
  const isWriter = writersIn(situation).includes(asked) && !asked.cluster.filling;
  const goOn = isWriter && catalog?.databases['multi-leader'] && regions.every(({ leader }) => leader);
  return group.leader === undefined && goOn ? [words.multiLeaderWrites(asked.name)] : [];
}

function freedomOf(situation: Situation, words: Sentences): string {
  const { answering, catalog, group } = situation;
  if (catalog === undefined) return words.hasLeader;
  const keepers = answering.filter(({ cluster }) => cluster.kind !== 'witness');
  const ready = writersIn(situation).filter(({ cluster }) => !cluster.filling && cluster.leader === group.leader);
  if (ready.length === 0) return words.hasLeader;
  const writes = ready.length < keepers.length ? words.writesAt(namesOf(ready).join(', ')) : words.writes;
  return group.spare === 0 && group.missing.length > 0 ? `${writes} ${words.noSpare}` : writes;
}
