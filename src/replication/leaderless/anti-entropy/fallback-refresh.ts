/**
 * Brings the documents that a node holds without being an owner up to date, before the node's erasure task compacts them. A
 * fallback node or a replaced owner hears of no later write, so it would keep a replaced or deleted revision for ever.
 */

import { failure } from '../../../core/errors/errors.ts';
import { databaseKeyKinds, documentIdOfKey } from '../../../storage/store/keys.ts';
import type { RemoteRevisionApplier } from '../messages/remote-revision-applier.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';
import { fetchRepairCopiesFromOwners, type OwnerRepairFetchContext } from './owner-copies.ts';

/** @throws TercetError `service_unavailable` when no owner answers, or the revisions cannot be stored now */
export async function refreshFallbackReplica(
  context: OwnerRepairFetchContext & { readonly applier: RemoteRevisionApplier },
  set: LeaderlessReplicaSet,
): Promise<void> {
  const { applier, self } = context;
  const { keys, store } = set.database.batchContext;
  // Deleted documents count too, because a tombstone may have a body.
  for await (const heads of store.scan(keys.range(databaseKeyKinds.head), { keysOnly: true })) {
    for (const id of heads.map(({ key }) => documentIdOfKey(key))) {
      const { forgotten, revisions, silent } = await fetchRepairCopiesFromOwners(context, set, [id]);
      const grave = forgotten?.get(id);
      const isStored =
        grave === undefined
          ? (await applier.applyLocally(set, revisions.get(id) ?? [])) !== 'not_now'
          : await applier.sendGrave(self, set, id, grave);
      if (!isStored || silent.length === set.owners.length)
        throw failure('service_unavailable', `The owners of ${set.database.name} have not sent its present documents.`);
      // A replica keeps a tombstone that equals the grave until its own collection, and only owners collect.
      if (grave !== undefined) await set.database.leaderless?.forgetTombstones(new Map([[id, grave]]));
    }
  }
}
