import { inspect } from 'node:util';
import type { TestError } from 'vitest';
import type { Reporter, TestCase, TestModule } from 'vitest/node';
import { onlyInLongRuns } from './cases.ts';

const messageLengthMax = 400;

/**
 * Ends a run with one plain line, `12 passed, 0 failed`, for readers who see only the tail of a log. Before it stands everything that
 * was skipped, so that nobody takes for tested what this run did not test, and each failure. `.ci/run` reads these lines.
 */
export function closingLine(): Reporter {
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
      for (const line of tests.flatMap(shownStrategy).sort()) console.log(line);
      const long = tests.filter((test) => skipReasonOf(test) === onlyInLongRuns).length;
      if (long > 0) console.log(`LEFT OUT: ${long} of the tests (${onlyInLongRuns})`);
      // The person who chose tests by their names knows that there are others.
      const unfiltered = modules.filter(({ project }) => project.globalConfig.testNamePattern === undefined);
      for (const line of [...unfiltered.flatMap(notTested), ...failures]) console.log(line);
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
  const cause = error?.cause?.message ? ` (caused by ${short(error.cause.message)})` : '';
  return `FAILED: ${where}: ${short(error?.message)}${values}${cause}`;
}

/** A newcomer would not find these few tests among thousands. */
function shownStrategy(test: TestCase): readonly string[] {
  const [, name] = /^test\/strategies\/(.*)\.test\.ts$/.exec(test.module.relativeModuleId) ?? [];
  return name !== undefined && test.result().state === 'passed' ? [`✓ ${name}: ${test.fullName}`] : [];
}

/** Undefined for a test that was not skipped. A whole suite can give a reason only in its name. */
function skipReasonOf(test: TestCase): string | undefined {
  const result = test.result();
  if (result.state !== 'skipped') return undefined;
  if (test.fullName.includes(onlyInLongRuns)) return onlyInLongRuns;
  return result.note?.trim() ?? 'by a condition in the file, or by a failed hook';
}

/** The tests of one file that give the same reason share a line. */
function notTested(module: TestModule): readonly string[] {
  const tests = [...module.children.allTests()];
  return [...new Set(tests.map(skipReasonOf))].flatMap((reason) => {
    if (reason === undefined || reason === onlyInLongRuns) return [];
    const [first, ...others] = tests.filter((test) => skipReasonOf(test) === reason);
    const more = others.length > 0 ? `, and ${others.length} more` : '';
    return [`NOT TESTED HERE: ${module.relativeModuleId} > ${first!.fullName}${more} (${reason})`];
  });
}
