/**
 * Lists the documents in conflict. Each has one key, at the sequence of its latest change, which the turn that changes
 * the document updates. So a page costs only as much as it shows, even when most documents have no conflict.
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

import type { Revision } from '../../document/graph/revision.ts';
import { isInConflict, type RevisionNode } from '../../document/graph/revision-graph.ts';
import { hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { failure, type TercetError } from '../../errors/errors.ts';
import { formatPosition, parsePosition } from '../../replication/position.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { type DatabaseKeys, keyKinds, numberOf } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';
import { decodeChange, decodeHead, type Head } from '../storage/records.ts';

/** The number of sides that a row names, for documents with thousands of them. */
const sidesShownMax = 100;

export interface ConflictsQuery {
  readonly limit: number;
  /** The token from the page before. */
  readonly after?: string | undefined;
}

export interface ConflictRow {
  readonly id: string;
  /** The live leaves, best first, so the winner is the first. At most a hundred. */
  readonly sides: readonly Revision[];
  /** The number of all live leaves. */
  readonly count: number;
}

export interface ConflictsPage {
  readonly rows: readonly ConflictRow[];
  /** The token for {@link ConflictsQuery.after}; undefined on the last page. */
  readonly next: string | undefined;
}

interface ListContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
  readonly incarnation: string;
  readonly name: string;
}

/** The key of a document in one of the two lists; undefined when it belongs in neither. */
export function conflictKey(
  keys: DatabaseKeys,
  { graph, sequence }: Pick<Head, 'graph' | 'sequence'>,
): Uint8Array | undefined {
  const { leaves } = graph;
  if (leaves.length < 2 || leaves[0]!.deleted) return undefined;
  if (isInConflict(graph)) return keys.ofNumber(keyKinds.conflict, sequence);
  return leaves.some(isDeletion) ? keys.ofNumber(keyKinds.contested, sequence) : undefined;
}

/** Whether somebody deleted this leaf's parent. A derived tombstone only ends a side that a merge has taken in. */
export function isDeletion({ deleted, revision }: RevisionNode): boolean {
  return deleted && !hasDerivedForm(revision);
}

/** An empty value, because the key contains everything. */
export const listed = new Uint8Array(0);

export async function listConflicts(context: ListContext, { after, limit }: ConflictsQuery): Promise<ConflictsPage> {
  const { incarnation, keys, store } = context;
  const to = after === undefined ? undefined : keys.ofNumber(keyKinds.conflict, placeOf(after, incarnation));
  const range = keys.range(keyKinds.conflict, undefined, to);
  const rows: ConflictRow[] = [];
  let last: number | undefined;
  let count = 0;
  for await (const entries of store.scan(range, { keysOnly: true, reverse: true, limit: limit + 1 })) {
    for (const { key } of entries) {
      count += 1;
      if (count > limit) break;
      last = numberOf(key);
      const row = rowAt(context, last);
      if (row !== undefined) rows.push(row);
      await yieldIfDue(`database:${context.name}`);
    }
  }
  const isMore = count > limit && last !== undefined;
  return { rows, next: isMore ? formatPosition({ incarnation, place: last! }) : undefined };
}

/** Undefined when the document has changed since the scan began. It is then at a later place of the list, or settled. */
function rowAt({ keys, store }: ListContext, sequence: number): ConflictRow | undefined {
  const change = store.get(keys.ofNumber(keyKinds.sequence, sequence));
  if (change === undefined) return undefined;
  const { id } = decodeChange(change);
  const record = store.get(keys.ofText(keyKinds.head, id));
  if (record === undefined) return undefined;
  const live = decodeHead(id, record).graph.leaves.filter((leaf) => !leaf.deleted);
  if (live.length < 2) return undefined;
  return { id, sides: live.slice(0, sidesShownMax).map((leaf) => leaf.revision), count: live.length };
}

/** @throws TercetError `bad_request` for a token of another replica, because each replica counts its changes by itself */
function placeOf(token: string, incarnation: string): number {
  const parsed = parsePosition(token);
  if (parsed.kind === 'position' && parsed.position.incarnation === incarnation) return parsed.position.place;
  throw failure(
    'bad_request',
    '`after` must be the `next` of a page that this replica gave. On another node, begin with the first page.',
  );
}

export function notListedYet(): TercetError {
  return failure('service_unavailable', 'The conflicts of this database are being listed. Try again soon.', {
    retryAfterSeconds: 5,
  });
}
