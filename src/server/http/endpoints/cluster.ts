/** HTTP handlers (routes.ts) of `/_cluster`: the status of the cluster's Raft group, and changes of its leader. */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { listedAckPoliciesDefault } from '../../../replication/services/monitoring.ts';
import type { ClusterServices, NodeServices, RaftGroupStatus } from '../../../replication/services/node-services.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import { describeDiskFault, diskFaultCodeOf, diskLostWritesErrorText } from '../exchange/disk-faults.ts';
import { forwardedByNodeHeader, type HttpExchange } from '../exchange/exchange.ts';
import { hasRequestBody } from '../exchange/request-body.ts';
import { sendJsonResponse, sendJsonWithDigestIfWanted } from '../exchange/respond.ts';
import {
  explainLostQuorum,
  peerUnreachableDurations,
  regionUnreachableDurations,
  unreachablePeersOrRegionsToJson,
} from '../exchange/unreachable-peers.ts';
import { ackSettingsToJson } from '../input/ack-parameters.ts';
import { booleanQueryParameter, integerQueryParameter } from '../input/query-parameters.ts';
import { handleClusterEventStream, handleClusterOverview, handleGetWriteTrace } from './cluster-monitoring.ts';
import {
  clusterMemberToJson,
  clusterRequestBodyLimits,
  handleAddOrPromoteNode,
  handleGetClusterNodes,
  handleRemoveNode,
  nodeUrlOf,
  roundMsOrNull,
} from './cluster-nodes.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody } from './leader-requests.ts';

/** Covers an election, or a transfer to a node that has to catch up first. */
const promotionMsMax = 10_000;

export function handleGetClusterStatus(exchange: HttpExchange): void | Promise<void> {
  const cluster = clusterOf(exchange);
  const { query, segments, services } = exchange;
  const { monitoring } = services;
  const rest = segments.slice(1).join('/');
  if (segments[1] === 'nodes') return handleGetClusterNodes(exchange, cluster);
  if (monitoring && rest === 'overview') return handleClusterOverview(exchange, monitoring);
  if (monitoring && rest === 'events') return handleClusterEventStream(exchange, monitoring);
  if (segments[1] === 'traces' && segments.length === 3) return handleGetWriteTrace(exchange);
  if (segments.length > 1) throw failure('not_found', 'missing');
  sendJsonWithDigestIfWanted(exchange, clusterStatusToJson(services, cluster, integerQueryParameter(query, 'limit')));
}

/** @param limit the most databases whose ack policies are listed */
export function clusterStatusToJson(
  services: NodeServices,
  cluster: ClusterServices,
  limit = listedAckPoliciesDefault,
): object {
  const { name, region, storeHealth, version } = services.node;
  const policies = services.databases.census.ackPolicies(limit);
  const health = storeHealth();
  const status = cluster.status();
  const { role, term, leader, kind, hasQuorum, quorum, commit, applied, epochs, members, removal } = status;
  return {
    node: name,
    version,
    region_name: region ?? null,
    filling: services.readiness?.problem()?.reason ?? null,
    kind: kind ?? null,
    removed: removal ?? null,
    awaits_admission: status.awaitsAdmission ?? false,
    split: splitToJson(services, status),
    disk: describeDiskFault(health) ?? (status.isForgetful ? diskLostWritesErrorText : null),
    disk_code: diskFaultCodeOf(health) ?? (status.isForgetful ? 'lost_writes' : undefined),
    role,
    term,
    leader: leader ?? null,
    has_quorum: hasQuorum ?? null,
    missing_votes: explainLostQuorum(services, cluster) ?? null,
    quorum: quorum === undefined ? null : quorumToJson(quorum),
    commit,
    applied,
    membership: cluster.committedMembership() ?? null,
    staleness_ms: roundMsOrNull(cluster.stalenessMs()),
    leader_choice: cluster.leaderChoice,
    follower_writes: cluster.followerWrites,
    read_lease: cluster.readLease,
    acknowledgement: Object.fromEntries(policies.listed.map(([name, ack]) => [name, ackSettingsToJson(ack)])),
    acknowledgement_total: policies.total,
    epochs: epochs.map((epoch) => ({ term: epoch.term, leader: epoch.leader, first_index: epoch.firstIndex })),
    nodes: members.map((each) => clusterMemberToJson(services, each, leader)),
    left_behind: status.leftBehind ?? [],
    silent_nodes: unreachablePeersOrRegionsToJson(peerUnreachableDurations(services)),
    silent_regions: unreachablePeersOrRegionsToJson(regionUnreachableDurations(services)),
    region: regionToJson(services),
    topology: topologyToJson(services),
    links: linksToJson(services),
  };
}

