/**
 * Validates writes in the function thread when a design document's `validate_doc_update` is a Mango selector (language
 * `query`) in place of JavaScript. A write passes if it matches:
 *
 *     {"newDoc": {"title": {"$type": "string"}}, "$or": [{"oldDoc": null}, {"oldDoc.locked": false}]}
 */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { compileSelector } from '../../core/query/selector.ts';
import { formatCompilationError } from './function-names.ts';
import { type DesignFunctionFailure, validationFunctionPath } from './thread-messages.ts';

/** Takes the arguments of a validation as a JSON array. Undefined accepts the write. */
export type SelectorWriteValidator = (text: string) => DesignFunctionFailure | undefined;

/** Undefined: the design document has no such selector. */
export function createSelectorValidator(id: string, design: JsonObject): SelectorWriteValidator | undefined {
  const { language, validate_doc_update: selector } = design;
  if (language !== 'query' || typeof selector !== 'object') return undefined;
  // Compiling may take long, so it waits for the first write, whose time is limited.
  let compiled: SelectorWriteValidator | undefined;
  return (text) => {
    compiled ??= compileValidator(id, selector);
    return compiled(text);
  };
}

function compileValidator(id: string, selector: unknown): SelectorWriteValidator {
  try {
    const matches = compileSelector(selector);
    return (text) => {
      const [newDoc, oldDoc] = JSON.parse(text) as readonly unknown[];
      return matches({ newDoc, oldDoc }) ? undefined : { code: 'forbidden', reason: 'document is not valid' };
    };
  } catch (error) {
    if (!(error instanceof TercetError)) throw error;
    // A replicated design document is stored without a check.
    const reason = `${formatCompilationError(validationFunctionPath, error.reason)} (${id})`;
    return () => ({ code: 'compilation_error', reason });
  }
}
