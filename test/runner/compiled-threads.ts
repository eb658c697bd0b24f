/**
 * Starts the threads of the code under test from the build that end-to-end tests use. Loading TypeScript costs a thread more
 * processor time than all of its work in most tests, and a run starts hundreds.
 */

import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import threads, { Worker, type WorkerOptions } from 'node:worker_threads';
import { builtDirectory, threadModuleName } from '../end-to-end/build.ts';

// Building stops this thread for seconds. In the middle of a test, its nodes would lose their leader.
const built = builtDirectory();

class CompiledWorker extends Worker {
  constructor(module: string | URL, options?: WorkerOptions) {
    const [, name] = threadModuleName.exec(decodeURIComponent(String(module))) ?? [];
    if (name === undefined) super(module, options);
    // A compiled thread needs no loader, and would inherit each `--import` of the process.
    else super(pathToFileURL(join(built, `${name}.js`)), { ...options, execArgv: [] });
  }
}

// Test files share a process, and each one comes by here.
if (Worker.name !== CompiledWorker.name) {
  threads.Worker = CompiledWorker;
  syncBuiltinESMExports();
}
