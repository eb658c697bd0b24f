/** The thread for selectors that may take long. The node ends it when one takes too long. */

import { limits } from '../config/config.ts';
import { TercetError } from '../errors/errors.ts';
import { isWithinSize } from '../query/selector.ts';
import { answerQuestions } from '../runtime/thread-port.ts';
import { perform, type SelectorAnswer, type SelectorQuestion, SelectorWork } from './selector-work.ts';

const keptMax = 16;
/** Ordered by last use, the most recent last. */
const kept = new Map<number, SelectorWork>();

answerQuestions<SelectorQuestion>(
  ({ input, number, selector, task }): SelectorAnswer => {
    const work = selector === undefined ? kept.get(number) : new SelectorWork(selector);
    if (work === undefined) return { kind: 'unknown_selector' };
    kept.delete(number);
    kept.set(number, work);
    if (kept.size > keptMax) kept.delete(kept.keys().next().value!);
    const result = perform(work, task, input);
    // The normal form of a selector has a few more values than the selector itself.
    const sizeMax = limits.selectorSizeMax + 3 * limits.selectorConditionsMax;
    const isSmall = task === 'shown' || isWithinSize(result, sizeMax);
    return isSmall ? { kind: 'done', result } : { kind: 'too_large' };
  },
  (error) => (error instanceof TercetError ? { code: error.code, reason: error.reason } : error),
);
