/** The failure of a run, for any strategy: its violations, and the kind that they amount to. */

import type { Violation } from './history.ts';

export type FailureKind = 'crash' | 'correctness' | 'liveness';

export interface SimulationFailure {
  readonly kind: FailureKind;
  readonly violations: readonly Violation[];
}

/**
 * Runs the phases, which return their violations. An error that they throw is a crash of the code, and hides all else.
 * `stuckCheckers` are those that find missing answers, not wrong ones.
 */
export function findFailure(
  stuckCheckers: ReadonlySet<string>,
  runPhases: () => readonly Violation[],
): SimulationFailure | undefined {
  let violations: readonly Violation[];
  try {
    violations = runPhases();
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
    return { kind: 'crash', violations: [{ checker: 'crash', message }] };
  }
  if (violations.length === 0) return undefined;
  const isStuck = violations.every(({ checker }) => stuckCheckers.has(checker));
  return { kind: isStuck ? 'liveness' : 'correctness', violations };
}
