/** The interface by which a Raft group applies committed entries. The cluster's catalog and the regions implement it. */

import { TercetError } from '../../../core/errors/errors.ts';
import type { LogPosition } from './raft/log-entry.ts';
import type { CommittedLogEntry } from './raft-group.ts';

/**
 * An entry cannot be applied here, although the leader checked it before it was logged: this replica's copy of the entry, or its
 * state, differs from that of the others. Another try would not help, and without the entry the replicas would differ for good.
 */
export class UnappliableLogEntryError extends Error {}

/** Whether a failure to apply entries comes from the store or from the closing of the node, and not from the entries. */
export function isFailureOfStore(error: unknown): boolean {
  return error instanceof TercetError && (error.status > 500 || error.code === 'damaged_data');
}

export interface RaftStateMachine {
  /** The highest index whose effects are durable here; 0: nothing was applied yet. It is read again after a failed disk. */
  appliedIndex(): number;
  /**
   * Called before entries are applied that a forced membership committed. From here on they may differ from the entries that the
   * lost side had at the same indexes. A second call changes nothing.
   * @param forced the position of that membership in the log; its term is the lineage
   */
  enterLineage(forced: LogPosition): Promise<void>;
  /**
   * Applies entries in order. Resolves when their effects, and `through`, are durable and visible. It is never called again
   * before it has ended. After a crash the last entries may come a second time.
   * @throws UnappliableLogEntryError, or an error after which a new replica should try again
   * @param through the end of this batch. Entries that are not for the state machine are left out, so `entries` may be empty
   * @param isAwaited whether a caller waits for the batch; otherwise it may wait to share an fsync with the next one
   */
  apply(entries: readonly CommittedLogEntry[], through: LogPosition, isAwaited: () => boolean): Promise<void>;
}
