/**
 * The outcome of a write that must be judged first, or again. {@link Validation} does that, so clients do not see this
 * outcome.
 */

import { failure } from '../errors.ts';
import type { EditOutcome } from './model.ts';

const error = failure(
  'service_unavailable',
  'The functions that decide on writes have changed meanwhile; try again.',
);

export function unjudged(id: string): EditOutcome {
  return { kind: 'failed', id, error };
}

export function isUnjudged(outcome: EditOutcome): boolean {
  return outcome.kind === 'failed' && outcome.error === error;
}
