/**
 * The internal outcome of a write that must first pass `validate_doc_update`, or whose text needs its CRDT state. A
 * write batch returns it, and write-validator.ts then repeats the write, so clients never see it.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { EditOutcome } from '../model.ts';

export const retryAfterValidationError = failure(
  'service_unavailable',
  'The functions that decide on writes have changed meanwhile; try again.',
);

export function retryAfterValidationOutcome(id: string): EditOutcome {
  return { kind: 'failed', id, error: retryAfterValidationError };
}

export function isRetryAfterValidation(outcome: EditOutcome): boolean {
  return outcome.kind === 'failed' && outcome.error === retryAfterValidationError;
}
