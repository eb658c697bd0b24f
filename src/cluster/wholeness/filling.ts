/** Leads a node through its stages until it is whole. It gathers the facts, and replication/wholeness.ts decides. */

import { TercetError } from '../../errors/errors.ts';
import { isFilling, nextStage } from '../../replication/wholeness.ts';
import { BackgroundTask, type NextRun } from '../../runtime/background-task.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { ClusterServices } from '../../services/services.ts';
import { FillSources, type FillSourcesContext, pulledDatabases } from './fill-sources.ts';

const stepMs = 250;
const backoff = { firstMs: stepMs, maxMs: 60_000 };

export interface FillingContext extends FillSourcesContext {
  readonly cluster: Pick<ClusterServices, 'hasDocuments' | 'readBarrier' | 'status'>;
  readonly peers: () => readonly string[];
  readonly clock: Clock;
  readonly log: Log;
  readonly onDefect: (error: unknown) => void;
}

export class Filling {
  readonly #context: FillingContext;
  readonly #sources: FillSources;
  readonly #catalogTask: BackgroundTask;
  readonly #stageTask: BackgroundTask;
  #startedAt = 0;
  #isCatalogCurrent = false;

  constructor(context: FillingContext) {
    this.#context = context;
    this.#sources = new FillSources(context);
    const { clock, onDefect: onFailure } = context;
    this.#catalogTask = new BackgroundTask({ clock, run: () => this.#reachCatalog(), onFailure, backoff });
    this.#stageTask = new BackgroundTask({ clock, run: () => this.#advance(), onFailure, backoff });
  }

  async start(): Promise<void> {
    const { clock, stage } = this.#context;
    this.#startedAt = clock.monotonic();
    // A node without peers is whole before its first request.
    if (stage.now === 'returning') await this.#step();
    this.#catalogTask.wake();
    this.#stageTask.wake();
  }

  /** Does not wait for a step, which may itself wait for a leader. */
  close(): void {
    void this.#catalogTask.close();
    void this.#stageTask.close();
  }

  get #isOver(): boolean {
    return this.#stageTask.isClosed || this.#context.stage.now === 'whole';
  }

  async #reachCatalog(): Promise<NextRun | undefined> {
    const { cluster } = this.#context;
    // A witness passes the barrier without any database. It is filled if it ever becomes another kind of member.
    const hasPassed = !this.#isOver && cluster.hasDocuments() && (await succeeds(cluster.readBarrier()));
    if (this.#isOver) return undefined;
    this.#isCatalogCurrent = hasPassed && cluster.hasDocuments();
    if (!this.#isCatalogCurrent) return { afterMs: stepMs };
    this.#stageTask.wake();
    return undefined;
  }

  async #advance(): Promise<NextRun | undefined> {
    const { stage } = this.#context;
    if (this.#isOver) return undefined;
    const before = stage.now;
    await succeeds(this.#step());
    return stage.now === before ? { afterMs: stepMs } : 'at_once';
  }

  async #step(): Promise<void> {
    const { clock, cluster, databases, log, peers, region, stage } = this.#context;
    const before = stage.now;
    const isInside = region.place === 'inside';
    const isRegionCurrent = before === 'copying' && isInside && (await succeeds(region.leadership.readBarrier()));
    const survey = before === 'copying' && !isInside ? await this.#sources.survey() : undefined;
    if (this.#stageTask.isClosed) return;
    stage.awaited = survey?.awaited;
    const next = nextStage(before, {
      sinceStartMs: clock.monotonic() - this.#startedAt,
      isCatalogCurrent: this.#isCatalogCurrent || peers().length === 0,
      knowsLeader: cluster.status().leader !== undefined,
      knowsPlace: region.knowsPlace(),
      hasPulledDatabases: this.#isCatalogCurrent && pulledDatabases(databases).length > 0,
      isRegionCurrent,
      sources: survey?.sources,
    });
    await stage.enter(next);
    if (isFilling(before) && next === 'whole') log.info({}, 'this node has the databases of its cluster');
  }
}

/** False after an operating error, such as a missing leader or a full disk. `/readyz` names both, and the caller tries again. */
export async function succeeds(work: Promise<unknown>): Promise<boolean> {
  try {
    await work;
    return true;
  } catch (cause) {
    if (!(cause instanceof TercetError)) throw cause;
    return false;
  }
}
