/**
 * A plain restore replaces an older state of the backup's history, and never a document that was written anew with the same revision.
 * The writes here are plain requests, because those of the client have keys, and so ids of their own.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { openNode } from '../../src/node.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { runOn, wayTo } from './backup-commands.ts';

/** The history of `edited` and `deleted` is in two backups: `n` is 0 on Monday, and on Tuesday it is 1 or the document is gone. */
async function openLostDatabase(settings: string) {
  const node = await openNode({ memory: true, listen: '127.0.0.1:0', logLevel: 'error', admins: { root: 'word' } });
  const directory = await mkdtemp(join(tmpdir(), 'tercet-written-anew-'));
  onTestFinished(() => node.close().then(() => rm(directory, { recursive: true })));
  async function ask(method: string, path: string, body?: object) {
    const headers = { authorization: `Basic ${btoa('root:word')}`, 'content-type': 'application/json' };
    const answer = await node.fetch(`/notes${path}`, { method, headers, body: body ? JSON.stringify(body) : null });
    if (method !== 'GET') expect(answer.ok).toBe(true);
    return (await answer.json()) as { _rev?: string; _conflicts?: string[]; n?: number };
  }
  async function run(command: typeof runRestoreCommand, day: string, ...words: string[]) {
    const { code, text } = await runOn(join(directory, day), command, node, '--database', 'notes', ...words);
    expect(code, text).toBe(0);
    return text;
  }
  const write = async (id: string, body: object) =>
    ask('PUT', `/${id}`, { _rev: (await ask('GET', `/${id}`))._rev, ...body });
  const recreate = () => ask('DELETE', '').then(() => ask('PUT', settings));
  await ask('PUT', settings);
  await run(runBackupCommand, 'sunday');
  for (const id of ids) await write(id, { n: 0 });
  await run(runBackupCommand, 'monday');
  await write('edited', { n: 1 });
  await write('deleted', { _deleted: true });
  await run(runBackupCommand, 'tuesday');
  await recreate();
  return {
    ask,
    directory,
    node,
    recreate,
    write,
    restore: (day: string, ...words: string[]) => run(runRestoreCommand, day, ...words),
    values: () => Promise.all(ids.map(async (id) => (await ask('GET', `/${id}`)).n)),
  };
}

const ids = ['edited', 'deleted'] as const;
const onTuesday = [1, undefined];

describe.each(['', '?strategy=multi-leader&resolver=merge', '?strategy=leaderless'])(
  'with the settings "%s"',
  (settings) => {
    it('restores no edit and no deletion over a document that was written anew, and names it', async () => {
      const { restore, values, write } = await openLostDatabase(settings);
      for (const id of ids) await write(id, { n: 0 });
      for (const words of [['--dry-run'], [], []]) {
        expect(await restore('tuesday', ...words)).toMatch(/Perhaps written anew: "deleted".* "edited"/);
        expect(await values()).toEqual([0, 0]);
      }
      await restore('tuesday', '--document', 'edited', '--overwrite');
      expect(await values()).toEqual([1, 0]);
      await restore('tuesday', '--fast-forward');
      expect(await values()).toEqual(onTuesday);
    });

    it('replaces exactly the revisions that restores have written, in any order of restores and writes', async () => {
      const { recreate, restore, values, write } = await openLostDatabase(settings);
      for (let seed = 0; seed < sizeOfRun(8, 100); seed++) {
        const random = new SeededRandom(seed);
        const states = ids.map(() => 'missing');
        for (let step = 0; step < 5; step++) {
          const action = random.pick(['write', 'write', 'sunday', 'monday', 'monday', 'tuesday', 'tuesday']);
          const at = random.between(0, 1);
          if (action !== 'write') await restore(action);
          else if (states[at] === 'missing') await write(ids[at]!, { n: 0 });
          for (const [each, state] of states.entries()) {
            if (action === 'write' && each === at && state === 'missing') states[each] = 'anew';
            if (action === 'monday' && state === 'missing') states[each] = 'monday';
            if (action === 'tuesday' && state !== 'anew') states[each] = 'tuesday';
          }
          const expected = states.map((state, each) => ({ anew: 0, monday: 0, tuesday: onTuesday[each] })[state]);
          expect(await values(), `seed ${seed}: ${states}`).toEqual(expected);
        }
        await recreate();
      }
    });

    it('keeps a document that was written anew after its purge', async () => {
      const { ask, restore, values, write } = await openLostDatabase(settings);
      await restore('monday');
      await ask('POST', '/_purge', { deleted: [(await ask('GET', '/deleted'))._rev] });
      await write('deleted', { n: 0 });
      await restore('tuesday');
      expect(await values()).toEqual([1, 0]);
    });

    it('goes on from an overwrite', async () => {
      const { restore, values, write } = await openLostDatabase(settings);
      await write('other', {});
      await restore('monday', '--overwrite');
      await restore('tuesday');
      expect(await values()).toEqual(onTuesday);
    });
  },
);

it('goes on from a restore that was cut off when its documents had arrived', async () => {
  const { ask, directory, node, restore, values } = await openLostDatabase('');
  const way = await wayTo(node, async (answer, out) => {
    const hasArrived = (await ask('GET', '/edited')).n === 0;
    if (hasArrived) out.writeHead(403);
    out.write(hasArrived ? '{"error":"forbidden","reason":"Cut off."}' : await answer.text());
  });
  expect((await runOn(join(directory, 'monday'), runRestoreCommand, way)).code).toBe(1);
  await restore('monday');
  await restore('tuesday');
  expect(await values()).toEqual(onTuesday);
});
