import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { closingLine } from './test/runner/closing-line.ts';
import { fileTimes } from './test/runner/file-times.ts';
import { type Job, jobOf, jobs, jobsWithOnlyNodeAndGit, withLongVariants } from './test/runner/jobs.ts';
import { LongestFirst } from './test/runner/longest-first.ts';
import { testFiles } from './test/runner/source-files.ts';

const root = fileURLToPath(new URL('.', import.meta.url))
  .replaceAll('\\', '/')
  .replace(/[^\w/]/g, '\\$&');
/**
 * Node loads the code under test by itself, as it does in production. Vitest's own loader turns each use of an import into the call of a
 * getter, which costs the simulator a fifth of its processor time. So `vi.mock` cannot replace a module of `src/`.
 */
const nativeModules = new RegExp(`^${root}(src|simulation)/(?!.*\\.test\\.ts$).*\\.ts$`);

export default defineConfig(({ mode }) => {
  const isLong = mode === 'long';
  const files = isLong ? withLongVariants(testFiles()) : testFiles();

  const project = (job: Job, groupOrder: number) => ({
    test: {
      name: job,
      include: files.filter((path) => jobOf(path) === job),
      sequence: { groupOrder },
      ...(job === 'measurements' && { maxWorkers: 1 }),
      env: isLong ? { TERCET_LONG: 'yes', TERCET_SEED: process.env.TERCET_SEED ?? 'new' } : {},
      // A process of its own for each file would read the same modules two hundred times: a quarter of the CPU time of all tests.
      isolate: false,
      // Tests change their paths so often that V8's optimizer takes a quarter of the processor time, much of it for inlining.
      execArgv: isLong ? [] : ['--no-turbo-inlining'],
      setupFiles: [
        'test/runner/watchdog.ts',
        'test/runner/compiled-threads.ts',
        'test/runner/seeded-cases.ts',
        'test/runner/processor-time.ts',
        'test/runner/whole-nodes-timeout.ts',
        ...(jobsWithOnlyNodeAndGit.includes(job) ? ['test/runner/clean-worker.ts'] : []),
      ],
      server: { deps: { external: [nativeModules] } },
      restoreMocks: true,
      unstubEnvs: true,
      unstubGlobals: true,
      // These limits only end a test that hangs. A dozen tests take ten seconds, and twice as long on a shared machine.
      testTimeout: 60_000,
      hookTimeout: 60_000,
      provide: { fileTimeoutMs: (isLong ? 120 : 15) * 60_000 },
      // What is waited for comes at once; a busy machine takes longer than the second that is usual.
      expect: { poll: { timeout: 20_000 } },
    },
  });

  return {
    test: {
      projects: jobs.map(project),
      // Two cores: tests with processes wait for half of their time, so a third worker fills the gaps. Long variants fill
      // the machine alone.
      maxWorkers: isLong ? 1 : 3,
      sequence: { sequencer: LongestFirst },
      reporters: ['default', fileTimes('dist/test-times'), closingLine()],
    },
  };
});
