/**
 * Brings the documents of a node's own replicas into those of its region, which took their place. Each replica is deleted when the
 * region has everything that it had.
 *
 *     calendar            the region's
 *     calendar-local-7f…  this node's own, of before: what the region lacks goes there, through its leader
 */

import type { Databases } from '../../database/databases.ts';
import { identityOf } from '../../log/catalog/replication-choice.ts';
import type { Log } from '../../runtime/log.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { JobEnd } from '../job.ts';
import { type ReplicationRequest, replicationDefaults } from '../replication-request.ts';
import type { Scheduler } from '../scheduler.ts';

const lookMs = 1_000;
/** A replica with documents that the region refuses is tried again after this time. */
const retryMs = 60_000;

export interface MovingInContext {
  readonly databases: Databases;
  readonly scheduler: Pick<Scheduler, 'add' | 'find' | 'jobIdOf'>;
  readonly clock: Clock;
  readonly log: Log;
  readonly onDefect: (error: unknown) => void;
}

export class MovingIn {
  readonly #context: MovingInContext;
  /** For each replica that has not moved, when it is tried again. */
  readonly #retryAt = new Map<string, number>();
  #cancel: () => void = () => {};
  #isStopped = false;

  constructor(context: MovingInContext) {
    this.#context = context;
  }

  start(): void {
    if (this.#isStopped) return;
    this.#move();
    this.#cancel = this.#context.clock.after(lookMs, () => this.start());
  }

  close(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  #move(): void {
    const { clock, databases, onDefect, scheduler } = this.#context;
    for (const name of databases.names()) {
      const replication = databases.replication(name);
      const { movesInto: into, movesIntoIdentity: identity } = 'movesInto' in replication ? replication : {};
      if (into === undefined || !databases.has(into)) continue;
      if (identity !== undefined && identityOf(databases, into) !== identity) continue;
      const request = moveOf(name, into);
      const isEarly = clock.monotonic() < (this.#retryAt.get(name) ?? 0);
      if (isEarly || scheduler.find(scheduler.jobIdOf(request)) !== undefined) continue;
      scheduler.add(request, { kind: 'request' }, (end) => {
        this.#ended(name, into, end).catch(onDefect);
      });
    }
  }

  async #ended(name: string, into: string, { outcome, report }: JobEnd): Promise<void> {
    const { clock, databases, log } = this.#context;
    const refused = report?.history[0]?.doc_write_failures ?? 0;
    if (outcome.kind === 'completed' && refused === 0) {
      this.#retryAt.delete(name);
      await databases.delete(name);
      log.info({ database: into }, 'the region has all documents that this node had');
      return;
    }
    if (this.#isStopped || outcome.kind === 'stopped') return;
    this.#retryAt.set(name, clock.monotonic() + (refused === 0 ? lookMs : retryMs));
    const reason = outcome.kind === 'failed' ? outcome.reason : `the region refuses ${refused} documents`;
    log.warn({ database: into, reason, keptAs: name }, 'documents of this node are not in the region yet');
  }
}

function moveOf(from: string, into: string): ReplicationRequest {
  return {
    ...replicationDefaults,
    source: { kind: 'local', name: from },
    target: { kind: 'local', name: into },
    useCheckpoints: false,
  };
}
