/** `tercet switch DATABASE STRATEGY`: gives a live database another strategy, or says what that would do. */

import { type RunningNode, RunningNodeError } from '../admin/running-node.ts';
import type { SwitchPlan, SwitchProgress } from '../client/switch-shapes.ts';
import { followSwitch, type ShownSwitches } from '../client/switching.ts';
import { pause } from '../client/waiting.ts';
import { OptionsError } from '../config/config.ts';
import { strategyNames } from '../config/strategies.ts';
import { sizeInWords } from '../errors/format-size.ts';
import { alignedLines } from '../reporting/columns.ts';
import { formatCount } from '../reporting/counts.ts';
import { progressOn } from '../reporting/progress.ts';
import { type FlagTable, helpText, readFlags, unknown } from './input/flags.ts';
import { nodeFlags, pathOfDatabase, runningNode } from './input/node-flags.ts';

const beginFlags = {
  set: {
    value: 'NAME=VALUE',
    help: 'A setting of the new strategy, such as ack=sync, resolver=merge or n=5. May be repeated.',
    repeatable: true,
  },
  'dry-run': {
    help: 'Change nothing: say what is copied, what changes for clients, and what is in the way.',
  },
  'no-wait': { help: 'Begin the switch, and do not wait for its end.' },
  ...nodeFlags,
} as const satisfies FlagTable;
const followFlags = {
  follow: { help: 'Wait for the end of the switch that is under way.' },
  ...nodeFlags,
} as const satisfies FlagTable;
const cancelFlags = {
  cancel: { help: 'Take the switch back. That is possible until it has succeeded.' },
  ...nodeFlags,
} as const satisfies FlagTable;

const usage = 'tercet switch DATABASE STRATEGY [flags] | DATABASE --follow | DATABASE --cancel';

const story = `Gives a database another strategy while its clients go on: ${strategyNames.join(', ')}. It also
changes the n of a leaderless one. The nodes copy what they lack, and then writes wait for a moment. All nodes must answer.
Any node takes this command, and the switch goes on when the command is interrupted.

Exit status: 0 done, or nothing is in the way · 1 refused, taken back, or no answer · 2 not understood.`;

const closing = `  tercet switch notes single-leader --dry-run
  tercet switch notes single-leader --set ack=sync
  tercet switch carts leaderless --set n=5
  tercet switch carts --cancel`;

/** Enough for an election, and for asking every node. */
const timeoutMs = 30_000;
const retryMs = 500;

/** A database at a running node. */
interface Target {
  readonly node: RunningNode;
  readonly database: string;
  readonly path: string;
}

/** @returns the exit code @throws OptionsError */
export async function switchStrategy(argv: readonly string[]): Promise<number> {
  const flags = argv.includes('--cancel')
    ? cancelFlags
    : argv.includes('--follow')
      ? followFlags
      : beginFlags;
  const read = readFlags(flags, argv, flags === beginFlags ? ['DATABASE', 'STRATEGY'] : ['DATABASE']);
  if (read.kind === 'help') {
    const { cancel, follow } = { ...cancelFlags, ...followFlags };
    process.stdout.write(helpText(usage, story, { ...beginFlags, follow, cancel }, closing));
    return 0;
  }
  const [database = '', strategy = ''] = read.operands;
  const node = runningNode(read.values, process.env);
  const target = { node, database, path: `${pathOfDatabase(database)}/_replication` };
  try {
    if (flags === cancelFlags) return await cancel(target);
    if (flags === followFlags) return await attach(target);
    const body = bodyOf(strategy, read.values.get('set') ?? []);
    if (read.values.has('dry-run')) return await plan(target, body);
    return await begin(target, body, !read.values.has('no-wait'));
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    return failed(error.message);
  }
}

function bodyOf(strategy: string, settings: readonly string[]): { readonly strategy: string } {
  if (!strategyNames.some((name) => name === strategy))
    throw unknown('strategy', `"${strategy}"`, strategyNames);
  const members = settings.map((setting) => {
    const [, name, value = ''] = /^([^=]+)=(.+)$/s.exec(setting) ?? [];
    if (name === undefined) throw new OptionsError(`"${setting}" is no setting: write --set NAME=VALUE.`);
    if (name === 'strategy' || name === 'dry_run')
      throw new OptionsError(`${name} is no setting; see --help.`);
    return [name, /^(true|false|0|[1-9]\d*)$/.test(value) ? JSON.parse(value) : value];
  });
  return { ...Object.fromEntries(members), strategy };
}

async function plan({ database, node, path }: Target, body: object): Promise<number> {
  const answer = await node.json<SwitchPlan>('PUT', path, { timeoutMs, body: { ...body, dry_run: true } });
  process.stdout.write(planText(database, answer));
  return answer.hindrances.every(({ code }) => code === 'busy') ? 0 : 1;
}

