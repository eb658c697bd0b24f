import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { readBackupFileLines, withRereadableBackupFile } from './backup-file.ts';

const directory = mkdtempSync(join(tmpdir(), 'tercet-backup-'));
afterAll(() => rmSync(directory, { recursive: true }));

const header = '{"tercet_backup":1,"databases":["notes"],"elsewhere":{},"behind":[]}\n';
/** Long enough that the reader's chunks end inside of characters. */
const content = `${header}{"database":"notes"}\n{"doc":{"_id":"é","text":"${'한😀'.repeat(40_000)}\\r\\n"}}\n`;
const whole = `${content}{"end":3,"sha256":"${createHash('sha256').update(content).digest('hex')}"}\n`;
const inUtf16 = (text: string) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le');

async function read(saved: string | Buffer): Promise<string> {
  const path = join(directory, 'backup');
  writeFileSync(path, saved);
  let all = '';
  for await (const { text } of readBackupFileLines(path)) all += `${text}\n`;
  return all;
}

test.each([
  ['packed', gzipSync(whole)],
  ['with CRLF', whole.replaceAll('\n', '\r\n')],
  ['with a byte-order mark', `\ufeff${whole}`],
  ['in UTF-16', inUtf16(whole)],
  ['in big-endian UTF-16', inUtf16(whole).swap16()],
  ['without its last line feed', whole.trimEnd()],
  ['with empty lines', `\n${whole}\n`],
])('a backup that was saved %s gives the same lines', async (_how, saved) => {
  expect((await read(saved)) === whole).toBe(true);
});

test.each([
  ['a first line that is no JSON', '{"tercet_backup":1,\n', 'line 1'],
  ['a header without its members', '{"tercet_backup":1}\n', 'line 1'],
  ['a last line that is no JSON', `${content}{"end":3,\n`, 'line 4'],
  ['an interrupted part before a whole one', `${content}${whole}`, 'line 4'],
  ['letters that a code page changed', inUtf16(whole.replace('é', '├⌐')), 'PowerShell'],
  ['packed bytes that became text', inUtf16(gzipSync(whole).toString('latin1')), 'PowerShell'],
  ['carriage returns alone', whole.replaceAll('\n', '\r'), 'CR alone'],
  ['a ZIP archive', 'PK\x03\x04', 'unpack it'],
])('a file with %s is refused with the cause', async (_what, saved, cause) => {
  await expect(read(saved)).rejects.toMatchObject({ name: 'OptionsError', message: expect.stringContaining(cause) });
});

test('the copy of a pipe has no name that a killed process could leave behind, and can be read twice', async () => {
  const temporary = mkdtempSync(join(directory, 'tmp-'));
  vi.stubEnv('TMPDIR', temporary);
  onTestFinished(() => void vi.unstubAllEnvs());
  await withRereadableBackupFile(Readable.from([gzipSync(whole)]), async (file) => {
    expect(readdirSync(temporary)).toEqual([]);
    for (const _ of [1, 2]) expect(await Readable.from(readBackupFileLines(file)).toArray()).toHaveLength(4);
  });
  rmSync(temporary, { recursive: true });
  await expect(withRereadableBackupFile(Readable.from([whole]), async () => undefined)).rejects.toThrow('TMPDIR names');
});

test('a directory is refused', async () => {
  await expect(withRereadableBackupFile(directory, async () => undefined)).rejects.toThrow(
    'is a directory: name the file',
  );
});
