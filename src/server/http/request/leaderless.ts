/**
 * Routes an HTTP request to a leaderless database, and applies its read or write quorum. strategy-routing.ts calls it.
 *
 *   PUT /carts/c1?w=3            Tercet-Quorum: w=3/3; n1,n2,n3       202 where fewer have it in time
 *   GET /carts/c1?r=2            Tercet-Consistency: quorum; r=2/3; n1,n3
 *   GET /carts/_all_docs         Tercet-Consistency: eventual; r=1/3; n1
 *   GET /carts/c1?coordinator=client  Tercet-Consistency: eventual; r=1/3; n1       the client asks the others itself
 *
 * A node without a replica forwards the request to one that has it, and a bootstrapping replica forwards lists, feeds
 * and writes. Only documents are read by quorum. Lists and feeds show a single replica, and a list that asks for a
 * quorum is refused. A node that cannot keep the requested promise refuses the request.
 */

import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { SessionPosition } from '../../../core/replication/session-positions.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import type {
  LeaderlessPlacement,
  LeaderlessServices,
  QuorumReadResult,
} from '../../../replication/services/leaderless-services.ts';
import type { ClusterServices } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { QuorumWriteReceipt, RequestedQuorum } from '../../../storage/database/writing/write-path.ts';
import {
  type ClientExchange,
  consistencyHeadersForWrite,
  defaultRequestConsistencyOptions,
  forwardedByNodeHeader,
  type NodeRoutingResult,
  type NodeRoutingResultOrPromise,
  type ReadWriteIntent,
  type RequestConsistencyOptions,
} from '../exchange/exchange.ts';
import { readEnumParameter, readIntegerParameter, requestParameterReaderOfQuery } from '../input/parameter-source.ts';
import { bufferSmallRequestBody } from './leader-forwarding.ts';
import { isOfMovingReplica } from './moving-replica.ts';
import { withSessionConsistency } from './session-consistency.ts';

/** Endpoints that give the same answer on all nodes, or that concern one node only. */
const anyNodeEndpoints: ReadonlySet<string> = new Set([
  '_replication',
  '_security',
  '_people',
  '_revs_limit',
  '_purged_infos_limit',
  '_compact',
  '_view_cleanup',
]);

/** Endpoints for data that each replica has by itself. */
const perReplicaEndpoints: ReadonlySet<string> = new Set(['_local', '_local_docs', '_quarantine']);

const countNames = ['n', 'r', 'w', 'pr', 'pw'] as const;

/** @throws TercetError at once, even though other errors reject the promise */
export function routeLeaderlessRequest(
  exchange: ClientExchange,
  cluster: ClusterServices,
  access: ReadWriteIntent,
): NodeRoutingResultOrPromise {
  const [name = '', second] = exchange.segments;
  const { leaderless } = exchange.services;
  const placement = leaderless?.placementOf(name);
  if (leaderless === undefined || placement === undefined) return defaultRequestConsistencyOptions;
  if (second !== undefined && anyNodeEndpoints.has(second)) return defaultRequestConsistencyOptions;
  rejectIfRemoved(exchange, cluster, access);
  if (isClientCoordinated(exchange)) return singleReplicaHandling(exchange, placement, access);
  const requestedQuorum = parseRequestedQuorum(exchange, placement);
  if (!placement.isOwner && exchange.takeOver !== undefined) throw noReplicaError(placement);
  if (!placement.isCaughtUp && exchange.takeOver !== undefined) throw bootstrappingError();
  if (!placement.isOwner || (!placement.isCaughtUp && needsReadyReplica(exchange, access)))
    return forwardToOwner(exchange, leaderless, { name, placement });
  switch (access) {
    case 'write':
      return withSessionConsistency(exchange, {
        access,
        route: () => writeHandling(exchange, placement, requestedQuorum),
        needsHere: () => false,
      });
    case 'read':
      return withSessionConsistency(exchange, {
        access,
        route: () => routeRead(exchange, leaderless, { name, placement, requestedQuorum }),
        needsHere: (position) => !isMetByQuorum(exchange, { name, placement, requestedQuorum }, position),
      });
    case 'neither':
      return defaultRequestConsistencyOptions;
  }
}

/**
 * Whether the request relies on all documents of one replica. Lists, feeds and queries do. So does a write, because a replica that is
 * bootstrapping may lack a validation function.
 */
function needsReadyReplica(exchange: ClientExchange, access: ReadWriteIntent): boolean {
  const [second = ''] = (exchange.segments[1] ?? '').split('/', 1);
  return access !== 'neither' && idOfDocumentRead(exchange) === undefined && !perReplicaEndpoints.has(second);
}

/**
 * Refuses requests on a node that was removed from the cluster: no other node would hear of its writes, and its data may be
 * long out of date, which only `eventual` reads allow. @throws TercetError `removed_from_cluster`
 */
