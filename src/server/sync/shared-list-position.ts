/**
 * The position that `GET /_shared` sends with a person's list of shared databases, and that a device returns with its
 * next request. The list lacks a database after a removal, and also when the cluster has gone back to older data. The
 * device must clear its copy in the first case and keep it in the second, and the position tells the cases apart.
 *
 *     8412….5.120        the instance of `_templates`, the term, and the last committed entry of the cluster's log
 *
 * A restore creates `_templates` anew. A directory that was put back has a shorter log, or gives the same entries to a later term. Raft
 * does neither, so a change of leaders or a restart never looks like a restore. A directory that was put back may also reach the same
 * term and entry again, which sharing/node-runs.ts notices.
 */

import { failure } from '../../core/errors/errors.ts';
import type { RaftGroupStatus } from '../../replication/services/node-services.ts';

/** The cluster after a read barrier. */
export type ClusterLogPositionAndEpochs = Pick<RaftGroupStatus, 'commit' | 'epochs' | 'term'> & {
  readonly instance: string;
};

export function formatSharedDatabasesCursor({ commit, instance, term }: ClusterLogPositionAndEpochs): string {
  return `${instance}.${term}.${commit}`;
}

/** @throws TercetError `bad_request` */
export function parseSharedDatabasesCursor(listPosition: string): Omit<ClusterLogPositionAndEpochs, 'epochs'> {
  const [, instance, term, commit] = /^(\w+)\.(\d+)\.(\d+)$/.exec(listPosition) ?? [];
  if (instance === undefined) throw failure('bad_request', '`mark` must be one that `_shared` has given.');
  return { instance, term: Number(term), commit: Number(commit) };
}

/** Whether the cluster has lost changes that it had at the position. */
export function wasClusterRolledBack(
  { commit, epochs, instance }: ClusterLogPositionAndEpochs,
  seen: ReturnType<typeof parseSharedDatabasesCursor>,
): boolean {
  return (
    seen.instance !== instance ||
    commit < seen.commit ||
    epochs.some((epoch) => epoch.term > seen.term && epoch.firstIndex <= seen.commit)
  );
}
