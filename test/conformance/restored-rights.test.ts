/** A restore gives nobody access in silence, names each right that is not as in the backup, and costs no device its last copy. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { OptionsError } from '../../src/core/config/config.ts';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { replicaShortfallsInOverview } from '../../src/core/overview/replica-shortfalls.ts';
import type { TercetNode } from '../../src/node.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { adminsOnlySecurity } from '../../src/storage/database/settings.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { idsIn } from '../device/lone-node.ts';
import { runOn, wayTo } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld } from './sharing-world.ts';

const files = openWorld();
const waitOptions = { timeout: 20_000 };
let world: SharingWorld;
let follower: TercetNode;
let file: string;

beforeAll(async () => {
  world = await openSharingWorld([undefined, undefined, undefined]);
  const { leader } = await world.must('root', 'GET /_cluster');
  follower = world.nodes.find(({ name }) => name !== leader)!;
  file = join(await files.directory(), 'backup');
}, 60_000);
afterAll(() => Promise.all([world.close(), files.close()]));

const backUp = async () => expect((await runOn(file, runBackupCommand, follower)).code).toBe(0);
const listOf = async (person: string) =>
  (await world.must(person, 'GET /_shared')).databases.map(({ name }: { name: string }) => name);

async function restored(...words: readonly string[]): Promise<string> {
  const { code, text } = await runOn(file, runRestoreCommand, follower, ...words);
  expect(code, text).toBe(0);
  return text;
}

test.each(replicationStrategyNames)(
  'devices keep what was written after the backup of a %s database that is replaced, online or not',
  async (strategy) => {
    const anna = world.person();
    const name = await world.create(anna, strategy);
    await world.caughtUp();
    const [ben, removed] = [await world.guest(anna, name, 'write'), await world.guest(anna, name, 'read')];
    await world.must('root', `PUT /${name}/old`, {});
    await backUp();
    await world.setRight(anna, name, removed, 'none');
    const late = await world.guest(anna, name, 'write');
    await world.must('root', `PUT /${name}/later`, {});

    const phoneOf = async (person: string, storage = memoryStorage()) => {
      const token = () => world.loginOf(person).authorization.slice('Bearer '.length);
      const device = openDevice(follower.url, { token, storage });
      onTestFinished(() => device.close());
      await device.signIn();
      return { device, storage, notes: device.database(name) };
    };
    const [online, joined, offline] = [await phoneOf(ben), await phoneOf(late), await phoneOf(ben)];
    for (const { device, notes } of [online, joined, offline]) {
      await expect.poll(() => idsIn(notes), waitOptions).toEqual(['later', 'old']);
      for await (const list of device.shared()) if (list.length > 0) break;
    }
    await offline.device.close();

    // The first run ends right after the deletion. The second one finishes the work, with the flag or without.
    let isDeleted = false;
    const breaking = await wayTo(follower, async (answer, out, method) => {
      isDeleted ||= method === 'DELETE';
      if (isDeleted) throw new Error('the network is gone');
      out.write(await answer.text());
    });
    expect((await runOn(file, runRestoreCommand, breaking, '--database', name, '--replace')).code).toBe(1);
    for (const { notes } of [online, joined]) await expect.poll(() => notes.sync.state, waitOptions).toBe('denied');
    expect([await listOf(ben), await listOf(late), await listOf(removed)]).toEqual([[name], [name], []]);
    expect(await world.status(anna, `PUT /${name}`)).toBe(503);

    const text = await restored('--database', name, ...(strategy === 'leaderless' ? [] : ['--replace']));
    expect(text).toContain(`"${removed}" has none, and had read; "${late}" has write, and had none`);
    expect(await world.people(name)).toEqual({ [anna]: 'manage', [ben]: 'write', [late]: 'write' });
    for (const { notes } of [online, joined, await phoneOf(ben, offline.storage)]) {
      const kept = async () => [await idsIn(notes), notes.sync.refused.map(({ error, id }) => `${id} ${error}`)];
      await expect.poll(kept, waitOptions).toEqual([['old'], ['later lost']]);
    }
    expect(await world.status('root', `GET /${name}/later`)).toBe(404);

    await world.must('root', `PUT /${name}/last`, {});
    await expect.poll(() => idsIn(online.notes), waitOptions).toEqual(['last', 'old']);
    await restored('--database', name, '--replace');
    await expect
      .poll(() => online.notes.sync.refused.map(({ id }) => id).sort(), waitOptions)
      .toEqual(['last', 'later']);

    // A deletion is still one.
    await world.must(anna, `DELETE /${name}`);
    expect(await listOf(ben)).toEqual([]);
  },
  90_000,
);

test.each(replicationStrategyNames)(
  'an open device sends only its unsent edits to a shared %s database that is replaced',
  async (strategy) => {
    const anna = world.person();
    const name = await world.create(anna, strategy);
    await world.caughtUp();
    // The device meets a restore in progress, at which each node answers 503. The next request after it is a push.
    let phase: 'before' | 'restoring' | 'restored' | 'after' = 'before';
    let refusedPulls = 0;
    const device = openDevice(follower.url, {
      storage: memoryStorage(),
      token: () => world.loginOf(anna).authorization.slice('Bearer '.length),
      async fetch(url, init) {
        const [isPull, isPush] = ['/_sync', '/_bulk_docs'].map((path) => String(url).includes(path));
        if (isPull ? phase === 'before' || phase === 'after' : !isPush || phase !== 'restoring')
          return fetch(url, init);
        refusedPulls += Number(isPull);
        return Response.json({ error: 'service_unavailable', reason: 'being restored' }, { status: 503 });
      },
    });
    onTestFinished(() => device.close());
    await device.signIn();
    const notes = device.database<{ text?: string }>(name);
    const textsAtNode = async () => {
      const { rows } = await world.must('root', `GET /${name}/_all_docs?include_docs=true`, undefined, follower);
      return rows.map(({ doc }: { doc: { _id: string; text: string } }) => `${doc._id} ${doc.text}`);
    };
    const write = (id: string, text: string) => notes.update(id, (note) => ({ ...note, text }));
    for (const _id of ['changed', 'continued', 'deleted']) await notes.put({ _id, text: 'saved' });
    await expect.poll(textsAtNode, waitOptions).toHaveLength(3);
    await backUp();
    await notes.put({ _id: 'new', text: 'later' });
    await notes.remove((await notes.get('deleted'))!);
    for (const text of ['a', 'b', 'c', 'd', 'later']) {
      for (const id of ['changed', 'continued']) await write(id, text);
      await expect.poll(() => notes.sync.unsent, waitOptions).toBe(0);
    }

    phase = 'restoring';
    await write('continued', 'unsent');
    await notes.put({ _id: 'fresh', text: 'unsent' });
    await restored('--database', name, '--replace');
    await expect.poll(() => refusedPulls, waitOptions).toBeGreaterThan(1);
    phase = 'restored';
    const wanted = ['changed saved', 'continued unsent', 'deleted saved', 'fresh unsent'];
    await expect.poll(textsAtNode, waitOptions).toEqual(wanted);

    phase = 'after';
    const lost = () => notes.sync.refused.map(({ error, id }) => `${id} ${error}`).sort();
    await expect.poll(lost, waitOptions).toEqual(['changed lost', 'deleted lost', 'new lost']);
    await expect.poll(() => notes.sync.state, waitOptions).toBe('synced');
    expect(await textsAtNode()).toEqual(wanted);

    for (const refused of notes.sync.refused) await notes.retry(refused);
    await expect
      .poll(textsAtNode, waitOptions)
      .toEqual(['changed later', 'continued unsent', 'fresh unsent', 'new later']);
  },
  90_000,
);

test('--replace deletes nothing unless one whole database of the backup takes its place', async () => {
  await world.must('root', 'PUT /precious');
  await backUp();
  await world.must('root', 'PUT /precious/newer', {});
  await world.must('root', 'PUT /unsaved');
  const flagSets = [
    '',
    '--database precious --document newer',
    '--database _users',
    '--database precious --as _users',
    '--database unsaved',
  ];
  for (const flags of flagSets)
    await expect(restored('--replace', ...flags.split(' ').filter(Boolean))).rejects.toThrow(OptionsError);
  const older = await wayTo(follower, async (answer, out) =>
    out.write((await answer.text()).replace(/"version":"[^"]*"/, '"version":"0.4.0"')),
  );
  await expect(runOn(file, runRestoreCommand, older, '--database', 'precious', '--replace')).rejects.toThrow(
    'upgrade n',
  );
  for (const path of ['precious/newer', 'unsaved']) await world.must('root', `GET /${path}`);
});

test('a copy of a shared database is closed, and a database that comes back names all who have access', async () => {
  const anna = world.person();
  const name = await world.create(anna, 'single-leader');
  await world.caughtUp();
  const ben = await world.guest(anna, name, 'write');
  await world.invite(anna, name, { right: 'read' });
  await world.must('root', 'PUT /staff');
  await world.must('root', 'PUT /staff/_security', { members: { roles: ['staff'] } });
  await backUp();
  await world.setRight(anna, name, ben, 'none');
  const access = `"${anna}" (manage), "${ben}" (write), an open invitation (read)`;

  expect(await restored('--database', name, '--as', `${name}-old`)).toContain(
    `only admins may use. The backup has: ${access}`,
  );
  expect([await listOf(anna), await listOf(ben)]).toEqual([[name], []]);
  expect(await world.setRight('root', `${name}-old`, anna, 'manage')).toBe(200);
  expect(await listOf(anna)).toEqual([name, `${name}-old`]);
  expect(await restored('--database', 'staff', '--as', 'staff-old')).toContain('the role "staff" (write)');

  await world.must('root', `DELETE /${name}`);
  expect(await restored('--database', name)).toContain(`${name} has the rights of the backup: ${access}`);
}, 60_000);

test('an account that is brought back has a line for each database that it has lost', async () => {
  const cleo = await world.addAccount('cleo');
  await world.caughtUp();
  const [ours, hers] = [await world.create(cleo, 'multi-leader'), await world.create(cleo, 'single-leader')];
  await world.caughtUp();
  const ben = await world.guest(cleo, ours, 'write');
  await backUp();
  const account = '/_users/org.couchdb.user:cleo';
  await world.must('root', `DELETE ${account}?rev=${(await world.must('root', `GET ${account}`))._rev}`);
  await expect.poll(() => world.status('root', `GET /${hers}`), waitOptions).toBe(404);
  await expect.poll(() => world.people(ours), waitOptions).toEqual({ [ben]: 'manage' });

  const lost = `${ours} keeps its _security, unlike that of the backup: "cleo" has none, and had manage; "${ben}" has manage, and had write.`;
  const text = await restored('--database', '_users', '--revive');
  for (const line of ['can sign in again: cleo', lost, `${hers} of cleo is missing`]) expect(text).toContain(line);
  const whole = await restored();
  for (const line of [lost, `${hers} has the rights of the backup: "cleo" (manage)`]) expect(whole).toContain(line);
}, 60_000);

test.each(replicationStrategyNames)(
  'an admin reads the _security of a %s database that he has just written, at any node',
  async (strategy) => {
    await world.must('root', `PUT /rights-${strategy}?strategy=${strategy}`);
    await world.caughtUp();
    for (let round = 0; round < 30; round += 1) {
      await world.must('root', `PUT /rights-${strategy}/_security`, { members: { names: [`${round}`] } });
      const { members } = await world.must('root', `GET /rights-${strategy}/_security`, undefined, follower);
      expect(members.names).toEqual([`${round}`]);
    }
  },
);

test('a restore opens a database although the node shows an older _security', async () => {
  await world.must('root', 'PUT /lagging?strategy=multi-leader');
  await world.caughtUp();
  const created = JSON.stringify(await world.must('root', 'GET /lagging/_security'));
  const security = { admins: { names: [], roles: [] }, members: { names: ['dora'], roles: [] } };
  await world.must('root', 'PUT /lagging/_security', security);
  await backUp();
  const lagging = await wayTo(follower, async (answer, out) => {
    const text = await answer.text();
    out.write(text.includes('tercet_restoring') ? created : text);
  });
  expect((await runOn(file, runRestoreCommand, lagging, '--database', 'lagging', '--as', 'opened')).code).toBe(0);
  expect(await world.must('root', 'GET /opened/_security')).toEqual(security);
}, 60_000);

/** Runs a restore whose connections break for good, from the answer of this number on. */
async function interrupted(at: number, ...words: readonly string[]): Promise<boolean> {
  let answers = 0;
  const breaking = await wayTo(follower, async (answer, out) => {
    answers += 1;
    if (answers >= at) throw new Error('the network is gone');
    out.write(await answer.text());
  });
  return (await runOn(file, runRestoreCommand, breaking, ...words)).code !== 0;
}

