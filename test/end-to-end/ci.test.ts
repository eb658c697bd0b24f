/** `.ci/run` on a machine whose programs are stand-ins. */

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { root } from './build.ts';

const script = join(root, '.ci', 'run');
const real = ['bash', 'awk', 'dirname', 'mktemp', 'rm', 'tee'];
const needed = [...readFileSync(script, 'utf8').matchAll(/\[([\w-]+)\]=/g)].map(([, name]) => name!);

/** `daily`, `rest` and `micromamba` say as shell commands what the two tiers and that program do. */
function runWith({
  daily = 'echo 5 passed, 0 failed',
  rest = 'echo 7 passed, 0 failed, 2 skipped',
  micromamba = '',
  without = '',
}) {
  const bin = mkdtempSync(join(tmpdir(), 'tercet-ci-'));
  onTestFinished(() => rmSync(bin, { recursive: true }));
  const program = (name: string, body = '') => writeFileSync(join(bin, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  for (const name of real)
    symlinkSync(execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim(), join(bin, name));
  for (const name of [...needed, 'apt-get', 'sudo']) if (name !== without) program(name);
  program('npm', `echo "npm $*"; if [ "$1" = test ]; then ${daily}; else ${rest}; fi`);
  if (micromamba !== '') program('micromamba', micromamba);
  const { status, stdout, stderr } = spawnSync(script, { env: { PATH: bin }, encoding: 'utf8' });
  const lines = stdout.trim().split('\n');
  return {
    status,
    stderr,
    calls: lines.filter((line) => line.startsWith('npm ')),
    lines,
    last: lines.at(-1),
  };
}

// skip: the script is for Debian
describe.skipIf(process.platform !== 'linux')('.ci/run', () => {
  const calls = ['npm test', 'npm run test:rest'];

  test('runs each tier once, and ends with their sum', () => {
    expect(runWith({})).toMatchObject({ status: 0, calls, last: '12 passed, 0 failed, 2 skipped' });
  });

  test.each([
    ['tests fail', 'echo 3 passed, 2 failed; exit 1', '10 passed, 2 failed, 2 skipped'],
    ['the check of types fails', 'exit 1', '7 passed, 1 failed, 2 skipped'],
  ])('goes on, and fails in the end, when %s', (_what, daily, last) => {
    expect(runWith({ daily })).toMatchObject({ status: 1, calls, last });
  });

  test('installs SeaweedFS for the second tier, and says so when it cannot', () => {
    const install = '[ "$8" != seaweedfs ] || { /bin/mkdir -p "$5/bin"; /bin/ln -s /bin/echo "$5/bin/weed"; }';
    expect(runWith({ micromamba: install, rest: 'weed 1 passed, 0 failed' }).last).toBe('6 passed, 0 failed');
    expect(runWith({ micromamba: 'exit 1' }).stderr).toContain('Could not install SeaweedFS.');
  });

  test('repeats the failures of the first tier at the end', () => {
    const { lines } = runWith({ daily: 'echo FAILED: a test; echo 3 passed, 1 failed; exit 1' });
    expect(lines.slice(-3, -1)).toEqual(['FAILED: npm test', 'FAILED: a test']);
  });

  test.each([
    ['git', []],
    ['cc', ['npm test']],
  ])('fails when %s cannot be installed, before the tier that needs it', (without, calls) => {
    expect(runWith({ without })).toMatchObject({
      ...{ status: 1, calls, last: '0 passed, 1 failed' },
      stderr: expect.stringContaining(`${without} is missing`),
    });
  });
});
