/**
 * Requests that the leader has to answer or to confirm: takes them there, waits for a leader, and explains why there is none.
 */

import { leaderWaitMs } from '../../config/config.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { LeaderServices } from '../../services/services.ts';
import { hasLongBody, heldBytesMax, holdBody, isReadOnce } from '../exchange/body.ts';
import { type Exchange, forwardedHeader, noTerms, type Settled } from '../exchange/exchange.ts';
import { missingVotes } from '../exchange/silence.ts';
import { feedPatienceMs } from '../feeds/feed.ts';

/** Time between two attempts if no change of leader is reported. */
const retryMs = 100;

/**
 * Takes the request to the leader, unless this node leads. As long as the write certainly did not happen, it is tried again
 * with the next leader, until the time that a write may wait for a leader is over.
 * @throws TercetError `not_leader`, `no_leader`, `removed_from_cluster`, `write_outcome_unknown`, ...
 */
export async function goToLeader(
  exchange: Exchange,
  cluster: LeaderServices,
  {
    policy = 'as_configured',
    deadline = exchange.services.clock.monotonic() + leaderWaitMs,
  }: { readonly policy?: 'as_configured' | 'always'; readonly deadline?: number } = {},
): Promise<Settled> {
  const { clock } = exchange.services;
  while (true) {
    const place = await cluster.leader(Math.max(0, deadline - clock.monotonic()));
    if (place.kind === 'here') return noTerms;
    if (place.kind === 'none') throw nobodyLeads(exchange, cluster);
    if (place.kind === 'removed') throw failure('removed_from_cluster', place.advice);
    const isForwarded = exchange.header(forwardedHeader) !== undefined;
    const { forwarder } = exchange.shared;
    const isRefused = policy === 'as_configured' && cluster.followerWrites === 'refuse';
    if (isForwarded || isRefused || forwarder === undefined) {
      throw failure('not_leader', `${place.name} leads, at ${place.url}; the write did not happen.`);
    }
    await holdSmallBody(exchange);
    const forwarded = await forwarder.forward(exchange, place, { whileLeading: cluster });
    if (forwarded.kind === 'answered') return 'answered';
    if (!forwarded.isRepeatable || clock.monotonic() >= deadline) throw forwarded.error;
    // A change of leader during the refusal is not reported again, so the present leader is read first.
    const now = await cluster.leader(0);
    if (now.kind === 'there' && now.name === place.name) await leaderChange(clock, cluster);
  }
}

function nobodyLeads(exchange: Exchange, cluster: LeaderServices): TercetError {
  const refusal = diskRefusal(exchange);
  const cause = peersRefusal(exchange) ?? missingVotes(exchange.services, cluster);
  if (refusal === undefined) {
    return failure('no_leader', cause && `Nobody leads at the moment; the write did not happen. ${cause}`);
  }
  return failure(refusal.code, `${refusal.reason} The write did not happen.`);
}

/** The reason why this node alone may have no leader, as far as it knows. */
export function causeHere(exchange: Exchange): string | undefined {
  return diskRefusal(exchange)?.reason ?? peersRefusal(exchange);
}

/** Clocks that differ, or secrets that differ. The client is told, because nobody may be reading the log. */
export function peersRefusal({ services }: Pick<Exchange, 'services'>): string | undefined {
  const [first] = services.node.peerRefusals?.() ?? [];
  return first && `This node and ${first.peer} do not speak with each other. ${first.reason}`;
}

/** A node whose disk takes no writes has left the group's work: it does not know who leads, or which data is current. */
function diskRefusal({ services }: Exchange): TercetError | undefined {
  const health = services.node.storeHealth();
  if (health.kind === 'writable') return undefined;
  return failure(
    health.cause === 'disk_full' ? 'insufficient_storage' : 'disk_failure',
    `The disk of this node takes no writes (${health.cause}), so it has no part in the cluster until it does: ask another node.`,
  );
}

/** Reads a small body into memory. Resolves with whether the request can be sent a second time. */
export async function holdSmallBody(exchange: Exchange): Promise<boolean> {
  const { request, heldBody } = exchange;
  // A right may have ended while the request waited for a leader.
  if (heldBody !== undefined) exchange.shared.bodies.mustBeWhole(request);
  if (!isReadOnce(exchange)) return true;
  const { requestBodyBytesMax } = exchange.services.http.limits;
  if (hasLongBody(request, Math.min(heldBytesMax, requestBodyBytesMax))) return false;
  await holdBody(exchange, heldBytesMax);
  return true;
}

function leaderChange(clock: Clock, cluster: LeaderServices): Promise<void> {
  return new Promise((resolve) => {
    const settled = (): void => {
      cancel();
      stop();
      resolve();
    };
    // This throws while the node has no part in a group. No timer may be left behind then.
    const stop = cluster.onLeaderChange(settled);
    const cancel = clock.after(retryMs, settled);
  });
}

/**
 * Runs the handler of a request that can be sent again. The request goes to the leader if only the leader can do all of it, or
 * if this leader refused it while handing over: then it certainly did not happen.
 */
export async function orAtLeader(
  exchange: Exchange,
  cluster: LeaderServices,
  handle: () => Promise<void> | void,
): Promise<void> {
  const { terms } = exchange;
  const { clock } = exchange.services;
  const deadline = clock.monotonic() + leaderWaitMs;
  for (;;) {
    try {
      await handle();
      return;
    } catch (error) {
      const isRefused = error instanceof TercetError && error.code === 'not_leader';
      if (!isRefused || exchange.response.headersSent || clock.monotonic() >= deadline) throw error;
    }
    // The leader's answer has its own headers for this.
    exchange.terms = noTerms;
    // This node still leads while its successor stands for election.
    if ((await cluster.leader(0)).kind === 'here') await leaderChange(clock, cluster);
    if ((await goToLeader(exchange, cluster, { deadline })) === 'answered') return;
    exchange.terms = { ...terms, writeOptions: { ...terms.writeOptions, onBehalfOf: undefined } };
  }
}

/**
 * A live feed waits for a leader as it waits for changes, since clients hold it open through elections: RxDB stops following a
 * database after one refusal. A lasting cause, such as a disk that takes no writes, is reported at once.
 * @throws TercetError at once for invalid parameters of a feed. The promise rejects only for trouble of the cluster.
 */
export function readBarrier(exchange: Exchange, cluster: LeaderServices): ReturnType<LeaderServices['readBarrier']> {
  return withFeedPatience(exchange, cluster, () => cluster.readBarrier());
}

/** Makes one attempt, or for a live feed as many as its time allows; see {@link readBarrier}. */
export function withFeedPatience<Result>(
  exchange: Exchange,
  cluster: LeaderServices,
  attempt: () => Promise<Result>,
): Promise<Result> {
  const patienceMs = exchange.segments[1] === '_changes' ? feedPatienceMs(exchange.query) : undefined;
  return patienceMs === undefined ? attempt() : repeatForFeed(exchange, cluster, { attempt, patienceMs });
}

async function repeatForFeed<Result>(
  exchange: Exchange,
  cluster: LeaderServices,
  { attempt, patienceMs }: { readonly attempt: () => Promise<Result>; readonly patienceMs: number },
): Promise<Result> {
  const { clock } = exchange.services;
  const deadline = clock.monotonic() + patienceMs;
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
        if (!mayPass || causeHere(exchange) !== undefined) throw error;
        exchange.mustHaveClient();
        if (clock.monotonic() >= deadline) throw error;
      }
      await leaderChange(clock, cluster);
    }
  } finally {
    shared.feeds.delete(response);
  }
}
