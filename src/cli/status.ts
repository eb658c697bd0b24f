/** `tercet status`: shows the leader and how far the other nodes are, from the nodes' own answers. */

import { type RunningNode, RunningNodeError } from '../admin/running-node.ts';
import type { Overview, OverviewNode } from '../overview/core/overview.ts';
import { english } from '../overview/core/sentences.ts';
import { hasFault, shortfallsIn } from '../overview/core/shortfalls.ts';
import { isWell, type SeenNode, type ShownCluster } from '../overview/core/status-answers.ts';
import { verdictOf } from '../overview/core/verdict.ts';
import { shortMoment } from '../overview/short-moment.ts';
import { whyTooOld } from '../peers/peer-versions.ts';
import { type FlagTable, helpText, readFlags } from './input/flags.ts';
import { nodeFlags, runningNode } from './input/node-flags.ts';
import { databasesShownMax, statusText } from './output/status-text.ts';

const statusFlags = {
  ...nodeFlags,
  json: { help: 'Print the answers of the nodes as JSON, for programs.' },
} as const satisfies FlagTable;

const story = `Shows the state of all nodes and regions. Exits with 1 when the cluster or a region has no leader, when a region does not
answer another one, when --peers names nodes that are in different groups, or when a database cannot be read, is lost
or half restored, or has too few copies; otherwise with 0.`;

const closing = `  tercet status
  tercet status --url http://10.0.0.2:5984 --user anna:secret`;

const answerMsMax = 5_000;
/** Short, so that a paused node does not delay the table. */
const otherAnswerMsMax = 2_000;

/** @returns the exit code @throws OptionsError */
export async function status(argv: readonly string[]): Promise<number> {
  const read = readFlags(statusFlags, argv);
  if (read.kind === 'help') {
    process.stdout.write(helpText('tercet status [flags]', story, statusFlags, closing));
    return 0;
  }
  const node = runningNode(read.values, process.env);
  try {
    const isJson = read.values.has('json');
    const overview = await overviewFrom(node, isJson ? '' : `?limit=${databasesShownMax}`);
    const seen = seenIn(overview);
    const text = isJson
      ? `${JSON.stringify(seen, null, 2)}\n`
      : `${verdictText(overview)}\n\n${statusText(seen, { isStyled: isStyled() })}`;
    process.stdout.write(text);
    const shortfalls = shortfallsIn(overview);
    return isWell(seen) && !(shortfalls && hasFault(shortfalls)) ? 0 : 1;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    process.stderr.write(`tercet: ${error.message}\n`);
    return 1;
  }
}

function isStyled(): boolean {
  return process.stdout.isTTY === true && (process.env.NO_COLOR ?? '') === '';
}

function verdictText(overview: Overview): string {
  const timeBefore = (milliseconds: number) => shortMoment(Date.now() - milliseconds, 'en-GB');
  const { action, effect, others, what } = verdictOf(overview, english, timeBefore);
  const lines = [
    `${what} ${effect}`,
    action,
    ...others.map((other) => `Also: ${other.what} ${other.action}`),
  ];
  return lines.filter(Boolean).join('\n').replaceAll('`', '"');
}

function seenIn({ node, nodes }: Overview): readonly SeenNode[] {
  const strangers = nodes.find(({ name }) => name === node)?.cluster?.split?.nodes ?? [];
  return nodes.map(({ cluster, health, name, url }) => {
    const isStranger = strangers.some((stranger) => stranger.name === name);
    return { name, url, cluster, health, ...(isStranger && { isStranger }) };
  });
}

/** This command may reach nodes that the asked one does not reach, so it asks those itself. */
async function overviewFrom(node: RunningNode, query: string): Promise<Overview> {
  const path = `/_cluster${query}`;
  const overview = await node
    .json<Overview>('GET', `/_cluster/overview${query}`, { timeoutMs: answerMsMax })
    .catch(async (error: unknown) => {
      if (!(error instanceof RunningNodeError) || error.answer?.status !== 404) throw error;
      // A node that has a status and no overview is older than the oldest peer.
      const { node: name } = await node.json<ShownCluster>('GET', path, { timeoutMs: answerMsMax });
      throw new RunningNodeError(whyTooOld(name));
    });
  const nodes = overview.nodes.map(async (each): Promise<OverviewNode> => {
    if (each.name === overview.node) return { ...each, url: node.url };
    if (each.answers || each.url === null) return each;
    const cluster = await askOther(node.at(each.url), path);
    if (cluster === undefined) return { ...each, late: false };
    return { ...each, answers: true, region: cluster.region_name ?? each.region, cluster };
  });
  return { ...overview, nodes: await Promise.all(nodes) };
}

/** Undefined when the node cannot be reached, refuses, or is too old to name its release. The table shows that. */
async function askOther(node: RunningNode, path: string): Promise<ShownCluster | undefined> {
  try {
    const cluster = await node.json<ShownCluster>('GET', path, { timeoutMs: otherAnswerMsMax });
    return 'version' in cluster ? cluster : undefined;
  } catch (error) {
    if (error instanceof RunningNodeError) return undefined;
    throw error;
  }
}
