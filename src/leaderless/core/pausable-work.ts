/** Work that yields wherever its driver may turn to something else. A node runs it in time slices. */
export type PausableWork<Result> = Generator<void, Result, void>;

/** Runs the work to its end, for a driver that has its thread to itself. */
export function runWithoutPausing<Result>(steps: PausableWork<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
