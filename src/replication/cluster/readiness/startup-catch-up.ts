/**
 * Keeps `/readyz` failing after a start, until the multi-leader and leaderless databases have what the reachable peers had when this
 * node reached them. node.ts starts it, and only the probe asks it: requests are served meanwhile.
 *
 * 1. The catch-up counts only while the node passes the probe's checks of the logs. A node that starts cut off has reached nobody, and
 *    would otherwise be ready with old data as soon as it hears of a leader.
 * 2. The catch-up ends once. Later lag does not count, or a burst of writes would take all nodes from a load balancer at once.
 * 3. No node waits for the readiness of another one, and each wait is bounded (../catch-up-waiter.ts).
 */

import { type ReplicationStrategyName, usesLogReplication } from '../../../core/config/strategies.ts';
import { BackgroundTask, type NextTaskRun } from '../../../core/runtime/background-task.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { ClusterServices, RegionServices } from '../../services/node-services.ts';
import type { StartupCatchUpService } from '../../services/readiness.ts';
import { type CatchUpWaiter, catchUpPollMsAfter } from '../catch-up-waiter.ts';
import { resolvesWithoutTercetError } from './node-bootstrapper.ts';
import type { ReadinessStageTracker } from './stage-tracker.ts';

export interface StartupCatchUpContext {
  readonly stage: ReadinessStageTracker;
  readonly databases: Pick<Databases, 'census'>;
  readonly cluster: Pick<ClusterServices, 'readBarrier' | 'status'>;
  readonly region: Pick<RegionServices, 'status'>;
  readonly peers: () => readonly string[];
  readonly waiter: CatchUpWaiter;
  readonly catchUps: Partial<Record<ReplicationStrategyName, () => Promise<unknown>>>;
  readonly clock: Clock;
  readonly onDefect: (error: unknown) => void;
}

export class StartupCatchUp implements StartupCatchUpService {
  readonly #context: StartupCatchUpContext;
  readonly #task: BackgroundTask;
  /** Since when the node has lacked a leader. It may have missed the creation of a database then. */
  #apartSince: number | undefined;
  #isOver = false;

  constructor(context: StartupCatchUpContext) {
    this.#context = context;
    const onFailure = (error: unknown) => {
      this.#isOver = true;
      context.onDefect(error);
    };
    this.#task = new BackgroundTask({ clock: context.clock, run: () => this.#run(), onFailure });
  }

  start(): void {
    const { peers, stage, waiter } = this.#context;
    waiter.start();
    this.#isOver = peers().length === 0;
    stage.onChange(() => this.#task.wake());
    this.#task.wake();
  }

  /** Does not wait for a run, which may itself wait for a peer. */
  close(): void {
    void this.#task.close();
    this.#context.waiter.close();
  }

  awaited(): string | undefined {
    const { stage, waiter } = this.#context;
    // The readiness gate speaks for the earlier stages.
    if (this.#isOver || stage.current !== 'whole') return undefined;
    return waiter.awaited ?? 'the answers of its peers';
  }

  async #run(): Promise<NextTaskRun | undefined> {
    const { catchUps, clock, cluster, stage } = this.#context;
    if (this.#isOver || stage.current !== 'whole') return undefined;
    if (this.#followsLeaders()) {
      if (this.#apartSince !== undefined) await resolvesWithoutTercetError(cluster.readBarrier());
      await Promise.all([...this.#strategies()].map((strategy) => catchUps[strategy]?.()));
      this.#isOver = this.#followsLeaders();
      if (this.#isOver) return undefined;
    }
    this.#apartSince ??= clock.monotonic();
    return { afterMs: catchUpPollMsAfter(clock.monotonic() - this.#apartSince) };
  }

  /** False only while the probe fails for that reason, too (invariant 1). */
  #followsLeaders(): boolean {
    const { cluster, region } = this.#context;
    const strategies = this.#strategies();
    const needsLeader = [...strategies].some((strategy) => usesLogReplication({ strategy }));
    const logs = [
      needsLeader ? cluster.status() : undefined,
      strategies.has('multi-leader') ? region.status() : undefined,
    ];
    return logs.every((log) => log === undefined || (log.leader !== undefined && log.isCatchingUp !== true));
  }

  #strategies(): ReadonlySet<ReplicationStrategyName> {
    const profiles = this.#context.databases.census.groups().map(({ profile }) => profile);
    // No peer has this node's own `_replicator`.
    return new Set(
      profiles.filter(({ isInCatalog, isSystem }) => isInCatalog || !isSystem).map(({ strategy }) => strategy),
    );
  }
}