/** Null for a node that is a region of its own. */
function regionToJson(services: NodeServices): object | null {
  const { region } = services;
  const status = region?.status();
  if (region === undefined || status === undefined) return null;
  const { applied, commit, hasQuorum, leader, members, role, term } = status;
  return {
    name: region.regionStatus().region ?? null,
    role,
    term,
    leader: leader ?? null,
    has_quorum: hasQuorum ?? null,
    missing_votes: explainLostQuorum(services, region.leadership) ?? null,
    commit,
    applied,
    nodes: members.map((each) => clusterMemberToJson(services, each, leader)),
  };
}

function topologyToJson({ region }: NodeServices): object | null {
  if (region === undefined) return null;
  const { detour = null, name } = region.topology();
  return { name, detour };
}

/**
 * The regions, or nodes, from which this node copies multi-leader databases: how many of their changes are not here yet, and for how
 * long this node has lacked some.
 */
function linksToJson(services: NodeServices): readonly object[] {
  const links = services.replications.links?.() ?? [];
  const peers = [...new Set(links.map(({ peer }) => peer))].toSorted();
  return peers.map((from) => {
    const ofPeer = links.filter(({ peer }) => peer === from);
    const isKnown = ofPeer.every(({ pending }) => pending !== undefined);
    return {
      from,
      changes_pending: isKnown ? ofPeer.reduce((sum, { pending = 0 }) => sum + pending, 0) : null,
      lag_ms: ofPeer.reduce((longest, { lagMs }) => Math.max(longest, lagMs), 0),
      error: ofPeer.find(({ error }) => error !== undefined)?.error ?? null,
    };
  });
}

function splitToJson(services: NodeServices, { split }: RaftGroupStatus): object | null {
  if (split === undefined) return null;
  const nodes = split.nodes.map((name) => ({ name, url: nodeUrlOf(services, name) ?? null }));
  return { nodes, advice: split.advice };
}

function quorumToJson({ voters, needed, inTouch }: NonNullable<RaftGroupStatus['quorum']>): object {
  return { voters, needed, in_touch: inTouch ?? null };
}

/** `DELETE /_cluster/nodes/{name}`; nothing else below `/_cluster` can be deleted. */
export function handleDeleteClusterNode(exchange: HttpExchange): Promise<void> {
  const cluster = clusterOf(exchange);
  if (exchange.segments[1] === 'nodes') return handleRemoveNode(exchange, cluster);
  throw failure('not_found', 'missing');
}

/** `/_cluster/promote`, `/_cluster/transfer` and `/_cluster/nodes`. */
export function handleClusterPostRequest(exchange: HttpExchange): Promise<void> {
  const cluster = clusterOf(exchange);
  const [, action, ...rest] = exchange.segments;
  if (action === 'nodes') return handleAddOrPromoteNode(exchange, cluster);
  if (rest.length === 0 && action === 'promote') return promote(exchange, cluster);
  if (rest.length === 0 && action === 'transfer') return transfer(exchange, cluster);
  throw failure('not_found', 'missing');
}

async function promote(exchange: HttpExchange, cluster: ClusterServices): Promise<void> {
  const body = await readKnownFields(exchange, ['node', 'dry_run', 'force']);
  const node = ownJsonField(body, 'node') ?? exchange.query.get('node');
  if (typeof node !== 'string') throw failure('bad_request', '`node` must be the name of a node.');
  const dryRun = booleanOption(exchange, body, 'dry_run');
  const force = booleanOption(exchange, body, 'force');
  if (node !== exchange.services.node.name) return forwardToNode(exchange, node);
  // The leader changes owners right after the promotion, so the databases are looked at before it.
  const unreadable = force ? await unreadableAfterForce(exchange) : {};
  sendJsonResponse(exchange, 200, { ...(await cluster.promote({ dryRun, force })), ...unreadable });
}

