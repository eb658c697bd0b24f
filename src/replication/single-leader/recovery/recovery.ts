/**
 * Selects the writes that a deposed leader has to recover from the entries that left its Raft log, for recovered-write-sender.ts.
 * They come back through the present leader, as branches of the documents.
 *
 * With `async` a write is acknowledged once it is on the leader's disk. If that leader fails before another node has the write,
 * the others go on without it. When the old leader returns, the end of its log has to go. The old leader sends the revisions in
 * it to the present one, which logs them. If no client has changed a document meanwhile, it simply has its write again. Otherwise
 * the current revision stays, and the late one becomes a closed branch (database/writing/late-revision.ts).
 *
 *     entries of an epoch ─► writes that clients may count on ─► batches, each of one database   this file
 *     a batch ─► the leader, with the contents it lacks; some writes stay on this node           recovered-write-sender.ts
 *     the leader ─► its log, and a journal of the revisions                                       recovered-write-receiver.ts
 *
 * Many writes are answered only once they are committed. These do not come back: their clients know that the outcome is open. A
 * forced membership may give up committed writes, so after one everything older comes back. Transactions are the exception:
 * their reads are not checked against the present documents, so they stay on this node, with the revisions made from them.
 */

import { failure } from '../../../core/errors/errors.ts';
import {
  type DatabaseRaftRef,
  decodeRaftCommand,
  type RaftCommand,
  type RaftLoggedRevision,
} from '../../log/catalog/raft-commands.ts';
import type { CommittedLogEntry } from '../../log/group/raft-group.ts';

/** Revisions of one database, each of another document. */
export interface RecoverableRevisionBatch {
  readonly database: DatabaseRaftRef;
  readonly revisions: readonly RaftLoggedRevision[];
  /** The revisions are those of transactions, or were made from such. */
  readonly staysHere?: true;
}

/** A batch carries as much as an entry of the log. */
const batchRevisionsMax = 256;
const batchBytes = 1_000_000;

/**
 * Chooses the revisions of one epoch that clients may count on. Of revisions that were made one from the other it keeps the last
 * one, with the path back to a revision that the group has. It leaves out purged revisions.
 * @param lineage the term in which a membership was last forced; undefined: not known at the moment
 * @throws TercetError `no_leader` when the lineage is not known: revisions that are left out would be forgotten
 */
export function selectRevisionsToRecover(
  entries: readonly CommittedLogEntry[],
  epoch: number,
  lineage: number | undefined,
): readonly RecoverableRevisionBatch[] {
  if (lineage === undefined) throw failure('no_leader');
  const inOrder = entries.toSorted((left, right) => left.index - right.index);
  const databases = new Map<DatabaseRaftRef, LastRevisions>();
  const staying = new Map<DatabaseRaftRef, LastRevisions>();
  for (const command of inOrder.map(({ data }) => decodeRaftCommand(data))) {
    // The client may have heard of the write before it was committed, or a forced membership may have given it up after that.
    const isOwed = command.kind === 'write' && (command.isToldEarly === true || epoch < lineage);
    if (!isOwed && command.kind !== 'purge') continue;
    const last = databases.get(command.database) ?? new Map();
    databases.set(command.database, last);
    const kept = staying.get(command.database) ?? new Map();
    staying.set(command.database, kept);
    if (command.kind === 'purge') for (const each of [last, kept]) forget(each, command.request);
    else
      for (const revision of command.revisions)
        add(command.isTransaction === true || kept.has(parentKeyOf(revision)) ? kept : last, revision);
  }
  return [...batchesOf(databases), ...batchesOf(staying).map((batch) => ({ ...batch, staysHere: true as const }))];
}

function batchesOf(databases: ReadonlyMap<DatabaseRaftRef, LastRevisions>): readonly RecoverableRevisionBatch[] {
  return [...databases].flatMap(([database, last]) =>
    inBatches([...last.values()]).map((revisions) => ({ database, revisions })),
  );
}

type LastRevisions = Map<string, RaftLoggedRevision>;

/** Replaces the parent by the revision. As in any replication, the parent comes along as an id on the path. */
function add(last: LastRevisions, revision: RaftLoggedRevision): void {
  const { id, path } = revision;
  const parent = parentKeyOf(revision);
  const replaced = last.get(parent);
  const ids = [path.ids[0]!, ...(replaced?.path.ids ?? [])];
  const reachesFurther = ids.length > path.ids.length;
  last.delete(parent);
  last.set(
    mapKeyOfDocumentRevision(id, revision.revision),
    reachesFurther ? { ...revision, path: { start: path.start, ids } } : revision,
  );
}

function parentKeyOf({ id, path }: RaftLoggedRevision): string {
  return path.ids[1] === undefined ? '' : mapKeyOfDocumentRevision(id, `${path.start - 1}-${path.ids[1]}`);
}

function forget(last: LastRevisions, request: Extract<RaftCommand, { kind: 'purge' }>['request']): void {
  for (const [id, revisions] of request)
    for (const revision of revisions) last.delete(mapKeyOfDocumentRevision(id, revision));
}

export function mapKeyOfDocumentRevision(id: string, revision: string): string {
  return `${revision} ${id}`;
}

function inBatches(revisions: readonly RaftLoggedRevision[]): RaftLoggedRevision[][] {
  const batches: RaftLoggedRevision[][] = [];
  let ids = new Set<string>();
  let bytes = 0;
  for (const revision of revisions) {
    const isFull = ids.size >= batchRevisionsMax || bytes >= batchBytes || ids.has(revision.id);
    if (isFull || batches.length === 0) {
      batches.push([]);
      ids = new Set();
      bytes = 0;
    }
    batches.at(-1)!.push(revision);
    ids.add(revision.id);
    bytes += revision.body.length;
  }
  return batches;
}
