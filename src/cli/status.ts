/** `tercet status`: shows the leader and how far the other nodes are, from the nodes' own answers. */

import { type FlagTable, helpText, readFlags } from './flags.ts';
import { nodeFlags, type RunningNode, RunningNodeError, runningNode } from './running-node.ts';
import { isWell, type SeenNode, type ShownCluster } from './status-answers.ts';
import { databasesShownMax, statusText } from './status-text.ts';

const statusFlags = {
  ...nodeFlags,
  json: { help: 'Print the answers of the nodes as JSON, for programs.' },
} as const satisfies FlagTable;

const story = `Shows the state of all nodes and regions. Exits with 1 when the cluster or a region has no leader, when a region does not
answer another one, or when --peers names nodes that are in different groups; otherwise with 0.`;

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
    const seen = await seenFrom(node, isJson ? '/_cluster' : `/_cluster?limit=${databasesShownMax}`);
    const text = isJson ? `${JSON.stringify(seen, null, 2)}\n` : statusText(seen, { isStyled: isStyled() });
    process.stdout.write(text);
    return isWell(seen) ? 0 : 1;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    process.stderr.write(`tercet: ${error.message}\n`);
    return 1;
  }
}

function isStyled(): boolean {
  return process.stdout.isTTY === true && (process.env.NO_COLOR ?? '') === '';
}

/** The answers of all nodes that the first one knows. */
async function seenFrom(node: RunningNode, path: string): Promise<readonly SeenNode[]> {
  const first = await ask(node, path, answerMsMax);
  // A node that lost its disk is two members for a while.
  const urls = new Map(first.nodes.map(({ name, url }) => [name, url]));
  urls.delete(first.node);
  const members = [...urls].map(([name, url]) => ({ name, url }));
  // Nodes of earlier versions do not report a split.
  const strangers = (first.split?.nodes ?? []).map((stranger) => ({ ...stranger, isStranger: true }));
  const rest = await Promise.all(
    [...members, ...strangers].map(async (each): Promise<SeenNode> => {
      return { ...each, cluster: each.url === null ? undefined : await askOther(node.at(each.url), path) };
    }),
  );
  return [{ name: first.node, url: node.url, cluster: first }, ...rest].toSorted((left, right) =>
    left.name < right.name ? -1 : 1,
  );
}

async function ask(node: RunningNode, path: string, timeoutMs: number): Promise<ShownCluster> {
  const cluster = await node.json<ShownCluster>('GET', path, { timeoutMs });
  if (cluster.version !== undefined) return cluster;
  // Nodes of earlier releases tell their version only in their welcome.
  const { vendor } = await node.json<{ readonly vendor: { readonly version: string } }>('GET', '/', {
    timeoutMs,
  });
  return { ...cluster, version: vendor.version };
}

/** Undefined when the node cannot be reached or refuses. The table shows that. */
function askOther(node: RunningNode, path: string): Promise<ShownCluster | undefined> {
  return ask(node, path, otherAnswerMsMax).catch((error) => {
    if (error instanceof RunningNodeError) return undefined;
    throw error;
  });
}
