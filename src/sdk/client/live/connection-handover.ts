/**
 * Keeps the client's `_news` connection open until its successor takes over (database-change-watcher.ts). Each new subscription
 * needs a new connection. Without the overlap, a change between the two would make every feed of the database read.
 */

import { abortableSleep, onAbort } from '../requests/waiting.ts';

/** A connection begins at the replica's present position. The former one gets this long to bring the batches up to there. */
const overlapMs = 100;

export class ConnectionHandover {
  /** The connection whose lines the feeds get. */
  #serving: AbortController | undefined;

  /** @param replaced ends the request until it serves. After that, only a successor or `close` ends it */
  async *open<Line>(replaced: AbortSignal, request: (signal: AbortSignal) => AsyncIterable<Line>): AsyncIterable<Line> {
    const own = new AbortController();
    const release = onAbort(replaced, () => own.abort());
    try {
      for await (const line of request(own.signal)) {
        if (this.#serving !== own) {
          if (this.#serving) await abortableSleep(overlapMs, own.signal);
          own.signal.throwIfAborted();
          release();
          this.close();
          this.#serving = own;
        }
        yield line;
      }
    } finally {
      release();
      // A node may have refused the successor because it has too many connections.
      if (this.#serving === own || !own.signal.aborted) this.close();
    }
  }

  close(): void {
    this.#serving?.abort();
    this.#serving = undefined;
  }
}
