/**
 * Lets a program call `save` again and again with the document that it once showed, for `DeviceReplica`. Each save goes on from
 * the one before it, as those of a draft do:
 *
 *     seen {title: A, votes: 1}     save {title: B}     save {votes: 2}     save {title: A, votes: 2}
 *                                   A → B               1 → 2               B → A, and no second vote
 *
 * The memory ends with the tab, like the document that the program holds.
 */

import { type DeviceDocumentEntry, presentRevisionOf } from './document-entry.ts';
import type { DraftSave, EarlierSave } from './draft-saves.ts';
import { canonicalDocumentBodyOf } from './edits.ts';

export interface RememberedSave extends EarlierSave, Pick<DraftSave, 'rev' | 'wanted'> {}

/** For each document. */
const rememberedMax = 8;

const isFrom = ({ first, rev }: RememberedSave, saving: Pick<DraftSave, 'rev' | 'seen'>) =>
  rev === saving.rev && first === saving.seen;

/** @param remembered the latest first */
export function continueEarlierSave(
  entry: DeviceDocumentEntry,
  saving: DraftSave,
  remembered: readonly RememberedSave[],
): DraftSave {
  const { history, refused, sides } = entry;
  // A refused or discarded save has left the history. So has one that was made again under another id.
  const stands = ({ version }: RememberedSave) =>
    history ? history.includes(presentRevisionOf(entry, version.rev)) : !refused?.length;
  const earlier = (sides > 0 || saving.rev) && remembered.find((each) => isFrom(each, saving) && stands(each));
  if (!earlier) return saving;
  const given = JSON.parse(saving.wanted);
  const fields = Object.fromEntries(saving.named!.map((name) => [name, given[name]]));
  const wanted = canonicalDocumentBodyOf({ ...JSON.parse(earlier.wanted), ...fields });
  return { ...saving, seen: earlier.wanted, wanted, earlier };
}

/** Of the earlier saves from the same document, one stays: the latest that a node has, and so cannot refuse any more. */
export function rememberSave(
  remembered: readonly RememberedSave[],
  saving: DraftSave,
  { entry, version, wanted }: Pick<RememberedSave, 'version' | 'wanted'> & { readonly entry: DeviceDocumentEntry },
): RememberedSave[] {
  const isTaken = ({ version: { rev } }: RememberedSave) => entry.history.includes(rev) && !entry.unsent?.includes(rev);
  const taken = remembered.find((each) => isFrom(each, saving) && isTaken(each));
  const others = remembered.filter((each) => each === taken || !isFrom(each, saving));
  return [{ rev: saving.rev, first: saving.seen, wanted, version }, ...others].slice(0, rememberedMax);
}
