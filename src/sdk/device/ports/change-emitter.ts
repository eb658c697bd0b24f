/** A minimal event emitter: the base class of the browser device, its replicas and drafts, behind `subscribe`. */

import { excludeFromProxies } from '../../client/reactive-proxies.ts';

export class SimpleEventEmitter<Payload = void> {
  readonly #all = new Set<(payload: Payload) => void>();

  constructor() {
    excludeFromProxies(this);
  }

  readonly subscribe = (listener: (payload: Payload) => void): (() => void) => {
    this.#all.add(listener);
    return () => void this.#all.delete(listener);
  };

  protected notify(payload: Payload): void {
    for (const listener of [...this.#all]) {
      try {
        listener(payload);
      } catch (error) {
        // A fault of the app's listener must not look like a failed write.
        void Promise.reject(error);
      }
    }
  }
}
