/** Makes an edit that a node has refused or lost unsent again in the browser replica, for the device's `retry`. */

import type { RevisionId } from '../../document/graph/revision.ts';
import { resolveDeviceConflict } from './conflict-resolution.ts';
import type { DeviceDocumentEntry, DeviceWriteContext } from './document-entry.ts';
import { applyDeviceEdit } from './edits.ts';
import { mergeDeviceDocumentEntries } from './pulled-documents.ts';
import { dismissRefusedEdit } from './push-offers.ts';

export function retryRefusedEdit(
  entry: DeviceDocumentEntry,
  rev: RevisionId,
  context: DeviceWriteContext,
): DeviceDocumentEntry {
  const refused = entry.refused?.find((each) => each.rev === rev);
  if (!refused) return entry;
  const rest = dismissRefusedEdit(entry, rev);
  const { base, history, ...version } = refused;
  // A lost revision keeps its id, so several devices can bring it back without a conflict.
  const again = history
    ? mergeDeviceDocumentEntries(rest, {
        id: entry.id,
        history,
        sides: 0,
        versions: [{ ...version, isOwn: true, isLost: true }],
        unsent: [rev],
      })
    : applyDeviceEdit(rest, { ...refused, parents: base ? [base] : [] }, context).entry;
  return resolveDeviceConflict(again, context);
}