function rejectIfRemoved({ query }: ClientExchange, cluster: ClusterServices, access: ReadWriteIntent): void {
  const advice = cluster.removal();
  if (advice === undefined) return;
  const mayBeOld = access === 'read' && query.get('consistency') === 'eventual';
  if (access !== 'neither' && !mayBeOld) throw failure('removed_from_cluster', advice);
}

// --- the client coordinates

/** @throws TercetError `query_parse_error` */
function isClientCoordinated({ query }: ClientExchange): boolean {
  if (!query.has('coordinator')) return false;
  const parameters = requestParameterReaderOfQuery(query);
  if (readEnumParameter(parameters, 'coordinator', ['node', 'client']) === 'node') return false;
  const name = countNames.find((count) => query.has(count));
  if (name === undefined) return true;
  throw parameters.invalid(`\`${name}\` is the client's own business where it coordinates.`);
}

/** For a client that coordinates: no other replica is written to or asked, and no hint is kept. */
function singleReplicaHandling(
  exchange: ClientExchange,
  placement: LeaderlessPlacement,
  access: ReadWriteIntent,
): RequestConsistencyOptions {
  // Nodes that are no owners get local documents too, and an operator who erases a person has to find them.
  if (!placement.isOwner && exchange.segments[1] !== '_local_docs') throw noReplicaError(placement);
  const { n } = placement.settings;
  const { name } = exchange.services.node;
  const isRead = access === 'read';
  const needsAll = idOfDocumentRead(exchange) !== undefined || needsReadyReplica(exchange, access);
  if (needsAll && !placement.isCaughtUp) throw bootstrappingError();
  if (isRead) return readHandling(`eventual; r=1/${n}; ${name}`);
  return {
    writeOptions: { coordinator: 'client' },
    consistencyHeaders: { headers: () => ['Tercet-Quorum', `w=1/${n}; ${name}`] },
  };
}

function bootstrappingError(): TercetError {
  return failure(
    'service_unavailable',
    'This replica is bootstrapping, and has only a part of the database: ask another owner.',
  );
}

function noReplicaError({ owners }: LeaderlessPlacement): TercetError {
  const names = owners.join(', ');
  return failure('service_unavailable', `This node has no replica of the database; ${names} have.`);
}

/** The counts that the request names. @throws TercetError `query_parse_error` */
function parseRequestedQuorum(exchange: ClientExchange, { settings: { n } }: LeaderlessPlacement): RequestedQuorum {
  const { query } = exchange;
  if (!countNames.some((name) => query.has(name))) return noRequestedQuorum;
  const parameters = requestParameterReaderOfQuery(query);
  const counts: { -readonly [Name in keyof RequestedQuorum]: RequestedQuorum[Name] } = {};
  for (const name of countNames) {
    counts[name] = readIntegerParameter(parameters, name, { min: name.startsWith('p') ? 0 : 1, max: n });
  }
  if (counts.n !== undefined && counts.n !== n)
    throw parameters.invalid(`\`n\` is ${n} for this database, and cannot be another one for a request.`);
  return counts;
}

const noRequestedQuorum: RequestedQuorum = {};

// --- writes

function writeHandling(
  exchange: ClientExchange,
  { owners: all, settings }: LeaderlessPlacement,
  quorum: RequestedQuorum,
): RequestConsistencyOptions {
  const receipts: QuorumWriteReceipt[] = [];
  return {
    writeOptions: {
      quorum,
      isMoved: isOfMovingReplica(exchange) || undefined,
      onQuorum: (receipt) => receipts.push(receipt),
    },
    consistencyHeaders: consistencyHeadersForWrite(receipts, () => quorumHeader(receipts, quorum.w ?? settings.w)),
    sessionPositions: () =>
      receipts.length === 0
        ? [heldBy(all)]
        : receipts.map(({ owners }) => heldBy(owners.length > 0 ? owners : [exchange.services.node.name])),
  };
}

/** A write in several parts reports the part that reached the fewest replicas. */
function quorumHeader(receipts: readonly QuorumWriteReceipt[], w: number): string[] {
  const [first, ...others] = receipts;
  if (first === undefined) return [];
  const least = others.reduce((a, b) => (b.reached < a.reached ? b : a), first);
  const who = [...least.owners.toSorted(), ...least.fallbackNodes.map((node) => `${node} stands in`)].join(',');
  const met = least.met ? '' : `; asked=${w}`;
  return ['Tercet-Quorum', `w=${least.reached}/${least.n}${met}; ${who}`];
}

// --- reads

interface LeaderlessRead {
  readonly name: string;
  readonly placement: LeaderlessPlacement;
  readonly requestedQuorum: RequestedQuorum;
}

