/**
 * Completes the entries of which the browser's offline replica (the device) knows only a part, for pulled-batch.ts. A
 * first sync leaves out old ancestors and old deletions, so that it costs what the live documents cost. An entry's `cut`
 * says that something may be missing:
 *
 *     above 0            older revisions than those in its history
 *     `unknownPastCut`   everything: the device did not know the id, but a deleted document may have had it
 *     `blindCut`         everything, and a live document may have the id, too (blind-creations.ts)
 *
 * Invariants:
 * 1. A partial entry is not pushed. A new document would stand beside a deletion that it should follow, and a node would take
 *    an edit with a short path for a conflict.
 * 2. A partial entry takes nothing from a node that lags, which may show a deleted document or an ancestor as a side. Only an id
 *    without revisions takes a document from the feed.
 * 3. So the device asks for the whole history by id, when it has an edit of the document or pulls a change of it. A batch
 *    that stays above the cut needs no such request (batch-changes.ts).
 */

import { revisionWithAncestors } from '../../../core/document/graph/ancestors.ts';
import {
  parseRevisionHistory,
  type SyncedDocument,
  type SyncedDocumentRemovalInfo,
} from '../../../core/sync/synced-document.ts';
import { placeBlindCreation } from './blind-creations.ts';
import {
  blindCut,
  clearDeviceEntryRevisions,
  type DeviceDocumentEntry,
  type DeviceWriteContext,
  deviceEntryLiveLeaves,
  encodeLeafHistory,
  isCreatedHere,
  unknownPastCut,
} from './document-entry.ts';
import { applyDeviceEdit } from './edits.ts';

/**
 * The entry into which the answer is joined. Each side of a document that was created here over a deletion is made again on top of
 * it, also when somebody else has created the document since.
 */
export function completePartialEntry(
  entry: DeviceDocumentEntry,
  answer: SyncedDocument & SyncedDocumentRemovalInfo,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const history = answer.history || answer.known || '';
  if (entry.cut === blindCut) return placeBlindCreation(entry, { ...answer, history }, context);
  const graph = parseRevisionHistory(history);
  const [winner] = graph.leaves;
  // A tab of an earlier release sends a partial entry, and leaves its `cut`.
  const isCreation = entry.cut === unknownPastCut && isCreatedHere(entry);
  const past = isCreation && winner && revisionWithAncestors(graph, winner.revision);
  const deletion = past && graph.nodes.find(({ deleted, revision }) => deleted && past.has(revision));
  if (!deletion) return { ...entry, cut: undefined };
  return deviceEntryLiveLeaves(entry).reduce(
    (made, side) =>
      applyDeviceEdit(made, { ...side, formerRev: side.formerRev ?? side.rev, parents: [deletion.revision] }, context)
        .entry,
    { ...clearDeviceEntryRevisions(entry), history: encodeLeafHistory(graph, deletion) },
  );
}
