/**
 * The stored index of the documents in conflict, which `GET /{db}/_conflicts` and the background resolver read. Each
 * document has one key, at the sequence of its latest change, and the write batch that changes the document updates it.
 * So a page costs only as much as it shows, even when most documents have no conflict.
 *
 *     o 812     plan      two live leaves            GET /notes/_conflicts?limit=1      plan, and a token for what is before 812
 *     o 40      memo      three
 *
 * An earlier build does not update the list, and its counters do not say that the list is complete. The list is then
 * made anew from the documents (recount.ts).
 *
 * A second list has the *contested* documents: one live side beside a deletion. People see no conflict there, but a rule may let the
 * deletion win. That list is never made anew, so that no stored document vanishes when its database is opened.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { isInConflict, type RevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { formatFeedPosition, parseSinceToken } from '../../../core/replication/feed-position.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds, sequenceOrBucketOfStoreKey } from '../../store/keys.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { type DocumentHead, decodeChangesFeedRecord, decodeDocumentHead } from '../storage/records.ts';

/** The number of sides that a row names, for documents with thousands of them. */
const listedSidesMax = 100;

export interface ConflictListQuery {
  readonly limit: number;
  /** The token from the page before. */
  readonly after?: string | undefined;
}

export interface ConflictListRow {
  readonly id: string;
  /** The live leaves, best first, so the winner is the first. At most a hundred. */
  readonly sides: readonly RevisionId[];
  /** The number of all live leaves. */
  readonly count: number;
}

export interface ConflictListPage {
  readonly rows: readonly ConflictListRow[];
  /** The token for {@link ConflictListQuery.after}; undefined on the last page. */
  readonly next: string | undefined;
}

/** The key of a document in one of the two lists; undefined when it belongs in neither. */
export function conflictListKeyOf(
  keys: DatabaseKeyBuilder,
  { graph, sequence }: Pick<DocumentHead, 'graph' | 'sequence'>,
): Uint8Array | undefined {
  const { leaves } = graph;
  if (leaves.length < 2 || leaves[0]!.deleted) return undefined;
  if (isInConflict(graph)) return keys.ofNumber(databaseKeyKinds.conflict, sequence);
  return leaves.some(isExplicitDeletion) ? keys.ofNumber(databaseKeyKinds.contested, sequence) : undefined;
}

/** Whether somebody deleted this leaf's parent. A derived tombstone only ends a side that a merge has taken in. */
export function isExplicitDeletion({ deleted, revision }: RevisionGraphNode): boolean {
  return deleted && !looksLikeDerivedTombstone(revision);
}

/** An empty value, because the key contains everything. */
export const conflictListEntryEmptyValue = new Uint8Array(0);

export async function listConflicts(
  context: ServerDatabaseContext,
  { after, limit }: ConflictListQuery,
): Promise<ConflictListPage> {
  const { incarnation, keys, store } = context;
  const to =
    after === undefined ? undefined : keys.ofNumber(databaseKeyKinds.conflict, sequenceOfToken(after, incarnation));
  const range = keys.range(databaseKeyKinds.conflict, undefined, to);
  const rows: ConflictListRow[] = [];
  let last: number | undefined;
  let count = 0;
  for await (const entries of store.scan(range, { keysOnly: true, reverse: true, limit: limit + 1 })) {
    for (const { key } of entries) {
      count += 1;
      if (count > limit) break;
      last = sequenceOrBucketOfStoreKey(key);
      const row = rowAt(context, last);
      if (row !== undefined) rows.push(row);
      await yieldIfTimeSliceOver(`database:${context.name}`);
    }
  }
  const isMore = count > limit && last !== undefined;
  return { rows, next: isMore ? formatFeedPosition({ incarnation, place: last! }) : undefined };
}

/** Undefined when the document has changed since the scan began. It is then at a later place of the list, or resolved. */
function rowAt({ keys, store }: ServerDatabaseContext, sequence: number): ConflictListRow | undefined {
  const change = store.get(keys.ofNumber(databaseKeyKinds.sequence, sequence));
  if (change === undefined) return undefined;
  const { id } = decodeChangesFeedRecord(change);
  const record = store.get(keys.ofText(databaseKeyKinds.head, id));
  if (record === undefined) return undefined;
  const live = decodeDocumentHead(id, record).graph.leaves.filter((leaf) => !leaf.deleted);
  if (live.length < 2) return undefined;
  return { id, sides: live.slice(0, listedSidesMax).map((leaf) => leaf.revision), count: live.length };
}

/** @throws TercetError `bad_request` for a token of another replica, because each replica counts its changes by itself */
function sequenceOfToken(token: string, incarnation: string): number {
  const parsed = parseSinceToken(token);
  if (parsed.kind === 'position' && parsed.position.incarnation === incarnation) return parsed.position.place;
  throw failure(
    'bad_request',
    '`after` must be the `next` of a page that this replica gave. On another node, begin with the first page.',
  );
}

export function conflictListNotReadyError(): TercetError {
  return failure('service_unavailable', 'The conflicts of this database are being listed. Try again soon.', {
    retryAfterSeconds: 5,
  });
}
