/** `tercet promote NODE`: appoints a leader, or says what that would change. */

import { tableText } from '../reporting/columns.ts';
import { type FlagTable, helpText } from './input/flags.ts';
import { nodeFlags } from './input/node-flags.ts';
import { type CommandCall, runCommand } from './run-command.ts';

const promoteFlags = {
  'dry-run': { help: 'Change nothing: say what may be lost and which nodes would be fenced.' },
  force: {
    help: 'Go on although the majority is lost for good. Writes that only the lost nodes had are\ngiven up. When these nodes return, they are fenced, and their writes are recovered.',
  },
  ...nodeFlags,
} as const satisfies FlagTable;

const story = `Makes a node the leader of the cluster's single-leader databases. It stands for election in a new term, so the
previous leader is fenced: the other nodes refuse its writes. Any node takes this command.`;

const closing = `  tercet promote n2 --dry-run
  tercet promote n2 --force --url http://10.0.0.2:5984`;

/** Enough for an election, and for bringing the node's log up to date before it. */
const promotionMsMax = 30_000;

/** @returns the exit code @throws OptionsError */
export function promote(argv: readonly string[]): Promise<number> {
  const help = helpText('tercet promote NODE [flags]', story, promoteFlags, closing);
  return runCommand(argv, { flags: promoteFlags, operands: ['NODE'], help }, appoint);
}

async function appoint({ node, operands: [name], values }: CommandCall): Promise<number> {
  const body = { node: name, dry_run: values.has('dry-run'), force: values.has('force') };
  const options = { timeoutMs: promotionMsMax, body };
  const answer = await node.json<Readonly<Record<string, unknown>>>('POST', '/_cluster/promote', options);
  const rows = Object.entries(answer).map(([field, value]) => [field.replaceAll('_', ' '), shown(value)]);
  process.stdout.write(tableText(rows));
  return answer.ok === false ? 1 : 0;
}

function shown(value: unknown): string {
  if (Array.isArray(value)) return value.length === 0 ? 'none' : value.map(shown).join(', ');
  if (value === null || value === undefined) return 'nobody';
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}
