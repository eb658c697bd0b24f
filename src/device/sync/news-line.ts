/** The one connection on which a tab waits for changes of all its databases. */

import { linesOf } from '../../client/calls.ts';
import { backOffMs, pause } from '../../client/waiting.ts';
import type { Nodes } from './nodes.ts';

/** A quiet line is renewed after five minutes. That renews the session, and finds a node that is cut off from the others. */
const path = '/_news?heartbeat=20000&timeout=300000';
const silenceMs = 45_000;

export class NewsLine {
  readonly #nodes: Nodes;
  readonly #onFault: (error: unknown) => void;
  readonly #listeners = new Map<string, () => void>();
  #line: AbortController | undefined;
  #url: string | undefined;

  constructor(nodes: Nodes, onFault: (error: unknown) => void) {
    this.#nodes = nodes;
    this.#onFault = onFault;
  }

  /** The listener is called when the database may have changed, and when the line breaks. Without one, the listening ends. */
  listen(database: string, listener?: () => void): void {
    const listeners = this.#listeners;
    if (listeners.get(database) === listener && this.#url === this.#nodes.url) return;
    if (listener) listeners.set(database, listener);
    else listeners.delete(database);
    this.#url = this.#nodes.url;
    this.#line?.abort();
    this.#line = new AbortController();
    if (listeners.size > 0) void this.#follow(this.#line.signal);
  }

  async #follow(signal: AbortSignal): Promise<void> {
    for (let round = 0; !signal.aborted; round++) {
      try {
        // The first pause lets databases that open together share one request.
        await pause(round && backOffMs(round), signal);
        const body = { databases: [...this.#listeners.keys()] };
        await this.#nodes.ask(path, { body, signal, silenceMs }, async (chunks) => {
          for await (const line of linesOf(chunks))
            if (line) this.#listeners.get(JSON.parse(line).db_name)?.();
        });
      } catch (error) {
        if (signal.aborted) return;
        this.#onFault(error);
        for (const listener of this.#listeners.values()) listener();
      }
    }
  }
}
