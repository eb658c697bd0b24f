/** HTTP handlers of `/_cluster/nodes`, called by cluster.ts: list, add, promote and remove the Raft group's members. */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import type {
  AddedClusterMember,
  AddNodeRequest,
  ClusterMember,
  ClusterServices,
  NodeServices,
} from '../../../replication/services/node-services.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { hasRequestBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody } from './leader-requests.ts';

export const clusterRequestBodyLimits = { bytesMax: 4_096, depthMax: 4 };
const attemptsMax = 3;

export function handleGetClusterNodes(exchange: HttpExchange, cluster: ClusterServices): void | Promise<void> {
  const [, , name, ...rest] = exchange.segments;
  if (name !== undefined && rest.join('/') === 'removal') return handleRemovalDryRun(exchange, cluster, name);
  if (rest.length > 0) throw failure('not_found', 'missing');
  const { areMembersUnconfirmed, leader, members } = cluster.status();
  if (name === undefined) {
    const nodes = members.map((each) => clusterMemberToJson(exchange.services, each, leader));
    sendJsonResponse(exchange, 200, {
      leader: leader ?? null,
      nodes,
      ...(areMembersUnconfirmed && { unconfirmed: true }),
    });
    return;
  }
  const found = members.find((each) => each.name === name);
  if (found === undefined) {
    const names = members.map((each) => each.name).toSorted();
    throw failure('not_found', `${JSON.stringify(name)} is no member; there are ${names.join(', ')}.`);
  }
  sendJsonResponse(exchange, 200, clusterMemberToJson(exchange.services, found, leader));
}

/** Only the leader knows the lag of a member, and when it was last heard. */
export function clusterMemberToJson(
  services: NodeServices,
  { name, id, kind, url, lagEntries, lagMs, lastHeardMs }: ClusterMember,
  leader: string | undefined,
): object {
  return {
    name,
    id,
    url: nodeUrlOf(services, name) ?? url ?? null,
    kind,
    role: name === leader ? 'leader' : kind === 'voter' ? 'follower' : kind,
    release: services.cluster?.releaseOf(name),
    lag_entries: lagEntries ?? null,
    lag_ms: roundMsOrNull(lagMs),
    last_heard_ms: roundMsOrNull(lastHeardMs),
  };
}

export function roundMsOrNull(milliseconds: number | undefined): number | null {
  return milliseconds === undefined ? null : Math.round(milliseconds);
}

export function nodeUrlOf({ node }: NodeServices, name: string): string | undefined {
  return name === node.name ? node.url : node.peers.find((peer) => peer.name === name)?.url;
}

/** `POST /_cluster/nodes` adds a node, `POST /_cluster/nodes/{name}/promote` makes a learner a voter. */
export async function handleAddOrPromoteNode(exchange: HttpExchange, cluster: ClusterServices): Promise<void> {
  const [, , name, action, ...rest] = exchange.segments;
  if (rest.length > 0 || (name !== undefined && action !== 'promote')) throw failure('not_found', 'missing');
  const partner = exchange.query.get('with');
  if (name !== undefined) {
    return runOnLeader(exchange, async () => {
      const replaced = exchange.query.get('replaces');
      const promoted = await cluster.nodes.promote(name, replaced, partner);
      sendJsonResponse(exchange, 200, addedNodeToJson(promoted));
    });
  }
  const node = await readNewNode(exchange);
  await runOnLeader(exchange, async () => {
    const added = await cluster.nodes.add(node, partner);
    sendJsonResponse(exchange, 201, addedNodeToJson(added));
  });
}

/** `DELETE /_cluster/nodes/{name}` */
export async function handleRemoveNode(exchange: HttpExchange, cluster: ClusterServices): Promise<void> {
  const [, , name, ...rest] = exchange.segments;
  if (rest.length > 0) throw failure('not_found', 'missing');
  if (name === undefined) throw failure('bad_request', 'Name the node: DELETE /_cluster/nodes/n4.');
  if (booleanQueryParameter(exchange.query, 'dry_run')) return handleRemovalDryRun(exchange, cluster, name);
  const isForced = booleanQueryParameter(exchange.query, 'force');
  await runOnLeader(exchange, async () => {
    const isSilent = await removeAfterHandoff(exchange, cluster, { name, isForced });
    sendJsonResponse(exchange, 200, {
      ok: true,
      removed: name,
      ...(isSilent && { warning: uncopiedWritesWarning(name) }),
    });
  });
}

/** `GET /_cluster/nodes/{name}/removal`: what a removal would do now. This node answers by itself. */
async function handleRemovalDryRun(exchange: HttpExchange, cluster: ClusterServices, name: string): Promise<void> {
  if (!cluster.hasDocuments())
    throw failure('service_unavailable', 'This node is a witness and knows no databases: ask another node.');
  const { handsOver, inTouch, needed, blocker, voters } = await cluster.nodes.planRemoval(name);
  const isMember = cluster.status().members.some((each) => each.name === name);
  const isChecked = blocker === undefined && isMember && !booleanQueryParameter(exchange.query, 'force');
  const data = isChecked ? await exchange.services.departures?.precheck(name) : undefined;
  const refusal = blocker ?? (data instanceof TercetError ? data : undefined);
  sendJsonResponse(exchange, 200, {
    ok: refusal === undefined,
    dry_run: true,
    node: name,
    refused: refusal?.reason,
    warning: data === 'silent' ? uncopiedWritesWarning(name) : undefined,
    hands_over: handsOver,
    quorum_after: { voters, needed, in_touch: inTouch },
  });
}

/** Resolves with true when the node did not answer, so that it may have writes that no other node has. */
async function removeAfterHandoff(
  { services: { departures } }: HttpExchange,
  cluster: ClusterServices,
  { isForced, name }: { readonly name: string; readonly isForced: boolean },
): Promise<boolean> {
  const isMember = cluster.status().members.some((each) => each.name === name);
  if (departures === undefined || isForced || !isMember) {
    await cluster.nodes.remove(name);
    return false;
  }
  return (await departures.remove(name, () => cluster.nodes.remove(name))) === 'silent';
}

function uncopiedWritesWarning(name: string): string {
  return `${name} did not answer: writes to multi-leader and leaderless databases that no other node has copied yet are on its disk only.`;
}

/** A leader does not remove itself: it hands over, and its successor answers the request. */
async function runOnLeader(exchange: HttpExchange, change: () => Promise<void>): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
    try {
      return await change();
    } catch (error) {
      const hasMoved = error instanceof TercetError && error.code === 'not_leader';
      if (!hasMoved || attempt === attemptsMax) throw error;
    }
  }
}

async function readNewNode(exchange: HttpExchange): Promise<AddNodeRequest> {
  if (!hasRequestBody(exchange.request)) throw malformed('nothing');
  const wanted = await readForwardableBody(exchange, clusterRequestBodyLimits);
  const [name, url, kind = 'learner'] = ['name', 'url', 'kind'].map((key) => ownJsonField(wanted, key));
  if (typeof name !== 'string' || typeof url !== 'string') throw malformed('no `name` and `url`');
  if (kind === 'learner' || kind === 'witness') return { name, url, kind };
  throw failure(
    'bad_request',
    '`kind` must be learner or witness; a voter is a learner that has caught up and was promoted.',
  );
}

function malformed(what: string) {
  return failure('bad_request', `The body says ${what}: {"name": "n4", "url": "http://10.0.0.4:5984"}.`);
}

function addedNodeToJson({ name, id, kind, url, warning }: AddedClusterMember): object {
  return { ok: true, name, id, kind, url: url ?? null, warning };
}
