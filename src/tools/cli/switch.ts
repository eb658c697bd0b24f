/** The CLI command `tercet switch`, run by main.ts: gives a live database another replication strategy. */

import { OptionsError } from '../../core/config/config.ts';
import { replicationStrategyNames } from '../../core/config/strategies.ts';
import type { SwitchProgress } from '../../sdk/client/types/switch-types.ts';
import { createStrategySwitchClient, type StrategySwitchClient } from '../admin/strategy-switch-client.ts';
import { databaseUrlPathFromCliArg, nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp, unknownCliNameError } from './input/flags.ts';
import { formatStrategySwitchPlan, formatStrategySwitchProgress } from './output/switch-text.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const beginFlags = {
  set: {
    value: 'NAME=VALUE',
    help: 'A setting of the new strategy, such as ack=sync, resolver=merge or n=5. May be repeated.',
    repeatable: true,
  },
  'dry-run': { help: 'Change nothing: say what is copied, what changes for clients, and what is in the way.' },
  'no-wait': { help: 'Begin the switch, and do not wait for its end.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;
const followFlags = {
  follow: { help: 'Wait for the end of the switch that is under way.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;
const cancelFlags = {
  cancel: { help: 'Take the switch back. That is possible until it has succeeded.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const usage = 'tercet switch DATABASE STRATEGY [flags] | DATABASE --follow | DATABASE --cancel';

const description = `Gives a database another strategy while its clients go on: ${replicationStrategyNames.join(', ')}. It also
changes the n of a leaderless one. The nodes copy what they lack, and then writes wait for a moment. All nodes must answer.
Any node takes this command, and the switch goes on when the command is interrupted.

Exit status: 0 done, or nothing is in the way · 1 refused, taken back, or no answer · 2 not understood.`;

const epilog = `  tercet switch notes single-leader --dry-run
  tercet switch notes single-leader --set ack=sync
  tercet switch carts leaderless --set n=5
  tercet switch carts --cancel`;

/** @returns the exit code @throws OptionsError */
export function runSwitchStrategyCommand(argv: readonly string[]): Promise<number> {
  const all = { ...beginFlags, follow: followFlags.follow, cancel: cancelFlags.cancel };
  const help = formatCommandHelp(usage, description, all, epilog);
  const operands = ['DATABASE'];
  if (argv.includes('--cancel')) return runCliCommandAgainstNode(argv, { flags: cancelFlags, operands, help }, cancel);
  if (argv.includes('--follow')) return runCliCommandAgainstNode(argv, { flags: followFlags, operands, help }, attach);
  return runCliCommandAgainstNode(argv, { flags: beginFlags, operands: [...operands, 'STRATEGY'], help }, begin);
}

function switchClientOf({ node, operands: [database = ''] }: CliCommandContext): StrategySwitchClient {
  return createStrategySwitchClient(node, databaseUrlPathFromCliArg(database));
}

function bodyOf(strategy: string, settings: readonly string[]): object {
  if (!replicationStrategyNames.some((name) => name === strategy))
    throw unknownCliNameError('strategy', `"${strategy}"`, replicationStrategyNames);
  const fields = settings.map((setting) => {
    const [, name, value = ''] = /^([^=]+)=(.+)$/s.exec(setting) ?? [];
    if (name === undefined) throw new OptionsError(`"${setting}" is no setting: write --set NAME=VALUE.`);
    if (name === 'strategy' || name === 'dry_run') throw new OptionsError(`${name} is no setting; see --help.`);
    if (name === 'fields') return [name, parseFieldRulesFlag(value)];
    return [name, /^(true|false|0|[1-9]\d*)$/.test(value) ? JSON.parse(value) : value];
  });
  return { ...Object.fromEntries(fields), strategy };
}

function parseFieldRulesFlag(value: string): unknown {
  try {
    return JSON.parse(value);
  } catch {
    throw new OptionsError(`fields takes JSON: write --set 'fields={"votes":"counter"}', or --set fields=null.`);
  }
}

async function begin(command: CliCommandContext): Promise<number> {
  const [database = '', strategy = ''] = command.operands;
  const client = switchClientOf(command);
  const body = bodyOf(strategy, command.values.get('set') ?? []);
  if (command.values.has('dry-run')) {
    const plan = await client.plan(body);
    process.stdout.write(formatStrategySwitchPlan(database, plan));
    return plan.hindrances.every(({ code }) => code === 'busy') ? 0 : 1;
  }
  const { id } = await client.begin(body);
  if (id === undefined) return done(`${database} is ${strategy} already, and has these settings now.`);
  const begun = `${database} is being switched to ${strategy}.`;
  if (command.values.has('no-wait')) return done(`${begun} "tercet switch ${database} --follow" waits for the end.`);
  command.progress.print(`${begun} "tercet switch ${database} --cancel" takes that back.`);
  return follow(command, id, strategy);
}

async function attach(command: CliCommandContext): Promise<number> {
  const { last_switch: last, strategy, switch: present } = await switchClientOf(command).read();
  if (present !== undefined) return follow(command, present.id, present.to.strategy);
  const state = `${command.operands[0]} is ${strategy}, and no switch is under way.`;
  return last?.reason ? failed(`${state} The last one was taken back: ${last.reason}`) : done(state);
}

async function follow(command: CliCommandContext, id: string, strategy: string): Promise<number> {
  const [database] = command.operands;
  const show = (present: SwitchProgress) => command.progress.show(formatStrategySwitchProgress(present));
  const end = await switchClientOf(command).follow(id, show);
  command.progress.clear();
  if (end.kind === 'succeeded') return done(`${database} is ${strategy} now.`);
  if (end.kind === 'taken_back') return failed(`The switch was taken back: ${end.reason}`);
  const advice = `The switch goes on, and "tercet switch ${database} --follow" waits for its end.`;
  return failed(end.kind === 'unreachable' ? `${end.reason} ${advice}` : end.reason);
}

async function cancel(command: CliCommandContext): Promise<number> {
  await switchClientOf(command).cancel();
  return done(`The switch is taken back, and ${command.operands[0]} stays as it was.`);
}

function done(text: string): number {
  process.stdout.write(`${text}\n`);
  return 0;
}

function failed(text: string): number {
  process.stderr.write(`tercet: ${text}\n`);
  return 1;
}
