/** `tercet import` and `tercet export` as processes. test/files/ has the formats and the laws. */

import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import iconv from 'iconv-lite';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { closedUrl } from '../network/ports.ts';
import { builtMain } from './build.ts';

let cluster: TestCluster;
let cwd: string;

beforeAll(async () => {
  builtMain();
  cluster = await openTestCluster({ admins: { anna: 'secret' } });
  cwd = await mkdtemp(join(tmpdir(), 'tercet-import-'));
  await writeFile(join(cwd, 'people.csv'), iconv.encode('이름;zip\r\n똠방각하;01234\r\n하나\r\n둘;10115\r\n', 'cp949'));
}, 120_000);
afterAll(async () => {
  await cluster.close();
  await rm(cwd, { recursive: true });
});

function tercet(words: string, input = ''): Promise<{ code: number | null; out: string; errors: string }> {
  const env = { TERCET_ADMIN: 'anna:secret', TERCET_URL: cluster.urls[1] };
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [builtMain(), ...words.split(' ')], { cwd, env }, (_, out, errors) =>
      resolve({ code: child.exitCode, out, errors }),
    );
    if (input === '') child.stdin!.destroy();
    else child.stdin!.end(input);
  });
}

it('shows the first documents and the bad rows without a node', async () => {
  const { code, errors, out } = await tercet(`import people people.csv --dry-run --id zip --url ${await closedUrl()}`);
  expect(out).toBe('{"_id":"01234","이름":"똠방각하","zip":"01234"}\n{"_id":"10115","이름":"둘","zip":"10115"}\n');
  expect(errors).toMatch(/Line 3: The row has 1 cell.*--short-rows.*\nThe file has 2 documents and 1 bad row/);
  expect(errors).toContain('The rows are not compared with the database.');
  expect(code).toBe(1);
});

it('imports a file, the rest of it in a second run, and its own export', async () => {
  const ended = (code: number, end: string) => ({ code, errors: expect.stringContaining(`${end}\n`) });
  expect(await tercet('import people people.csv')).toMatchObject(ended(1, 'people: 2 documents created, 1 left out'));
  expect(await tercet('import people people.csv --short-rows')).toMatchObject(
    ended(0, 'people: 1 document created, 2 there already'),
  );
  expect(await tercet('export people people.json.gz')).toMatchObject(
    ended(0, 'Exported 3 documents of people as JSON.'),
  );
  expect(await tercet('import copy people.json.gz')).toMatchObject(ended(0, 'copy: 3 documents created'));
  const { out } = await tercet('export copy - --format csv --selector {"zip":"01234"}');
  expect(await tercet('import people -', out)).toMatchObject(ended(0, 'people: 0 documents created, 1 there already'));
});

it('advises an update for an edited export, previews it, and says what overwriting destroys', async () => {
  await tercet('import shop -', '{"_id":"lamp","name":"Lamp","price":10}');
  const { errors, out } = await tercet('export shop - --format csv --fields _id,price');
  expect(errors).toContain('add _rev to --fields');
  const edited = out.replace('10', '12');
  expect((await tercet('import shop -', edited)).errors).toMatch(
    /Line 2: .*--update.*newer.*--overwrite replaces the whole/,
  );
  expect(await tercet('import shop - --overwrite --dry-run', edited)).toMatchObject({
    code: 0,
    errors: expect.stringContaining(
      '"lamp" would be replaced.\n  name: "Lamp" → (removed)\n  price: 10 → 12\n1 document would lose fields',
    ),
  });
  expect(await tercet('import shop - --update', edited)).toMatchObject({
    code: 0,
    errors: expect.stringMatching(/no _rev.*\nshop: 0 documents created, 1 updated\n/s),
  });
});

it('names the flag that reads a dump which gives one document', async () => {
  const { errors } = await tercet('import dump - --dry-run', '{"my users":{"k1":{"n":1},"k2":{"n":2}}}');
  expect(errors).toContain("Give --list 'my users'");
});

it('shows no progress at a fault of the encoding, and does not advise the same import', async () => {
  await writeFile(join(cwd, 'latin.csv'), iconv.encode('name\nAnna\nJörg\n', 'windows-1252'));
  const { code, errors } = await tercet('import latin latin.csv');
  expect(errors).toMatch(/--encoding.*\nlatin so far: 1 document created\n.*Mend the cause first/);
  expect(errors).not.toMatch(/%|again to go on/);
  expect(code).toBe(1);
});

it.each([
  ['import people.csv people', 2, 'the database comes first'],
  ['import people people.csv --update --overwrite', 2, 'give one of them'],
  ['import poeple people.csv --update', 1, 'poeple does not exist'],
  ['import poeple people.csv --update --dry-run', 1, 'poeple does not exist'],
  ['import people nothing.csv', 2, 'Cannot read nothing.csv'],
  ['import people people.csv --decimal dot', 2, 'point'],
  ['import people people.csv --encoding klingon', 1, '"klingon" is no known encoding'],
  ['import people people.csv --user anna:wrong', 1, 'refuses'],
  ['export people failed.csv --selector {a:1}', 2, '--selector is not JSON'],
  ['export people failed.csv --format json', 2, 'contradicts the ending .csv'],
  ['export people failed.XLSX.gz', 2, 'cannot be written as .XLSX'],
  ['export nothing failed.csv', 1, 'Database does not exist'],
])('refuses "%s" with a sentence, and leaves no file', async (words, status, sentence) => {
  const { code, errors } = await tercet(words);
  expect([code, errors.trimEnd().split('\n').at(-1)]).toEqual([status, expect.stringContaining(sentence)]);
  expect((await readdir(cwd)).filter((name) => name.startsWith('failed'))).toEqual([]);
});
