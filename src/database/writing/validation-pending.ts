/**
 * The outcome of a write that must be judged first, or again, or whose text needs its state first (text-states.ts).
 * {@link WriteValidator} writes it again, so clients do not see this outcome.
 */

import { failure } from '../../errors/errors.ts';
import type { EditOutcome } from '../model.ts';

export const validationPendingError = failure(
  'service_unavailable',
  'The functions that decide on writes have changed meanwhile; try again.',
);

export function validationPendingOutcome(id: string): EditOutcome {
  return { kind: 'failed', id, error: validationPendingError };
}

export function isValidationPending(outcome: EditOutcome): boolean {
  return outcome.kind === 'failed' && outcome.error === validationPendingError;
}
