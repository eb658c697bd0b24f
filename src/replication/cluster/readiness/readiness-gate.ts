/**
 * Delays or refuses reads and writes of a database while this node is still bootstrapping it, and says why. HTTP
 * routing, the write path and `/readyz` ask it; replication/readiness.ts decides.
 */

import { leaderWaitTimeoutMs } from '../../../core/config/config.ts';
import { usesLogReplication, usesPullReplication } from '../../../core/config/strategies.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import {
  type NotReadyReason,
  notReadyReasonOf,
  type RegionJoinState,
  type ReplicaRequestKind,
  startupPeerWaitMsMax,
} from '../../../core/replication/readiness.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { BootstrappingReplicas, LeaderlessServices } from '../../services/leaderless-services.ts';
import type { ClusterServices } from '../../services/node-services.ts';
import type { NodeReadinessProblem, ReadinessService } from '../../services/readiness.ts';
import type { DatabaseDropGuard } from './drop-guard.ts';
import type { ReadinessStageTracker } from './stage-tracker.ts';

const pollMs = 10;

export interface NodeReadinessGateContext {
  readonly stage: ReadinessStageTracker;
  readonly databases: Pick<Databases, 'has' | 'isExchanging' | 'namesNeedingBootstrap' | 'replication'>;
  readonly cluster: Pick<ClusterServices, 'hasDocuments'> & { isFounding(): boolean };
  readonly region: { readonly place: RegionJoinState };
  readonly moving: {
    /** The own replica whose documents that database lacks. Without a name: that any database lacks. */
    unmergedReplicaOf(database?: string): string | undefined;
  };
  readonly leaderless: Pick<LeaderlessServices, 'placementOf'> & {
    bootstrappingReplicas(): BootstrappingReplicas | undefined;
  };
  readonly drops: Pick<DatabaseDropGuard, 'isDropPending'>;
  readonly clock: Clock;
}

type Blocker = NotReadyReason | 'dropping';

export class NodeReadinessGate implements ReadinessService {
  readonly #context: NodeReadinessGateContext;
  readonly #startedAt: number;
  /** All callers that wait share one timer. */
  #nextPoll: Promise<void> | undefined;
  #isClosed = false;

  constructor(context: NodeReadinessGateContext) {
    this.#context = context;
    this.#startedAt = context.clock.monotonic();
  }

  /** Refuses the callers that wait. */
  close(): void {
    this.#isClosed = true;
  }

  problem(): NodeReadinessProblem | undefined {
    const reason = this.#notReadyReasonOfNode('write');
    if (reason !== undefined) return { reason: `this node ${this.#explain(reason)}`, isReady: false };
    const [missing] = this.#context.databases.namesNeedingBootstrap;
    if (missing !== undefined) return { reason: `this node is fetching ${missing}`, isReady: false };
    const bootstrapping = this.#context.leaderless.bootstrappingReplicas();
    if (bootstrapping === undefined) return undefined;
    const { canRefillLostDisk, count, first, removedOwner } = bootstrapping;
    const more = count > 1 ? ` and ${count - 1} more` : '';
    const advice = removedOwner === undefined ? '' : `. Add a node that takes the place of ${removedOwner}`;
    return {
      reason: `this node is bootstrapping its replica of ${first}${more}, and asks other owners meanwhile${advice}`,
      // All nodes may get replicas of a removed one at once. They stay ready, or a load balancer would have no node left.
      // A replica may wait for a removed owner for ever, and must not keep clients from all other databases.
      isReady: !canRefillLostDisk,
    };
  }

  wouldWait(database: string, use: ReplicaRequestKind): boolean {
    return this.#blockerOf(database, use) !== undefined;
  }

  admit(database: string, use: ReplicaRequestKind): Promise<void> | undefined {
    if (!this.wouldWait(database, use)) return undefined;
    return this.#wait(() => this.#blockerOf(database, use), database);
  }

  admitAll(wanted: 'names' | 'contents'): Promise<void> {
    return this.#wait(() => this.#notReadyReasonOfNode(wanted === 'names' ? 'copy' : 'read'));
  }