const abandon = (...words: readonly string[]) => runOn('--abandon', runRestoreCommand, follower, ...words);

/** The databases that a backup names as half restored. The status has to name the same ones. */
async function halfRestored(): Promise<readonly string[]> {
  const { code, text } = await runOn(`${file}-next`, runBackupCommand, follower);
  const names = [...text.matchAll(/(\S+), whose restore has not ended/g)].map(([, name]) => name!).sort();
  expect(code, text).toBe(names.length === 0 ? 0 : 3);
  const shown = async () =>
    replicaShortfallsInOverview(await world.must('root', 'GET /_cluster/overview'))?.restoring.names;
  await expect.poll(async () => (await shown())?.toSorted(), waitOptions).toEqual(names);
  return names;
}

test.each(['run again', 'abandoned'] as const)(
  'wherever --replace is interrupted, the database is whole or named, and has its rights when that is %s',
  async (remedy) => {
    const name = `halfway-${remedy[0]}`;
    const rightsOf = (...names: string[]) => ({
      admins: { names: [], roles: [] },
      members: { names, roles: [] },
    });
    await world.must('root', `PUT /${name}`);
    await world.must('root', `PUT /${name}/a`, {});
    await world.must('root', `PUT /${name}/_security`, rightsOf('dora', 'removed'));
    await backUp();
    const words = ['--database', name, '--replace'];
    const seen = new Set<string>();
    for (let at = 1; ; at += 1) {
      await world.must('root', `PUT /${name}/_security`, rightsOf('dora'));
      if (!(await interrupted(at, ...words))) break;
      const named = await halfRestored();
      const exists = (await world.status('root', `GET /${name}/_security`)) === 200;
      const isWhole = (await world.status('root', `GET /${name}/a`)) === 200;
      seen.add(isWhole ? 'whole' : exists ? 'empty' : 'missing');
      if (!isWhole) expect(named, `at ${at}`).toEqual([name]);
      if (remedy === 'abandoned') expect((await abandon()).code).toBe(0);
      else await restored(...words);
      if (exists || remedy === 'run again')
        expect(await world.must('root', `GET /${name}/_security`), `at ${at}`).toEqual(rightsOf('dora'));
      expect(await halfRestored()).toEqual([]);
      if (remedy === 'abandoned') await restored(...words);
    }
    expect([...seen].sort()).toEqual(['empty', 'missing', 'whole']);
  },
  120_000,
);

