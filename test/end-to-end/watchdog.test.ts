import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { root } from './build.ts';

test('a file that blocks its thread fails by its name, and the other files run', () => {
  const directory = mkdtempSync(join(root, 'dist', 'watchdog-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const files = {
    'blocked.test.js': `test('blocks', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 40_000));`,
    'sound.test.js': `test('ends', () => {});`,
    'vitest.config.js': `
      import { closingLine } from '../../test/runner/closing-line.ts';
      export default { test: {
        globals: true, isolate: false, maxWorkers: 2, provide: { fileTimeoutMs: 5_000 },
        setupFiles: ['../../test/runner/watchdog.ts'], reporters: [closingLine()],
      } };`,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const { status, stdout } = spawnSync(process.execPath, [vitest, 'run'], {
    cwd: directory,
    encoding: 'utf8',
  });
  expect(stdout).toMatch(/^FAILED: .*blocked\.test\.js did not end.*\n1 passed, 1 failed$/m);
  expect(status).toBe(1);
});
