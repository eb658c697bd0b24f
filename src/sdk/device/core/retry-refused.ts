/** Makes an edit that a node has refused or lost unsent again in the browser replica, for the device's `retry`. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import type { DeviceDocumentEntry, DeviceWriteContext } from './document-entry.ts';
import { applyDeviceEdit, parentRevisionsForEdit } from './edits.ts';
import { setFormerTalliesApart } from './former-tallies.ts';
import { mergeDeviceDocumentEntries, reinstateRefusedEdit } from './pulled-documents.ts';
import { dismissRefusedEdit } from './push-offers.ts';

export function retryRefusedEdit(
  entry: DeviceDocumentEntry,
  rev: RevisionId,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const refused = entry.refused?.find((each) => each.rev === rev);
  if (!refused) return entry;
  const rest = dismissRefusedEdit(entry, rev);
  const { base, history, missingAttachments: _, path, ...version } = refused;
  // A lost revision keeps its id, so several devices can bring it back without a conflict.
  if (history) {
    const versions = [{ ...version, isOwn: true, isLost: true }];
    const lost = { id: entry.id, history, sides: 0, versions, unsent: [rev] };
    const apart = setFormerTalliesApart(lost, entry.history, context);
    return resolveDeviceConflict(mergeDeviceDocumentEntries(rest, apart), context);
  }
  const parents = parentsOfRetry(rest, base);
  const again =
    path && parents[0] === base
      ? applyDeviceEdit(reinstateRefusedEdit(rest, refused), { ...refused, parents: [rev] }, context)
      : applyDeviceEdit(rest, { ...refused, parents }, context);
  return resolveDeviceConflict(again.entry, context);
}

/** Takes the attachments for which a refused edit waits out of it. A lost revision cannot keep its id then, so it becomes an edit. */
export function dropMissingAttachments(entry: DeviceDocumentEntry, rev: RevisionId): DeviceDocumentEntry {
  const refused = entry.refused?.map((each) => {
    const { attachments, history: _, missingAttachments, ...edit } = each;
    if (each.rev !== rev || !missingAttachments?.length) return each;
    const kept = attachments?.filter(({ name }) => !missingAttachments.includes(name));
    return { formerAttachments: attachments, ...edit, attachments: kept };
  });
  return { ...entry, refused };
}

/** A node refuses an edit from before the history that it keeps of a deleted document, so such an edit follows the deletion. */
function parentsOfRetry(entry: DeviceDocumentEntry, base: RevisionId | undefined): readonly RevisionId[] {
  const own = base ? [base] : [];
  if (!entry.history || (base && findRevisionGraphNode(parseRevisionHistory(entry.history), base))) return own;
  return parentRevisionsForEdit(entry, undefined) ?? own;
}
