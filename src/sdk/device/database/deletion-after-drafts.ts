/** Stores what a person has typed into a document before the deletion of it. A later autosave would bring the document back. */

import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { deviceEntryLiveLeaves, findDescendantLeaf, presentRevisionOf } from '../core/document-entry.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';
import type { IncomingDocumentWrite } from './writes.ts';

/** The deletion, moved behind the saves of the open drafts. Undefined when the write need not wait. */
export function moveDeletionBehindDrafts<Body>(
  database: OpenedDeviceDatabase<Body>,
  write: IncomingDocumentWrite,
): Promise<IncomingDocumentWrite> | undefined {
  const { deleted, id } = write;
  const unsaved = deleted ? [...database.drafts].filter(([draft, its]) => its === id && !draft.isSaved) : [];
  if (unsaved.length === 0) return undefined;
  const { pages } = database.link.replica;
  const before = pages.entry(id);
  const base = presentRevisionOf(before, write.base);
  // A draft that cannot save shows its own error.
  return Promise.allSettled(unsaved.map(([draft]) => draft.flush())).then(() => {
    const after = pages.entry(id);
    const wasCurrent = deviceEntryLiveLeaves(before).some(({ rev }) => rev === base);
    const hasOnlySaves = parseRevisionHistory(after.history).nodes.every(
      ({ revision }) => before.history.includes(revision) || after.unsent?.includes(revision),
    );
    return wasCurrent && hasOnlySaves ? { ...write, base: findDescendantLeaf(after, base)?.rev ?? base } : write;
  });
}
