/** Reads the state of all nodes of a cluster, for `tercet status`. */

import type { Overview, OverviewNode } from '../overview/core/overview.ts';
import type { ShownCluster } from '../overview/core/status-answers.ts';
import { whyTooOld } from '../peers/peer-versions.ts';
import { unlessMissing } from './database-calls.ts';
import { type RunningNode, RunningNodeError } from './running-node.ts';

const answerMsMax = 5_000;
/** Short, so that a paused node does not delay the table. */
const otherAnswerMsMax = 2_000;

/** The command may reach nodes that the asked one does not reach, so it asks those itself. */
export async function overviewFrom(node: RunningNode, query: string): Promise<Overview> {
  const path = `/_cluster${query}`;
  const options = { timeoutMs: answerMsMax };
  const overview = await unlessMissing(node.json<Overview>('GET', `/_cluster/overview${query}`, options));
  // A node that has a status and no overview is older than the oldest peer.
  if (overview === undefined)
    throw new RunningNodeError(whyTooOld((await node.json<ShownCluster>('GET', path, options)).node));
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
