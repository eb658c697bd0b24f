/** Holds up the use of databases of which this node has only a part, and says why. replication/wholeness.ts decides. */

import { leaderWaitMs } from '../../config/config.ts';
import { isLogged, isPulled } from '../../config/strategies.ts';
import type { Databases } from '../../database/databases.ts';
import { failure, type TercetError } from '../../errors/errors.ts';
import { type Gap, gapOf, type RegionPlace, silenceMsMax, type Use } from '../../replication/wholeness.ts';
import { pause } from '../../runtime/pause.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { LeaderlessServices, UnfilledReplica } from '../../services/leaderless-services.ts';
import type { ClusterServices } from '../../services/services.ts';
import type { Lack, Wholeness } from '../../services/wholeness.ts';
import type { Drops } from './drops.ts';
import type { NodeStage } from './stage.ts';

const pollMs = 10;

export interface WholenessContext {
  readonly stage: NodeStage;
  readonly databases: Pick<Databases, 'has' | 'isExchanging' | 'lacking' | 'replication'>;
  readonly cluster: Pick<ClusterServices, 'hasDocuments'> & { isFounding(): boolean };
  readonly region: { readonly place: RegionPlace };
  readonly moving: {
    /** The own replica whose documents that database lacks. Without a name: that any database lacks. */
    lackedBy(database?: string): string | undefined;
  };
  readonly leaderless: Pick<LeaderlessServices, 'place'> & {
    unfilled(): readonly UnfilledReplica[];
  };
  readonly drops: Pick<Drops, 'isDue'>;
  readonly clock: Clock;
}

type Hindrance = Gap | 'dropping';

export class NodeWholeness implements Wholeness {
  readonly #context: WholenessContext;
  readonly #startedAt: number;
  /** All callers that wait share one timer. */
  #moment: Promise<void> | undefined;
  #isClosed = false;

  constructor(context: WholenessContext) {
    this.#context = context;
    this.#startedAt = context.clock.monotonic();
  }

  /** Refuses the callers that wait. */
  close(): void {
    this.#isClosed = true;
  }

  lack(): Lack | undefined {
    const gap = this.#gapOfNode('write');
    if (gap !== undefined) return { reason: `this node ${this.#explain(gap)}`, isReady: false };
    const [lacking] = this.#context.databases.lacking;
    if (lacking !== undefined) return { reason: `this node is fetching ${lacking}`, isReady: false };
    const unfilled = this.#context.leaderless.unfilled();
    const [first] = unfilled;
    if (first === undefined) return undefined;
    const more = unfilled.length > 1 ? ` and ${unfilled.length - 1} more` : '';
    const advice = first.removedOwner === undefined ? '' : `. Add a node that takes the place of ${first.removedOwner}`;
    return {
      reason: `this node is bootstrapping its replica of ${first.name}${more}, and asks other owners meanwhile${advice}`,
      // All nodes may get replicas of a removed one at once. They stay ready, or a load balancer would have no node left.
      // A replica may wait for a removed owner for ever, and must not keep clients from all other databases.
      isReady: !unfilled.some(({ isDiskLost, removedOwner }) => isDiskLost && removedOwner === undefined),
    };
  }

  holdsUp(database: string, use: Use): boolean {
    return this.#hindrance(database, use) !== undefined;
  }

  admit(database: string, use: Use): Promise<void> | undefined {
    if (!this.holdsUp(database, use)) return undefined;
    return this.#wait(() => this.#hindrance(database, use), database);
  }

  admitAll(wanted: 'names' | 'contents'): Promise<void> {
    return this.#wait(() => this.#gapOfNode(wanted === 'names' ? 'copy' : 'read'));
  }

  /**
   * For callers that can neither wait nor ask another node. They may read data that is whole and old.
   * @throws TercetError `service_unavailable`
   */
  requireReadable(database: string): void {
    const { databases, leaderless, stage } = this.#context;
    const gap = databases.has(database)
      ? this.#gapOf(database, 'read', stage.now === 'returning' ? 'whole' : stage.now)
      : this.#gapOfNode('copy');
    if (gap !== undefined && gap !== 'returning') throw this.#refusal(gap, database);
    const place = leaderless.place(database);
    if (place === undefined || place.isWhole) return;
    const owners = place.owners.join(', ');
    throw failure(
      'service_unavailable',
      `This node has no complete replica of ${database}, whose owners are ${owners}. Ask over HTTP.`,
    );
  }

  #hindrance(database: string, use: Use): Hindrance | undefined {
    const { databases, drops, stage } = this.#context;
    const replication = databases.replication(database);
    // The client may have heard of the drop already, and mean the next database of this name.
    const isDue = 'identity' in replication && drops.isDue(replication.identity);
    return isDue ? 'dropping' : this.#gapOf(database, use, stage.now);
  }

  #gapOf(database: string, use: Use, stage: NodeStage['now']): Gap | undefined {
    const { databases, moving, region } = this.#context;
    const replication = databases.replication(database);
    if (replication.reference === undefined) return undefined;
    const isInside = replication.region !== undefined;
    const content = isLogged(replication) ? 'logged' : isPulled(replication) ? 'pulled' : 'compared';
    // The replica of the region may be open a moment before the own one that was set aside for it.
    const isMovingIn = (isInside && databases.isExchanging) || moving.lackedBy(database) !== undefined;
    return gapOf({ stage, place: isInside ? 'inside' : region.place, content, isMovingIn }, use);
  }

  #gapOfNode(use: Use): Gap | undefined {
    const { clock, cluster, moving, region, stage } = this.#context;
    const isMovingIn = moving.lackedBy() !== undefined;
    const gap = gapOf({ stage: stage.now, place: region.place, content: 'pulled', isMovingIn }, use);
    if (gap === undefined || !cluster.hasDocuments()) return undefined;
    // Founders that wait for each other lack nothing. An emptied node looks like one until a peer has answered.
    return cluster.isFounding() && clock.monotonic() - this.#startedAt >= silenceMsMax ? undefined : gap;
  }

  async #wait(look: () => Hindrance | undefined, database?: string): Promise<void> {
    const { clock } = this.#context;
    const deadline = clock.monotonic() + leaderWaitMs;
    for (let hindrance = look(); hindrance !== undefined; hindrance = look()) {
      if (clock.monotonic() >= deadline) throw this.#refusal(hindrance, database);
      this.#moment ??= pause(clock, pollMs).then(() => {
        this.#moment = undefined;
      });
      await this.#moment;
      if (this.#isClosed) throw this.#refusal(hindrance, database);
    }
  }

  #refusal(hindrance: Hindrance, database: string | undefined): TercetError {
    const reason = `This node ${this.#explain(hindrance, database)}. Nothing was changed; ask another node, or try again.`;
    return failure('service_unavailable', reason, { retryAfterSeconds: 1 });
  }

  #explain(hindrance: Hindrance, database?: string): string {
    const { moving, stage } = this.#context;
    switch (hindrance) {
      case 'replaying':
        return "is bootstrapping, and has not reached the end of the cluster's log";
      case 'copying':
        return `is bootstrapping, and waits for ${stage.awaited ?? 'the data of other nodes'}`;
      case 'returning':
        return 'has just started, and is finding out what happened while it was away';
      case 'entering':
        return 'is entering its region, and does not have the data of the region yet';
      case 'moving':
        return `is bringing the documents of ${moving.lackedBy(database) ?? 'its own replica'} into its region`;
      case 'dropping':
        return 'is deleting the database';
    }
  }
}
