/** An object store in memory, for tests of whole nodes and of the parts that use the port. */

import { assertValidObject, type ObjectStore } from './object-store.ts';

/** @param objects the caller may keep this map, to look at objects or to damage them */
export function createMemoryObjectStore(objects = new Map<string, Uint8Array>(), location = 'memory'): ObjectStore {
  return {
    location,
    async put(name, bytes, { signal } = {}) {
      assertValidObject(name, bytes);
      signal?.throwIfAborted();
      const present = objects.get(name);
      if (present !== undefined) return Buffer.compare(present, bytes) === 0 ? 'created' : 'exists';
      objects.set(name, Buffer.from(bytes));
      return 'created';
    },
    async get(name, { range, signal } = {}) {
      assertValidObject(name);
      signal?.throwIfAborted();
      const bytes = objects.get(name);
      return bytes && Buffer.from(bytes.subarray(range?.start, range?.end));
    },
    async *list(prefix, { after = '', signal } = {}) {
      signal?.throwIfAborted();
      const listed = [...objects].filter(([name]) => name.startsWith(prefix) && name > after);
      for (const [name, { length }] of listed.sort(([one], [other]) => (one < other ? -1 : 1)))
        yield { name, bytes: length };
    },
    async delete(name, { signal } = {}) {
      assertValidObject(name);
      signal?.throwIfAborted();
      objects.delete(name);
    },
  };
}
