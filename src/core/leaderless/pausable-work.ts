/** Long computations as generators. A node runs leaderless reads so in time slices, and the client in one go. */
export type PausableComputation<Result> = Generator<void, Result, void>;

/** Runs the work to its end, for a driver that has its thread to itself. */
export function runWithoutPausing<Result>(steps: PausableComputation<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
