/**
 * A background task of the node that merges its former multi-leader replicas into those that replaced them, when it joins a
 * region or after a switch of strategy. Each former replica is deleted when its successor has all its documents.
 *
 *     calendar            the region's
 *     calendar-local-7f…  this node's own, of before: what the region lacks goes there, through its leader
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { BackgroundTask, type NextTaskRun } from '../../../core/runtime/background-task.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { createThrottledLogger } from '../../../core/runtime/throttled-logger.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import { hasLocalDocumentsToMove } from '../../replicator/move-local-documents.ts';
import type { ReplicationJobResult } from '../../replicator/replication-job.ts';
import { type ReplicationRequest, replicationDefaults } from '../../replicator/replication-request.ts';
import type { ReplicationScheduler } from '../../replicator/scheduler.ts';
import type { ReplacedReplicaTracker } from './replaced-replica-tracker.ts';

const pollMs = 1_000;
const exchangeMs = 10;
/** A replica with documents that the region refuses is tried again after this time. */
const retryMs = 60_000;
/** The replications of users share the scheduler with these, and new databases of the cluster wait behind each deletion. */
const movedAtOnce = 32;

export interface ReplacedReplicaMergerContext {
  readonly databases: Databases;
  readonly scheduler: Pick<ReplicationScheduler, 'add' | 'jobIdOf' | 'remove'>;
  readonly moving: ReplacedReplicaTracker;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
}

export class ReplacedReplicaMerger extends BackgroundTask {
  readonly #context: ReplacedReplicaMergerContext;
  /** The replicas that are moving or being deleted, with their jobs. */
  readonly #jobs = new Map<string, string | undefined>();
  /** For each replica that has not moved, when it is tried again. */
  readonly #retryAt = new Map<string, number>();
  /** The replicas that have only local documents, and were found without a database to move into. */
  readonly #withLocals = new Set<string>();

  constructor(context: ReplacedReplicaMergerContext) {
    const { clock, onDefect } = context;
    super({ clock, run: () => this.#startMoves(), onFailure: onDefect, pace: { afterMs: pollMs } });
    this.#context = { ...context, log: createThrottledLogger(context.log, context.clock) };
  }

  override start(): void {
    const { databases, moving } = this.#context;
    // Clients wait for the move, so it begins as soon as a replica is set aside.
    databases.follow((name) => {
      if (databases.replication(name).reference !== undefined) this.#endMovesInto(name);
      else if (moving.targetOf(name) !== undefined) this.wakeSoon();
    });
    this.wake();
  }

  #startMoves(): NextTaskRun | undefined {
    const { clock, databases, moving, onDefect, scheduler } = this.#context;
    if (databases.isExchanging) return { afterMs: exchangeMs };
    for (const name of moving.names()) {
      if (this.#jobs.size >= movedAtOnce) break;
      if (this.#jobs.has(name)) continue;
      const finish = (work: Promise<void>) =>
        void work.finally(() => this.#jobs.delete(name)).then(() => this.wakeSoon(), onDefect);
      const into = moving.targetOf(name);
      // The replica of a database that was deleted meanwhile stays for the operator, unless it is empty.
      const mayBeEmptyOrphan = into === undefined && databases.get(name).place === 0 && !this.#withLocals.has(name);
      if (mayBeEmptyOrphan || !moving.hasOwnWrites(name)) {
        this.#jobs.set(name, undefined);
        finish(mayBeEmptyOrphan ? this.#deleteIfEmpty(name) : databases.delete(name));
        continue;
      }
      if (into === undefined || clock.monotonic() < (this.#retryAt.get(name) ?? 0)) continue;
      const request = moveRequestOf(name, into);
      this.#jobs.set(name, scheduler.jobIdOf(request));
      scheduler.add(request, { kind: 'request' }, (end) => finish(this.#ended(name, into, end)));
    }
    return undefined;
  }

  async #deleteIfEmpty(name: string): Promise<void> {
    const { databases } = this.#context;
    if (await hasLocalDocumentsToMove(databases.get(name))) this.#withLocals.add(name);
    else await databases.delete(name);
  }

  /** A replication knows its target by name, and would go on into a new database that has the name. */
  #endMovesInto(database: string): void {
    const { moving, onDefect, scheduler } = this.#context;
    for (const name of moving.orphansOf(database)) {
      const job = this.#jobs.get(name);
      if (job !== undefined) scheduler.remove(job).catch(onDefect);
    }
  }

  async #ended(name: string, into: string, { outcome: ofJob, report }: ReplicationJobResult): Promise<void> {
    const { clock, databases, log, moving } = this.#context;
    const outcome = ofJob.kind === 'completed' ? await this.#awaitApplied(into) : ofJob;
    if (this.isClosed || outcome.kind === 'stopped' || moving.targetOf(name) === undefined) return;
    const refused = report?.history[0]?.doc_write_failures ?? 0;
    if (outcome.kind === 'completed') moving.recordOffered(name);
    if (outcome.kind === 'completed' && refused === 0) {
      this.#retryAt.delete(name);
      await databases.delete(name);
      log.info({ database: into }, 'the region has all documents that this node had');
      return;
    }
    this.#retryAt.set(name, clock.monotonic() + (refused === 0 ? pollMs : retryMs));
    const reason = outcome.kind === 'failed' ? outcome.reason : `the region refuses ${refused} documents`;
    log.warn({ database: into, reason, keptAs: name }, 'documents of this node are not in the region yet');
  }

  /** A region's leader answers before this node has applied the documents. Reads here would miss writes that it has acknowledged. */
  async #awaitApplied(into: string): Promise<ReplicationJobResult['outcome']> {
    const { databases } = this.#context;
    try {
      if (databases.replication(into).region !== undefined) await databases.get(into).ensureFullCommit();
      return { kind: 'completed' };
    } catch (cause) {
      if (!(cause instanceof TercetError)) throw cause;
      return { kind: 'failed', fault: 'transient', reason: cause.reason };
    }
  }
}

function moveRequestOf(from: string, into: string): ReplicationRequest {
  return {
    ...replicationDefaults,
    source: { kind: 'local', name: from },
    target: { kind: 'local', name: into },
    useCheckpoints: false,
  };
}
