/** `/_cluster`: the group of single-leader databases, and its leader. */

import { failure, TercetError } from '../../errors/errors.ts';
import type { ClusterServices, ClusterStatus, JsonObject, Services } from '../../services/services.ts';
import { hasBody, holdBody } from '../exchange/body.ts';
import { diskCode, diskTrouble, forgetfulDisk } from '../exchange/disk-trouble.ts';
import { type Exchange, forwardedHeader } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { missingVotes, shownSilences, silenceOfPeers, silenceOfRegions } from '../exchange/silence.ts';
import { shownAckSettings } from '../input/ack-parameters.ts';
import { asObject, member, parseJson } from '../input/json-guard.ts';
import { count, flag } from '../input/query.ts';
import { goToLeader } from '../request/at-leader.ts';
import { changeNodes, removeNode, rounded, showNodes, shownMember, urlOf } from './cluster-nodes.ts';
import { showOverview, showTrace, streamEvents } from './cluster-watching.ts';

const requestBytesMax = 4_096;
const requestDepthMax = 4;
/** Covers an election, or a transfer to a node that has to catch up first. */
const promotionMsMax = 10_000;

export function showCluster(exchange: Exchange): void | Promise<void> {
  const cluster = clusterOf(exchange);
  const { query, segments, services } = exchange;
  const { watching } = services;
  const rest = segments.slice(1).join('/');
  if (segments[1] === 'nodes') return showNodes(exchange, cluster);
  if (watching && rest === 'overview') return showOverview(exchange, watching);
  if (watching && rest === 'events') return streamEvents(exchange, watching);
  if (segments[1] === 'traces' && segments.length === 3) return showTrace(exchange);
  if (segments.length > 1) throw failure('not_found', 'missing');
  sendJson(exchange, 200, shownCluster(services, cluster, count(query, 'limit')));
}

/** @param limit the most databases whose ack policies are listed */
export function shownCluster(services: Services, cluster: ClusterServices, limit: number | undefined): object {
  const { name, region, storeHealth, version } = services.node;
  const policies = [...cluster.policies()];
  const health = storeHealth();
  const status = cluster.status();
  const { role, term, leader, kind, hasQuorum, quorum, commit, applied, epochs, members, removal } = status;
  return {
    node: name,
    version,
    region_name: region ?? null,
    filling: services.wholeness?.lack()?.reason ?? null,
    kind: kind ?? null,
    removed: removal ?? null,
    awaits_admission: status.awaitsAdmission ?? false,
    split: shownSplit(services, status),
    disk: diskTrouble(health) ?? (status.isForgetful ? forgetfulDisk : null),
    disk_code: diskCode(health) ?? (status.isForgetful ? 'lost_writes' : undefined),
    role,
    term,
    leader: leader ?? null,
    has_quorum: hasQuorum ?? null,
    missing_votes: missingVotes(services, cluster) ?? null,
    quorum: quorum === undefined ? null : shownQuorum(quorum),
    commit,
    applied,
    membership: cluster.committedMembership() ?? null,
    staleness_ms: rounded(cluster.stalenessMs()),
    leader_choice: cluster.leaderChoice,
    follower_writes: cluster.followerWrites,
    read_lease: cluster.readLease,
    acknowledgement: Object.fromEntries(policies.slice(0, limit).map(([name, ack]) => [name, shownAckSettings(ack)])),
    acknowledgement_total: policies.length,
    epochs: epochs.map((epoch) => ({
      term: epoch.term,
      leader: epoch.leader,
      first_index: epoch.firstIndex,
    })),
    nodes: members.map((each) => shownMember(services, each, leader)),
    left_behind: status.leftBehind ?? [],
    silent_nodes: shownSilences(silenceOfPeers(services)),
    silent_regions: shownSilences(silenceOfRegions(services)),
    region: shownRegion(services),
    topology: shownTopology(services),
    links: shownLinks(services),
  };
}

/** Null for a node that is a region of its own. */
function shownRegion(services: Services): object | null {
  const { region } = services;
  const status = region?.status();
  if (region === undefined || status === undefined) return null;
  const { applied, commit, hasQuorum, leader, members, role, term } = status;
  return {
    name: region.standing().region ?? null,
    role,
    term,
    leader: leader ?? null,
    has_quorum: hasQuorum ?? null,
    missing_votes: missingVotes(services, region.leadership) ?? null,
    commit,
    applied,
    nodes: members.map((each) => shownMember(services, each, leader)),
  };
}

function shownTopology({ region }: Services): object | null {
  if (region === undefined) return null;
  const { detour = null, name } = region.topology();
  return { name, detour };
}

/**
 * The regions, or nodes, from which this node copies multi-leader databases: how many of their changes are not here yet, and for how
 * long this node has lacked some.
 */
