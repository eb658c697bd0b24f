/** Backups whose checksums cover a damaged line. A restore is refused only for the lines that it needs, and stores none of them. */

import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runOn } from './backup-commands.ts';

let node: TercetNode;
let directory: string;
const authorization = `Basic ${btoa('root:word')}`;
const ask = (path: string, method = 'GET', body?: object) =>
  node.fetch(path, { method, headers: { authorization }, body: JSON.stringify(body) });
const read = async (path: string) => (await (await ask(path)).json()) as Record<string, unknown>;
const change = async (path: string) => ask(path, 'PUT', { ...(await read(path)), state: 'new' });
const restore = (file: string, flags: string) =>
  runOn(file, runRestoreCommand, node, ...flags.split(' ').filter(Boolean));
const mismatch = 'The attachment "scan" of the document "bill" of ledger does not match its digest';

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'tercet-damaged-'));
  node = await openNode({ memory: true, listen: '0', logLevel: 'silent', admins: { root: 'word' } });
  await ask('/_users/_design/own', 'PUT', { mark: 'system' });
});

afterAll(() => node.close().then(() => rmSync(directory, { recursive: true })));

beforeEach(async () => {
  for (const path of ['/ledger', '/copy']) await ask(path, 'DELETE');
  await ask('/ledger?strategy=multi-leader', 'PUT');
  const _attachments = { empty: { data: '' }, first: { data: btoa('1') }, scan: { data: btoa('paid') } };
  await ask('/ledger/bill', 'PUT', { _attachments, mark: 'body' });
  await ask('/ledger/sound', 'PUT', { state: 'old' });
  await ask('/ledger/_local/place', 'PUT', { mark: 'local' });
});

const damages = {
  local: ['"mark":"local"', 'q'],
  system: ['"mark":"system"', 'q'],
  body: ['"mark":"body"', 'q'],
  id: ['{"_id":"bill"', '{q'],
  attachment: [btoa('paid'), btoa('laid')],
  length: [btoa('paid'), btoa('pa')],
} as const;

async function backUpWith(damage: keyof typeof damages): Promise<string> {
  const [sound, damaged] = damages[damage];
  const all = await (await ask('/_backup')).text();
  expect(all).toContain(sound);
  const text = all.slice(0, all.lastIndexOf('{"end":')).replace(sound, damaged);
  const end = { end: text.split('\n').length - 1, sha256: createHash('sha256').update(text).digest('hex') };
  const file = join(directory, 'damaged.backup');
  writeFileSync(file, `${text}${JSON.stringify(end)}\n`);
  return file;
}

async function verify(place: string) {
  const printing = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    return { code: await runBackupCommand([place, '--verify']), text: printing.mock.calls.join('') };
  } finally {
    printing.mockRestore();
  }
}

test.each([
  ['local', '--overwrite', 'old'],
  ['local', '--database ledger --overwrite', 'old'],
  ['local', '--overwrite --dry-run', 'new'],
  ['local', '', 'new'],
  ['system', '--overwrite', 'old'],
  ['body', '--database ledger --document sound --overwrite', 'old'],
  ['body', '', 'new'],
  ['attachment', '--overwrite', 'old'],
  ['attachment', '--revive', 'new'],
] as const)('damage (%s) does not stop a restore "%s" that has no use for it', async (damage, flags, state) => {
  const file = await backUpWith(damage);
  await change('/ledger/sound');
  expect(await restore(file, flags)).toMatchObject({ code: 0 });
  expect(await read('/ledger/sound')).toMatchObject({ state });
  expect(await (await ask('/ledger/bill/scan')).text()).toBe('paid');
});

test.each([
  ['local', '--as copy --overwrite', 'copy', '"_local/place" of ledger cannot be read', 200],
  ['body', '--as copy', 'copy', '"bill" of ledger cannot be read', 404],
  ['body', '--overwrite', 'ledger', '"bill" of ledger cannot be read', 200],
  ['attachment', '--replace', 'ledger', mismatch, 404],
  ['attachment', '--overwrite', 'ledger', mismatch, 200],
  ['attachment', '--document bill --document sound --overwrite', 'ledger', mismatch, 200],
  ['length', '--as copy', 'copy', mismatch, 404],
  ['length', '--overwrite', 'ledger', mismatch, 200],
] as const)(
  'damage (%s) stops "%s" before it writes, and --skip-damaged gives the rest',
  async (damage, flags, target, finding, status) => {
    const [file, text] = [await backUpWith(damage), expect.stringContaining(finding)];
    for (const id of ['bill', 'sound']) await change(`/ledger/${id}`);
    const before = await read(`/${target}/_all_docs`);
    await expect(restore(file, `--database ledger ${flags}`)).rejects.toThrow(finding);
    expect(await read(`/${target}/_all_docs`)).toEqual(before);
    expect(await verify(file)).toEqual({ code: 1, text });
    expect(await restore(file, `--database ledger ${flags} --skip-damaged`)).toEqual({ code: 1, text });
    expect(await read(`/${target}/sound`)).toMatchObject({ state: 'old' });
    const scan = await ask(`/${target}/bill/scan`);
    expect([scan.status, (await scan.text()) === 'paid']).toEqual([status, status === 200]);
  },
);

test('--skip-damaged does not let an overwrite delete a document whose id cannot be read', async () => {
  await expect(restore(await backUpWith('id'), '--overwrite --skip-damaged')).rejects.toThrow('A line of ledger');
  expect(await read('/ledger/bill')).toMatchObject({ mark: 'body' });
});

test('an attachment is sound that came with the digest of its compressed bytes, as from CouchDB', async () => {
  const packed = gzipSync('words '.repeat(100_000));
  const digest = `md5-${createHash('md5').update(packed).digest('base64')}`;
  const _attachments = { text: { follows: true, encoding: 'gzip', length: 600_000, digest } };
  const document = JSON.stringify({ _rev: `1-${'a'.repeat(32)}`, _attachments });
  const body = new Blob([
    `--cut\r\nContent-Type: application/json\r\n\r\n${document}\r\n--cut\r\n\r\n`,
    packed,
    '\r\n--cut--',
  ]);
  const headers = { authorization, 'content-type': 'multipart/related; boundary=cut' };
  expect((await node.fetch('/ledger/packed?new_edits=false', { method: 'PUT', headers, body })).ok).toBe(true);
  for (const place of [join(directory, 'file'), join(directory, 'points/')]) {
    await runOn(place, runBackupCommand, node);
    expect(await verify(place)).toMatchObject({ code: 0 });
    expect(await restore(place, '--database ledger --replace')).toMatchObject({ code: 0 });
  }
});
