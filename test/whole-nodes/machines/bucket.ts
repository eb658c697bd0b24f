/** The bucket of a run. It is a directory, so that commands can open it too. Nodes reach it over a link that may fail. */

import { join } from 'node:path';
import type { SeededRandom } from '../../../simulation/random.ts';
import { sleepUnlessAborted } from '../../../src/core/runtime/sleep.ts';
import { createDirectoryObjectStore } from '../../../src/storage/objects/directory-object-store.ts';
import {
  type ObjectRequestOptions,
  type ObjectStore,
  ObjectStoreError,
} from '../../../src/storage/objects/object-store.ts';
import type { HeldTime } from './held-time.ts';

/** `lossy`: the store does its work, and the answer is lost. `refusing`: as with an expired token. */
export interface BucketFault {
  readonly kind: 'down' | 'silent' | 'lossy' | 'refusing';
  /** Default: all machines. */
  readonly hosts?: readonly string[];
}

const silenceMs = 30_000;

export class Bucket {
  /** Without delays and faults. */
  readonly store: ObjectStore;
  readonly faults = new Set<BucketFault>();
  /** The machines that have tried to put or delete an object. */
  readonly writers = new Set<string>();
  readonly #deleted: ObjectStore;
  readonly #time: HeldTime;
  readonly #random: SeededRandom;

  constructor(directory: string, time: HeldTime, random: SeededRandom) {
    this.store = createDirectoryObjectStore(join(directory, 'bucket'));
    this.#deleted = createDirectoryObjectStore(join(directory, 'deleted-objects'));
    this.#time = time;
    this.#random = random;
  }

  get location(): string {
    return this.store.location;
  }

  /** For points in memory, which no sweep can see and so cannot spare. */
  get withDeletedObjects(): ObjectStore {
    return {
      ...this.store,
      get: async (...request) => (await this.store.get(...request)) ?? this.#deleted.get(...request),
    };
  }

  async #delete(name: string): Promise<void> {
    const bytes = await this.store.get(name);
    if (bytes) await this.#deleted.put(name, bytes);
    await this.store.delete(name);
  }

  /** The store as one process of a machine reaches it, until that process ends. */
  reachedFrom(host: string, ended: AbortSignal): ObjectStore {
    const { store } = this;
    const request = async <Result>(work: () => Promise<Result>, options: ObjectRequestOptions = {}) => {
      const { signal = new AbortController().signal } = options;
      const fault = [...this.faults].find(({ hosts }) => hosts?.includes(host) !== false)?.kind;
      await sleepUnlessAborted(this.#time, fault === 'silent' ? silenceMs : this.#random.between(1, 20), signal);
      signal.throwIfAborted();
      if (fault === undefined && !ended.aborted) return work();
      if (fault === 'lossy' && !ended.aborted) await work();
      if (fault === 'refusing') throw new ObjectStoreError('refused', `${store.location} refuses the key.`);
      throw new ObjectStoreError('unavailable', `${store.location} does not answer.`);
    };
    const write: typeof request = (work, options) => {
      this.writers.add(host);
      return request(work, options);
    };
    return {
      location: store.location,
      put: (name, bytes, options) => write(() => store.put(name, bytes), options),
      get: (name, options) => request(() => store.get(name, options), options),
      delete: (name, options) => write(() => this.#delete(name), options),
      async *list(prefix, options) {
        yield* await request(async () => store.list(prefix, options), options);
      },
    };
  }
}
