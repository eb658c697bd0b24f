/** The title of a shared database at three nodes: who sets it, who hears of it, and what it outlives. */

import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runOn } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld } from './sharing-world.ts';

const files = openWorld();
let world: SharingWorld;
beforeAll(async () => {
  world = await openSharingWorld([undefined, undefined, undefined]);
}, 60_000);
afterAll(() => Promise.all([world.close(), files.close()]));

const clientOf = (person: string, at = 0) =>
  connect(world.nodes[at]!.url, { token: () => world.loginOf(person).authorization.slice('Bearer '.length) });

async function titled(title: string, template = 'multi-leader') {
  const anna = world.person();
  const db = await world.create(anna, template);
  await world.must(anna, `PUT /${db}/_title`, { title });
  return { anna, db };
}

/** The titles that the nodes show in the list of a person who has one database, each title once. */
async function titlesOf(person: string): Promise<unknown[]> {
  const lists = await Promise.all(world.nodes.map((node) => world.must(person, 'GET /_shared', undefined, node)));
  return [...new Set(lists.map(({ databases: [only] }) => only.title))];
}

test.each(replicationStrategyNames)(
  'a new title of a %s database reaches open lists, and ends no feed or invitation',
  async (strategy) => {
    const { anna, db } = await titled('Trip', strategy);
    const reader = await world.guest(anna, db, 'read');
    const secret = await world.invite(anna, db, { right: 'write' });
    await world.caughtUp();
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    const { signal } = stop;
    const lists = clientOf(reader, 1).shared(undefined, { signal })[Symbol.asyncIterator]();
    const entry = { name: db, template: strategy, right: 'read' };
    expect((await lists.next()).value).toEqual([{ ...entry, title: 'Trip' }]);
    const feed = await fetch(`${world.nodes[2]!.url}/${db}/_changes?feed=continuous&heartbeat=50`, {
      headers: world.loginOf(reader),
      signal,
    });

    const hers = clientOf(anna).database(db);
    await hers.setTitle('제주');
    expect((await lists.next()).value).toEqual([{ ...entry, title: '제주' }]);
    await hers.setTitle('');
    expect((await lists.next()).value).toEqual([entry]);

    await world.caughtUp();
    await hers.put({ _id: 'later' });
    let text = '';
    for await (const chunk of feed.body!.pipeThrough(new TextDecoderStream())) {
      text += chunk;
      if (text.includes('"later"')) break;
    }
    expect(text).toContain('"later"');
    expect(await world.must(world.person(), `POST /${db}/_join`, { secret })).toMatchObject({ right: 'write' });
  },
);

test('a title is any text up to the limit, and the nodes and the client refuse the same others', async () => {
  const { anna, db } = await titled('');
  const max = limits.sharedTitleCharactersMax;
  const hers = clientOf(anna).database(db);
  for (const title of ['🏝'.repeat(max), ' <b>"a"</b>\\\n\0\u2028 ', 'e\u0301\ud83c', '0']) {
    await hers.setTitle(title);
    expect(await titlesOf(anna)).toEqual([title]);
  }
  const offline = connect({ fetch: () => Promise.reject(new TypeError('no network')) }).database(db);
  for (const title of ['a'.repeat(max + 1), '🏝'.repeat(max + 1), 7, null, undefined, ['a']]) {
    const refusal = { reason: expect.stringContaining(`at most ${max} characters`) };
    expect(await world.as(anna, `PUT /${db}/_title`, { title })).toMatchObject({ status: 400, json: refusal });
    await expect(offline.setTitle(title as string)).rejects.toMatchObject(refusal);
  }
  expect(await world.status(anna, `PUT /${db}/_title`, { title: 'a', initial: 'yes' })).toBe(400);
  expect(await world.status(anna, `PUT /${db}/_title`, { title: 'a', inital: true })).toBe(400);
  await world.must('root', 'PUT /ordinary');
  expect(await world.status('root', 'PUT /ordinary/_title', { title: 'a' })).toBe(400);
  expect(await titlesOf(anna)).toEqual(['0']);
});

test('titles and rights that change at the same time all count', async () => {
  const { anna, db } = await titled('Trip');
  const secret = await world.invite(anna, db, { right: 'write', uses: 6 });
  const guests = Array.from({ length: 6 }, () => world.person());
  await Promise.all(
    guests.flatMap((guest) => [
      world.must(anna, `PUT /${db}/_title`, { title: guest }),
      world.must(guest, `POST /${db}/_join`, { secret }),
    ]),
  );
  expect(Object.keys(await world.people(db)).sort()).toEqual([anna, ...guests].sort());
  expect(await titlesOf(anna)).toEqual([expect.toBeOneOf(guests)]);
});

test("a title outlives an admin's rights and its author, and not the sharing or the database", async () => {
  const { anna, db } = await titled('Trip');
  const ben = world.person();
  const rights = { members: { names: [anna, ben] }, tercet_managers: { names: [anna] } };
  await world.must('root', `PUT /${db}/_security`, rights);
  expect(await world.status('root', `PUT /${db}/_security`, { ...rights, tercet_title: {} })).toBe(400);
  await world.must(anna, 'DELETE /_shared');
  expect(await titlesOf(ben)).toEqual(['Trip']);
  await world.must(ben, `DELETE /${db}`);
  await world.must(anna, `PUT /${db}`);
  expect(await titlesOf(anna)).toEqual([undefined]);
  await world.must('root', `PUT /${db}/_security`, { ...rights, tercet_title: 'Again' });
  expect(await titlesOf(ben)).toEqual(['Again']);
  await world.must('root', `PUT /${db}/_security`, { members: rights.members });
  expect(JSON.stringify(await world.must('root', `GET /${db}/_security`))).not.toContain('Again');
});

test('an admin finds a database by the beginning of its name or a part of its title', async () => {
  const [first, second] = [await titled('Our CAFE\u0301 plans'), await titled('café', 'single-leader')];
  await world.caughtUp();
  const found = async (query: string) =>
    (await world.must('root', `GET /_dbs_info?${query}`)).map(({ info }: { info: object }) => info);
  expect(await found('search=Café')).toMatchObject([{ db_name: first.db }, { db_name: second.db, title: 'café' }]);
  expect(await found('search=Café&skip=1&limit=1')).toMatchObject([{ db_name: second.db }]);
  expect(await found('search=_Templ')).toMatchObject([{ db_name: '_templates' }]);
  expect(await found('search=templ')).toEqual([]);
});

test('a switch keeps the title, a replacement keeps the present one, and a missing database gets that of the backup', async () => {
  const { anna, db } = await titled('Backed up', 'single-leader');
  const [node] = world.nodes;
  const root = connect(node!.url, { credentials: { name: 'root', password: 'word' } });
  await root.switchDatabase(db, { strategy: 'multi-leader' });
  const file = join(await files.directory(), 'backup');
  expect(await runOn(file, runBackupCommand, node!, '--database', db)).toMatchObject({ code: 0 });
  await world.must(anna, `PUT /${db}/_title`, { title: 'Present' });
  expect(await runOn(file, runRestoreCommand, node!, '--database', db, '--replace')).toMatchObject({ code: 0 });
  expect(await titlesOf(anna)).toEqual(['Present']);
  await world.must(anna, `DELETE /${db}`);
  expect(await runOn(file, runRestoreCommand, node!, '--database', db)).toMatchObject({ code: 0 });
  expect(await titlesOf(anna)).toEqual(['Backed up']);
}, 60_000);
