/**
 * Gives a history to the losing sides that `tercet restore --overwrite` brings back, for the handler of `_restore`. They arrive
 * without one, and would then take no changes of other fields. A person who kept such a side would drop all later votes.
 */

import { generationOf, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import type { MultiParentRevision, ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import { groupByDocument } from '../admission/ends-of-sides.ts';
import type { Database } from '../database.ts';
import type { ReplicatedRevision } from '../model.ts';
import { stubToStoredAttachment } from '../reading/full-revisions.ts';
import { resolveAttachmentStubs } from '../writing/edited-revision.ts';
import { scheduleHistoryJob } from './history-jobs.ts';
import { isMergeBudgetError } from './merge-queue.ts';
import { revisionContentBytes } from './merge-sides.ts';

/** The revisions to write in place of these sides. A side that cannot get a history stays as it is. */
export async function forkRestoredSides(
  database: Database,
  sides: readonly ReplicatedRevision[],
): Promise<readonly ReplicatedRevision[]> {
  const rule = database.resolver();
  if (rule !== 'merge' && rule !== 'text') return sides;
  const revisions: ReplicatedRevision[] = [];
  for (const ofDocument of groupByDocument(sides)) {
    const forked = await forkDocument(database, ofDocument, rule).catch((error: unknown) => {
      if (isMergeBudgetError(error)) return [];
      throw error;
    });
    revisions.push(...(forked.length > 0 ? forked : ofDocument));
  }
  return revisions;
}

async function forkDocument(
  database: Database,
  sides: readonly ReplicatedRevision[],
  rule: 'merge' | 'text',
): Promise<readonly ReplicatedRevision[]> {
  const { id } = sides[0]!;
  await database.readable(id);
  const { head, losers } = database.preview((batch) => ({
    head: batch.head(id),
    losers: sides.flatMap(({ attachments, body, deleted, revision, stamp }): ResolvableLeaf[] => {
      const found = resolveAttachmentStubs(batch, attachments, generationOf(revision), () => undefined);
      return found.kind === 'missing' || deleted ? [] : [{ attachments: found.stubs, body, deleted, revision, stamp }];
    }),
  }));
  if (head === undefined || head.deleted || losers.length < sides.length) return [];
  const { attachments, body, graph, stamp, winner } = head;
  const leaves = [{ attachments, body, stamp, deleted: false, revision: winner }];
  const extraWeight = losers.reduce((sum, loser) => sum + revisionContentBytes(loser), 0);
  const request = { leaves, losers, rule, needed: [] };
  const forked = await scheduleHistoryJob(database, head, 'forkIntoSides', request, { extraWeight });
  const { ids } = revisionPathOf(graph, winner);
  const pathOf = ({ parents, revision }: MultiParentRevision) => {
    const added = [revision, ...parents.filter((parent) => parent !== winner)];
    return { start: generationOf(revision), ids: [...added.map(revisionDigestOf), ...ids] };
  };
  return forked.map((side) => ({
    ...side,
    id,
    path: pathOf(side),
    attachments: side.attachments.map(stubToStoredAttachment),
  }));
}
