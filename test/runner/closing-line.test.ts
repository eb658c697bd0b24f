import { expect, test, vi } from 'vitest';
import type { TestModule } from 'vitest/node';
import { onlyInLongRuns } from './cases.ts';
import { closingLine } from './closing-line.ts';

interface Told {
  readonly state: 'passed' | 'failed' | 'skipped';
  readonly note?: string | undefined;
  readonly errors?: readonly Error[];
}

/** As much of a module as the closing line asks for. */
function moduleOf(
  results: readonly Told[],
  { errors = [] as readonly Error[], path = 'src/chosen.test.ts', globalConfig = {} } = {},
): TestModule {
  const tests = results.map((result, index) => ({
    module: { relativeModuleId: path },
    fullName: `test ${index}`,
    result: () => result,
  }));
  return {
    relativeModuleId: path,
    children: { allTests: () => tests },
    state: () => (errors.length > 0 ? 'failed' : 'passed'),
    errors: () => errors,
    project: { globalConfig },
  } as unknown as TestModule;
}

function report(modules: TestModule[], unhandled: { message: string }[] = []): string[] {
  const lines: string[] = [];
  vi.spyOn(console, 'log').mockImplementation((line: string) => void lines.push(line));
  closingLine().onTestRunEnd?.(modules, unhandled, 'passed');
  return lines;
}

test('the last lines name and count what failed, modules that did not load among it', () => {
  const results = [
    { state: 'passed' },
    { state: 'failed', errors: [new Error('1 is\n  not 2')] },
    { state: 'passed' },
  ] as const;
  expect(report([moduleOf(results), moduleOf([], { errors: [new Error('syntax')] })])).toEqual([
    'FAILED: src/chosen.test.ts > test 1: 1 is not 2',
    'FAILED: src/chosen.test.ts: syntax',
    '2 passed, 2 failed',
  ]);
});

test('a failure shows the values that its message has cut', () => {
  const error = Object.assign(new Error("expected 'a…' to be 'a…'"), { actual: 'ab', expected: 'ac' });
  expect(report([moduleOf([{ state: 'failed', errors: [error] }])])[0]).toContain('(got ab, wanted ac)');
  const unhandled = { ...error, message: error.message, expected: { code: 7 } };
  expect(report([], [unhandled])[0]).toContain('(got ab, wanted { code: 7 })');
});

test('the file whose worker died is named', () => {
  const unfinished = Object.assign(moduleOf([], { path: 'src/dying.test.ts' }), { state: () => 'pending' });
  expect(report([moduleOf([]), unfinished], [{ message: 'exited' }])).toEqual([
    'FAILED: outside of any test, src/dying.test.ts did not end: exited',
    '0 passed, 1 failed',
  ]);
});

test('the tests of the strategies are named when they have passed', () => {
  const results = [{ state: 'passed' }, { state: 'failed', errors: [] }] as const;
  const lines = report([moduleOf(results, { path: 'test/strategies/leaderless.test.ts' })]);
  expect(lines.filter((line) => line.startsWith('✓'))).toEqual(['✓ leaderless: test 0']);
});

test('a failure names its cause', () => {
  const error = new Error('fetch failed', { cause: new Error('other side closed') });
  expect(report([], [error])[0]).toContain('fetch failed (caused by other side closed)');
});

test('skipped tests are named with their reason, and those of long runs are counted', () => {
  const notes = [undefined, 'needs root\n', 'needs root\n', onlyInLongRuns];
  expect(report([moduleOf(notes.map((note) => ({ state: 'skipped', note })))])).toEqual([
    'LEFT OUT: 1 of the tests (takes long: npm run test:long)',
    'NOT TESTED HERE: src/chosen.test.ts > test 0 (by a condition in the file, or by a failed hook)',
    'NOT TESTED HERE: src/chosen.test.ts > test 1, and 1 more (needs root)',
    '0 passed, 0 failed, 4 skipped',
  ]);
});

test('the tests that a filter left out are only counted', () => {
  const filtered = moduleOf([{ state: 'skipped' }], { globalConfig: { testNamePattern: /other/ } });
  expect(report([filtered])).toEqual(['0 passed, 0 failed, 1 skipped']);
});
