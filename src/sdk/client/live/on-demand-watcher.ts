/**
 * Loads the watcher (database-change-watcher.ts) with the first live feed of a client, so that a page without feeds does not
 * download it. A feed that begins while the download fails waits by long polls, as it does with CouchDB.
 */

import type { ChangeSubscription } from '../../../core/sync/change-batches.ts';
import type { ClientCallExecutor } from '../requests/client-call-executor.ts';
import { abortableSleep, isInWorkerd } from '../requests/waiting.ts';
import type { DatabaseChangeSubscription, DatabaseChangeWatcher } from './database-change-watcher.ts';

export type WatchDatabase = (
  subscription: ChangeSubscription,
  signal: AbortSignal | undefined,
) => Promise<DatabaseChangeSubscription>;

/** @param tabs as for {@link DatabaseChangeWatcher} */
export function watchOnDemand(calls: ClientCallExecutor, tabs: string | undefined): WatchDatabase {
  let watcher: DatabaseChangeWatcher | undefined;
  return async (subscription, signal) => {
    const loaded = await import('./database-change-watcher.ts').catch((error) => void calls.options.onFault?.(error));
    if (!watcher || isInWorkerd) watcher = loaded && new loaded.DatabaseChangeWatcher(calls, tabs);
    return (
      watcher?.watch(subscription, signal) ?? {
        canNotify: () => false,
        read: (work) => work({}),
        waitForChange: (ms) => abortableSleep(ms, signal),
        waitForBatches: async () => undefined,
        stop() {},
      }
    );
  };
}