test.each([/^\/closed-since\/_restore/, /^\/closed-since$/])(
  'a database that an admin has closed since --replace was interrupted at %s stays closed',
  async (lost) => {
    const words = ['--database', 'closed-since', '--replace'];
    await world.must('root', 'PUT /closed-since');
    onTestFinished(() => world.must('root', 'DELETE /closed-since'));
    await world.must('root', 'PUT /closed-since/a', {});
    await backUp();
    const losing = await wayTo(follower, async (answer, out) => out.write(await answer.text()), lost);
    for (const remedy of [() => abandon(), () => restored(...words)]) {
      await restored(...words);
      await world.must('root', 'PUT /closed-since/_security', { members: { names: ['dora'] } });
      expect((await runOn(file, runRestoreCommand, losing, ...words)).code).toBe(1);
      await world.must('root', 'PUT /closed-since/_security', adminsOnlySecurity);
      await remedy();
      expect(await world.must('root', 'GET /closed-since/_security')).toEqual(adminsOnlySecurity);
    }
  },
  60_000,
);

test('an interrupted restore names each database that it has not completed, and shuts nobody out of one in use', async () => {
  const [name, dora] = ['in/use', world.person()];
  const path = `/${encodeURIComponent(name)}`;
  await world.must('root', `PUT ${path}`);
  await world.must('root', `PUT ${path}/_security`, { members: { names: [dora] } });
  await world.must('root', `PUT ${path}/a`, {});
  await world.must('root', 'PUT /unmade');
  await backUp();
  await world.must('root', 'DELETE /unmade');

  const losing = await wayTo(follower, async (answer, out) => out.write(await answer.text()), /^\/(in%2Fuse|unmade)/);
  expect((await runOn(file, runRestoreCommand, losing)).code).toBe(1);
  const named = async () => (await runOn(`${file}-next`, runBackupCommand, follower)).text;
  expect(await named()).toMatch(/the database unmade, whose.*the rest of in\/use, whose/s);
  expect(gunzipSync(await readFile(`${file}-next.incomplete`)).toString()).not.toContain('tercet-restoring');
  await world.must(dora, `GET ${path}/a`);

  await restored('--database', name, '--document', 'a');
  await restored('--database', 'unmade');
  expect(await named()).toContain('the rest of in/use');
  expect(await named()).not.toContain('unmade');
  await expect(abandon('--as', 'other')).rejects.toThrow('takes no --as');
  expect(await abandon('--database', name)).toEqual({
    code: 0,
    text: `The restore into ${name} is given up. It keeps the documents that it has.\n`,
  });
  expect(await named()).not.toContain('in/use');
  expect((await abandon('--database', name)).text).toBe(`No restore into ${name} is unfinished.\n`);
  await restored();
  await expect(restored('--database', name, '--as', 'Typo')).rejects.toThrow(OptionsError);
  expect(await halfRestored()).toEqual([]);
}, 90_000);

test('--abandon ends the replacements of several shared databases at once', async () => {
  const anna = world.person();
  const names = [await world.create(anna, 'single-leader'), await world.create(anna, 'single-leader')];
  await world.caughtUp();
  await backUp();
  const deletions = new RegExp(`^/(${names.join('|')})$`);
  const losing = await wayTo(follower, async (answer, out) => out.write(await answer.text()), deletions);
  for (const name of names)
    expect((await runOn(file, runRestoreCommand, losing, '--database', name, '--replace')).code).toBe(1);
  expect((await abandon()).code).toBe(0);

  for (const name of names) await world.must(anna, `DELETE /${name}`);
  expect(await listOf(anna)).toEqual([]);
}, 60_000);

test('--replace says which settings it sets back', async () => {
  await world.must('root', 'PUT /tuned?strategy=multi-leader');
  await backUp();
  expect(await restored('--database', 'tuned', '--replace')).not.toContain('settings');
  await world.must('root', 'DELETE /tuned');
  await world.must('root', 'PUT /tuned?strategy=single-leader');
  await world.caughtUp();
  expect(await restored('--database', 'tuned', '--replace')).toContain(
    'strategy "multi-leader" in place of "single-leader"',
  );
}, 60_000);
