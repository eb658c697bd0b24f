/** What the runs themselves say about their method: the commit, the machine, the commands and their failures. */

import type { BenchReport } from '../report.ts';
import { fullSizes } from '../settings.ts';
import { formatFigure } from './figures.ts';

export function describeRuns(runs: readonly BenchReport[]): string {
  const { commit, machine } = runs[0]!;
  const fsyncs = runs.map((run) => run.machine.disk.fsyncMsMedian);
  const [fastest, slowest] = [Math.min(...fsyncs), Math.max(...fsyncs)].map(formatFigure);
  return [
    `All figures measure commit ${commit.id} under Node ${machine.node.slice(1)}. The machine has ${machine.cores} cores (${machine.processor}),`,
    `${Math.round(machine.memoryBytes / 2 ** 30)} GiB of memory, and ${machine.disk.fileSystem} with an fsync of ${fastest} to ${slowest} ms.`,
  ].join('\n');
}

function commandOf({ settings }: BenchReport): string {
  const sizes = { rounds: 'rounds', documents: 'grownDocuments', sizes: 'agedSizes' } as const;
  const changed = Object.entries(sizes).filter(([, name]) => String(settings[name]) !== String(fullSizes[name]));
  const flags = changed.map(([flag, name]) => ` --${flag} ${settings[name]}`).join('');
  return `npm run bench -- --only ${settings.parts} --systems ${settings.systems}${flags}`;
}

export function listCommands(runs: readonly BenchReport[]): string {
  const problems = runs.flatMap((run) => run.problems).map((problem) => problem.trim());
  const failures = problems.length === 0 ? [] : ['', 'These measurements failed:', '', '```text', ...problems, '```'];
  return ['```sh', ...runs.map(commandOf), '```', ...failures].join('\n');
}
