import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createLogger } from './pino-logger.ts';

it('throws nothing where nothing can be written', () => {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-log-'));
  const path = join(directory, 'log');
  writeFileSync(path, '');
  const readOnly = openSync(path, 'r');
  const log = createLogger('info', 'n1', readOnly);
  for (const message of ['one', 'two']) expect(() => log.warn({}, message)).not.toThrow();
  expect(readFileSync(path, 'utf8')).toBe('');
  closeSync(readOnly);
  rmSync(directory, { recursive: true });
});
