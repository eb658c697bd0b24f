/**
 * Forwards an HTTP request to the Raft leader, or waits for a read barrier, with retries through an election. The
 * routing by strategy and the endpoints that change the cluster call it. It also explains why there is no leader.
 */

import { leaderWaitTimeoutMs } from '../../../core/config/config.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { LeadershipServices } from '../../../replication/services/node-services.ts';
import {
  type ClientExchange,
  defaultRequestConsistencyOptions,
  forwardedByNodeHeader,
  HttpExchange,
  type NodeRoutingResult,
} from '../exchange/exchange.ts';
import {
  bufferedBodyBytesMax,
  bufferRawBody,
  hasLargeRequestBody,
  hasStreamingBody,
} from '../exchange/request-body.ts';
import { explainLostQuorum } from '../exchange/unreachable-peers.ts';
import { feedWaitTimeoutMs } from '../feeds/feed.ts';

/** Time between two attempts if no change of leader is reported. */
const retryMs = 100;

/**
 * Takes the request to the leader, unless this node leads. As long as the write certainly did not happen, it is tried again
 * with the next leader, until the time that a write may wait for a leader is over.
 * @throws TercetError `not_leader`, `no_leader`, `removed_from_cluster`, `write_outcome_unknown`, ...
 */
export async function forwardUnlessLeader(
  exchange: ClientExchange,
  cluster: LeadershipServices,
  {
    policy = 'as_configured',
    deadline = exchange.services.clock.monotonic() + leaderWaitTimeoutMs,
  }: { readonly policy?: 'as_configured' | 'always'; readonly deadline?: number } = {},
): Promise<NodeRoutingResult> {
  const { clock } = exchange.services;
  while (true) {
    const leader = await cluster.leader(Math.max(0, deadline - clock.monotonic()));
    if (leader.kind === 'here') return defaultRequestConsistencyOptions;
    if (leader.kind === 'none') throw noLeaderError(exchange, cluster);
    if (leader.kind === 'removed') throw failure('removed_from_cluster', leader.advice);
    const isForwarded = exchange.header(forwardedByNodeHeader) !== undefined;
    const { forwarder } = exchange.shared;
    const isRefused = policy === 'as_configured' && cluster.followerWrites === 'refuse';
    if (isForwarded || isRefused || forwarder === undefined)
      throw failure('not_leader', `${leader.name} leads, at ${leader.url}; the write did not happen.`);
    await bufferSmallRequestBody(exchange);
    const beforeSuccess = changesAccessHere(exchange) ? () => catchUpWithWrite(cluster) : undefined;
    const forwarded = await forwarder.forward(exchange, leader, { whileLeading: cluster }, beforeSuccess);
    if (forwarded.kind === 'answered') return 'answered';
    if (!forwarded.isRepeatable || clock.monotonic() >= deadline) throw forwarded.error;
    // A change of leader during the refusal is not reported again, so the present leader is read first.
    const now = await cluster.leader(0);
    if (now.kind === 'there' && now.name === leader.name) await awaitLeaderChange(clock, cluster);
  }
}

/**
 * Whether the request writes users, server admins or a `_security`, which each node checks by its own copy. A follower that acknowledged
 * such a write before it had applied it would still take an old password, and could refuse a new password or a new member.
 */
function changesAccessHere({ segments: [first, second, third], services }: ClientExchange): boolean {
  const isOfUsers = first === '_users' || first === '_reset_password';
  const isOfAccess = isOfUsers || second === '_security' || (first === '_node' && third === '_config');
  return isOfAccess && services.cluster?.hasDocuments() === true;
}

async function catchUpWithWrite(cluster: LeadershipServices): Promise<void> {
  try {
    await cluster.readBarrier();
  } catch (cause) {
    // The write has happened, and the client must hear so, also if the leader is gone by now.
    if (!(cause instanceof TercetError)) throw cause;
  }
}

function noLeaderError(exchange: ClientExchange, cluster: LeadershipServices): TercetError {
  const refusal = diskRefusal(exchange);
  const cause = explainPeerHandshakeFailure(exchange) ?? explainLostQuorum(exchange.services, cluster);
  if (refusal === undefined)
    return failure('no_leader', cause && `Nobody leads at the moment; the write did not happen. ${cause}`);
  return failure(refusal.code, `${refusal.reason} The write did not happen.`);
}

/** The reason why this node alone may have no leader, as far as it knows. */
export function localCauseOfNoLeader(exchange: ClientExchange): string | undefined {
  return diskRefusal(exchange)?.reason ?? explainPeerHandshakeFailure(exchange);
}

/** Clocks that differ, or secrets that differ. The client is told, because nobody may be reading the log. */
export function explainPeerHandshakeFailure({ services }: Pick<ClientExchange, 'services'>): string | undefined {
  const [first] = services.node.peerRefusals?.() ?? [];
  return first && `This node and ${first.peer} do not speak with each other. ${first.reason}`;
}

