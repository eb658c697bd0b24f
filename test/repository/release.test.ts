import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';

const script = fileURLToPath(new URL('../../scripts/release.mjs', import.meta.url));
const allJobs = /^\(\(\$\{#jobs.* jobs=\((.*)\)$/m
  .exec(readFileSync(new URL('../../.ci/run', import.meta.url), 'utf8'))![1]!
  .split(' ');
const refused = (words: string) => ({ status: 1, stderr: expect.stringContaining(words) });

/** A repository with one commit, of version 1.0.0. */
function openProject() {
  const cwd = mkdtempSync(join(tmpdir(), 'tercet-release-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const settings = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false'];
  const git = (...argv: string[]) =>
    execFileSync('git', [...settings.flatMap((each) => ['-c', each]), ...argv], { cwd, encoding: 'utf8' }).trim();
  const project = {
    write: (path: string, text: string) => writeFileSync(join(cwd, path), text),
    run: (...flags: string[]) => spawnSync(process.execPath, [script, ...flags], { cwd, encoding: 'utf8' }),
    setVersion(version: string) {
      for (const path of ['package.json', 'package-lock.json']) project.write(path, JSON.stringify({ version }));
    },
    commit() {
      git('add', '.');
      git('commit', '--quiet', '--message', 'A change');
    },
    note(outcome: 'passed' | 'failed', jobs = allJobs) {
      for (const job of jobs)
        appendFileSync(join(cwd, '.git', 'tercet-jobs'), `${git('rev-parse', 'HEAD')} ${job} ${outcome}\n`);
    },
  };
  git('init', '--quiet');
  mkdirSync(join(cwd, 'src'));
  project.write('src/node.ts', 'first');
  project.write('releases.json', '{}');
  project.write('CHANGELOG.md', '## 1.0.0');
  project.setVersion('1.0.0');
  project.commit();
  return project;
}

test('source that changes after a release needs a new version, in every file that names one', () => {
  const { note, run, setVersion, write } = openProject();
  note('passed');
  expect(run('--record').status).toBe(0);
  write('src/node.test.ts', 'tests are not released');
  expect(run().status).toBe(0);

  write('src/node.ts', 'second');
  expect(run('--record')).toMatchObject(refused('1.0.0 was released with other source'));
  setVersion('1.1.0');
  expect(run()).toMatchObject(refused('CHANGELOG.md begins with version 1.0.0'));
  write('CHANGELOG.md', '## 1.1.0\n\n## 1.0.0');
  expect(run().status).toBe(0);
});

test('a release needs a commit on which the last run of each job has passed', () => {
  const { commit, note, run, write } = openProject();
  expect(run('--record')).toMatchObject(refused(`".ci/run ${allJobs.join(' ')}"`));
  note('passed');
  note('failed', ['cluster']);
  expect(run('--record')).toMatchObject(refused('".ci/run cluster"'));
  note('passed', ['cluster']);
  write('README.md', 'untested');
  expect(run('--record')).toMatchObject(refused('changes that no commit has'));
  commit();
  expect(run('--record')).toMatchObject(refused('Not all jobs have passed'));

  note('passed');
  expect(run('--record').status).toBe(0);
  commit();
  expect(run('--record').status, 'at the commit that records the release').toBe(0);
});
