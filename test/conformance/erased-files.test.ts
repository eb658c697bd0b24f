/** The law of "Erase a person" on real LevelDB: a day later, no file of the data directory has the data. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { type NodePlatform, nodePlatformOf, withNodePlatform } from '../../src/server/wiring/host-machine.ts';
import { unnamedContentKeyRange } from '../../src/storage/store/keys.ts';
import type { KeyValueStore } from '../../src/storage/store/store.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { filesHaving, incompressibleText } from '../support/file-search.ts';
import { TestClock } from '../support/test-clock.ts';
import { otherDocument, secretsDesign } from '../whole-nodes/personal-data.ts';
import { sortKeyOf } from '../whole-nodes/remains.ts';
import { runOn } from './backup-commands.ts';
import { ask } from './node-requests.ts';
import { openWorld } from './replication-world.ts';

const hourMs = 3_600_000;
const [account, own] = ['/_users/org.couchdb.user:anna', '/userdb-616e6e61'];

/** Real time, and jumps on top of it. */
class JumpingClock {
  /** The delays of the timers that wait. */
  readonly delays = new Map<object, number>();
  readonly #jumps = new TestClock();
  readonly now = () => systemClock.now() + this.#jumps.now();
  readonly monotonic = () => systemClock.monotonic() + this.#jumps.now();
  readonly jump = (ms: number) => this.#jumps.jump(ms);

