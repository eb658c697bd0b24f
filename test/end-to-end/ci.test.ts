/** `.ci/run` on a machine whose programs are stand-ins, and the workflows that call it. */

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { jobs } from '../runner/jobs.ts';
import { root } from './build.ts';

const real = ['bash', 'awk', 'dirname', 'env', 'mktemp', 'rm', 'tee'];
const standIns = [
  ...['node', 'git', 'curl', 'tar', 'mount', 'cc', 'prlimit', 'apt-get', 'dpkg', 'sudo'],
  ...['Xvfb', 'chromium', 'chromium-headless-shell', 'firefox', 'nginx', 'couchdb', 'weed', 'garage'],
];

/** `quick`, `others`, `micromamba` and `changes` say as shell commands what `npm test`, the other runs, that program and `git status` do. */
function runWith({
  argv = [] as readonly string[],
  quick = 'echo 5 passed, 0 failed',
  others = 'echo 10 passed, 0 failed, 2 skipped',
  micromamba = 'exit 1',
  without = '',
  changes = '',
}) {
  const bin = mkdtempSync(join(tmpdir(), 'tercet-ci-'));
  onTestFinished(() => rmSync(bin, { recursive: true }));
  const program = (name: string, body = '') => writeFileSync(join(bin, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  for (const name of real)
    symlinkSync(execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim(), join(bin, name));
  for (const name of standIns) if (name !== without) program(name);
  program('npm', `echo "npm $*"; if [ "$1" = test ]; then ${quick}; else ${others}; fi`);
  program('micromamba', micromamba);
  const git = `case "$*" in *HEAD) echo c0ffee ;; status*) ${changes} ;; *) echo '${bin}' ;; esac`;
  if (without !== 'git') program('git', git);
  const env = { PATH: bin };
  const { status, stdout, stderr } = spawnSync(join(root, '.ci', 'run'), argv, { env, encoding: 'utf8' });
  const lines = stdout.trim().split('\n');
  const notes = join(bin, 'tercet-jobs');
  return {
    noted: existsSync(notes) ? readFileSync(notes, 'utf8').trim().split('\n') : [],
    status,
    stderr,
    calls: lines.filter((line) => line.startsWith('npm ')),
    summary: lines.slice(lines.lastIndexOf('') + 1),
    last: lines.at(-1),
  };
}

const projectsOf = (calls: readonly string[]) => calls.join().match(/(?<=--project=)\w+/g);

// skip: the script is for Debian
describe.skipIf(process.platform !== 'linux')('.ci/run', () => {
  test('runs `npm test` and each other job once, and ends with their sum', () => {
    const { calls, last, status } = runWith({});
    expect([status, calls[0], last]).toEqual([0, 'npm test', '45 passed, 0 failed, 8 skipped']);
    expect(projectsOf(calls)).toEqual(jobs.filter((job) => job !== 'quick'));
  });

  test('runs one job without the programs of the others', () => {
    const calls = ['npm run test:all -- --project=cluster'];
    expect(runWith({ argv: ['cluster'], without: 'cc' })).toMatchObject({ status: 0, calls });
  });

  test('runs the long variants of every job', () => {
    const { calls } = runWith({ argv: ['--long'] });
    expect(projectsOf(calls.filter((call) => call.startsWith('npm run test:long')))).toEqual(jobs);
  });

  test('notes the outcome of each job for a release, but only of usual runs without local changes', () => {
    const outcomes = ['core failed', 'cluster passed', 'processes passed', 'platforms passed'];
    expect(runWith({ quick: 'exit 1' }).noted).toEqual(outcomes.map((outcome) => `c0ffee ${outcome}`));
    expect(runWith({ changes: 'echo M src/node.ts' }).noted).toEqual([]);
    expect(runWith({ argv: ['--long'] }).noted).toEqual([]);
  });

  test('refuses an unknown job, and names the known ones', () => {
    const stderr = expect.stringMatching(/"clusters" is no job.* platforms /s);
    expect(runWith({ argv: ['core', 'clusters'] })).toMatchObject({ status: 2, calls: [], stderr });
  });

  test.each([
    ['a test fails', 'FAILED: a test', 'echo 3 passed, 2 failed; exit 1', '43 passed, 2 failed'],
    ['a test is skipped', 'NOT TESTED HERE: a test', 'echo 3 passed, 0 failed', '43 passed, 1 failed'],
    ['the check of types fails', 'FAILED: tsc', 'exit 1', '40 passed, 1 failed'],
  ])('goes on, and fails in the end with the reason, when %s', (_what, reason, end, sum) => {
    const { last, status, summary } = runWith({ quick: `echo ${reason}; ${end}` });
    expect([status, ...summary.slice(0, 2), last]).toEqual([1, 'FAILED: npm test', reason, `${sum}, 8 skipped`]);
  });

  test.each(['weed', 'garage'])('installs the store %s for its job', (store) => {
    const micromamba = `/bin/mkdir -p "$5/bin"; /bin/ln -s /bin/echo "$5/bin/${store}"`;
    const run = runWith({ argv: ['platforms'], without: store, micromamba, others: `${store} 1 passed, 0 failed` });
    expect(run.last).toBe('1 passed, 0 failed');
  });

  test.each([
    ['git', 'core'],
    ['cc', 'processes'],
    ['weed', 'platforms'],
  ])('fails when %s cannot be installed for the job %s', (without, job) => {
    expect(runWith({ argv: [job], without })).toMatchObject({
      ...{ status: 1, calls: [], last: '0 passed, 1 failed' },
      stderr: expect.stringContaining(`${without} is missing`),
    });
  });

  test('runs the same tests by the jobs of the workflow', () => {
    const [, matrix] = /job: \[(.*)\]/.exec(readFileSync(join(root, '.github/workflows/tests.yml'), 'utf8'))!;
    expect(runWith({ argv: matrix!.split(', ') }).calls).toEqual(runWith({}).calls);
  });
});
