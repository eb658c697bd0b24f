/**
 * Defers work to the end of the present tick of the event loop, after all its events. Writes, Raft proposals and frames
 * for peers use it to form batches.
 *
 *     requests read ──► batched edits are checked ───► proposed to the core ──► frames leave
 *     └─ one tick's events ─┘   └────────────────── the same tick's end ─────────────────┘
 *
 * Work that such work adds runs in the same end. With a `setImmediate` for every step, each step would wait for another
 * tick, which takes a millisecond or two under load. Promise callbacks run between two steps.
 */

/** After this many rounds, the events of the next tick come first, even if there is still new work. */
const roundsMax = 8;

let waiting: (() => void)[] = [];
/** The number of rounds of the present end. */
let rounds = 0;
/** Whether an end is scheduled or going on. */
let isDue = false;

/**
 * Runs `work` at the end of this tick, never before this call returns. An error of `work` becomes an uncaught exception,
 * and the other work is still done.
 */
export function runAtEndOfTick(work: () => void): void {
  waiting.push(work);
  if (isDue) return;
  isDue = true;
  setImmediate(runRound);
}

function runRound(): void {
  const works = waiting;
  waiting = [];
  rounds += 1;
  // `continueOrFinish` must run after everything that the work's promises lead to. A microtask comes after their reactions, and the
  // `nextTick` that it asks for comes after the microtasks that these add.
  queueMicrotask(() => process.nextTick(continueOrFinish));
  for (const work of works) {
    try {
      work();
    } catch (error) {
      // Each error is thrown by itself, as an uncaught exception.
      setImmediate(() => {
        throw error;
      });
    }
  }
}

function continueOrFinish(): void {
  if (waiting.length > 0 && rounds < roundsMax) return runRound();
  rounds = 0;
  isDue = waiting.length > 0;
  if (isDue) setImmediate(runRound);
}
