import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';

const script = fileURLToPath(new URL('../../scripts/release.mjs', import.meta.url));

test('source that changes after a release needs a new version, in every file that names one', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'tercet-release-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const write = (path: string, text: string) => writeFileSync(join(cwd, path), text);
  const run = (...flags: string[]) => spawnSync(process.execPath, [script, ...flags], { cwd, encoding: 'utf8' });
  const setVersion = (version: string) => {
    for (const path of ['package.json', 'package-lock.json']) write(path, JSON.stringify({ version }));
  };
  const refused = (words: string) => ({ status: 1, stderr: expect.stringContaining(words) });
  mkdirSync(join(cwd, 'src'));
  write('src/node.ts', 'first');
  write('releases.json', '{}');
  write('CHANGELOG.md', '## 1.0.0');
  setVersion('1.0.0');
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
