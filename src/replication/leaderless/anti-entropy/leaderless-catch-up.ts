/**
 * Waits until the leaderless replicas of a node that has just started have what its reachable peers have, for
 * cluster/readiness/startup-catch-up.ts. Quorum reads do not need that, but lists, queries, feeds and reads with `r=1` show one replica.
 *
 * Each peer first delivers its hints: only they bring the writes of a fallback node, and those of a database without anti-entropy.
 * Then each database needs one round of anti-entropy with that peer (invariant 2 of core/leaderless/anti-entropy.ts).
 */

import type { Clock } from '../../../core/runtime/ports.ts';
import { allDatabasesTenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { CatchUpWaiter } from '../../cluster/catch-up-waiter.ts';
import { json } from '../../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../peers/typed-requests.ts';
import type { LeaderlessReplicaSetRegistry } from '../owners/replica-sets.ts';
import type { AntiEntropyScheduler } from './anti-entropy-scheduler.ts';

/** Asks a peer to deliver its hints for this node now, and how many are left. */
export const hintBacklogPeerRequest = declarePeerRequest('hintBacklog', {
  request: json.object({}),
  response: json.object({ hints: json.number }),
  timeoutMs: 5_000,
});

/** The pause before rounds that have failed, or were put off, are tried again. */
const retryMs = 1_000;

interface LeaderlessCatchUpContext {
  readonly sets: LeaderlessReplicaSetRegistry;
  readonly antiEntropy: AntiEntropyScheduler;
  readonly transport: PeerRequester;
  readonly clock: Clock;
}

export async function catchUpLeaderlessReplicas(
  context: LeaderlessCatchUpContext,
  waiter: CatchUpWaiter,
): Promise<void> {
  const { sets } = context;
  const catchUpWith = async (peer: string) => {
    if ((await waiter.reachable([peer])).length === 0) return;
    await awaitHints(context, waiter, peer);
    await awaitRounds(context, waiter, peer);
  };
  await Promise.all(sets.members().map((peer) => peer !== sets.self && catchUpWith(peer)));
}

function awaitHints({ transport }: LeaderlessCatchUpContext, waiter: CatchUpWaiter, peer: string): Promise<boolean> {
  return waiter.until(async () => {
    // A node before release 0.5.0 refuses the request.
    const { hints = 0 } = (await trySendPeerRequest(transport, peer, hintBacklogPeerRequest, {})) ?? {};
    return hints === 0 ? undefined : { awaited: `${hints} hinted writes from ${peer}`, progress: -hints };
  });
}

function awaitRounds(context: LeaderlessCatchUpContext, waiter: CatchUpWaiter, peer: string): Promise<boolean> {
  const { antiEntropy, clock, sets } = context;
  const names = sets.names();
  let [next, compareAt] = [0, 0];
  return waiter.until(async () => {
    for (; next < names.length && !antiEntropy.lacksFirstRound(names[next]!, peer); next += 1)
      await yieldIfTimeSliceOver(allDatabasesTenant);
    if (next === names.length || !waiter.isLinked(peer)) return undefined;
    if (clock.monotonic() >= compareAt) {
      compareAt = Number.POSITIVE_INFINITY;
      void antiEntropy.compareDueNow(peer).then(() => {
        compareAt = clock.monotonic() + retryMs;
      });
    }
    return { awaited: `the comparison of ${names[next]} with ${peer}`, progress: antiEntropy.firstRoundSteps };
  });
}
