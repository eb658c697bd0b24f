/**
 * The main thread's handle on one worker thread that runs the functions of design documents. The dispatcher sends its
 * requests through it, and it first loads the design documents that the thread lacks.
 */

import { WorkerThread, type WorkerThreadOptions } from '../../core/runtime/thread.ts';
import {
  type DesignFunctionRequest,
  type SerializedDesignDocument,
  type TimedResult,
  unknownDesignDocResponse,
} from './thread-messages.ts';

type ThreadResponse<Result> = TimedResult<Result> | typeof unknownDesignDocResponse;

/** Most digests that are remembered; the thread itself keeps fewer documents. */
const loadedMax = 1_000;

export class DesignFunctionThreadClient {
  readonly #thread: WorkerThread<DesignFunctionRequest>;
  readonly #loaded = new Set<string>();
  /** False for a new thread. It has to load its engine first, and that time does not count for limits. */
  #isWarm = false;

  constructor(options: WorkerThreadOptions) {
    this.#thread = new WorkerThread(options);
  }

  /** @throws ThreadEndedError */
  async request<Result>(
    request: DesignFunctionRequest,
    designs: readonly SerializedDesignDocument[],
    timeMsMax: number,
  ): Promise<TimedResult<Result>> {
    try {
      for (;;) {
        if (!this.#isWarm || !designs.every(({ digest }) => this.#loaded.has(digest))) await this.#load(designs);
        const response = await this.#thread.request<ThreadResponse<Result>>(request, timeMsMax);
        if (response !== unknownDesignDocResponse) return response;
        this.#loaded.clear();
      }
    } catch (cause) {
      this.#isWarm = false;
      this.#loaded.clear();
      throw cause;
    }
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  async #load(designs: readonly SerializedDesignDocument[]): Promise<void> {
    await this.#thread.request({ kind: 'load', designs });
    this.#isWarm = true;
    if (this.#loaded.size > loadedMax) this.#loaded.clear();
    for (const { digest } of designs) this.#loaded.add(digest);
  }
}