function shownLinks(services: Services): readonly object[] {
  const links = services.replications.figures?.().links ?? [];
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

function shownSplit(services: Services, { split }: ClusterStatus): object | null {
  if (split === undefined) return null;
  const nodes = split.nodes.map((name) => ({ name, url: urlOf(services, name) ?? null }));
  return { nodes, advice: split.advice };
}

function shownQuorum({ voters, needed, inTouch }: NonNullable<ClusterStatus['quorum']>): object {
  return { voters, needed, in_touch: inTouch ?? null };
}

/** `DELETE /_cluster/nodes/{name}`; nothing else below `/_cluster` can be deleted. */
export function deleteInCluster(exchange: Exchange): Promise<void> {
  const cluster = clusterOf(exchange);
  if (exchange.segments[1] === 'nodes') return removeNode(exchange, cluster);
  throw failure('not_found', 'missing');
}

/** `/_cluster/promote`, `/_cluster/transfer` and `/_cluster/nodes`. */
export function changeCluster(exchange: Exchange): Promise<void> {
  const cluster = clusterOf(exchange);
  const [, action, ...rest] = exchange.segments;
  if (action === 'nodes') return changeNodes(exchange, cluster);
  if (rest.length === 0 && action === 'promote') return promote(exchange, cluster);
  if (rest.length === 0 && action === 'transfer') return transfer(exchange, cluster);
  throw failure('not_found', 'missing');
}

async function promote(exchange: Exchange, cluster: ClusterServices): Promise<void> {
  const wanted = await readWanted(exchange, ['node', 'dry_run', 'force']);
  const node = member(wanted, 'node') ?? exchange.query.get('node');
  if (typeof node !== 'string') throw failure('bad_request', '`node` must be the name of a node.');
  const dryRun = switched(exchange, wanted, 'dry_run');
  const force = switched(exchange, wanted, 'force');
  if (node !== exchange.services.node.name) return askNode(exchange, node);
  // The leader changes owners right after the promotion, so the databases are looked at before it.
  const unreadable = force ? await unreadableAfterForce(exchange) : {};
  sendJson(exchange, 200, { ...(await cluster.promote({ dryRun, force })), ...unreadable });
}

/** A forced leader lowers the quorums of a database to the owners that remain. Without any owner, the database stays away. */
async function unreadableAfterForce({ services }: Exchange): Promise<object> {
  const shortfalls = await services.watching?.shortfalls();
  if (shortfalls === undefined) return {};
  const { unreachable, unreadable } = shortfalls;
  const shown = ({ databases, names }: typeof unreachable) =>
    databases > names.length ? [...names, `and ${databases - names.length} more`] : names;
  const remedy = `bring back ${unreachable.missing.join(', ')}, or run "tercet restore FILE --database NAME --replace" for each unreadable database`;
  return {
    unreadable: shown(unreachable),
    ...(unreachable.databases > 0 && { remedy }),
    unreadable_briefly: shown(unreadable),
  };
}

/** Forwards the request to the node that is to lead, because only that node can stand for election. */
async function askNode(exchange: Exchange, name: string): Promise<void> {
  const { peers } = exchange.services.node;
  const peer = peers.find((each) => each.name === name);
  const { forwarder } = exchange.shared;
  if (peer === undefined || forwarder === undefined || exchange.header(forwardedHeader) !== undefined) {
    const known = [exchange.services.node.name, ...peers.map((each) => each.name)];
    const names = [...new Set(known)].toSorted().join(', ');
    throw failure('not_found', `There is no node ${JSON.stringify(name)} here; there are ${names}.`);
  }
  // The request needs a body that can be held back until the other node asks for it.
  exchange.heldBody ??= Buffer.from('{}');
  const forwarded = await forwarder.forward(exchange, peer, { answerMsMax: promotionMsMax }).catch(unanswered(name));
  if (forwarded.kind === 'not_taken') {
    throw failure('service_unavailable', `The node ${name} cannot be reached; nothing was changed.`);
  }
}

/**
 * The error for a node that does not answer. If it was paused before it asked for the body, it does nothing; if it has the
 * body, it may still act.
 */
function unanswered(name: string): (cause: unknown) => never {
  return (cause) => {
    if (!(cause instanceof TercetError)) throw cause;
    throw cause.code === 'write_outcome_unknown'
      ? failure(
          cause.code,
          `${name} does not answer, and may still stand for it later: see who leads before you try again.`,
        )
      : failure(
          'service_unavailable',
          `${name} does not answer; nothing was changed, and it will not stand for it later.`,
        );
  };
}

async function transfer(exchange: Exchange, cluster: ClusterServices): Promise<void> {
  const wanted = await readWanted(exchange, ['node']);
  const node = member(wanted, 'node') ?? exchange.query.get('node');
  if (node !== undefined && typeof node !== 'string') {
    throw failure('bad_request', '`node` must be the name of a node.');
  }
  if ((await goToLeader(exchange, cluster, { policy: 'always' })) === 'answered') return;
  sendJson(exchange, 200, await cluster.transfer(node));
}

/**
 * The body is held, because the request may have to go on to another node. Unknown members are refused, so that a misspelt
 * `dry_run` does not change anything.
 * @throws TercetError `bad_request`
 */
async function readWanted(exchange: Exchange, known: readonly string[]): Promise<JsonObject> {
  if (!hasBody(exchange.request)) return {};
  const wanted = asObject(parseJson(await holdBody(exchange, requestBytesMax), requestDepthMax));
  const extra = Object.keys(wanted).find((name) => !known.includes(name));
  if (extra === undefined) return wanted;
  throw failure('bad_request', `${JSON.stringify(extra)} means nothing here; known are ${known.join(', ')}.`);
}

function switched(exchange: Exchange, wanted: JsonObject, name: string): boolean {
  const value = member(wanted, name) ?? flag(exchange.query, name);
  if (typeof value !== 'boolean') throw failure('bad_request', `\`${name}\` must be true or false.`);
  return value;
}

function clusterOf(exchange: Exchange): ClusterServices {
  const { cluster } = exchange.services;
  if (cluster === undefined) throw failure('not_found', 'missing');
  return cluster;
}
