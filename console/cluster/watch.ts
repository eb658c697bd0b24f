/**
 * The state of the cluster for all pages. A visible tab asks for the overview each second, and at once after an event. A hidden tab
 * asks rarely, for the warning in its title.
 */

import { batch, computed, signal } from '@preact/signals';
import type { ClusterEvent } from '../../src/core/overview/events.ts';
import { observedClusterStateOf } from '../../src/core/overview/observed-cluster-state.ts';
import type { ClusterOverview } from '../../src/core/overview/overview.ts';
import { learnNodes } from '../api/nodes.ts';
import { ask, hasStatus } from '../api/requests.ts';
import { person, untilSignedIn } from '../api/session.ts';
import { eventsPerNodeMax, withEvents } from './history.ts';
import { SharedStream } from './shared-stream.ts';

const everyMs = 1_000;
const hiddenEveryMs = 10_000;
/** The events of one election lead to few questions. */
const gatherMs = 50;
const headerTimeoutMs = 1_500;
/** The patience ends with the first byte of the answer, and a node may freeze after that. */
const wholeAnswerMsMax = 15_000;
const eventsAsked = { all: eventsPerNodeMax, latest: 10 };

/** The last one that came. It is outdated while there is a {@link failure}. */
export const overview = signal<ClusterOverview | undefined>(undefined);
export const failure = signal<Error | undefined>(undefined);
export const situation = computed(() => overview.value && observedClusterStateOf(overview.value));
/** The events of all nodes, oldest first. The page keeps those of a node that has died. */
export const events = signal<readonly ClusterEvent[]>([]);

let hasGap = true;

/** Returns the function that ends the watch. */
export function watchCluster(): () => void {
  const ending = new AbortController();
  let wake = () => {};
  const stream = new SharedStream(() => document.hidden || wake());
  document.addEventListener('visibilitychange', () => wake(), ending);
  const stopFollowing = person.subscribe(() => wake());
  void (async () => {
    while (!ending.signal.aborted) {
      const next = new Promise<void>((resolve) => {
        wake = resolve;
        setTimeout(resolve, document.hidden ? hiddenEveryMs : everyMs);
      });
      await look();
      if (document.hidden || failure.peek()) stream.release();
      else stream.keep();
      await next;
      await new Promise((resolve) => setTimeout(resolve, gatherMs));
    }
    stream.release();
    stopFollowing();
  })();
  return () => ending.abort();
}

async function look(): Promise<void> {
  const query = { limit: 0, events: hasGap ? eventsAsked.all : eventsAsked.latest };
  const [last, requester] = [failure.peek(), person.peek()];
  try {
    const asking = {
      query,
      // A slow line gets more time at the second attempt.
      headerTimeoutMs: last ? 4 * headerTimeoutMs : headerTimeoutMs,
      signal: AbortSignal.timeout(wholeAnswerMsMax),
      // The old sentence must not stay on the page while the sign-in waits for a person.
      withoutSignIn: true,
    };
    take(await ask<ClusterOverview>('_cluster/overview', asking));
  } catch (error) {
    failure.value = error as Error;
    if (hasStatus(error, 401) && !hasStatus(last, 401) && person.peek() === requester) void untilSignedIn();
  }
}

function take(next: ClusterOverview): void {
  const known = new Set(events.peek().map(({ id }) => id));
  const told = next.nodes.map((node) => node.events ?? []);
  hasGap = told.some((some) => some.length === eventsAsked.latest && !known.has(some[0]!.id));
  learnNodes(next.nodes.flatMap(({ url }) => url ?? []));
  batch(() => {
    overview.value = next;
    failure.value = undefined;
    const news = told.flat().filter(({ id }) => !known.has(id));
    if (news.length > 0) events.value = withEvents(events.peek(), news);
  });
}
