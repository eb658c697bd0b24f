/** Fetches documents that the disk damaged here from the other owners: all leaves, with their stamps, and graves. */

import type { ReplicatedRevision } from '../../database/model.ts';
import type { Copies } from '../../database/repair/mending.ts';
import type { Joining } from '../messages/joining.ts';
import type { ReplicaCaller } from '../messages/replica-caller.ts';
import type { HeldDocument, ToldDocument } from '../messages/revision-codec.ts';
import type { ReplicaSet } from '../owners/replica-sets.ts';

export interface CopiesContext {
  readonly self: string;
  readonly caller: Pick<ReplicaCaller, 'documents'>;
  readonly joining: Pick<Joining, 'fetchContents'>;
}

/** Asks every owner, since each may have leaves that no other has. */
export async function copiesFromOwners(
  context: CopiesContext,
  set: ReplicaSet,
  ids: readonly string[],
): Promise<Copies> {
  const revisions = new Map<string, readonly ReplicatedRevision[]>();
  const graves = new Map<string, HeldDocument['grave']>();
  const silent: string[] = [];
  for (const node of set.owners.filter((owner) => owner !== context.self)) {
    const told = await documentsAt(context, node, set, ids);
    if (told === undefined) silent.push(node);
    for (const [at, each] of (told ?? []).entries()) {
      const id = ids[at]!;
      await context.joining.fetchContents(node, set, each.revisions);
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
async function documentsAt(
  { caller }: CopiesContext,
  node: string,
  { identity }: ReplicaSet,
  ids: readonly string[],
): Promise<readonly HeldDocument[] | undefined> {
  const told: HeldDocument[] = [];
  // The documents are asked for one by one: an answer with several large ones would leave some out.
  for (const id of ids) {
    const answer = await new Promise<ToldDocument | undefined>((resolve) => {
      caller.documents(node, [{ identity, id }], (reply) =>
        resolve(reply.kind === 'answered' ? reply.answers[0] : undefined),
      );
    });
    if (answer === undefined || typeof answer === 'string') return undefined;
    told.push(answer);
  }
  return told;
}