/** A node whose disk takes no writes has left the group's work: it does not know who leads, or which data is current. */
function diskRefusal({ services }: ClientExchange): TercetError | undefined {
  const health = services.node.storeHealth();
  if (health.kind === 'writable') return undefined;
  return failure(
    health.cause === 'disk_full' ? 'insufficient_storage' : 'disk_failure',
    `The disk of this node takes no writes (${health.cause}), so it has no part in the cluster until it does: ask another node.`,
  );
}

/** Reads a small body into memory. Resolves with whether the request can be sent a second time. */
export async function bufferSmallRequestBody(exchange: ClientExchange): Promise<boolean> {
  // A right may have ended while the request waited for a leader.
  if (exchange.bufferedBody !== undefined) exchange.mustHaveLogin();
  if (!(exchange instanceof HttpExchange) || !hasStreamingBody(exchange)) return true;
  const { requestBodyBytesMax } = exchange.services.http.limits;
  if (hasLargeRequestBody(exchange.request, Math.min(bufferedBodyBytesMax, requestBodyBytesMax))) return false;
  await bufferRawBody(exchange, bufferedBodyBytesMax);
  return true;
}

function awaitLeaderChange(clock: Clock, cluster: LeadershipServices): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      cancel();
      stop();
      resolve();
    };
    // This throws while the node has no part in a group. No timer may be left behind then.
    const stop = cluster.onLeaderChange(done);
    const cancel = clock.after(retryMs, done);
  });
}

/**
 * Runs the handler of a request that can be sent again. The request goes to the leader if only the leader can do all of it, or
 * if this leader refused it while handing over: then it certainly did not happen.
 */
export async function handleOrForwardToLeader(
  exchange: ClientExchange,
  cluster: LeadershipServices,
  handle: () => Promise<void> | void,
): Promise<void> {
  const { handling } = exchange;
  const { clock } = exchange.services;
  const deadline = clock.monotonic() + leaderWaitTimeoutMs;
  for (;;) {
    try {
      await handle();
      return;
    } catch (error) {
      const isRefused = error instanceof TercetError && error.code === 'not_leader';
      if (!isRefused || exchange.hasBegunAnswer || clock.monotonic() >= deadline) throw error;
    }
    // The leader's answer has its own headers for this.
    exchange.handling = defaultRequestConsistencyOptions;
    // This node still leads while its successor stands for election.
    if ((await cluster.leader(0)).kind === 'here') await awaitLeaderChange(clock, cluster);
    if ((await forwardUnlessLeader(exchange, cluster, { deadline })) === 'answered') return;
    exchange.handling = { ...handling, writeOptions: { ...handling.writeOptions, onBehalfOf: undefined } };
  }
}

/**
 * A live feed waits for a leader as it waits for changes, since clients hold it open through elections: RxDB stops following a
 * database after one refusal. A lasting cause, such as a disk that takes no writes, is reported at once.
 * @throws TercetError at once for invalid parameters of a feed. The promise rejects only for a failure of the cluster.
 */
export function awaitReadBarrier(
  exchange: ClientExchange,
  cluster: LeadershipServices,
): ReturnType<LeadershipServices['readBarrier']> {
  return retryForLiveChangesFeed(exchange, cluster, () => cluster.readBarrier());
}

/** Makes one attempt, or for a live feed as many as its time allows; see {@link awaitReadBarrier}. */
export function retryForLiveChangesFeed<Result>(
  exchange: ClientExchange,
  cluster: LeadershipServices,
  attempt: () => Promise<Result>,
): Promise<Result> {
  if (exchange.segments[1] !== '_changes' || !(exchange instanceof HttpExchange)) return attempt();
  const timeoutMs = feedWaitTimeoutMs(exchange.query);
  return timeoutMs === undefined ? attempt() : repeatForFeed(exchange, cluster, { attempt, timeoutMs });
}

async function repeatForFeed<Result>(
  exchange: HttpExchange,
  cluster: LeadershipServices,
  { attempt, timeoutMs }: { readonly attempt: () => Promise<Result>; readonly timeoutMs: number },
): Promise<Result> {
  const { clock } = exchange.services;
  const deadline = clock.monotonic() + timeoutMs;
  const { response, shared } = exchange;
  // A node that is being stopped hands over soon; the feed then begins and ends.
  shared.feeds.set(response, () => undefined);
  exchange.endWithClient();
  try {
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        const mayPass = error instanceof TercetError && error.code === 'service_unavailable';
        if (!mayPass || localCauseOfNoLeader(exchange) !== undefined) throw error;
        exchange.mustHaveClient();
        if (clock.monotonic() >= deadline) throw error;
      }
      await awaitLeaderChange(clock, cluster);
    }
  } finally {
    shared.feeds.delete(response);
  }
}
