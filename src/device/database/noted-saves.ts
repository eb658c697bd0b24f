/** Saves of drafts that could not wait for the replica, because the tab was closing or the device was full. Any tab takes them up. */

import { type Save, save } from '../core/saves.ts';
import type { Replica } from '../storage/replica.ts';

export function noteSaves({ options, space }: Replica, draft: string, saves: readonly Save[]): void {
  try {
    options.storage.notes.set(`saves ${space}${draft}`, saves.length > 0 ? JSON.stringify(saves) : undefined);
  } catch (error) {
    options.onFault(error);
  }
}

export async function takeUpNotedSaves(replica: Replica): Promise<void> {
  const { notes } = replica.options.storage;
  for (const key of [...notes.keys()]) {
    const text = key.startsWith(`saves ${replica.space}`) && notes.get(key);
    if (!text) continue;
    for (const saving of JSON.parse(text) as Save[])
      await replica.changeEntry(saving.id, (entry, writing) => save(entry, saving, writing));
    if (notes.get(key) === text) notes.set(key, undefined);
  }
}