/** A forced leader lowers the quorums of a database to the owners that remain. Without any owner, the database stays away. */
async function unreadableAfterForce({ services }: HttpExchange): Promise<object> {
  const shortfalls = await services.monitoring?.shortfalls();
  if (shortfalls === undefined) return {};
  const { unreachable, unreadable } = shortfalls;
  const listNames = ({ databases, names }: typeof unreachable) =>
    databases > names.length ? [...names, `and ${databases - names.length} more`] : names;
  const remedy = `bring back ${unreachable.missing.join(', ')}, or run "tercet restore FILE --database NAME --replace" for each unreadable database`;
  return {
    unreadable: listNames(unreachable),
    ...(unreachable.databases > 0 && { remedy }),
    unreadable_briefly: listNames(unreadable),
  };
}

/** Forwards the request to the node that is to lead, because only that node can stand for election. */
async function forwardToNode(exchange: HttpExchange, name: string): Promise<void> {
  const { peers } = exchange.services.node;
  const peer = peers.find((each) => each.name === name);
  const { forwarder } = exchange.shared;
  if (peer === undefined || forwarder === undefined || exchange.header(forwardedByNodeHeader) !== undefined) {
    const known = [exchange.services.node.name, ...peers.map((each) => each.name)];
    const names = [...new Set(known)].toSorted().join(', ');
    throw failure('not_found', `There is no node ${JSON.stringify(name)} here; there are ${names}.`);
  }
  // The request needs a body that can be held back until the other node asks for it.
  exchange.bufferedBody ??= Buffer.from('{}');
  const forwarded = await forwarder.forward(exchange, peer, { answerMsMax: promotionMsMax }).catch((cause: unknown) => {
    throw cause instanceof TercetError ? noResponseError(name, cause) : cause;
  });
  if (forwarded.kind === 'not_taken') {
    throw failure('service_unavailable', `The node ${name} cannot be reached; nothing was changed.`);
  }
}

/** A node that was paused before it asked for the body does nothing. One that has the body may still act. */
function noResponseError(name: string, { code }: TercetError): TercetError {
  return code === 'write_outcome_unknown'
    ? failure(code, `${name} does not answer, and may still stand for it later: see who leads before you try again.`)
    : failure(
        'service_unavailable',
        `${name} does not answer; nothing was changed, and it will not stand for it later.`,
      );
}

async function transfer(exchange: HttpExchange, cluster: ClusterServices): Promise<void> {
  const body = await readKnownFields(exchange, ['node']);
  const node = ownJsonField(body, 'node') ?? exchange.query.get('node');
  if (node !== undefined && typeof node !== 'string') {
    throw failure('bad_request', '`node` must be the name of a node.');
  }
  if (await forwardAdminRequestIfNotLeader(exchange, 'always')) return;
  sendJsonResponse(exchange, 200, await cluster.transfer(node));
}

/** Refuses unknown fields, so that a misspelt `dry_run` changes nothing. @throws TercetError `bad_request` */
async function readKnownFields(exchange: HttpExchange, known: readonly string[]): Promise<JsonObject> {
  if (!hasRequestBody(exchange.request)) return {};
  const body = await readForwardableBody(exchange, clusterRequestBodyLimits);
  const extra = Object.keys(body).find((name) => !known.includes(name));
  if (extra === undefined) return body;
  throw failure('bad_request', `${JSON.stringify(extra)} means nothing here; known are ${known.join(', ')}.`);
}

function booleanOption(exchange: HttpExchange, body: JsonObject, name: string): boolean {
  const value = ownJsonField(body, name) ?? booleanQueryParameter(exchange.query, name);
  if (typeof value !== 'boolean') throw failure('bad_request', `\`${name}\` must be true or false.`);
  return value;
}

function clusterOf(exchange: HttpExchange): ClusterServices {
  const { cluster } = exchange.services;
  if (cluster === undefined) throw failure('not_found', 'missing');
  return cluster;
}
