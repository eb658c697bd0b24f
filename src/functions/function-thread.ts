/** The thread for validations and filters. It runs users' functions, so the node may end it at any moment. */

import { workerData } from 'node:worker_threads';
import type { WorkerThreadData } from '../runtime/thread.ts';
import { serveThreadRequests } from '../runtime/thread-server.ts';
import { DesignFunctionRunner } from './design-function-runner.ts';
import { loadQuickJsEngine } from './quickjs-engine.ts';
import type { SandboxLimits } from './sandbox.ts';
import type { DesignFunctionRequest } from './thread-messages.ts';

const { data: limits } = workerData as WorkerThreadData<SandboxLimits>;
const runner = loadQuickJsEngine(limits.engineBytesMax).then((engine) => new DesignFunctionRunner(engine, limits));

serveThreadRequests<DesignFunctionRequest>(
  async (request, reportProgress) => (await runner).handle(request, reportProgress),
  // Errors of users' functions are answers. Any other error may have damaged the engine, so the thread ends and a new one
  // starts.
  (error) => {
    throw error;
  },
);
