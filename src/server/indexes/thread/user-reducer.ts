/**
 * Runs a user's JavaScript reduce function of a view in its sandbox, behind the interface of the built-in reducers.
 * index-request-handler.ts creates one for a reduce query.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { ViewReducer } from '../../../core/query/built-in-reduces.ts';
import { type JavaScriptSandbox, SandboxFault } from '../../functions/sandbox.ts';
import type { IndexProgressCallback } from '../thread-messages.ts';

/** A longer reduction must be at most half as long as its input. Otherwise queries would carry whole documents. */
const reductionLengthMin = 4_906;

/** A user's function, by its number in a sandbox of its own. */
export interface CompiledSandboxFunction {
  readonly sandbox: JavaScriptSandbox;
  readonly number: number;
}

export function createCustomReducer(
  name: string,
  { number, sandbox }: CompiledSandboxFunction,
  reportProgress: IndexProgressCallback,
): ViewReducer {
  const call = (keys: string, values: string, isRereduce: boolean): unknown => {
    // A user's function may never return, so each call is announced first.
    reportProgress('reduce');
    let text: string;
    try {
      text = sandbox.call('reduce', number, keys, values, isRereduce);
    } catch (error) {
      if (!(error instanceof SandboxFault)) throw error;
      // As in CouchDB, a function that throws reduces its group to null, and other groups are not affected.
      if (error.kind === 'thrown') return null;
      throw failure('function_failed', `The reduce function failed: ${error.message}.`);
    }
    if (text.length > reductionLengthMin && text.length * 2 > values.length) {
      const sizes = `input size: ${values.length} output size: ${text.length}`;
      return { reduce_overflow_error: `Reduce output must shrink more rapidly: ${sizes}` };
    }
    return JSON.parse(text);
  };
  return {
    name,
    reduce: (rows) =>
      call(JSON.stringify(rows.map(({ id, key }) => [key, id])), JSON.stringify(rows.map(({ value }) => value)), false),
    rereduce: (reductions) => reductions.find(isReduceOverflow) ?? call('null', JSON.stringify(reductions), true),
  };
}

/** Whether this is the placeholder that is stored in place of a reduction that grew too much. */
export function isReduceOverflow(reduction: unknown): reduction is { readonly reduce_overflow_error: string } {
  return typeof reduction === 'object' && reduction !== null && 'reduce_overflow_error' in reduction;
}
