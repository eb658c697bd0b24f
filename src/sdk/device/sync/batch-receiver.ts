/**
 * Stores the batches of changes that reach a browser replica on its waiting connection, or asks for a pull. The sync loop
 * calls it. core/batch-schedule.ts decides, and core/batch-changes.ts makes the write.
 */

import type { ChangeBatch, StreamCursor } from '../../../core/sync/change-batches.ts';
import type { SyncCheckpointLine, SyncResponseFirstLine } from '../../../core/sync/synced-document.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import { BatchApplier, type ChangeFromBatches } from '../core/batch-changes.ts';
import {
  type BatchScheduleEvent,
  type BatchStoreWork,
  type DocumentDeltaBatch,
  initialBatchSchedule,
  stepBatchSchedule,
} from '../core/batch-schedule.ts';
import { LaggingReplicaGuard } from './lagging-replicas.ts';
import type { DeviceSyncContext } from './sync-link.ts';

export interface BatchReceiver {
  /** @param news a batch, or the cursor that came with the database's name */
  take(news: ChangeBatch | StreamCursor): void;
  /** Holds the batches back for a pull. Resolves when the replica's position stands still. */
  pause(): Promise<void>;
  /** Whether the pull has to drop the answer that begins with this line, and ask again. */
  rejects(line: SyncResponseFirstLine, isResumed: boolean): Promise<boolean>;
  /** @param last the last line of a pull that has left nothing to ask for */
  resume(last: SyncCheckpointLine): void;
}

const clockJumpMsMax = 1_000;

export function createBatchReceiver(
  link: DeviceSyncContext,
  requestPull: () => void,
  onStored: () => void,
): BatchReceiver {
  const { replica, signal } = link;
  const guard = new LaggingReplicaGuard(link, requestPull);
  const applier = new BatchApplier();
  let schedule = initialBatchSchedule;
  let storing = Promise.resolve();
  let originMs = 0;

  function step(event: BatchScheduleEvent): void {
    const { start, ...next } = stepBatchSchedule(schedule, event);
    ({ schedule } = next);
    if (!schedule.running) guard.reach(schedule.cursor);
    if (start?.kind === 'pull') requestPull();
    else if (start) storing = store(start);
  }

  async function store(work: BatchStoreWork): Promise<void> {
    let change: ChangeFromBatches | undefined;
    try {
      await replica.change((pages, context) => {
        // Rules of fields need the offset between the clocks, which only a pull measures.
        const hasJumped = context.rules && Math.abs(clockOriginMs() - originMs) > clockJumpMsMax;
        change = signal.aborted || hasJumped ? undefined : applier.changeFrom(pages, work, context);
        return change;
      }, 'relaxed');
    } catch (error) {
      // The pull meets the same failure, such as a full storage, and shows it in the status.
      change = undefined;
      replica.options.onFault(error);
    }
    if (change) {
      applier.stored(change);
      onStored();
    }
    step({ kind: change ? 'stored' : 'doubted' });
  }

  onAbort(
    signal,
    replica.subscribe((ids) => {
      const ms = Date.now();
      for (const id of ids) applier.written(replica.pages.entry(id), ms);
    }),
  );
  return {
    take(news) {
      guard.announce(news);
      if ('changes' in news) step({ kind: 'arrived', batch: news as DocumentDeltaBatch });
      else requestPull();
    },
    rejects: (line, isResumed) => guard.rejects(line, isResumed),
    pause() {
      guard.cancelRecheck();
      step({ kind: 'pulling' });
      return storing;
    },
    resume({ cursor, position }) {
      if (schedule.running !== 'pull') return;
      originMs = clockOriginMs();
      const isCovered = applier.pulled(replica.pages, Date.now());
      step({ kind: 'pulled', cursor: cursor && isCovered ? { ...cursor, position } : undefined });
      guard.reach(cursor);
      if (!schedule.running) guard.scheduleRecheck();
    },
  };
}

/** It moves when somebody sets the device's clock. */
function clockOriginMs(): number {
  return Date.now() - performance.now();
}
