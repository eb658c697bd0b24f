/**
 * Waits until this node has the multi-leader changes that its reachable peers have now, for a node that has just started
 * (cluster/readiness/startup-catch-up.ts). It copies nothing itself, and follows the paths that changes take anyway:
 *
 *     a follower in a region   asks its leader to catch up, and then applies the region's log as far as the leader has
 *     any other node           asks the source of each link to catch up, and then waits for that stream
 *
 * A request names the nodes that others take care of. So it goes once around a ring, and ends at once if all regions copy from all.
 * A reachable peer to which no path has led gets a link of its own: the ring is broken, or passes a node before release 0.5.0.
 */

import { isNodeBootstrapStage } from '../../../core/replication/readiness.ts';
import { type CatchUpBacklog, type CatchUpWaiter, catchUpWaitMsMax } from '../../cluster/catch-up-waiter.ts';
import { resolvesWithoutTercetError } from '../../cluster/readiness/node-bootstrapper.ts';
import type { ReadinessStageTracker } from '../../cluster/readiness/stage-tracker.ts';
import type { PeerInbox } from '../../peers/inbox.ts';
import { json } from '../../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../peers/typed-requests.ts';
import type { ClusterMember } from '../../services/node-services.ts';
import type { ChangedDatabasesCursor } from '../core/stream-model.ts';
import type { PeerPullLinks } from '../links/peer-pull-links.ts';
import type { ReplicationLink } from '../links/replication-link.ts';
import type { RegionManager } from './region-manager.ts';

const streamCatchUpPeerRequest = declarePeerRequest('streamCatchUp', {
  request: json.object({ skipped: json.strings }),
  /** `copied`: the nodes whose changes have arrived. `applied`: the index in the log of the region. */
  response: json.object({
    copied: json.strings,
    listEnd: json.object({ run: json.string, after: json.number, through: json.number }),
    applied: json.number,
  }),
  timeoutMs: catchUpWaitMsMax,
});

export interface MultiLeaderCatchUpContext {
  readonly self: string;
  readonly stage: Pick<ReadinessStageTracker, 'current'>;
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
  readonly region: RegionManager;
  readonly links: Pick<PeerPullLinks, 'all'>;
  /** The end of this node's list of changed databases. */
  readonly listEnd: () => ChangedDatabasesCursor;
  readonly waiter: CatchUpWaiter;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: PeerRequester;
}

/** Returns the function that catches up this node. */
export function serveMultiLeaderCatchUp(context: MultiLeaderCatchUpContext): () => Promise<unknown> {
  const { inbox, listEnd, region, stage } = context;
  inbox.handleRequest(streamCatchUpPeerRequest, async (_, { skipped }) => {
    // A bootstrap may take long, and the peer finds another path.
    const copied = isNodeBootstrapStage(stage.current) ? [] : await new CatchUp(context, skipped).run();
    return { copied, listEnd: listEnd(), applied: region.status()?.applied ?? 0 };
  });
  return () => new CatchUp(context, []).run();
}

class CatchUp {
  readonly #context: MultiLeaderCatchUpContext;
  /** Empty in the region of the node that has started. */
  readonly #skipped: readonly string[];
  readonly #copied = new Set<string>();
  readonly #givenUp = new Set<string>();
  #attempts = 0;

  constructor(context: MultiLeaderCatchUpContext, skipped: readonly string[]) {
    this.#context = context;
    this.#skipped = skipped;
  }

  /** Returns the nodes whose changes have arrived. Each stands for its region. */
  async run(): Promise<readonly string[]> {
    const { region, waiter } = this.#context;
    // Leaders and links may change during an attempt, so each poll looks at them anew.
    await waiter.until(async (): Promise<CatchUpBacklog | undefined> => {
      const awaited = await (region.id() === undefined || region.isPulling
        ? this.#followLinks()
        : this.#followLeader());
      return awaited === undefined ? undefined : { awaited, progress: this.#attempts };
    });
    return [...this.#copied];
  }

  /** Returns the subject of the next attempt; undefined: none is needed. */
  async #followLeader(): Promise<string | undefined> {
    const { region, self, waiter } = this.#context;
    const awaited = 'the leader of its region';
    const { leader } = region.regionStatus();
    if (leader === undefined || leader === self || !waiter.isLinked(leader)) return awaited;
    const response = await this.#request(leader, this.#skipped);
    if (response === undefined) {
      this.#attempts += 1;
      if (!waiter.isLinked(leader) || region.regionStatus().leader !== leader) return awaited;
      // A leader before release 0.5.0 refuses the request.
      await waiter.during(awaited, resolvesWithoutTercetError(region.leadership.readBarrier()));
      return undefined;
    }
    const isApplied = await waiter.until(() => {
      const progress = region.status()?.applied ?? response.applied;
      const left = response.applied - progress;
      return left > 0 ? { awaited: `${left} entries of the log of its region`, progress } : undefined;
    });
    if (isApplied) for (const node of response.copied) this.#copied.add(node);
    return undefined;
  }

  /** Returns the subject of the next attempt; undefined: none is needed. */
  async #followLinks(): Promise<string | undefined> {
    const { links, members, region, self, stage, waiter } = this.#context;
    const sources = () => links.all().map(({ peer }) => peer);
    const due = await waiter.reachable(sources().filter((peer) => this.#isMissing(peer)));
    if (due.length > 0 && stage.current === 'returning') return "the cluster's log";
    await Promise.all(links.all().map((link) => due.includes(link.peer) && this.#follow(link)));
    const others = members().flatMap(({ kind, name }) => (kind === 'witness' || name === self ? [] : [name]));
    const peers = this.#skipped.length === 0 ? others : sources();
    const missing = await waiter.reachable(peers.filter((peer) => this.#isMissing(peer)));
    for (const peer of missing) {
      // The region of a peer that has not answered yet is unknown, and a link may lead there already.
      const hasLink = links.all().some(({ name }) => name === region.sourceOf(peer));
      if (!hasLink && region.others().get(peer) !== undefined) region.wantLink(peer);
    }
    return missing.length === 0 ? undefined : `a link to ${missing[0]}`;
  }

  #isMissing(peer: string): boolean {
    const { region } = this.#context;
    const group = region.others().get(peer)?.group;
    if (this.#skipped.includes(peer) || (group !== undefined && group === region.id())) return false;
    return ![...this.#copied, ...this.#givenUp].some((node) => region.sourceOf(node) === region.sourceOf(peer));
  }

  async #follow(link: ReplicationLink): Promise<void> {
    const { links, waiter } = this.#context;
    const { peer } = link;
    const response = await this.#request(peer, [...new Set([...this.#skipped, ...link.heardElsewhere()])]);
    const backlog = link.backlog(response?.listEnd);
    const isBroken = () => !waiter.isLinked(peer) || !links.all().includes(link);
    const hasEnded = await waiter.until(() => (isBroken() ? undefined : backlog()));
    this.#attempts += 1;
    if (!hasEnded) this.#givenUp.add(peer);
    else if (!isBroken()) for (const node of [peer, ...(response?.copied ?? [])]) this.#copied.add(node);
  }

  #request(peer: string, skipped: readonly string[]) {
    const { transport, waiter } = this.#context;
    const response = trySendPeerRequest(transport, peer, streamCatchUpPeerRequest, { skipped });
    return waiter.during(`${peer}, through which it gets the changes of other nodes`, response);
  }
}
