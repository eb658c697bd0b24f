/**
 * The entry of the worker thread that runs users' validation functions and changes filters in QuickJS. The dispatcher
 * (design-function-dispatcher.ts) starts it, and ends it when a function does not stop.
 */

import { workerData } from 'node:worker_threads';
import type { WorkerThreadData } from '../../core/runtime/thread.ts';
import { serveThreadRequests } from '../../core/runtime/thread-server.ts';
import { DesignFunctionRunner } from './design-function-runner.ts';
import { loadQuickJsEngine } from './quickjs-engine.ts';
import type { SandboxLimits } from './sandbox.ts';
import type { DesignFunctionRequest } from './thread-messages.ts';

const { data: limits } = workerData as WorkerThreadData<SandboxLimits>;
const runner = loadQuickJsEngine(limits.engineBytesMax).then((engine) => new DesignFunctionRunner(engine, limits));

serveThreadRequests<DesignFunctionRequest>(
  async (request, reportProgress) => (await runner).handle(request, reportProgress),
  // Errors of users' functions are responses. Any other error may have damaged the engine, so the thread is replaced.
  (error) => {
    throw error;
  },
);
