/** Journals a draft's saves in `localStorage` if the tab closes or IndexedDB is full. The device replays them later. */

import type { DraftSave } from '../core/draft-saves.ts';
import { upgradeDraftSave } from '../core/old-edits.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';

/** The failures of saves that the journal did not take either. */
export const failuresOfLostSaves = new WeakSet<Error>();

export function journalDraftSaves(
  { options, space }: DeviceReplica,
  draft: string,
  saves: readonly DraftSave[],
  failure?: Error,
): void {
  // A worker has no journal, because its notes are in the same storage as the replica.
  if (options.storage.notes.load) {
    if (failure && saves.length > 0) failuresOfLostSaves.add(failure);
    return;
  }
  try {
    options.storage.notes.set(`saves ${space}${draft}`, saves.length > 0 ? JSON.stringify(saves) : undefined);
  } catch (error) {
    if (failure) failuresOfLostSaves.add(failure);
    options.onFault(error);
  }
}

/** The saves of each draft, with a function that removes them from the journal unless they have changed. */
export function* readJournaledDraftSaves(replica: DeviceReplica): Iterable<readonly [DraftSave[], () => void]> {
  const { options, space } = replica;
  const { notes } = options.storage;
  for (const key of [...notes.keys()]) {
    const text = key.startsWith(`saves ${space}`) && notes.get(key);
    if (!text) continue;
    const saves = (JSON.parse(text) as DraftSave[]).map((save) => upgradeDraftSave(save, replica.writeContext()));
    yield [saves, () => notes.get(key) === text && notes.set(key, undefined)];
  }
}

/** A draft that fails, as by the app's `upgrade`, stays in the journal and holds up no other one. */
export async function replayJournaledDraftSaves(replica: DeviceReplica): Promise<void> {
  const errors: unknown[] = [];
  for (const [saves, remove] of readJournaledDraftSaves(replica))
    await replica.saveAll(saves).then(remove, (error) => errors.push(error));
  if (errors.length > 0) throw errors[0];
}
