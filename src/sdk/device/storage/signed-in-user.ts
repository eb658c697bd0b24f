/** At a browser device's sign-in and sign-out: stores the user's name, hands over anonymous edits, clears replicas. */

import { takeOverBlindCreation } from '../core/blind-creations.ts';
import { blindCut, hasUnsentOrRefusedEdits } from '../core/document-entry.ts';
import { mergeDeviceDocumentEntries } from '../core/pulled-documents.ts';
import { recordReturnedValues } from '../core/returned-values.ts';
import type { DeviceStorage } from '../ports/storage.ts';
import { attachmentHashesOf } from './attachment-store.ts';
import type { DeviceReplica } from './device-replica.ts';
import { storeSinglePage } from './single-page.ts';

/** One page has the name of the person who is signed in, which is empty for nobody. */
const signedInUserPage = { space: 'owner', from: 0, limit: 1 };

/** Stores the name durably. A browser may write `localStorage` a minute late, and loses that write when it is killed. */
export function storeSignedInUser(storage: DeviceStorage, text = ''): Promise<void> {
  return storeSinglePage(storage, signedInUserPage.space, text);
}

/** Calls back if a name is stored, before any tab can store another one. */
export function readSignedInUser(storage: DeviceStorage, onUser: (user: string | undefined) => void): Promise<void> {
  return storage.pages(
    { ...signedInUserPage, access: 'read' },
    ([page]) => void (page && onUser(page.text || undefined)),
  );
}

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
  if (entries.length > 0)
    await to.change((pages, context) => ({
      entries: entries.map((entry) => {
        const [own, other] = [pages.entry(entry.id), recordReturnedValues(entry, context)];
        return other.cut === blindCut
          ? takeOverBlindCreation(own, other, context)
          : mergeDeviceDocumentEntries(own, other);
      }),
    }));
  const handed = new Set(entries);
  await clearDeviceReplica(from, (entry) => hasUnsentOrRefusedEdits(entry) && !handed.has(entry));
}
