/** The worker thread for expensive Mango selectors. time-limited-selector.ts starts it, and ends it at a time limit. */

import { limits } from '../config/config.ts';
import { TercetError } from '../errors/errors.ts';
import { isJsonWithinSize } from '../query/selector.ts';
import { serveThreadRequests } from '../runtime/thread-server.ts';
import {
  runSelectorTask,
  SelectorEvaluator,
  type SelectorThreadRequest,
  type SelectorThreadResponse,
} from './selector-evaluator.ts';

const cachedMax = 16;
/** Ordered by last use, the most recent last. */
const cache = new Map<number, SelectorEvaluator>();

serveThreadRequests<SelectorThreadRequest>(
  ({ input, number, selector, task }): SelectorThreadResponse => {
    const evaluator = selector === undefined ? cache.get(number) : new SelectorEvaluator(selector);
    if (evaluator === undefined) return { kind: 'unknown_selector' };
    cache.delete(number);
    cache.set(number, evaluator);
    if (cache.size > cachedMax) cache.delete(cache.keys().next().value!);
    const result = runSelectorTask(evaluator, task, input);
    // The normal form of a selector has a few more values than the selector itself.
    const sizeMax = limits.selectorSizeMax + 3 * limits.selectorConditionsMax;
    const isSmall = task === 'project' || isJsonWithinSize(result, sizeMax);
    return isSmall ? { kind: 'done', result } : { kind: 'too_large' };
  },
  (error) => (error instanceof TercetError ? { code: error.code, reason: error.reason } : error),
);
