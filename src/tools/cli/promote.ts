/** The CLI command `tercet promote NODE`, run by main.ts: makes a node the cluster's leader, or shows a dry run. */

import { formatTextTable } from '../reporting/text-table.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp } from './input/flags.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const promoteFlags = {
  'dry-run': { help: 'Change nothing: say what may be lost and which nodes would be fenced.' },
  force: {
    help: 'Go on although the majority is lost for good. Writes that only the lost nodes had are\ngiven up. When these nodes return, they are fenced, and their writes are recovered.',
  },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Makes a node the leader of the cluster's single-leader databases. It stands for election in a new term, so the
previous leader is fenced: the other nodes refuse its writes. Any node takes this command.`;

const epilog = `  tercet promote n2 --dry-run
  tercet promote n2 --force --url http://10.0.0.2:5984`;

/** Enough for an election, and for bringing the node's log up to date before it. */
const promotionTimeoutMs = 30_000;

/** @returns the exit code @throws OptionsError */
export function runPromoteLeaderCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet promote NODE [flags]', description, promoteFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: promoteFlags, operands: ['NODE'], help }, appoint);
}

async function appoint({ node, operands: [name], values }: CliCommandContext): Promise<number> {
  const body = { node: name, dry_run: values.has('dry-run'), force: values.has('force') };
  const options = { timeoutMs: promotionTimeoutMs, body };
  const response = await node.json<Readonly<Record<string, unknown>>>('POST', '/_cluster/promote', options);
  const rows = Object.entries(response).map(([field, value]) => [field.replaceAll('_', ' '), formatValue(value)]);
  process.stdout.write(formatTextTable(rows));
  return response.ok === false ? 1 : 0;
}

function formatValue(value: unknown): string {
  if (Array.isArray(value)) return value.length === 0 ? 'none' : value.map(formatValue).join(', ');
  if (value === null || value === undefined) return 'nobody';
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}
