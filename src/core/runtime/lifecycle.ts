/** Starts the components of a node in order, and closes them in reverse order. node.ts adds every component to it. */

/** A part gets everything that it needs when it is made. It leaves out the steps in which it has nothing to do. */
export interface LifecycleComponent {
  /** Begins work of its own: timers, links, repairs. All parts exist by then, and those before it have started. */
  start?(): void | Promise<void>;
  /** Gives leadership to other nodes. The node still answers requests. */
  handOver?(): Promise<void>;
  /** Also called for a part that never started. The parts before it are still open. */
  close?(): void | Promise<void>;
}

export class NodeLifecycle {
  readonly #parts: LifecycleComponent[] = [];
  #closing: Promise<void> | undefined;

  add<Added extends LifecycleComponent>(part: Added): Added {
    this.#parts.push(part);
    return part;
  }

  async start(): Promise<void> {
    for (const part of this.#parts) await part.start?.();
  }

  /** All parts hand over at once, because each of them may wait for a node that does not answer. */
  async handOver(): Promise<void> {
    await Promise.all(this.#parts.map((part) => part.handOver?.()));
  }

  /** Closes the parts backwards, once. A part that fails does not keep the others open. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const failures: unknown[] = [];
    for (const part of this.#parts.toReversed()) {
      try {
        await part.close?.();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw new AggregateError(failures, 'The node did not close cleanly.');
  }
}
