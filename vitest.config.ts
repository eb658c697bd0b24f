import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { closingLine } from './test/closing-line.ts';
import { LongestFirst } from './test/longest-first.ts';
import { hasLongVariant, longVariants, runsAlone, type Tier, testFiles, tierOf } from './test/jobs.ts';

const root = fileURLToPath(new URL('.', import.meta.url))
  .replaceAll('\\', '/')
  .replace(/[^\w/]/g, '\\$&');
/** The modules that Node loads by itself; see test/native-modules.ts. */
const nativeModules = new RegExp(`^${root}(src|simulation)/(?!.*\\.test\\.ts$).*\\.ts$`);

export default defineConfig(({ mode }) => {
  const isLong = mode === 'long';
  const files = testFiles();
  const switches = Object.entries(longVariants).map(([name, [value]]) => [name, process.env[name] ?? value]);

  // Files of different projects never share a worker.
  const project = (tier: Tier, { isAlone = false, setupFiles = [] as string[] } = {}) => ({
    test: {
      name: isAlone ? `${tier}-alone` : tier,
      include: files.filter(
        (path) => tierOf(path) === tier && runsAlone(path) === isAlone && (!isLong || hasLongVariant(path)),
      ),
      ...(isAlone && { maxWorkers: 1, sequence: { groupOrder: 1 } }),
      env: isLong ? Object.fromEntries(switches) : {},
      // A process of its own for each file would read the same modules two hundred times: a quarter of the CPU time of all tests.
      isolate: false,
      // Tests change their paths so often that V8's optimizer takes a quarter of the processor time, much of it for inlining.
      execArgv: isLong ? [] : ['--no-turbo-inlining'],
      setupFiles: [
        'test/watchdog.ts',
        'test/native-modules.ts',
        'test/compiled-threads.ts',
        'test/seeded-cases.ts',
        'test/processor-time.ts',
        'test/async-contexts.ts',
        'test/whole-nodes-timeout.ts',
        ...setupFiles,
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
      projects: [
        project('daily', { setupFiles: ['test/clean-worker.ts'] }),
        project('rest'),
        project('rest', { isAlone: true }),
      ],
      // Two cores: tests with processes wait for half of their time, so a third worker fills the gaps. Long variants fill
      // the machine alone.
      maxWorkers: isLong ? 1 : 3,
      sequence: { sequencer: LongestFirst },
      reporters: ['default', closingLine({ files, isLong })],
    },
  };
});
