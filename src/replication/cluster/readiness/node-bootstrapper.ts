/**
 * The background task that takes a new or restarted node through its readiness stages until it has the cluster's data.
 * node.ts starts it. It gathers the facts, and replication/readiness.ts decides.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { isNodeBootstrapStage, nextReadinessStage } from '../../../core/replication/readiness.ts';
import { BackgroundTask, type NextTaskRun } from '../../../core/runtime/background-task.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { ClusterServices } from '../../services/node-services.ts';
import {
  BootstrapProgressPoller,
  type BootstrapProgressPollerContext,
  isPulledClusterDatabase,
} from './bootstrap-source-poller.ts';

const stepMs = 250;
const backoff = { firstMs: stepMs, maxMs: 60_000 };

export interface EmptyNodeBootstrapperContext extends BootstrapProgressPollerContext {
  readonly cluster: Pick<ClusterServices, 'hasDocuments' | 'readBarrier' | 'status'>;
  readonly peers: () => readonly string[];
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
}

export class EmptyNodeBootstrapper {
  readonly #context: EmptyNodeBootstrapperContext;
  readonly #sources: BootstrapProgressPoller;
  readonly #catalogTask: BackgroundTask;
  readonly #stageTask: BackgroundTask;
  #startedAt = 0;
  /** The last entry of the cluster's log that this node was seen to apply, and when. */
  #applied = { index: 0, at: 0 };
  #isCatalogCurrent = false;

  constructor(context: EmptyNodeBootstrapperContext) {
    this.#context = context;
    this.#sources = new BootstrapProgressPoller(context);
    const { clock, onDefect: onFailure } = context;
    this.#catalogTask = new BackgroundTask({ clock, run: () => this.#reachCatalog(), onFailure, backoff });
    this.#stageTask = new BackgroundTask({ clock, run: () => this.#advance(), onFailure, backoff });
  }

  async start(): Promise<void> {
    const { clock, cluster, stage } = this.#context;
    this.#startedAt = clock.monotonic();
    this.#applied = { index: cluster.status().applied, at: this.#startedAt };
    // A node without peers is ready before its first request.
    if (stage.current === 'returning') await this.#step();
    this.#catalogTask.wake();
    this.#stageTask.wake();
  }

  /** Does not wait for a step, which may itself wait for a leader. */
  close(): void {
    void this.#catalogTask.close();
    void this.#stageTask.close();
  }

  get #isOver(): boolean {
    return this.#stageTask.isClosed || this.#context.stage.current === 'whole';
  }

  async #reachCatalog(): Promise<NextTaskRun | undefined> {
    const { cluster } = this.#context;
    // A witness passes the barrier without any database. It bootstraps if it ever becomes another kind of member.
    const hasPassed =
      !this.#isOver && cluster.hasDocuments() && (await resolvesWithoutTercetError(cluster.readBarrier()));
    if (this.#isOver) return undefined;
    this.#isCatalogCurrent = hasPassed && cluster.hasDocuments();
    if (!this.#isCatalogCurrent) return { afterMs: stepMs };
    this.#stageTask.wake();
    return undefined;
  }

  async #advance(): Promise<NextTaskRun | undefined> {
    const { stage } = this.#context;
    if (this.#isOver) return undefined;
    const before = stage.current;
    await resolvesWithoutTercetError(this.#step());
    return stage.current === before ? { afterMs: stepMs } : 'at_once';
  }

  async #step(): Promise<void> {
    const { clock, cluster, databases, log, peers, region, stage } = this.#context;
    const before = stage.current;
    const isInside = region.place === 'inside';
    const isRegionCurrent =
      before === 'copying' && isInside && (await resolvesWithoutTercetError(region.leadership.readBarrier()));
    const survey = before === 'copying' && !isInside ? await this.#sources.survey() : undefined;
    if (this.#stageTask.isClosed) return;
    stage.awaited = survey?.awaited;
    const [{ applied, leader }, now] = [cluster.status(), clock.monotonic()];
    if (applied !== this.#applied.index) this.#applied = { index: applied, at: now };
    const isReplayed = before === 'replaying' && this.#isCatalogCurrent;
    const next = nextReadinessStage(before, {
      sinceStartMs: now - this.#startedAt,
      sinceAppliedMs: now - this.#applied.at,
      isCatalogCurrent: this.#isCatalogCurrent || peers().length === 0,
      knowsLeader: leader !== undefined,
      knowsJoinState: region.knowsJoinState(),
      hasPulledDatabases: isReplayed && databases.names().some((name) => isPulledClusterDatabase(databases, name)),
      isRegionCurrent,
      sources: survey?.sources,
    });
    await stage.enter(next);
    if (isNodeBootstrapStage(before) && next === 'whole') log.info({}, 'this node has the databases of its cluster');
  }
}

/** False after an operating error, such as a missing leader or a full disk. `/readyz` names both, and the caller tries again. */
export async function resolvesWithoutTercetError(work: Promise<unknown>): Promise<boolean> {
  try {
    await work;
    return true;
  } catch (cause) {
    if (!(cause instanceof TercetError)) throw cause;
    return false;
  }
}