async function begin(target: Target, body: { readonly strategy: string }, waits: boolean): Promise<number> {
  const { database, node, path } = target;
  const { id } = await node.json<{ id?: string }>('PUT', path, { timeoutMs, body });
  if (id === undefined) return done(`${database} is ${body.strategy} already, and has these settings now.`);
  const begun = `${database} is being switched to ${body.strategy}.`;
  if (!waits) return done(`${begun} "tercet switch ${database} --follow" waits for the end.`);
  process.stderr.write(`${begun} "tercet switch ${database} --cancel" takes that back.\n`);
  return follow(target, id, body.strategy);
}

async function attach(target: Target): Promise<number> {
  const { last_switch: last, strategy, switch: present } = await shown(target);
  if (present !== undefined) return follow(target, present.id, present.to.strategy);
  const state = `${target.database} is ${strategy}, and no switch is under way.`;
  return last?.reason ? failed(`${state} The last one was taken back: ${last.reason}`) : done(state);
}

async function follow(target: Target, id: string, strategy: string): Promise<number> {
  const progress = progressOn(process.stderr, Date.now);
  const onProgress = (present: SwitchProgress) => progress.show(progressText(present));
  const end = await followSwitch(id, () => shownAfterFailures(target), { onProgress }).finally(
    progress.clear,
  );
  if (end.kind === 'succeeded') return done(`${target.database} is ${strategy} now.`);
  return failed(end.kind === 'taken_back' ? `The switch was taken back: ${end.reason}` : end.reason);
}

async function cancel({ database, node, path }: Target): Promise<number> {
  await node.json('DELETE', path, { timeoutMs });
  return done(`The switch is taken back, and ${database} stays as it was.`);
}

function shown({ node, path }: Target): Promise<ShownSwitches> {
  return node.json('GET', path, { timeoutMs });
}

/** A switch outlives a restart of the node and an election, and so does the waiting for it. */
async function shownAfterFailures(target: Target): Promise<ShownSwitches> {
  for (const until = Date.now() + timeoutMs; ; await pause(retryMs)) {
    try {
      return await shown(target);
    } catch (error) {
      if (!(error instanceof RunningNodeError) || (error.answer?.status ?? 503) !== 503) throw error;
      const advice = `The switch goes on, and "tercet switch ${target.database} --follow" waits for its end.`;
      if (Date.now() > until) throw new RunningNodeError(`${error.message} ${advice}`);
    }
  }
}

function progressText({
  changes_to_go: toGo,
  hindrances,
  progress,
  setback,
  state,
  tries,
}: SwitchProgress): string {
  if (state === 'closed') return 'Writes wait for the last changes.';
  const copied = `${progress}% copied${toGo === null ? '' : `, ${formatCount(toGo)} changes to go`}.`;
  const failure = setback === null ? [] : [`Try ${tries} was given up: ${setback}`];
  return [copied, ...failure, ...hindrances.map(({ text }) => text)].join(' ');
}

function planText(database: string, plan: SwitchPlan): string {
  const { copies, documents, drops, from, hindrances, open_conflicts: conflicts, promises, to } = plan;
  const copied = copies.map(({ bytes, free_bytes: free, node }) =>
    [
      `${node} copies ${sizeInWords(bytes)}`,
      ...(free === null ? [] : [`has ${sizeInWords(free)} free`]),
    ].join(' and '),
  );
  const dropped = drops.map((node) => `${node} gives its replica up`);
  const sections: readonly (readonly [string, readonly string[]])[] = [
    ['database', [`${database}: ${formatCount(documents)} documents, ${conflicts} open conflicts`]],
    ['from', [settingsText(from)]],
    ['to', [settingsText(to)]],
    ['data', [...(copied.length === 0 ? ['nothing is copied'] : copied), ...dropped]],
    ['pause', [`writes wait for up to ${formatCount(plan.pause_ms_max)} ms`]],
    ['afterwards', promises.map(({ text }) => text)],
    ['in the way', hindrances.length === 0 ? ['nothing'] : hindrances.map(({ text }) => text)],
  ];
  const rows = sections.flatMap(([title, lines]) => lines.map((line, at) => [at === 0 ? title : '', line]));
  return `${alignedLines(rows).join('\n')}\n`;
}

function settingsText(settings: SwitchPlan['from']): string {
  const named = ['ack', 'n', 'r', 'w', 'owners', 'resolver'].filter((name) => name in settings);
  return [settings.strategy, ...named.map((name) => `${name}=${settings[name]}`)].join(' ');
}

function done(text: string): number {
  process.stdout.write(`${text}\n`);
  return 0;
}

function failed(text: string): number {
  process.stderr.write(`tercet: ${text}\n`);
  return 1;
}
