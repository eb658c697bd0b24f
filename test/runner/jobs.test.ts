import { expect, test } from 'vitest';
import configOf from '../../vitest.config.ts';
import { foldersByJob, type Job, jobOf, jobsWithOnlyNodeAndGit } from './jobs.ts';
import { readSources, testFiles } from './source-files.ts';

const { loadedBy, texts } = readSources();
const files = testFiles();

function includedIn(mode: string): readonly string[] {
  const { projects } = configOf({ command: 'serve', mode }).test!;
  return (projects as { test: { include: string[] } }[]).flatMap(({ test }) => test.include);
}

/** The programs that the files of a job start by name, and the browser. */
function programsOf(job: Job): readonly string[] {
  return [...loadedBy(files.filter((path) => jobOf(path) === job))].flatMap((path) => {
    if (path === 'playwright-core') return ['chromium'];
    const text = texts.get(path) ?? '';
    if (!/^import [^;]*'node:child_process';/m.test(text)) return [];
    const calls = text.matchAll(/(?<![.\w])(?:exec|spawn|run)(?:File)?(?:Sync)?\)?\(\s*'([a-z]+)'/g);
    return [...calls].map(([, program]) => program!);
  });
}

test('every test file is in exactly one job', () => {
  expect(includedIn('test').toSorted()).toEqual(files.toSorted());
  expect(files).toContain('test/runner/jobs.test.ts');
});

test.each([
  ['src/new/idea.test.ts', 'quick'],
  ['test/repository/idea.test.ts', 'quick'],
  ['console/idea.test.ts', 'core'],
  ['test/console/new/idea.test.ts', 'platforms'],
])('%s is in the job %s', (path, job) => {
  expect(jobOf(path)).toBe(job);
});

test('a new folder of tests must get a job, and no job names a folder that is gone', () => {
  expect(() => jobOf('test/new/idea.test.ts')).toThrow('Add the folder test/new to test/runner/jobs.ts');
  const folders = Object.values(foldersByJob).flat();
  expect(folders.filter((folder) => !files.some((path) => path.startsWith(`${folder}/`)))).toEqual([]);
});

test.each(jobsWithOnlyNodeAndGit)('the job %s starts only git and the shell, which npm needs too', (job) => {
  expect(programsOf(job).filter((program) => !['git', 'sh'].includes(program))).toEqual([]);
});

test('only the job platforms needs a browser or another server', () => {
  const large = ['chromium', 'weed'];
  expect(programsOf('platforms')).toEqual(expect.arrayContaining(large));
  const others = [...programsOf('processes'), ...programsOf('measurements')];
  expect(others.filter((program) => large.includes(program))).toEqual([]);
});

test('a long run takes the files that ask for its switch, also through a helper, and those with random cases', () => {
  const long = includedIn('long');
  expect(long).toContain('test/end-to-end/limits.test.ts');
  expect(long).toContain('test/strategies/single-leader.test.ts');
  expect(long).toContain('test/client/failover-laws.test.ts');
  expect(long).not.toContain('test/repository/docs.test.ts');
});

test('no other variable decides how much a test does', () => {
  const known = /^(PATH|\w+_BIN|TERCET_(ENGINES|SEED)|NO_COLOR|UPDATE_\w+|VITEST_\w+|\w+_PATIENCE_MS)$/;
  const others = [...loadedBy(files)].flatMap((path) =>
    [...(texts.get(path) ?? '').matchAll(/process\.env\.([A-Z_]+)/g)]
      .filter(([, name]) => !known.test(name!))
      .map(([, name]) => `${name} in ${path}`),
  );
  expect(others).toEqual(['TERCET_LONG in test/runner/cases.ts']);
});