  readonly after = (delayMs: number, callback: () => void) => {
    const cancel = () => {
      this.delays.delete(cancel);
      for (const each of cancels) each();
    };
    const fire = () => {
      cancel();
      callback();
    };
    const cancels = [systemClock.after(delayMs, fire), this.#jumps.after(delayMs, fire)];
    this.delays.set(cancel, delayMs);
    return cancel;
  };
}

async function openLoneNode() {
  const world = openWorld();
  const [dataDirectory, clock, complaints] = [await world.directory(), new JumpingClock(), [] as unknown[]];
  const options = { dataDirectory, listen: '0', admins: { root: 'word' }, passwordIterations: 10 };
  const complain = (...line: unknown[]) => void complaints.push(line);
  const warn = (fields: object, message: string) => void (message.includes('erasure') && complain(fields, message));
  const openLog = () => ({ info: () => {}, warn, error: complain });
  let store: KeyValueStore;
  const openStore: NodePlatform['openStore'] = async (...given) => {
    const opened = await nodePlatformOf(options).openStore(...given);
    store = opened;
    return opened;
  };
  const machine = { ...nodePlatformOf(options), clock, openLog, openStore };
  const perUser = { perUser: true, perUserDelete: true, perUserBytesMax: 10_000_000 };
  const open = () => openNode(withNodePlatform(machine, { ...options, ...perUser }));
  let node: TercetNode = await open();
  onTestFinished(() => node.close().then(world.close));
  const request = (line: string, body?: unknown) =>
    ask(node, line, body, { authorization: `Basic ${btoa('root:word')}` });
  const must = async (line: string, body?: unknown) => {
    const { json, status } = await request(line, body);
    expect(status, `${line}: ${JSON.stringify(json)}`).toBeLessThan(300);
    return json;
  };
  return {
    ...{ clock, complaints, dataDirectory, must, request, world },
    url: () => node.url,
    areAttachmentsSwept: async () => {
      for await (const _ of store.scan(unnamedContentKeyRange)) return false;
      return true;
    },
    restart: async () => {
      await node.close();
      node = await open();
    },
    deleteAccount: async () => {
      await must(`DELETE ${account}?rev=${(await must(`GET ${account}`))._rev}`);
      await vi.waitUntil(async () => (await request(`GET ${own}`)).status === 404, { timeout: 10_000 });
    },
  };
}

test('no file has an erased person a day later', async () => {
  const { areAttachmentsSwept, clock, complaints, dataDirectory, deleteAccount, must, restart } = await openLoneNode();
  const markers = new Map<string, string>();
  const marker = (place: string) => markers.set(place, incompressibleText(place)).get(place)!;
  const content = (place: string) => ({
    secret: marker(place),
    _attachments: { photo: { content_type: 'image/png', data: btoa(marker(`${place} photo`)) } },
  });
  // Snappy may take the ends of a text for a repetition, together with the JSON around them.
  const search = () =>
    [...markers].flatMap(([place, text]) =>
      [text.slice(3, -3), sortKeyOf(text)]
        .flatMap((wanted) => filesHaving(dataDirectory, wanted))
        .map((file) => ({ place, file })),
    );
  const strategies = ['single-leader', 'multi-leader', 'leaderless'];

  await must(`PUT ${account}`, { name: 'anna', type: 'user', roles: [], password: 'word', ...content('profile') });
  await must(`PUT ${own}/${marker('private id')}`, content('private'));
  await must(`PUT ${own}/_local/draft`, { secret: marker('local') });
  for (const name of strategies) {
    await must(`PUT /${name}?strategy=${name}`);
    await must(`PUT /${name}/_local/draft`, { secret: marker(`${name} local`) });
    for (const id of ['purged', 'replaced']) await must(`PUT /${name}/${id}`, content(`${name} ${id}`));
  }
  for (const path of [...strategies.map((name) => `/${name}`), own]) {
    await must(`PUT ${path}/other`, otherDocument);
    await must(`PUT ${path}/_design/views`, secretsDesign);
    await must(`GET ${path}/_design/views/_view/secrets`);
  }
  // LevelDB turns its write-ahead logs into tables when it is opened.
  await restart();
  await must(`GET ${own}/_design/views/_view/secrets`);
  const inTables = search().filter(({ file }) => file.endsWith('.ldb'));
  expect(new Set(inTables.map(({ place }) => place))).toEqual(new Set(markers.keys()));
  expect(search()).toContainEqual({ place: 'private', file: expect.stringMatching(/indexes.MANIFEST/) });

  await deleteAccount();
  for (const name of strategies) {
    await must(`POST /${name}/_purge`, { purged: [(await must(`GET /${name}/purged`))._rev] });
    await must(`PUT /${name}/replaced`, { _rev: (await must(`GET /${name}/replaced`))._rev });
    await must(`DELETE /${name}/_local/draft`);
    await must(`POST /${name}/_compact`, {});
  }
  await restart();
  const isBetweenRounds = () => [...clock.delays.values()].includes(6 * hourMs);
  for (let hour = 0; hour < 24; hour += 1) {
    clock.jump(hourMs);
    // The hours take no time, so the test waits for the work that is due.
    if (hour === 1) await vi.waitUntil(areAttachmentsSwept, { timeout: 20_000 });
    await vi.waitUntil(() => isBetweenRounds() || complaints.length > 0, { timeout: 20_000, interval: 5 });
  }

  expect(complaints).toEqual([]);
  expect(search()).toEqual([]);
  await restart();
  for (const name of strategies) {
    const { rows } = await must(`GET /${name}/_design/views/_view/secrets?reduce=false&update=false`);
    expect(rows.map(({ id }: { id: string }) => id)).toEqual(Array(otherDocument.rows).fill('other'));
  }
}, 60_000);

test('a restore leaves out the private database of an account that was deleted since', async () => {
  const { deleteAccount, must, request, url, world } = await openLoneNode();
  const file = `${await world.directory()}/backup`;
  await must(`PUT ${account}`, { name: 'anna', type: 'user', roles: [], password: 'word' });
  await must(`PUT ${own}/diary`, {});
  await must('PUT /list');
  await must('PUT /list/_security', { members: { names: ['anna'] }, tercet_managers: { names: ['anna'] } });
  expect((await runOn(file, runBackupCommand, { url: url() })).code).toBe(0);
  await deleteAccount();
  await must('DELETE /list');

  expect(await runOn(file, runRestoreCommand, { url: url() })).toEqual({
    code: 0,
    text: expect.stringContaining(`${own.slice(1)}: left out, because the account anna was deleted since`),
  });
  for (const path of [own, '/list']) expect((await request(`GET ${path}`)).status).toBe(404);

  expect((await runOn(file, runRestoreCommand, { url: url() }, '--revive')).text).not.toContain('left out');
  await must(`GET ${own}/diary`);
}, 60_000);

test('a restore gives no database to a new account with the name of a deleted one', async () => {
  const { deleteAccount, must, request, url, world } = await openLoneNode();
  const file = `${await world.directory()}/backup`;
  const restore = (...flags: string[]) => runOn(file, runRestoreCommand, { url: url() }, ...flags);
  const signUp = async () => {
    await must(`PUT ${account}`, { name: 'anna', type: 'user', roles: [], password: 'word' });
    await vi.waitUntil(async () => (await request(`GET ${own}`)).status === 200, { timeout: 10_000 });
  };
  const onlyOwn = ['--database', own.slice(1)];
  await signUp();
  await must(`PUT ${own}/diary`, {});
  for (const name of ['gone', 'kept']) {
    await must(`PUT /${name}`);
    await must(`PUT /${name}/_security`, { members: { names: ['anna', 'ben'] } });
  }
  expect((await runOn(file, runBackupCommand, { url: url() })).code).toBe(0);

  // Neither a new password nor a revival makes another person of her.
  await deleteAccount();
  await restore('--database', '_users', '--revive');
  expect((await restore(...onlyOwn)).code).toBe(0);
  await must(`GET ${own}/diary`);
  await must(`PUT ${account}`, { ...(await must(`GET ${account}`)), password: 'other' });
  expect((await runOn(`${file}-2`, runBackupCommand, { url: url() })).code).toBe(0);
  await must(`PUT ${account}`, { ...(await must(`GET ${account}`)), password: 'third' });
  expect((await runOn(`${file}-2`, runRestoreCommand, { url: url() })).text).not.toContain('left out');

  await deleteAccount();
  await must('DELETE /gone');
  await signUp();
  for (const flags of [[], ['--revive']]) {
    const { code, text } = await restore(...flags);
    expect([code, text.match(/\S+(?=: left out, because the account anna was deleted and created again)/g)]).toEqual([
      0,
      ['gone', own.slice(1)],
    ]);
  }
  for (const flags of [[], ['--replace']])
    await expect(restore(...onlyOwn, ...flags)).rejects.toThrow('may be another person');
  expect((await restore(...onlyOwn, '--as', 'copy')).code).toBe(0);
  for (const path of [`${own}/diary`, '/gone']) expect((await request(`GET ${path}`)).status).toBe(404);

  await restore(...onlyOwn, '--revive');
  await must(`GET ${own}/diary`);
}, 60_000);
