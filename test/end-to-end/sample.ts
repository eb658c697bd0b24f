import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { root } from './build.ts';

/** Makes the sample data of `tercet dev` where the build did not: some seconds once, then nothing. */
export function makeSample(): Promise<void> {
  return run('make-sample.mjs');
}

/** Builds the example apps where `npm start` did not: some seconds once, then nothing. */
export function makeExamples(): Promise<void> {
  return run('make-examples.mjs');
}

/** Builds the console where the build did not. */
export function makeConsole(): Promise<void> {
  return run('make-console.mjs');
}

async function run(script: string): Promise<void> {
  await promisify(execFile)(process.execPath, [join(root, 'scripts', script)]);
}