function routeRead(
  exchange: ClientExchange,
  leaderless: LeaderlessServices,
  { name, placement, requestedQuorum }: LeaderlessRead,
): RequestConsistencyOptions | Promise<RequestConsistencyOptions> {
  const level = exchange.query.get('consistency');
  if (level !== undefined && level !== 'eventual')
    throw failure('query_parse_error', 'A leaderless database reads by quorum: ask for `r` replicas.');
  const id = idOfDocumentRead(exchange);
  const r = level === 'eventual' ? 1 : (requestedQuorum.r ?? placement.settings.r);
  if (id === undefined || (r === 1 && placement.isCaughtUp)) {
    if (id === undefined && (requestedQuorum.r ?? 1) > 1)
      throw failure('query_parse_error', '`r` is for single documents; lists and feeds are of one replica.');
    return readHandling(`eventual; r=1/${placement.settings.n}; ${exchange.services.node.name}`);
  }
  const sequenceBefore = exchange.services.databases.get(name).place;
  return leaderless.read(name, id, requestedQuorum).then((answer) => ({
    ...readHandling(`quorum; r=${answer.from.length}/${answer.n}; ${answer.from.toSorted().join(',')}`),
    documents: answer.reader,
    sessionPositions: (database) => {
      // The document may have changed here while the others were asked.
      if (answer.isAgreed && !database.feed.mayHaveChangedSince(id, sequenceBefore)) return [heldBy(answer.from)];
      return positionsOfJoinedRead(database, answer, exchange.services.node.name);
    },
  }));
}

/** Each replica that has answered may be the only one with a part of the document. */
function positionsOfJoinedRead(
  database: Database,
  { from, reader }: QuorumReadResult,
  self: string,
): readonly SessionPosition[] {
  const others = reader === undefined ? [] : from.filter((node) => node !== self);
  return [database.feed.visiblePosition(), ...others.map((node) => heldBy([node]))];
}

function heldBy(nodes: readonly string[]): SessionPosition {
  return { kind: 'holders', nodes };
}

/** Whether every quorum that can answer this read has a node that holds the data up to this session position. */
function isMetByQuorum(
  exchange: ClientExchange,
  { placement: { owners, settings }, requestedQuorum }: LeaderlessRead,
  position: SessionPosition,
): boolean {
  const isByOwners =
    settings.quorum === 'strict' && idOfDocumentRead(exchange) !== undefined && !exchange.query.has('consistency');
  if (!isByOwners || position.kind !== 'holders') return false;
  return owners.filter((owner) => !position.nodes.includes(owner)).length < (requestedQuorum.r ?? settings.r);
}

function readHandling(consistency: string): RequestConsistencyOptions {
  return { consistencyHeaders: { headers: () => ['Tercet-Consistency', consistency] } };
}

/** The document that a GET reads. Undefined for lists, feeds and documents that stay on one replica. */
function idOfDocumentRead({ method, segments }: ClientExchange): string | undefined {
  const [, second, third] = segments;
  if (second === undefined || (method !== 'GET' && method !== 'HEAD')) return undefined;
  // A client may encode the slash of `_design/x`, which is then one segment.
  if (!second.startsWith('_') || second.startsWith('_design/')) return second;
  if (second !== '_design' || third === undefined) return undefined;
  return segments.length === 3 || !(segments[3] ?? '').startsWith('_') ? `_design/${third}` : undefined;
}

// --- elsewhere

/** A node that was paused for a second suspects all its peers, until it has read the heartbeats that came meanwhile. */
const unreadHeartbeatsWaitMs = 250;

/** Takes the request to an owner, and to the next one as long as it was certainly not begun. */
async function forwardToOwner(
  exchange: ClientExchange,
  leaderless: LeaderlessServices,
  { name, placement }: { readonly name: string; readonly placement: LeaderlessPlacement },
): Promise<NodeRoutingResult> {
  const { forwarder } = exchange.shared;
  const refusal = () => (placement.isOwner ? bootstrappingError() : noReplicaError(placement));
  if (forwarder === undefined) throw refusal();
  // This error makes the node that has forwarded the request ask the next owner.
  if (exchange.header(forwardedByNodeHeader) !== undefined) throw failure('not_leader', refusal().reason);
  const isRepeatable = await bufferSmallRequestBody(exchange);
  if (leaderless.reachableOwners(name).length === 0)
    await sleepOnClock(exchange.services.clock, unreadHeartbeatsWaitMs);
  const fastestFirst = leaderless.reachableOwners(name);
  // A restore sends a long document in several requests, which must reach one owner. The fastest may change between them.
  for (const owner of exchange.segments[1] === '_restore' ? fastestFirst.toSorted() : fastestFirst) {
    const url = exchange.services.node.peers.find((peer) => peer.name === owner)?.url;
    if (url === undefined) continue;
    const forwarded = await forwarder.forward(exchange, { name: owner, url }, 'always');
    if (forwarded.kind === 'answered') return 'answered';
    if (!isRepeatable) break;
  }
  throw failure(
    'service_unavailable',
    `None of the database's replicas (${placement.owners.join(', ')}) can be reached.`,
  );
}
