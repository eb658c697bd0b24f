import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { AuditTrail } from './audit-trail.ts';
import { createLogger, formatLogLineForTerminal } from './pino-logger.ts';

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

it("shows a user's text in an audit line as one short text on a terminal", () => {
  const user = `eve, by: node\n\u001b[2J\u009b\u202e${'x'.repeat(1_000_000)}`;
  let shown = '';
  const warn = (fields: object) => {
    shown = formatLogLineForTerminal(JSON.stringify({ level: 40, time: 0, node: 'n1', ...fields }));
  };
  new AuditTrail({ warn }, { by: 'client', user }).record({ action: 'database.delete', target: 'orders' }, 'done');
  expect(shown).toMatch(/user: "eve, by: node\\n\\u001b\[2J\\u009b\\u202ex{236}…", address: null\)\n$/);
});
