/** Finds out whether a store refuses to overwrite an object. Callers for which that decides a race ask once, at their start. */

import type { ObjectRequestOptions, ObjectStore } from './object-store.ts';

/** The check leaves this object of one byte, because it must work without the right to delete. */
const conditionalWriteCheckName = 'conditional-write-check';

/** @throws ObjectStoreError */
export async function hasConditionalWrites(store: ObjectStore, options?: ObjectRequestOptions): Promise<boolean> {
  for (const byte of [0, 1]) {
    if ((await store.put(conditionalWriteCheckName, Uint8Array.of(byte), options)) === 'exists') return true;
  }
  return false;
}
