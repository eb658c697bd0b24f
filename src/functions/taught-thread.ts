/** A thread for functions that remembers which design documents it has. It gets missing ones before a question about them. */

import { Thread, type ThreadOptions } from '../runtime/thread.ts';
import { type FunctionQuestion, type LearnedDesign, type Timed, unknownDesign } from './questions.ts';

/** Most digests that are remembered; the thread itself keeps fewer documents. */
const taughtMax = 1_000;

export class TaughtThread {
  readonly #thread: Thread<FunctionQuestion>;
  readonly #taught = new Set<string>();
  /**
   * Whether the thread has answered before. A new one has to load its engine first, and that time does not count for limits.
   */
  #isWarm = false;

  constructor(options: ThreadOptions) {
    this.#thread = new Thread(options);
  }

  /** @throws ThreadEnded */
  async ask<Answer>(
    question: FunctionQuestion,
    designs: readonly LearnedDesign[],
    timeMsMax: number,
  ): Promise<Timed<Answer>> {
    try {
      for (;;) {
        if (!this.#isWarm || !designs.every(({ digest }) => this.#taught.has(digest))) await this.#teach(designs);
        const answer = await this.#thread.ask<Timed<Answer> | typeof unknownDesign>(question, timeMsMax);
        if (answer !== unknownDesign) return answer;
        this.#taught.clear();
      }
    } catch (cause) {
      this.#isWarm = false;
      this.#taught.clear();
      throw cause;
    }
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  async #teach(designs: readonly LearnedDesign[]): Promise<void> {
    await this.#thread.ask({ kind: 'learn', designs });
    this.#isWarm = true;
    if (this.#taught.size > taughtMax) this.#taught.clear();
    for (const { digest } of designs) this.#taught.add(digest);
  }
}
