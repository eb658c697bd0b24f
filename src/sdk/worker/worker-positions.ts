/**
 * Stores how far a worker has come in each database, for worker.ts. Each position is a local document of `_templates`:
 *
 *     { "_id": "_local/worker/board/notify/board-5d1f…e2-main", "since": "42-5f1c…" }
 *
 * Only server admins reach these documents, the cluster's log brings them to all nodes, and no quota counts them. They leave no
 * tombstone and no change, so they wake nobody.
 */

import { hasHttpStatus, undefinedIfNotFound } from '../client/client-errors.ts';
import { retryOnNodeFailure } from '../client/live/feeds.ts';
import type { ClientCallExecutor } from '../client/requests/client-call-executor.ts';
import { documentUrlPath } from '../client/requests/url-paths.ts';
import type { Call } from '../client/types/client-types.ts';

const database = '_templates';
/** How long an outage may delay the stop of a worker. */
const lastWriteMs = 5_000;

interface PositionList {
  readonly rows: readonly { readonly id: string; readonly doc: { readonly since: string } }[];
}

export class WorkerPositions {
  readonly #calls: ClientCallExecutor;
  readonly #call: Call;
  readonly #prefix: string;
  readonly #stored = new Map<string, string>();

  constructor(calls: ClientCallExecutor, template: string, call: Call & { readonly checkpoint: string }) {
    this.#calls = calls;
    this.#call = { deadlineMs: call.deadlineMs, signal: call.signal };
    this.#prefix = `_local/worker/${template}/${call.checkpoint}/`;
  }

  /** The positions by the names of their databases. */
  async load(): Promise<ReadonlyMap<string, string>> {
    const prefix = this.#prefix;
    const query = { startkey: JSON.stringify(prefix), endkey: JSON.stringify(`${prefix}~`), include_docs: true };
    const request = { ...this.#call, database, path: '/_local_docs', query, isLong: true, mayBeOld: true };
    // Without `_templates`, the worker's next request names the missing template.
    const list = await retryOnNodeFailure(this.#call, () =>
      undefinedIfNotFound(this.#calls.json<PositionList>(request)),
    );
    for (const { doc, id } of list?.rows ?? []) this.#stored.set(id.slice(prefix.length), doc.since);
    return this.#stored;
  }

  /** @param since undefined deletes the position */
  async store(name: string, since: string | undefined): Promise<void> {
    if (since === this.#stored.get(name)) return;
    const request = { database, path: `/${documentUrlPath(this.#prefix + name)}`, mayBeOld: true };
    const write = (call: Call) =>
      since === undefined
        ? undefinedIfNotFound(this.#calls.json({ ...request, ...call, method: 'DELETE', write: 'idempotent' }))
        : this.#calls.json({ ...request, ...call, method: 'PUT', body: { since }, write: 'idempotent' });
    try {
      await retryOnNodeFailure(this.#call, () => write(this.#call)).catch((error) => {
        if (!this.#call.signal?.aborted) throw error;
        // A worker that is stopped has finished its change, so its position is still stored.
        return write({ deadlineMs: lastWriteMs });
      });
    } catch (error) {
      if (!hasHttpStatus(error, 404)) throw error;
      // `_templates` is being restored. Without this position, a later worker only repeats more.
      return this.#calls.options.onFault?.(error);
    }
    if (since === undefined) this.#stored.delete(name);
    else this.#stored.set(name, since);
  }
}
