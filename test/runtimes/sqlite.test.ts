/** Programs with a device on native SQLite: two write to one file and are killed, and the next one sends all that they acknowledged. */

import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { openNode } from '../../src/node.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { collect } from '../client/scene.ts';
import { bundle, root } from '../end-to-end/build.ts';
import { casesOfRun, sizeOfRun } from '../runner/cases.ts';

const directory = mkdtempSync(join(tmpdir(), 'tercet-sqlite-'));
const child = join(directory, 'child.mjs');
const admin = { name: 'ann', password: 'a long password' };
const admins = { [admin.name]: admin.password };

beforeAll(() => {
  execFileSync(process.execPath, [join(root, 'scripts', 'install.mjs'), 'test/runtimes']);
  const entryPoints = [join(root, 'test/runtimes/sqlite-child.ts')];
  bundle({ entryPoints, outfile: child, format: 'esm', packages: 'bundle' });
}, 300_000);
afterAll(() => rmSync(directory, { recursive: true }));

for (const [driver, runtime, usual, other] of [
  ['bun:sqlite', join(root, 'test/runtimes/node_modules/.bin/bun'), 'wal', 'delete'],
  ['node:sqlite', process.execPath, 'delete', 'wal'],
] as const) {
  describe.each(casesOfRun([usual], [other]))(`${driver} with journal_mode %s`, (mode) => {
    const env = { ...process.env, DO_NOT_TRACK: '1' };
    const argumentsOf = (file: string, job: string[]) => [
      child,
      driver,
      join(directory, driver.replace(':', mode) + file),
      mode,
      ...job,
    ];
    /** Resolves only when the program has ended by itself. */
    const run = async (file: string, ...job: string[]) =>
      (await promisify(execFile)(runtime, argumentsOf(file, job), { env, timeout: 50_000 })).stdout;

    async function writeUntilKilled(url: string, prefix: string, count: number): Promise<string[]> {
      const stdio = ['ignore', 'pipe', 'inherit'] as const;
      const writer = spawn(runtime, argumentsOf('app', ['write', url, prefix]), { env, stdio: [...stdio] });
      onTestFinished(() => void writer.kill('SIGKILL'));
      const closed = once(writer, 'close');
      const ids: string[] = [];
      // The delay varies the place in the next write at which the program ends.
      for await (const line of createInterface(writer.stdout))
        if (ids.push(JSON.parse(line)) === count) setTimeout(() => writer.kill('SIGKILL'), Math.random() * 40);
      expect(await closed).toEqual([null, 'SIGKILL']);
      return ids;
    }

    test('keeps the laws of all storages', () => run('laws', 'laws'));

    test('keeps each acknowledged write whole through kill -9, and the login through restarts', async () => {
      const node = await openNode({ memory: true, listen: '127.0.0.1:0', logLevel: 'error', admins });
      onTestFinished(() => node.close());
      const url = node.url!;
      const client = connect(url, { credentials: admin });
      await client.createDatabase(mode, { strategy: 'multi-leader' });
      await run('app', 'signIn', url, admin.name, admin.password);
      const acknowledged: string[] = [];
      for (let round = 0; round < sizeOfRun(1, 10); round++) {
        const writers = ['a', 'b'].map((name, at) => writeUntilKilled(url, name + round, 3 + at));
        acknowledged.push(...(await Promise.all(writers)).flat());
      }
      expect(JSON.parse(await run('app', 'send', url))).toEqual({
        user: 'ann',
        integrity_check: 'ok',
      });
      expect(JSON.parse(await run('app', 'readDraft', url))).toBe('last');

      const remote = client.database<{ text: string }>(mode);
      const sent = (await collect(remote.all())).filter(({ _id }) => _id !== 'draft');
      expect(sent.map(({ _id }) => _id)).toEqual(expect.arrayContaining(acknowledged));
      for (const { _id, text } of sent) {
        expect(text === _id.repeat(2_000), _id).toBe(true);
        if (Number(_id.split('-')[1]) % 4 === 0)
          expect((await (await remote.attachment(_id, 'file'))?.text()) === _id.repeat(120_000), _id).toBe(true);
      }
    }, 180_000);
  });
}
