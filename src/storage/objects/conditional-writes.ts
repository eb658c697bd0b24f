/** Finds out whether a store refuses to overwrite an object. Callers for which that decides a race run it once, at their start. */

import { type ObjectRequestOptions, type ObjectStore, ObjectStoreError } from './object-store.ts';

/** The check leaves this object of one byte, because it must work without the right to delete. */
const conditionalWriteCheckName = 'conditional-write-check';

/** @throws ObjectStoreError */
export async function checkConditionalWrites(store: ObjectStore, options?: ObjectRequestOptions): Promise<void> {
  for (const byte of [0, 1]) {
    if ((await store.put(conditionalWriteCheckName, Uint8Array.of(byte), options)) === 'exists') return;
  }
  throw new ObjectStoreError(
    'refused',
    `The store of ${store.location} ignores conditional writes (If-None-Match), so two writers could overwrite each other. Use a newer version of it, or another store.`,
  );
}
