/** The request loop inside a worker thread (indexes, design functions, merges), which WorkerThread calls. */

import { parentPort } from 'node:worker_threads';
import { assert } from '../errors/errors.ts';
import { outOfMemoryExitCode, type WorkerThreadMessage } from './thread.ts';

/** Ends the calling thread as a full heap does, for memory that lies outside of its heap. */
export function exitThreadOutOfMemory(): never {
  process.exit(outOfMemoryExitCode);
}

/** @param serializeError turns an error into the plain data that the main thread gets */
export function serveThreadRequests<ThreadRequest>(
  handle: (request: ThreadRequest, reportProgress: (sign: unknown) => void) => Promise<unknown> | unknown,
  serializeError: (error: unknown) => unknown,
): void {
  const port = parentPort;
  assert(port !== null, 'this module runs in a thread');
  let work: Promise<void> = Promise.resolve();
  port.on('message', (received: WorkerThreadMessage<ThreadRequest>) => {
    if (received === 'end') process.exit();
    const { number, request } = received;
    work = work.then(async () => {
      try {
        port.postMessage({ number, answer: await handle(request, (sign) => port.postMessage({ number, sign })) });
      } catch (error) {
        port.postMessage({ number, error: serializeError(error) });
      }
    });
  });
}
