/** A node has stored a body that is no JSON, as releases before 0.6.0 did when a link changed a bit. Its backups have that body. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { openHarness } from './harness.ts';

const harness = openHarness();
let source: TercetNode;
let target: TercetNode;
let directory: string;

async function tercet({ url }: TercetNode, ...words: readonly string[]) {
  const command = harness.run([...words, '--url', url]);
  return { code: await command.exited, text: command.output() };
}

beforeAll(async () => {
  directory = await harness.temporaryDirectory();
  source = await openNode({ memory: true, listen: '0', logLevel: 'silent' });
  target = await openNode({ memory: true, listen: '0', logLevel: 'silent' });
  for (const name of ['ledger', 'notes']) {
    await source.fetch(`/${name}?strategy=multi-leader`, { method: 'PUT' });
    await source.fetch(`/${name}/sound`, { method: 'PUT', body: '{"euros":100}' });
  }
  for (const place of ['sound.backup', 'points/'])
    expect((await tercet(source, 'backup', join(directory, place))).code).toBe(0);
  const path = { start: 1, ids: ['a'.repeat(32)] };
  const revision = { id: 'pay', revision: `1-${path.ids[0]}` as RevisionId, path, deleted: false, attachments: [] };
  await source.databases.get('ledger').insert([{ ...revision, body: Buffer.from('{"euros":q00}') }]);
}, 60_000);

afterAll(() => Promise.all([source.close(), target.close(), harness.close()]));

test.each([
  ['damaged.backup', /The document "pay" of ledger cannot be read, in line \d+\./],
  ['points/', /The document "pay" of ledger cannot be read, in the point of 2\S+\./],
])('--verify and a restore of %s name the document, and the others can be restored', async (place, finding) => {
  const backup = join(directory, place);
  expect((await tercet(source, 'backup', backup)).code).toBe(0);
  const verified = await tercet(source, 'backup', backup, '--verify');
  expect(verified).toEqual({ code: 1, text: expect.stringMatching(finding) });
  expect(verified.text).not.toContain('whole');
  const before = target.databases.names();
  const refusal = /nothing is restored. The document "pay" of ledger cannot be read/;
  expect(await tercet(target, 'restore', backup)).toEqual({ code: 2, text: expect.stringMatching(refusal) });
  expect(target.databases.names()).toEqual(before);
  const one = ['--database', 'ledger', '--document', 'sound', '--as', `ledger-${place[0]}`];
  expect((await tercet(target, 'restore', backup, ...one)).code).toBe(0);
  expect(await (await target.fetch(`/ledger-${place[0]}/sound`)).json()).toMatchObject({ euros: 100 });
  expect((await tercet(target, 'restore', backup, '--database', 'notes', '--as', `notes-${place[0]}`)).code).toBe(0);
});

test('--verify calls a sound file whole, and a file with a changed byte damaged', async () => {
  const file = join(directory, 'sound.backup');
  expect(await tercet(source, 'backup', file, '--verify')).toEqual({ code: 0, text: 'The backup is whole.\n' });
  const absent = await tercet(source, 'backup', join(directory, 'absent.backup'), '--verify');
  expect(absent).toEqual({ code: 2, text: expect.stringMatching(/Cannot read .*absent\.backup/) });
  const bytes = await readFile(file);
  bytes[bytes.length >> 1]! ^= 1;
  await writeFile(file, bytes);
  expect(await tercet(source, 'backup', file, '--verify')).toEqual({
    code: 1,
    text: expect.stringContaining('is damaged'),
  });
});
