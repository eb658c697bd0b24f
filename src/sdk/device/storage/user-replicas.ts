/** At a browser device's sign-in and sign-out: hands over anonymous edits, and clears replicas. */

import { takeOverBlindCreation } from '../core/blind-creations.ts';
import { blindCut, hasUnsentOrRefusedEdits } from '../core/document-entry.ts';
import { mergeDeviceDocumentEntries } from '../core/pulled-documents.ts';
import { freezeDraftRevisions } from '../core/push-offers.ts';
import { recordReturnedValues } from '../core/returned-values.ts';
import { hasUnofferedEdits } from '../core/unruled-edits.ts';
import { attachmentHashesOf } from './attachment-store.ts';
import type { DeviceReplica } from './device-replica.ts';
import { inheritUnreadNotes, readOfferState } from './unrecorded-offers.ts';

/** Removes all documents and files of which the nodes have a copy. */
export async function clearDeviceReplica(replica: DeviceReplica, isKept = hasUnsentOrRefusedEdits): Promise<void> {
  await replica.change(({ entries }) =>
    entries.size > 0 ? { isFresh: true, entries: replica.pending().filter(isKept) } : undefined,
  );
  await replica.files.trim(0, Infinity);
}

/** Gives a person the edits that were made while nobody was signed in. After an interruption it can run again. */
export async function transferAnonymousEdits({ from, to }: Record<'from' | 'to', DeviceReplica>): Promise<void> {
  await from.catchUp();
  const entries = from.pending().filter(hasUnsentOrRefusedEdits);
  for (const hash of new Set(entries.flatMap(attachmentHashesOf))) {
    const content = await from.files.get(hash);
    if (content) await to.files.add('', content);
  }
  if (entries.length > 0) {
    const offers = await readOfferState(from);
    if (offers === 'unknown' && entries.some(hasUnofferedEdits)) await inheritUnreadNotes({ from, to });
    // A node may have the edits of a replica that was too full to record that.
    const given = offers === 'unrecorded' ? entries.map(freezeDraftRevisions) : entries;
    await to.change((pages, context) => ({
      entries: given.map((entry) => {
        const [own, other] = [pages.entry(entry.id), recordReturnedValues(entry, context)];
        return other.cut === blindCut
          ? takeOverBlindCreation(own, other, context)
          : mergeDeviceDocumentEntries(own, other);
      }),
    }));
  }
  const handed = new Set(entries);
  await clearDeviceReplica(from, (entry) => hasUnsentOrRefusedEdits(entry) && !handed.has(entry));
}
