/**
 * Routes an HTTP request to a single-leader database, for strategy-routing.ts: a write needs the leader, and a read
 * waits for the consistency that it asks for. A node that cannot keep that promise refuses the request.
 *
 *   PUT /ledger/e1?ack=sync&receipt=true        here where this node leads, else taken to the leader or refused
 *   GET /ledger/e1?consistency=session          with Tercet-After: a position that an earlier answer has told
 *
 * Maintenance of one replica (compaction) needs neither.
 */

import { leaderWaitTimeoutMs } from '../../../core/config/config.ts';
import { type ErrorSubcode, failure, TercetError } from '../../../core/errors/errors.ts';
import { laterLogPosition } from '../../../core/replication/feed-position.ts';
import type { LeadershipServices, RaftGroupLogPosition } from '../../../replication/services/node-services.ts';
import type { SingleLeaderAckReceipt } from '../../../storage/database/writing/write-path.ts';
import { formatOnBehalfOfHeader } from '../../access/on-behalf-of.ts';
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
import { explainLostQuorum } from '../exchange/unreachable-peers.ts';
import { parseRequestedWriteAck } from '../input/ack-parameters.ts';
import { booleanQueryParameter, integerQueryParameter } from '../input/query-parameters.ts';
import {
  awaitReadBarrier,
  bufferSmallRequestBody,
  forwardUnlessLeader,
  localCauseOfNoLeader,
} from './leader-forwarding.ts';
import { isOfMovingReplica } from './moving-replica.ts';
import { parseSessionPositionsHeader, sessionNotReachedErrorText } from './session-consistency.ts';

/** @throws TercetError at once, even though other errors reject the promise */
export function routeSingleLeaderRequest(
  exchange: ClientExchange,
  cluster: LeadershipServices,
  access: ReadWriteIntent,
): NodeRoutingResultOrPromise {
  switch (access) {
    case 'read':
      return awaitReadConsistency(exchange, cluster);
    case 'write':
      return routeWrite(exchange, cluster);
    case 'neither':
      return defaultRequestConsistencyOptions;
  }
}

// --- writes

/** The sender needs no word of overtaken revisions, whose tombstones keep their content. */
const lateRevisionOptions = { isMoved: true, onOvertaken: () => {} } as const;

async function routeWrite(exchange: ClientExchange, cluster: LeadershipServices): Promise<NodeRoutingResult> {
  const ack = parseRequestedWriteAck(exchange.query);
  const wantsReceipt = booleanQueryParameter(exchange.query, 'receipt');
  const { connections } = exchange.shared;
  if (connections.isLeaving && !(await bufferSmallRequestBody(exchange)))
    await connections.mayWriteLong(exchange.startedAtMs);
  const deadline = exchange.services.clock.monotonic() + leaderWaitTimeoutMs;
  const leader = await cluster.leader(leaderWaitTimeoutMs);
  const isForwarded =
    leader.kind === 'there' && mayForwardEdit(exchange, cluster) && (await bufferSmallRequestBody(exchange));
  const isKept =
    leader.kind === 'here' && mayGoOnElsewhere(exchange, cluster) && (await bufferSmallRequestBody(exchange));
  const isRepeatable = isForwarded || isKept;
  const isElsewhere = !isRepeatable && leader.kind !== 'here';
  if (isElsewhere && (await forwardUnlessLeader(exchange, cluster, { deadline })) === 'answered') return 'answered';
  const receipts: SingleLeaderAckReceipt[] = [];
  return {
    isRepeatable,
    leadership: cluster,
    writeOptions: {
      ack,
      onBehalfOf: isForwarded ? formatOnBehalfOfHeader(exchange.principal) : undefined,
      onReceipt: (receipt) => receipts.push(receipt),
      ...(isOfMovingReplica(exchange) && lateRevisionOptions),
    },
    consistencyHeaders: consistencyHeadersForWrite(receipts, () => (wantsReceipt ? receiptHeader(receipts) : [])),
    position: () =>
      formatGroupPosition(
        [...receipts, ...parseSessionPositionsHeader(exchange, 'write').inLog].reduce(
          laterLogPosition,
          cluster.visiblePosition(),
        ),
      ),
    sessionPositions: ({ incarnation: feed }) => {
      if (receipts.length > 0) return [{ kind: 'entry', feed, through: receipts.reduce(laterLogPosition).index }];
      return undefined;
    },
  };
}

/** Whether a leader that hands over may take the request to the next one. For a forwarded request the follower does that. */
function mayGoOnElsewhere(exchange: ClientExchange, cluster: LeadershipServices): boolean {
  const { forwarder } = exchange.shared;
  const wasForwarded = exchange.header(forwardedByNodeHeader) !== undefined;
  return forwarder !== undefined && !wasForwarded && cluster.followerWrites === 'forward';
}

/**
 * Whether the request is one document in JSON, PUT under an ordinary id or POSTed. Its handler may still find that it is no
 * plain edit.
 */
function mayForwardEdit(exchange: ClientExchange, cluster: LeadershipServices): boolean {
  const { method, segments } = exchange;
  const [name = '', id, ...below] = segments;
  const isDocument =
    (method === 'POST' && id === undefined) ||
    (method === 'PUT' && id !== undefined && !id.startsWith('_') && below.length === 0);
  const isMultipart = exchange.header('content-type')?.toLowerCase().startsWith('multipart/') === true;
  const isHere = exchange.header(forwardedByNodeHeader) === undefined && cluster.followerWrites === 'forward';
  // The answer to a forwarded edit does not say whether a conflict covers earlier attempts.
  if (exchange.isRetry) return false;
  return cluster.forwardsEdits && isHere && isDocument && !isMultipart && !name.startsWith('_');
}

