/**
 * Keeps a worker's watch between two long polls of `_template_updates` (sync/template-endpoint.ts). A template may have too many databases
 * to list them in each answer, or in a continuation. Only server admins can make a node keep a watch.
 *
 * A continuation counts once. A worker that has lost an answer repeats the former one, and so gets the whole list again.
 */

import type { NodeServices } from '../../../replication/services/node-services.ts';
import type { TemplateWatch } from '../../../replication/services/template-updates.ts';

/** Behind a load balancer, a worker's polls go to the other nodes meanwhile. */
const pauseMsMax = 120_000;

export interface ResumableTemplateWatch {
  readonly template: string;
  readonly watch: TemplateWatch;
  /** Aborts when the watch may have more. The request that reads the watch renews it. */
  readonly news: { change: AbortController };
}

export class PausedTemplateWatches {
  readonly #services: Pick<NodeServices, 'clock' | 'random'>;
  readonly #paused = new Map<string, { readonly watching: ResumableTemplateWatch; cancel(): void }>();
  #isClosed = false;

  constructor(services: Pick<NodeServices, 'clock' | 'random'>) {
    this.#services = services;
  }

  /** Returns the continuation. */
  pause(watching: ResumableTemplateWatch): string {
    const { clock, random } = this.#services;
    const continuation = random.hex(8);
    const cancel = clock.after(pauseMsMax, () => this.#take(continuation)?.watch.close());
    this.#paused.set(continuation, { watching, cancel });
    if (this.#isClosed) this.close();
    return continuation;
  }

  resume(continuation: string, template: string): ResumableTemplateWatch | undefined {
    return this.#paused.get(continuation)?.watching.template === template ? this.#take(continuation) : undefined;
  }

  close(): void {
    this.#isClosed = true;
    for (const continuation of this.#paused.keys()) this.#take(continuation)?.watch.close();
  }

  #take(continuation: string): ResumableTemplateWatch | undefined {
    const paused = this.#paused.get(continuation);
    this.#paused.delete(continuation);
    paused?.cancel();
    return paused?.watching;
  }
}
