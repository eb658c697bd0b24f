/**
 * Keeps compaction and deletion away from the records of a database while a backup or another long reader needs them.
 * The node's catalog (databases.ts) has one. A hold belongs to the number under which the records are stored. So it
 * lasts when a strategy switch gives the records to a successor, and when their database is replaced or deleted.
 */

export class CompactionHolds {
  readonly #held = new Map<number, { holds: number; readonly waiting: Set<() => void> }>();

  /** Returns the function that ends the hold. */
  hold(number: number): () => void {
    const held = this.#held.get(number) ?? { holds: 0, waiting: new Set() };
    this.#held.set(number, held);
    held.holds += 1;
    let isReleased = false;
    return () => {
      if (isReleased) return;
      isReleased = true;
      held.holds -= 1;
      if (held.holds > 0) return;
      this.#held.delete(number);
      for (const work of held.waiting) work();
    };
  }

  isHeld(number: number): boolean {
    return this.#held.has(number);
  }

  /** Calls `work` at once, or when the last hold has ended. */
  whenFree(number: number, work: () => void): void {
    const held = this.#held.get(number);
    if (held === undefined) work();
    else held.waiting.add(work);
  }
}
