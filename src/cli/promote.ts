/** `tercet promote NODE`: appoints a leader, or says what that would change. */

import { RunningNodeError } from '../admin/running-node.ts';
import { type FlagTable, helpText, readFlags } from './input/flags.ts';
import { nodeFlags, runningNode } from './input/node-flags.ts';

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
export async function promote(argv: readonly string[]): Promise<number> {
  const read = readFlags(promoteFlags, argv, ['NODE']);
  if (read.kind === 'help') {
    process.stdout.write(helpText('tercet promote NODE [flags]', story, promoteFlags, closing));
    return 0;
  }
  const [node = ''] = read.operands;
  const body = { node, dry_run: read.values.has('dry-run'), force: read.values.has('force') };
  try {
    const asked = runningNode(read.values, process.env);
    const options = { timeoutMs: promotionMsMax, body };
    const answer = await asked.json<Readonly<Record<string, unknown>>>('POST', '/_cluster/promote', options);
    process.stdout.write(promotionText(answer));
    return answer.ok === false ? 1 : 0;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    process.stderr.write(`tercet: ${error.message}\n`);
    return 1;
  }
}

/** One line for each member of the answer. */
function promotionText(answer: Readonly<Record<string, unknown>>): string {
  const rows = Object.entries(answer).map(
    ([name, value]) => [name.replaceAll('_', ' '), shown(value)] as const,
  );
  const width = Math.max(0, ...rows.map(([name]) => name.length)) + 2;
  return rows.map(([name, value]) => `${name.padEnd(width)}${value}\n`).join('');
}

function shown(value: unknown): string {
  if (Array.isArray(value)) return value.length === 0 ? 'none' : value.map(shown).join(', ');
  if (value === null || value === undefined) return 'nobody';
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}
