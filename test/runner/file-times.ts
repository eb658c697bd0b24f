/** Tells where the time of a run went: the slowest files on the terminal, and all files in a table for each job. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Reporter, TestModule } from 'vitest/node';

const slowestCount = 10;

const wallMs = (module: TestModule) => module.diagnostic().duration;
const processorMs = (module: TestModule) => module.meta().processorMs ?? 0;

function row(modules: readonly TestModule[], name: string): string {
  const sums = [wallMs, processorMs].map((msOf) => modules.reduce((ms, module) => ms + msOf(module), 0));
  return `${sums.map((ms) => `${(ms / 1_000).toFixed(1).padStart(7)} s`).join('')}  ${name}`;
}

export function fileTimes(directory: string): Reporter {
  return {
    onTestRunEnd(all) {
      for (const job of new Set(all.map(({ project }) => project.name))) {
        const modules = all.filter(({ project }) => project.name === job).sort((a, b) => wallMs(b) - wallMs(a));
        const rows = [row(modules, 'all files'), ...modules.map((module) => row([module], module.relativeModuleId))];
        const path = join(directory, `${job}.txt`);
        mkdirSync(directory, { recursive: true });
        writeFileSync(path, `${rows.join('\n')}\n`);
        console.log([`Wall time and processor time, from ${path}:`, ...rows.slice(0, 1 + slowestCount)].join('\n'));
      }
    },
  };
}
