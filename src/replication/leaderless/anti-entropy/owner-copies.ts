/** Fetches documents from the other owners of a leaderless database, for the repair of disk damage and for erasures. */

import type { ReplicatedRevision } from '../../../storage/database/model.ts';
import type { PeerDocumentCopies } from '../../../storage/database/repair/replica-repairer.ts';
import type { RemoteRevisionApplier } from '../messages/remote-revision-applier.ts';
import type { ReplicaRpcClient } from '../messages/replica-rpc-client.ts';
import type { ReplicaDocumentLeaves, ReplicaDocumentResponse } from '../messages/revision-codec.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';

export interface OwnerRepairFetchContext {
  readonly self: string;
  readonly caller: Pick<ReplicaRpcClient, 'documents'>;
  readonly applier: Pick<RemoteRevisionApplier, 'fetchAttachments'>;
}

const documentsPerRequest = 32;

/** By default it asks every owner, since each may have leaves that no other has. */
export async function fetchRepairCopiesFromOwners(
  context: OwnerRepairFetchContext,
  set: LeaderlessReplicaSet,
  ids: readonly string[],
  from = set.owners,
): Promise<PeerDocumentCopies> {
  const revisions = new Map<string, readonly ReplicatedRevision[]>();
  const graves = new Map<string, ReplicaDocumentLeaves['grave']>();
  const silent: string[] = [];
  for (const node of from.filter((owner) => owner !== context.self)) {
    const documents = await fetchDocumentsFrom(context, node, set, ids);
    if (documents === undefined) silent.push(node);
    for (const [at, each] of (documents ?? []).entries()) {
      const id = ids[at]!;
      await context.applier.fetchAttachments(node, set, each.revisions);
      const known = revisions.get(id) ?? [];
      const more = each.revisions.filter((one) => !known.some(({ revision }) => revision === one.revision));
      if (more.length > 0) revisions.set(id, [...known, ...more]);
      if (each.grave.length > 0) graves.set(id, each.grave);
    }
  }
  const forgotten = new Map([...graves].filter(([id]) => !revisions.has(id)));
  return { revisions, silent, forgotten };
}

/** Undefined: the node does not answer, or does not send everything. */
export async function fetchDocumentsFrom(
  { caller }: OwnerRepairFetchContext,
  node: string,
  { identity }: LeaderlessReplicaSet,
  ids: readonly string[],
): Promise<readonly ReplicaDocumentLeaves[] | undefined> {
  const documents: ReplicaDocumentLeaves[] = [];
  while (documents.length < ids.length) {
    const names = ids.slice(documents.length, documents.length + documentsPerRequest).map((id) => ({ identity, id }));
    const responses = await new Promise<readonly ReplicaDocumentResponse[]>((resolve) => {
      caller.documents(node, names, (reply) => resolve(reply.kind === 'answered' ? reply.answers : []));
    });
    // An answer with several large documents leaves some out, and the next request begins with the first of those.
    if (typeof responses[0] !== 'object') return undefined;
    for (const response of responses) {
      if (typeof response === 'string') break;
      documents.push(response);
    }
  }
  return documents;
}
