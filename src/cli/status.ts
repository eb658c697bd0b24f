/** `tercet status`: shows the leader and how far the other nodes are, from the nodes' own answers. */

import { overviewFrom } from '../admin/overview.ts';
import type { Overview } from '../overview/core/overview.ts';
import { english } from '../overview/core/sentences.ts';
import { hasFault, shortfallsIn } from '../overview/core/shortfalls.ts';
import { isWell, type SeenNode } from '../overview/core/status-answers.ts';
import { verdictOf } from '../overview/core/verdict.ts';
import { shortMoment } from '../overview/short-moment.ts';
import { type FlagTable, helpText } from './input/flags.ts';
import { nodeFlags } from './input/node-flags.ts';
import { databasesShownMax, statusText } from './output/status-text.ts';
import { type CommandCall, runCommand } from './run-command.ts';

const statusFlags = {
  ...nodeFlags,
  json: { help: 'Print the answers of the nodes as JSON, for programs.' },
} as const satisfies FlagTable;

const story = `Shows the state of all nodes and regions. Exits with 1 when the cluster or a region has no leader, when a region does not
answer another one, when --peers names nodes that are in different groups, or when a database cannot be read, is lost
or half restored, or has too few copies; otherwise with 0.`;

const closing = `  tercet status
  tercet status --url http://10.0.0.2:5984 --user anna:secret`;

/** @returns the exit code @throws OptionsError */
export function status(argv: readonly string[]): Promise<number> {
  const help = helpText('tercet status [flags]', story, statusFlags, closing);
  return runCommand(argv, { flags: statusFlags, operands: [], help }, showStatus);
}

async function showStatus({ node, values }: CommandCall): Promise<number> {
  const isJson = values.has('json');
  const overview = await overviewFrom(node, isJson ? '' : `?limit=${databasesShownMax}`);
  const seen = seenIn(overview);
  const text = isJson
    ? `${JSON.stringify(seen, null, 2)}\n`
    : `${verdictText(overview)}\n\n${statusText(seen, { isStyled: isStyled() })}`;
  process.stdout.write(text);
  const shortfalls = shortfallsIn(overview);
  return isWell(seen) && !(shortfalls && hasFault(shortfalls)) ? 0 : 1;
}

function isStyled(): boolean {
  return process.stdout.isTTY === true && (process.env.NO_COLOR ?? '') === '';
}

function verdictText(overview: Overview): string {
  const timeBefore = (milliseconds: number) => shortMoment(Date.now() - milliseconds, 'en-GB');
  const { action, effect, others, what } = verdictOf(overview, english, timeBefore);
  const lines = [`${what} ${effect}`, action, ...others.map((other) => `Also: ${other.what} ${other.action}`)];
  return lines.filter(Boolean).join('\n').replaceAll('`', '"');
}

function seenIn({ node, nodes }: Overview): readonly SeenNode[] {
  const strangers = nodes.find(({ name }) => name === node)?.cluster?.split?.nodes ?? [];
  return nodes.map(({ cluster, health, name, url }) => {
    const isStranger = strangers.some((stranger) => stranger.name === name);
    return { name, url, cluster, health, ...(isStranger && { isStranger }) };
  });
}