function receiptHeader(receipts: readonly SingleLeaderAckReceipt[]): string[] {
  // For a write in several entries the last receipt says most, but one that missed its policy comes first.
  const last = receipts.find(({ met }) => !met) ?? receipts.at(-1);
  return last === undefined ? [] : ['Tercet-Receipt', formatReceipt(last)];
}

function formatReceipt({ met, policy, term, index, durableOn, elapsedMs }: SingleLeaderAckReceipt): string {
  const milliseconds = Math.round(elapsedMs * 1_000) / 1_000;
  return JSON.stringify({ met, policy, term, index, durable_on: durableOn, milliseconds });
}

// --- reads

/** @throws TercetError `consistency_unavailable`, `bad_request`, `query_parse_error`, ... */
export async function awaitReadConsistency(
  exchange: ClientExchange,
  cluster: LeadershipServices,
): Promise<RequestConsistencyOptions> {
  const level = exchange.query.get('consistency') ?? 'linearizable';
  const awaitLevel = consistencyWaiter(exchange, level);
  const { inLog } = parseSessionPositionsHeader(exchange, 'read');
  if (inLog.length > 0)
    await awaitPosition(exchange, cluster, inLog.reduce(laterLogPosition)).catch(
      consistencyRefusal(exchange, cluster, sessionNotReachedErrorText, 'session_not_reached'),
    );
  const achieved = await awaitLevel(cluster);
  return {
    consistencyHeaders: { headers: () => ['Tercet-Consistency', achieved] },
    position: () => formatGroupPosition(cluster.visiblePosition()),
  };
}

/** Waits for the requested level of consistency, and returns its description for the answer. */
function consistencyWaiter(exchange: ClientExchange, level: string): (cluster: LeadershipServices) => Promise<string> {
  const stalenessMsMax = integerQueryParameter(exchange.query, 'max_staleness_ms');
  if ((level === 'bounded') !== (stalenessMsMax !== undefined))
    throw failure('query_parse_error', '`consistency=bounded` and `max_staleness_ms` go together.');
  switch (level) {
    case 'linearizable':
      return (cluster) => linearizable(exchange, cluster, 'It cannot be told whether this node is current.');
    case 'session':
      return () => Promise.resolve('session');
    case 'bounded':
      return (cluster) => bounded(exchange, cluster, stalenessMsMax ?? 0);
    case 'eventual':
      return (cluster) => Promise.resolve(`eventual${formatStaleness(cluster.stalenessMs())}`);
    default:
      throw failure('query_parse_error', '`consistency` must be one of linearizable, session, bounded, eventual.');
  }
}

async function linearizable(exchange: ClientExchange, cluster: LeadershipServices, reason: string): Promise<string> {
  const { by } = await awaitReadBarrier(exchange, cluster).catch(consistencyRefusal(exchange, cluster, reason));
  return `linearizable;by=${by}`;
}

/** A replica that is too old for the request is brought up to date first. */
async function bounded(exchange: ClientExchange, cluster: LeadershipServices, stalenessMsMax: number): Promise<string> {
  const stalenessMs = cluster.stalenessMs();
  if (stalenessMs !== undefined && stalenessMs <= stalenessMsMax) return `bounded${formatStaleness(stalenessMs)}`;
  const age = stalenessMs === undefined ? 'of unknown age' : `${Math.ceil(stalenessMs)} ms old`;
  return linearizable(exchange, cluster, `The data on this node is ${age}.`);
}

function formatStaleness(stalenessMs: number | undefined): string {
  return stalenessMs === undefined ? '' : `;staleness-ms=${Math.ceil(stalenessMs)}`;
}

async function awaitPosition(
  exchange: ClientExchange,
  cluster: LeadershipServices,
  position: RaftGroupLogPosition,
): Promise<void> {
  const { databases, region } = exchange.services;
  if (cluster === region?.leadership || databases.replication(exchange.segments[0]!).past !== undefined) {
    // The position may be of another log. A barrier reaches every position that this log has given out.
    await cluster.waitForPosition(position, 0).catch(() => awaitReadBarrier(exchange, cluster));
  } else if (position.term >= cluster.visiblePosition().term || !isBeforeCreation(exchange, position)) {
    await cluster.waitForPosition(position, leaderWaitTimeoutMs);
  }
}

/** A position of an earlier term may have been lost with its leader. That does not matter to a database that was created later. */
function isBeforeCreation(
  { segments: [name = ''], services }: ClientExchange,
  { term }: RaftGroupLogPosition,
): boolean {
  const { reference = 0 } = services.databases.replication(name);
  return services.cluster?.status().epochs.some((epoch) => epoch.term > term && epoch.firstIndex <= reference) === true;
}

/** An operating error becomes a refusal that names other levels to ask for. A defect stays a defect. */
function consistencyRefusal(
  exchange: ClientExchange,
  cluster: LeadershipServices,
  reason: string,
  subcode?: ErrorSubcode,
): (cause: unknown) => never {
  return (cause) => {
    if (!(cause instanceof TercetError) || cause.code === 'removed_from_cluster') throw cause;
    const advice = localCauseOfNoLeader(exchange) ?? explainLostQuorum(exchange.services, cluster);
    const why = [reason, cause.reason, advice].filter(Boolean).join(' ');
    throw failure('consistency_unavailable', `${why} A weaker \`consistency\` may be available.`, { subcode });
  };
}

/** Opaque for clients; equal on all nodes. */
export function formatGroupPosition({ term, index }: RaftGroupLogPosition): string {
  return `${term}-${index}`;
}
