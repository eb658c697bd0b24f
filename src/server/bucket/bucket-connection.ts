/**
 * Makes the requests of a node to its bucket, and remembers an outage, so that only the first request waits for a silent store.
 *
 * A slow request may mean a dead store or a busy link. So it only asks for a probe (bucket-monitor.ts), which is a small request.
 * When the probe fails too, all open requests end, and later ones fail at once until a probe succeeds.
 */

import type { Clock } from '../../core/runtime/ports.ts';
import { awaitUnlessAborted } from '../../core/runtime/timeouts.ts';
import { type ObjectRequestOptions, type ObjectStore, ObjectStoreError } from '../../storage/objects/object-store.ts';

const slowAfterMs = 1_000;
const probeMsMax = 4_000;
const requestMsMax = 60_000;

export class BucketConnection {
  /** Its `get`, `put` and `delete` fail at once during an outage. */
  readonly watched: ObjectStore;
  readonly store: ObjectStore;
  /** Why the last probe failed. */
  outage: ObjectStoreError | undefined;
  /** Why the last write failed. A store may answer probes, and still be full or refuse writes. */
  writeFailure: ObjectStoreError | undefined;
  readonly #clock: Clock;
  readonly #wantProbe: () => void;
  readonly #open = new Set<AbortController>();
  /** The requests that have failed here, and that the store has not ended yet. Nothing can interrupt a call of a file system. */
  #stuckRequests = 0;
  #isClosed = false;

  constructor(store: ObjectStore, clock: Clock, wantProbe: () => void) {
    this.store = store;
    this.#clock = clock;
    this.#wantProbe = wantProbe;
    this.watched = {
      location: store.location,
      get: (name, { range } = {}) => this.#watch((options) => store.get(name, { ...options, ...(range && { range }) })),
      put: (name, bytes) => this.#recordWrite(this.#watch((options) => store.put(name, bytes, options))),
      delete: (name) => this.#watch((options) => store.delete(name, options)),
      list: (prefix, options) => store.list(prefix, options),
    };
  }

  /** Runs a small read, whose outcome begins or ends an outage. @throws ObjectStoreError */
  async probeRead<Result>(read: (options: ObjectRequestOptions) => Promise<Result>): Promise<Result> {
    try {
      const result = await this.#request(probeMsMax, read);
      this.outage = undefined;
      return result;
    } catch (error) {
      if (error instanceof ObjectStoreError) this.#beginOutage(error);
      throw error;
    }
  }

  /** Runs a small write, whose success lets uploads begin again. @throws ObjectStoreError */
  async probeWrite<Result>(write: (options: ObjectRequestOptions) => Promise<Result>): Promise<Result> {
    const result = await this.#recordWrite(this.#request(probeMsMax, write));
    this.writeFailure = undefined;
    return result;
  }

  close(): void {
    this.#isClosed = true;
    this.#beginOutage(new ObjectStoreError('unavailable', 'The node is closing.'));
  }

  #beginOutage(error: ObjectStoreError): void {
    this.outage = error;
    for (const request of this.#open) request.abort(error);
  }

  #recordWrite<Result>(write: Promise<Result>): Promise<Result> {
    return write.catch((error: unknown) => {
      if (error instanceof ObjectStoreError) this.writeFailure = error;
      throw error;
    });
  }

  async #watch<Result>(work: (options: ObjectRequestOptions) => Promise<Result>): Promise<Result> {
    if (this.outage !== undefined) throw this.outage;
    const doubt = () => {
      this.#wantProbe();
      cancel = this.#clock.after(probeMsMax, doubt);
    };
    let cancel = this.#clock.after(slowAfterMs, doubt);
    try {
      return await this.#request(requestMsMax, work);
    } catch (error) {
      if (this.outage === undefined) this.#wantProbe();
      throw error;
    } finally {
      cancel();
    }
  }

  async #request<Result>(msMax: number, work: (options: ObjectRequestOptions) => Promise<Result>): Promise<Result> {
    if (this.#isClosed) throw new ObjectStoreError('unavailable', 'The node is closing.');
    // Each stuck call holds one of the few threads that the node's own disk needs, too.
    if (this.#stuckRequests > 0 && this.outage !== undefined) throw this.outage;
    const request = new AbortController();
    const late = `${this.store.location} has not answered within ${msMax / 1_000} s.`;
    const cancel = this.#clock.after(msMax, () => request.abort(new ObjectStoreError('unavailable', late)));
    this.#open.add(request);
    const { signal } = request;
    const working = work({ signal });
    try {
      const done = await awaitUnlessAborted(signal, () => working.then((result) => ({ result })));
      if (done !== undefined) return done.result;
      this.#stuckRequests += 1;
      void Promise.allSettled([working]).then(() => {
        this.#stuckRequests -= 1;
      });
      throw signal.reason;
    } finally {
      this.#open.delete(request);
      cancel();
    }
  }
}
