import { expect, test, vi } from 'vitest';
import type { TestModule } from 'vitest/node';
import { closingLine, type Suite } from './closing-line.ts';

interface Told {
  readonly state: 'passed' | 'failed' | 'skipped';
  readonly note?: string;
  readonly errors?: readonly Error[];
}

/** As much of a module as the closing line asks for. */
function moduleOf(
  results: readonly Told[],
  { errors = [] as readonly Error[], path = 'src/chosen.test.ts', duration = 0 } = {},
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
    diagnostic: () => ({ duration }),
    meta: () => ({ processorMs: duration * 2 }),
  } as unknown as TestModule;
}

const daily = 'test/docs.test.ts';
const rest = 'test/end-to-end/limits.test.ts';

function report(
  modules: TestModule[],
  suite: Suite = { files: [daily, rest], isLong: false },
  unhandled: { message: string }[] = [],
): string[] {
  const lines: string[] = [];
  vi.spyOn(console, 'log').mockImplementation((line: string) => void lines.push(line));
  closingLine(suite).onTestRunEnd?.(modules, unhandled, 'passed');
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
  expect(report([], undefined, [unhandled])[0]).toContain('(got ab, wanted { code: 7 })');
});

test('the file whose worker died is named', () => {
  const unfinished = Object.assign(moduleOf([], { path: 'src/dying.test.ts' }), { state: () => 'pending' });
  expect(report([moduleOf([]), unfinished], undefined, [{ message: 'exited' }])).toEqual([
    'FAILED: outside of any test, src/dying.test.ts did not end: exited',
    '0 passed, 1 failed',
  ]);
});

test('what was skipped is named with its reason', () => {
  const results = [{ state: 'skipped' }, { state: 'skipped', note: 'needs root\n' }] as const;
  expect(report([moduleOf(results)])).toEqual([
    'NOT TESTED HERE: test 0',
    'NOT TESTED HERE: test 1 (needs root)',
    '0 passed, 0 failed, 2 skipped',
  ]);
});

test('what a filter left out is only counted, but a reason is told for any number of tests', () => {
  const filtered = Array<Told>(41).fill({ state: 'skipped' });
  const long = Array<Told>(50).fill({ state: 'skipped', note: 'takes long' });
  expect(report([moduleOf([...filtered, ...long])])).toEqual([
    'NOT TESTED HERE: 50 tests of src/chosen.test.ts (takes long)',
    '0 passed, 0 failed, 91 skipped',
  ]);
});

test('a run of a whole tier names the commands for the other tests', () => {
  const long = 'LEFT OUT: the long variants of 1 files: npm run test:long';
  expect(report([moduleOf([], { path: daily })])).toEqual([
    expect.stringMatching(/^LEFT OUT: 1 files with .*: npm run test:rest$/),
    long,
    '0 passed, 0 failed',
  ]);
  const ofRest = [moduleOf([], { path: rest })];
  expect(report(ofRest)).toEqual([long, '0 passed, 0 failed']);
  expect(report(ofRest, { files: [daily, rest], isLong: true })).toEqual(['0 passed, 0 failed']);
});

test('a run names its ten slowest files, with their wall time and their processor time', () => {
  const modules = Array.from({ length: 12 }, (_, at) => moduleOf([], { path: `f${at}`, duration: at * 1_000 }));
  const lines = report(modules);
  expect(lines.slice(1, 3)).toEqual(['   11 s   22 s  f11', '   10 s   20 s  f10']);
  expect(lines.slice(10)).toEqual(['    2 s    4 s  f2', '   66 s  132 s  all files', '0 passed, 0 failed']);
});