  /**
   * For callers that can neither wait nor ask another node. They may read data that is complete but stale.
   * @param advice for a caller who could reach another owner of a leaderless database
   * @throws TercetError `service_unavailable`
   */
  requireReadable(database: string, advice?: string): void {
    const { databases, leaderless, stage } = this.#context;
    const reason = databases.has(database)
      ? this.#notReadyReasonOf(database, 'read', stage.current === 'returning' ? 'whole' : stage.current)
      : this.#notReadyReasonOfNode('copy');
    if (reason !== undefined && reason !== 'returning') throw this.#refusal(reason, database);
    const placement = leaderless.placementOf(database);
    if (placement === undefined || placement.isCaughtUp) return;
    const lack = `This node has no complete replica of ${database}, whose owners are ${placement.owners.join(', ')}.`;
    throw failure('service_unavailable', advice === undefined ? lack : `${lack} ${advice}`);
  }

  #blockerOf(database: string, use: ReplicaRequestKind): Blocker | undefined {
    const { databases, drops, stage } = this.#context;
    const replication = databases.replication(database);
    // The client may have heard of the drop already, and mean the next database of this name.
    const isDue = 'identity' in replication && drops.isDropPending(replication.identity);
    return isDue ? 'dropping' : this.#notReadyReasonOf(database, use, stage.current);
  }

  #notReadyReasonOf(
    database: string,
    use: ReplicaRequestKind,
    stage: ReadinessStageTracker['current'],
  ): NotReadyReason | undefined {
    const { databases, moving, region } = this.#context;
    const replication = databases.replication(database);
    if (replication.reference === undefined) return undefined;
    const isInside = replication.region !== undefined;
    const content = usesLogReplication(replication)
      ? 'logged'
      : usesPullReplication(replication)
        ? 'pulled'
        : 'compared';
    // The replica of the region may be open a moment before the own one that was set aside for it.
    const isMovingIn = (isInside && databases.isExchanging) || moving.unmergedReplicaOf(database) !== undefined;
    return notReadyReasonOf({ stage, place: isInside ? 'inside' : region.place, content, isMovingIn }, use);
  }

  #notReadyReasonOfNode(use: ReplicaRequestKind): NotReadyReason | undefined {
    const { clock, cluster, moving, region, stage } = this.#context;
    const isMovingIn = moving.unmergedReplicaOf() !== undefined;
    const reason = notReadyReasonOf({ stage: stage.current, place: region.place, content: 'pulled', isMovingIn }, use);
    if (reason === undefined || !cluster.hasDocuments()) return undefined;
    // Founders that wait for each other lack nothing. An emptied node looks like one until a peer has answered.
    return cluster.isFounding() && clock.monotonic() - this.#startedAt >= startupPeerWaitMsMax ? undefined : reason;
  }

  async #wait(findBlocker: () => Blocker | undefined, database?: string): Promise<void> {
    const { clock } = this.#context;
    const deadline = clock.monotonic() + leaderWaitTimeoutMs;
    for (let blocker = findBlocker(); blocker !== undefined; blocker = findBlocker()) {
      if (clock.monotonic() >= deadline) throw this.#refusal(blocker, database);
      this.#nextPoll ??= sleepOnClock(clock, pollMs).then(() => {
        this.#nextPoll = undefined;
      });
      await this.#nextPoll;
      if (this.#isClosed) throw this.#refusal(blocker, database);
    }
  }

  #refusal(blocker: Blocker, database: string | undefined): TercetError {
    const reason = `This node ${this.#explain(blocker, database)}. Nothing was changed; ask another node, or try again.`;
    return failure('service_unavailable', reason, { retryAfterSeconds: 1 });
  }

  #explain(blocker: Blocker, database?: string): string {
    const { moving, stage } = this.#context;
    switch (blocker) {
      case 'replaying':
        return "is bootstrapping, and has not reached the end of the cluster's log";
      case 'copying':
        return `is bootstrapping, and waits for ${stage.awaited ?? 'the data of other nodes'}`;
      case 'returning':
        return 'has just started, and is finding out what happened while it was away';
      case 'entering':
        return 'is entering its region, and does not have the data of the region yet';
      case 'moving':
        return `is bringing the documents of ${moving.unmergedReplicaOf(database) ?? 'its own replica'} into its region`;
      case 'dropping':
        return 'is deleting the database';
    }
  }
}
