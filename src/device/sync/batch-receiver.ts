/**
 * Stores the batches of changes that reach a browser replica on its waiting connection, or asks for a pull. The sync loop loads it
 * on demand, and pulls for each batch until then. core/batch-schedule.ts decides, and core/batch-changes.ts makes the write.
 */

import { onAbort } from '../../client/waiting.ts';
import type { ChangeBatch, StreamCursor } from '../../sync/core/change-batches.ts';
import type { SyncCheckpointLine } from '../../sync/core/synced-document.ts';
import { BatchApplier, type ChangeFromBatches } from '../core/batch-changes.ts';
import {
  type BatchScheduleEvent,
  type BatchStoreWork,
  type DocumentDeltaBatch,
  initialBatchSchedule,
  stepBatchSchedule,
} from '../core/batch-schedule.ts';
import type { DeviceSyncContext } from './sync-link.ts';

export interface BatchReceiver {
  take(batch: ChangeBatch): void;
  /** Holds the batches back for a pull. Resolves when the replica's position stands still. */
  pause(): Promise<void>;
  /** @param last the last line of a pull that has left nothing to ask for */
  resume(last: SyncCheckpointLine): void;
}

const clockJumpMsMax = 1_000;
/** A load balancer may take a pull to a replica that lacks the batch, and no further line tells when it has it. */
const recheckMs = { first: 100, last: 6_400 };

export function createBatchReceiver(
  { replica, signal }: DeviceSyncContext,
  requestPull: () => void,
  onStored: () => void,
): BatchReceiver {
  const applier = new BatchApplier();
  let schedule = initialBatchSchedule;
  let storing = Promise.resolve();
  let originMs = 0;
  /** The latest batch until a cursor has reached it, and the pause before the next pull for it. */
  let awaited: (StreamCursor & { pauseMs: number }) | undefined;
  let recheck: ReturnType<typeof setTimeout> | undefined;

  function reach(cursor: StreamCursor | undefined): void {
    if (cursor && cursor.stream === awaited?.stream && cursor.to >= awaited.to) awaited = undefined;
  }

  function step(event: BatchScheduleEvent): void {
    const { start, ...next } = stepBatchSchedule(schedule, event);
    ({ schedule } = next);
    reach(schedule.cursor);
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
  onAbort(signal, () => clearTimeout(recheck));
  return {
    take(batch) {
      awaited = { stream: batch.stream, to: batch.to, pauseMs: recheckMs.first };
      step({ kind: 'arrived', batch: batch as DocumentDeltaBatch });
    },
    pause() {
      clearTimeout(recheck);
      step({ kind: 'pulling' });
      return storing;
    },
    resume({ cursor, position }) {
      if (schedule.running !== 'pull') return;
      originMs = clockOriginMs();
      const isCovered = applier.pulled(replica.pages, Date.now());
      step({ kind: 'pulled', cursor: cursor && isCovered ? { ...cursor, position } : undefined });
      reach(cursor);
      if (!awaited || awaited.pauseMs > recheckMs.last || schedule.running || signal.aborted) return;
      recheck = setTimeout(requestPull, awaited.pauseMs);
      awaited.pauseMs *= 2;
    },
  };
}

/** It moves when somebody sets the device's clock. */
function clockOriginMs(): number {
  return Date.now() - performance.now();
}
