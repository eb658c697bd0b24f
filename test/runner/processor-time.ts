/**
 * Notes the processor time of each test file for file-times.ts. A file with far more wall time than processor time waits, and
 * shorter waits gain nothing in a file that computes.
 */

import { readFileSync } from 'node:fs';
import { aroundAll } from 'vitest';

declare module 'vitest' {
  interface TaskMeta {
    processorMs?: number;
  }
}

/** Of all threads, and on Linux also of the child processes that have ended. */
function processorMs(): number {
  const { user, system } = process.cpuUsage();
  const ownMs = (user + system) / 1_000;
  if (process.platform !== 'linux') return ownMs;
  // The fields `cutime` and `cstime` of proc(5) count hundredths of a second. The name before them may contain spaces.
  const [cutime, cstime] = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ').slice(13);
  return ownMs + (Number(cutime) + Number(cstime)) * 10;
}

// biome-ignore lint/correctness/noEmptyPattern: Vitest reads the names of fixtures from this pattern.
aroundAll(async (runFile, {}, file) => {
  const before = processorMs();
  await runFile();
  file.meta.processorMs = processorMs() - before;
});
