import { inspect } from 'node:util';
import type { TestError } from 'vitest';
import type { Reporter, TestModule } from 'vitest/node';
import { hasLongVariant, tierOf } from './jobs.ts';

/** When more tests than this are skipped without a reason, a filter on the command line left them out. */
const namedMax = 40;
const slowestCount = 10;
const slowMsMin = 1_000;
const messageLengthMax = 400;

export interface Suite {
  /** The test files of all tiers. */
  readonly files: readonly string[];
  readonly isLong: boolean;
}

/**
 * Ends a run with one plain line, `12 passed, 0 failed`, for readers who see only the tail of a log. Before it stand the slowest
 * files, everything that was left out, so that nobody takes for tested what this run did not test, and each failure.
 */
export function closingLine(suite: Suite): Reporter {
  return {
    onTestRunEnd(modules, unhandledErrors) {
      const tests = modules.flatMap((module) => [...module.children.allTests()]);
      const count = (state: string) => tests.filter((test) => test.result().state === state).length;
      // A module that fails to load has no tests to count, and an error outside of any test counts as well.
      const failures = [
        ...tests.flatMap((test) => {
          const { errors, state } = test.result();
          return state === 'failed' ? [failure(`${test.module.relativeModuleId} > ${test.fullName}`, errors)] : [];
        }),
        ...modules
          .filter((module) => module.state() === 'failed' && module.errors().length > 0)
          .map((module) => failure(module.relativeModuleId, module.errors())),
        ...unhandledErrors.map((error) => failure(outsideOfTests(modules), [error])),
      ];
      const left = count('skipped') > 0 ? `, ${count('skipped')} skipped` : '';
      for (const line of [...slowest(modules), ...skipped(modules), ...leftOut(modules, suite), ...failures])
        console.log(line);
      console.log(`${count('passed')} passed, ${failures.length} failed${left}`);
    },
  };
}

/** Vitest does not say in which file a worker died. */
function outsideOfTests(modules: readonly TestModule[]): string {
  const unfinished = modules.filter((module) => ['pending', 'queued'].includes(module.state()));
  return ['outside of any test', ...unfinished.map((module) => `${module.relativeModuleId} did not end`)].join(', ');
}

function failure(where: string, [error]: readonly TestError[]): string {
  // Vitest does not turn `expected` into a text for an error outside of any test.
  const short = (text: unknown = '') =>
    (typeof text === 'string' ? text : inspect(text)).replace(/\s+/g, ' ').slice(0, messageLengthMax);
  // A message shows only the beginnings of long values, which are often the same.
  const isCut = error?.message.includes('…') && error.actual !== undefined;
  const values = isCut ? ` (got ${short(error?.actual)}, wanted ${short(error?.expected)})` : '';
  return `FAILED: ${where}: ${short(error?.message)}${values}`;
}

function slowest(modules: readonly TestModule[]): readonly string[] {
  const wallMs = (module: TestModule) => module.diagnostic().duration;
  const processorMs = (module: TestModule) => module.meta().processorMs ?? 0;
  const line = (some: readonly TestModule[], name: string) => {
    const sums = [wallMs, processorMs].map((msOf) => some.reduce((ms, module) => ms + msOf(module), 0));
    return `${sums.map((ms) => `${(ms / 1_000).toFixed(0).padStart(5)} s`).join('')}  ${name}`;
  };
  const lines = modules
    .filter((module) => wallMs(module) >= slowMsMin)
    .sort((one, other) => wallMs(other) - wallMs(one))
    .slice(0, slowestCount)
    .map((module) => line([module], module.relativeModuleId));
  if (lines.length === 0) return [];
  return ['The slowest files, with wall time and processor time:', ...lines, line(modules, 'all files')];
}

/** The tests of one file that give the same reason share a line. */
function skipped(modules: readonly TestModule[]): readonly string[] {
  const unexplained: string[] = [];
  const explained = modules.flatMap((module) => {
    const namesByReason = new Map<string, string[]>();
    for (const test of module.children.allTests()) {
      const result = test.result();
      if (result.state !== 'skipped') continue;
      if (result.note === undefined) unexplained.push(test.fullName);
      else namesByReason.set(result.note, [...(namesByReason.get(result.note) ?? []), test.fullName]);
    }
    return [...namesByReason].map(([reason, names]) => {
      const what = names.length === 1 ? names[0] : `${names.length} tests of ${module.relativeModuleId}`;
      return `${what} (${reason.trim()})`;
    });
  });
  const named = unexplained.length <= namedMax ? [...unexplained, ...explained] : explained;
  return named.map((text) => `NOT TESTED HERE: ${text}`);
}

/** Says nothing after a run of chosen files: the person who chose them knows that there are others. */
function leftOut(modules: readonly TestModule[], { files, isLong }: Suite): readonly string[] {
  const ran = new Set(modules.map((module) => module.relativeModuleId));
  const missed = (tier: string) => files.filter((path) => tierOf(path) === tier && !ran.has(path)).length;
  const [daily, rest] = [missed('daily'), missed('rest')];
  if (isLong || (daily > 0 && rest > 0)) return [];
  const others = `LEFT OUT: ${rest} files with processes, browsers, faulty disks, the package or long waits: npm run test:rest`;
  const long = `LEFT OUT: the long variants of ${files.filter(hasLongVariant).length} files: npm run test:long`;
  return rest > 0 ? [others, long] : [long];
}
