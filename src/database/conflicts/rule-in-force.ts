/**
 * Decides by which rule a replica resolves conflicts at this moment. Every place that resolves one asks here, under every strategy:
 * the write that makes the conflict, a read that joins the answers of replicas, and the work in the background.
 *
 * A merge says what no side said, and has no author whom a validation function could judge. `{a:1, b:0}` and `{a:0, b:1}` may each
 * pass a function that forbids `{a:1, b:1}`. So the conflict stays wherever a function decides on writes, or may do so.
 * Last-write-wins only chooses a side, and that side has passed.
 */

import type { ResolverRule } from '../../document/merge/resolve.ts';
import type { LeaderlessSettings } from '../../leaderless/core/leaderless-settings.ts';
import type { ConflictResolver } from '../settings.ts';

export interface RuleFacts {
  /** The rule that the settings of the database name. */
  readonly chosen: ConflictResolver | LeaderlessSettings['resolver'];
  readonly isSingleLeader: boolean;
  /** Also true while a design document is on its way to the disk, and while the replica lacks documents that others have. */
  readonly mayHaveValidation: () => boolean;
}

/** Undefined: conflicts stay. */
export function ruleInForce({
  chosen,
  isSingleLeader,
  mayHaveValidation,
}: RuleFacts): ResolverRule | undefined {
  if (chosen === 'keep' || chosen === 'siblings') return undefined;
  if (chosen === 'last-write-wins') return chosen;
  return isSingleLeader || mayHaveValidation() ? undefined : chosen;
}
