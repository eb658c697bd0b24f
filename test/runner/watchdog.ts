/**
 * Kills the process of a test file that does not end, so that the run goes on and its closing lines name the file. Vitest's timeouts
 * are timers of the test's own thread, and never fire in a deadlock or an endless loop.
 */

import { Worker } from 'node:worker_threads';
import { afterAll, inject } from 'vitest';

declare module 'vitest' {
  interface ProvidedContext {
    fileTimeoutMs: number;
  }
}

const program = `
  let timer;
  require('node:worker_threads').parentPort.on('message', (timeoutMs) => {
    clearTimeout(timer);
    if (timeoutMs !== 'ended') timer = setTimeout(() => process.kill(process.pid, 'SIGKILL'), timeoutMs);
  });`;

// Test files share a process, and each one comes by here.
const shared = globalThis as { tercetWatchdog?: Worker };
shared.tercetWatchdog ??= new Worker(program, { eval: true, execArgv: [] });
const watchdog = shared.tercetWatchdog;
watchdog.unref();
watchdog.postMessage(inject('fileTimeoutMs'));
afterAll(() => watchdog.postMessage('ended'));
