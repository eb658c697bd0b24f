/**
 * A background task by which the cluster's leader compares all replicas about once a day, and records the outcome for status and metrics.
 * It repairs nothing. A leader that is replaced stops, and its successor begins anew.
 */

import { failure, TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { readCheckRecord } from '../../storage/database/check-record.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { CheckStep } from '../services/replica-check.ts';
import { checkDatabases } from './check-run.ts';
import type { ReplicaChecker } from './replica-checker.ts';

interface DailyCheckContext {
  readonly databases: Databases;
  readonly checker: Pick<ReplicaChecker, 'record' | 'stepIfPresent'>;
  /** Whether this node leads a cluster in which other nodes keep documents too. */
  readonly isInCharge: () => boolean;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
}

const hourMs = 3_600_000;
const intervalMs = 24 * hourMs;
/** No node works longer than a step takes, so this pause keeps each of them under a twentieth of a core. */
const pausePerWorkedMs = 24;
/** A step that takes longer has waited for replicas to catch up, or for a silent node. */
const pauseMsMax = 60_000;
const loggedDocumentsMax = 10;

export class DailyReplicaCheck extends BackgroundTask {
  readonly #context: DailyCheckContext;
  /** A node that has just started has other work, and a run whose outcome cannot be recorded must not repeat at once. */
  #notBeforeMs: number;

  constructor(context: DailyCheckContext) {
    const { clock, log, onDefect } = context;
    const onFailure = (err: unknown) =>
      err instanceof TercetError ? log.info({ err }, 'the daily check of the replicas was put off') : onDefect(err);
    super({ clock, run: () => this.#check(), onFailure, pace: { beatMs: 60_000 } });
    this.#context = context;
    this.#notBeforeMs = clock.monotonic() + hourMs;
  }

  #isDue(): boolean {
    const { clock, databases, isInCharge } = this.#context;
    if (clock.monotonic() < this.#notBeforeMs || !isInCharge()) return false;
    const { checked_at: checkedAt } = readCheckRecord(databases);
    return checkedAt === undefined || Math.abs(clock.now() - Date.parse(checkedAt)) >= intervalMs;
  }

  async #check(): Promise<void> {
    if (!this.#isDue()) return;
    const { checker, clock, databases, log } = this.#context;
    const step = (database: string, after: string | undefined) => this.#step(database, after);
    const outcome = await checkDatabases(databases.names(), { databasesAtOnce: 1, step });
    this.#notBeforeMs = clock.monotonic() + hourMs;
    await checker.record(outcome);
    log.info({ complete: outcome.complete, differing: outcome.differing.length }, 'compared the replicas');
  }

  /** @throws TercetError when this node has to stop */
  async #step(database: string, after: string | undefined): Promise<CheckStep | undefined> {
    const { checker, clock, isInCharge, log } = this.#context;
    if (this.isClosed || !isInCharge()) throw failure('not_leader');
    const beganMs = clock.monotonic();
    const step = await checker.stepIfPresent(database, after, 0);
    if (step && step.differences.length > 0)
      log.error(
        { database, documents: step.differences.slice(0, loggedDocumentsMax) },
        'replicas differ: run "tercet check"',
      );
    await this.pause(Math.min((clock.monotonic() - beganMs) * pausePerWorkedMs, pauseMsMax));
    return step;
  }
}
