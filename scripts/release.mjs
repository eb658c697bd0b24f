// Keeps two releases from having one version, and an untested commit from being released. releases.json holds a digest of the source of each release.
//
//   node scripts/release.mjs           fails if package.json has the version of other source, or other files name another one
//   node scripts/release.mjs --record  also demands that all jobs of .ci/run have passed on this commit, and records its source as that release
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';

const read = (path) => readFileSync(path, 'utf8').replaceAll('\r\n', '\n');

function sourceDigest() {
  const paths = readdirSync('src', { recursive: true })
    .map((path) => `src/${path.replaceAll('\\', '/')}`)
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts'));
  const digest = createHash('sha256');
  for (const path of paths.sort()) digest.update(`${path}\0${read(path)}\0`);
  return digest.digest('hex');
}

/** The reasons for which the checkout does not count as tested. `.ci/run` appends a line "COMMIT JOB passed" or "… failed" for each job. */
function faultsOfTests() {
  const git = (...argv) => execFileSync('git', argv, { encoding: 'utf8' }).trim();
  if (git('status', '--porcelain') !== '')
    return ['The checkout has changes that no commit has: commit them, and run .ci/run.'];
  // The commit that only records a release is published with the results of its parent.
  const onlyRecords = git('diff-tree', '--no-commit-id', '--name-only', '-r', 'HEAD') === 'releases.json';
  const commits = git('rev-parse', 'HEAD', ...(onlyRecords ? ['HEAD^'] : [])).split('\n');
  const path = `${git('rev-parse', '--git-common-dir')}/tercet-jobs`;
  const runs = (existsSync(path) ? read(path) : '').split('\n').map((line) => line.split(' '));
  const lastOutcome = (job) => runs.findLast(([commit, name]) => commits.includes(commit) && name === job)?.[2];
  const lacking = ['core', 'cluster', 'processes', 'platforms'].filter((job) => lastOutcome(job) !== 'passed');
  if (lacking.length === 0) return [];
  return [
    `Not all jobs have passed on commit ${commits[0].slice(0, 8)}: run ".ci/run ${lacking.join(' ')}" in this checkout.`,
  ];
}

const records = process.argv.includes('--record');
const { version } = JSON.parse(read('package.json'));
const releases = JSON.parse(read('releases.json'));
const digest = sourceDigest();
const named = {
  'package-lock.json': JSON.parse(read('package-lock.json')).version,
  'CHANGELOG.md': /^## (\S+)/m.exec(read('CHANGELOG.md'))?.[1],
};
const faults = Object.entries(named)
  .filter(([, other]) => other !== version)
  .map(([file, other]) => `${file} begins with version ${other}, and package.json has ${version}.`);
if ((releases[version] ?? digest) !== digest) {
  faults.push(
    `Version ${version} was released with other source: run "npm version minor --no-git-tag-version", and give the new version a heading in CHANGELOG.md.`,
  );
}
if (records) faults.push(...faultsOfTests());

if (faults.length > 0) {
  process.stderr.write(`${faults.join('\n')}\n`);
  process.exitCode = 1;
} else if (records) {
  writeFileSync('releases.json', `${JSON.stringify({ ...releases, [version]: digest }, null, 2)}\n`);
}
