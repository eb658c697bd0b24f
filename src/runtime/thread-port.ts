/** The inner side of a {@link Thread}: answers its questions one after the other. */

import { parentPort } from 'node:worker_threads';
import { assert } from '../errors/errors.ts';
import { outOfMemoryStatus, type ThreadOrder } from './thread.ts';

/** Ends the calling thread as a full heap does, for memory that lies outside of its heap. */
export function exitOutOfMemory(): never {
  process.exit(outOfMemoryStatus);
}

/** @param told turns an error into the plain data that the asking side gets */
export function answerQuestions<Question>(
  answer: (question: Question, giveSign: (sign: unknown) => void) => Promise<unknown> | unknown,
  told: (error: unknown) => unknown,
): void {
  const port = parentPort;
  assert(port !== null, 'this module runs in a thread');
  let work: Promise<void> = Promise.resolve();
  port.on('message', (order: ThreadOrder<Question>) => {
    if (order === 'end') process.exit();
    const { number, question } = order;
    work = work.then(async () => {
      try {
        port.postMessage({
          number,
          answer: await answer(question, (sign) => port.postMessage({ number, sign })),
        });
      } catch (error) {
        port.postMessage({ number, error: told(error) });
      }
    });
  });
}
