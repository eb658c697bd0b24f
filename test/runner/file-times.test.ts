import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { TestModule } from 'vitest/node';
import { fileTimes } from './file-times.ts';

test('a run prints its ten slowest files, and records all of them', () => {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-times-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const log = vi.spyOn(console, 'log').mockReturnValue();
  const modules = Array.from({ length: 12 }, (_, at) => ({
    project: { name: 'core' },
    relativeModuleId: `f${at}`,
    diagnostic: () => ({ duration: at * 1_000 }),
    meta: () => ({ processorMs: at * 2_000 }),
  }));
  fileTimes(directory).onTestRunEnd?.(modules as unknown as TestModule[], [], 'passed');
  const rows = readFileSync(join(directory, 'core.txt'), 'utf8').trimEnd().split('\n');
  expect(rows).toHaveLength(13);
  expect(rows.slice(0, 2)).toEqual(['   66.0 s  132.0 s  all files', '   11.0 s   22.0 s  f11']);
  expect(log.mock.lastCall![0].split('\n').slice(1)).toEqual(rows.slice(0, 11));
});
