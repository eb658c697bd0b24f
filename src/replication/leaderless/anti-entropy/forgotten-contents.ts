/**
 * Empties the tombstones whose contents an owner has forgotten, for the node's erasure task. Replicas forget at different times.
 * An operator who searches one owner for a person's data cannot find these contents, and so cannot purge them.
 *
 * The tombstones themselves stay, because a reader of this replica may not have seen the deletion yet.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../../core/runtime/time-slices.ts';
import { emptyTombstones } from '../../../storage/database/leaderless/forgetting.ts';
import { leaderlessReadContextOf } from '../../../storage/database/leaderless/leaderless-replica.ts';
import { type DocumentReadContext, readRevisionBody } from '../../../storage/database/reading/reads.ts';
import { type DocumentHead, decodeDocumentHead } from '../../../storage/database/storage/records.ts';
import { databaseKeyKinds, documentIdOfKey } from '../../../storage/store/keys.ts';
import type { ReplicaDocumentLeaves } from '../messages/revision-codec.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { fetchDocumentsFrom, type OwnerRepairFetchContext } from './owner-copies.ts';

/** Resolves with false when an owner has not answered. */
export async function eraseForgottenContents(
  context: OwnerRepairFetchContext,
  set: LeaderlessReplicaSet,
): Promise<boolean> {
  const { database } = set;
  const { keys, store } = database.batchContext;
  const committed = leaderlessReadContextOf(database);
  const others = set.owners.filter((owner) => owner !== context.self);
  const owners = new Set(others);
  for await (const entries of store.scan(keys.range(databaseKeyKinds.head))) {
    if (owners.size === 0) break;
    const held = new Map<string, readonly RevisionId[]>();
    await mapInTimeSlices(allDatabasesTenant, entries, ({ key, value }) => {
      const head = decodeDocumentHead(documentIdOfKey(key), value);
      const tombstones = tombstonesWithContents(committed, head);
      if (tombstones.length > 0) held.set(head.id, tombstones);
    });
    const ids = [...held.keys()];
    for (const owner of owners) {
      const copies = await fetchDocumentsFrom(context, owner, set, ids);
      if (copies === undefined) owners.delete(owner);
      await Promise.all(
        (copies ?? []).map(async (copy, at) => {
          const forgotten = held.get(ids[at]!)!.filter((tombstone) => hasForgotten(copy, tombstone));
          if (forgotten.length > 0) await database.submit((batch) => emptyTombstones(batch, ids[at]!, forgotten));
        }),
      );
    }
  }
  return owners.size === others.length;
}

function tombstonesWithContents(context: DocumentReadContext, head: DocumentHead): RevisionId[] {
  return head.graph.leaves.flatMap(({ deleted, revision }) => {
    const record = deleted ? readRevisionBody(context, head, revision) : undefined;
    return record && !isEmpty(record) ? revision : [];
  });
}

/** A grave gives its tombstones back empty when another revision of the document arrives. */
function hasForgotten({ grave, revisions }: ReplicaDocumentLeaves, tombstone: RevisionId): boolean {
  return grave.includes(tombstone) || revisions.some((each) => each.revision === tombstone && isEmpty(each));
}

function isEmpty({
  attachments,
  body,
}: {
  readonly attachments: readonly unknown[];
  readonly body: Uint8Array;
}): boolean {
  return attachments.length === 0 && body.length <= '{}'.length;
}
