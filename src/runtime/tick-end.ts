/**
 * The end of a turn of the event loop. Work that was gathered during the turn runs here, after all events of the turn
 * were handled.
 *
 *     requests read ──► gathered edits are checked ──► proposed to the core ──► frames leave
 *     └─ one turn's events ─┘   └────────────────── the same turn's end ─────────────────┘
 *
 * Work that such work adds runs in the same end. With a `setImmediate` for every step, each step would wait for another
 * turn, which takes a millisecond or two under load. Settled promises continue between two steps.
 */

/** After this many rounds, the events of the next turn come first, even if there is still new work. */
const roundsMax = 8;

let waiting: (() => void)[] = [];
/** The number of rounds of the present end. */
let rounds = 0;
/** Whether an end is scheduled or going on. */
let isDue = false;

/**
 * Runs `work` at the end of this turn, never before this call returns. An error of `work` becomes an uncaught exception,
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
  // tick that it asks for comes after the microtasks that these add.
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
