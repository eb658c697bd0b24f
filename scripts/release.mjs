// Keeps two releases from having one version. releases.json holds a digest of the source of each release.
//
//   node scripts/release.mjs           fails if package.json has the version of other source, or other files name another one
//   node scripts/release.mjs --record  checks the same, and records the present source as the release of that version
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

const read = (path) => readFileSync(path, 'utf8').replaceAll('\r\n', '\n');

function sourceDigest() {
  const paths = readdirSync('src', { recursive: true })
    .map((path) => `src/${path.replaceAll('\\', '/')}`)
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts'));
  const digest = createHash('sha256');
  for (const path of paths.sort()) digest.update(`${path}\0${read(path)}\0`);
  return digest.digest('hex');
}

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

if (faults.length > 0) {
  process.stderr.write(`${faults.join('\n')}\n`);
  process.exitCode = 1;
} else if (process.argv.includes('--record')) {
  writeFileSync('releases.json', `${JSON.stringify({ ...releases, [version]: digest }, null, 2)}\n`);
}
