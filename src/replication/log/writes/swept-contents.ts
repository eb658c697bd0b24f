/** Finds the attachment contents that a leader has to log again before writes name them; see compaction-queue.ts. */

import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentEdit, ReplicatedRevision } from '../../../storage/database/model.ts';
import { createAncestorAttachmentFinder } from '../../../storage/database/writing/apply-writes.ts';

export async function findBlobsSweptElsewhere(
  database: Database,
  writes: readonly (DocumentEdit | ReplicatedRevision)[],
): Promise<ReadonlySet<string>> {
  const { blobs } = database;
  const found = new Set<string>();
  for (const write of writes) {
    const uploaded = write.attachments.flatMap((each) => (each.kind === 'stored' ? each.blob.blob : []));
    // The stubs of an edit are those of a leaf, which every replica keeps.
    const kept = 'path' in write ? blobsOfAncestors(database, write) : [];
    for (const blob of [...uploaded, ...kept])
      if (blobs.mayBeSweptElsewhere(blob) && blobs.isWhole(blob)) found.add(blob);
    const pause = yieldIfTimeSliceOver(`database:${database.name}`);
    if (pause !== undefined) await pause;
  }
  return found;
}

function blobsOfAncestors(database: Database, revision: ReplicatedRevision): readonly string[] {
  const stubs = revision.attachments.filter((each) => each.kind === 'keep');
  if (stubs.length === 0) return [];
  return database.preview((batch) => {
    const head = batch.head(revision.id);
    const ofWinner = new Set(head?.attachments.map(({ blob }) => blob));
    const find = createAncestorAttachmentFinder(batch, head, revision);
    return stubs.flatMap((stub) => find(stub)?.blob ?? []).filter((blob) => !ofWinner.has(blob));
  });
}
