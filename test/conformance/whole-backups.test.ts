/** A backup that exits with 0 has every database as it was. Any other one saves the rest, names its gaps, and counts for no metric. */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import type { TercetNode } from '../../src/node.ts';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../src/storage/store/keys.ts';
import { readBackupFileLines } from '../../src/tools/backup/format/backup-file.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runOn, wayTo } from './backup-commands.ts';
import { startTestApp } from './http-app.ts';
import { eventually, openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld, sha256 } from './sharing-world.ts';

const files = openWorld();
afterAll(() => files.close());

const newFile = async () => join(await files.directory(), 'backup');
const threeNodes = () => openSharingWorld([undefined, undefined, undefined]);
const photo = { photo: { content_type: 'text/plain', data: btoa('white') } };

/** The lines of each database, without those of its settings. */
async function contentOf(file: string): Promise<Record<string, string[]>> {
  const content: Record<string, string[]> = {};
  let lines: string[] = [];
  for await (const { kind, text } of readBackupFileLines(file)) {
    if (kind === 'database') lines = content[JSON.parse(text).database] = [];
    else if (kind !== 'header' && kind !== 'end') lines.push(text.slice(0, 300));
  }
  return content;
}

async function countedAt(world: SharingWorld, node: TercetNode): Promise<boolean> {
  const metrics = await (await node.fetch('/metrics', { headers: world.loginOf('root') })).text();
  return metrics.includes('tercet_last_backup_timestamp_seconds');
}

/** Stops reading the first answer at the line `at`, until `meanwhile` has ended. */
async function waitingAt(node: TercetNode, at: string, meanwhile: () => Promise<void>) {
  let waiting: Promise<void> | undefined;
  const way = await wayTo(node, async (answer, out) => {
    for await (const chunk of answer.body!) {
      if (waiting === undefined && Buffer.from(chunk).includes(at)) {
        waiting = meanwhile();
        await waiting;
      }
      out.write(chunk);
    }
  });
  return { ...way, done: () => waiting ?? expect.fail(`the backup has no ${at}`) };
}

/** More than a node sends ahead of its reader. */
const ballast = Array.from({ length: 40 }, (_, at) => ({ _id: `b${at}`, text: 'x'.repeat(50_000) }));

describe('while a backup waits for its reader', () => {
  let world: SharingWorld;
  beforeAll(async () => {
    world = await threeNodes();
  }, 60_000);
  afterAll(() => world.close());

  async function switched(name: string, to: object): Promise<void> {
    const { id } = await world.must('root', `PUT /${name}/_replication`, to);
    for (const node of world.nodes)
      await eventually(async () => {
        const { last_switch } = (await world.as('root', `GET /${name}/_replication`, undefined, node)).json;
        return last_switch?.id === id && last_switch.outcome === 'succeeded';
      }, `${name} has switched at ${node.name}`);
  }

  async function editedAndCompacted(name: string, node: TercetNode): Promise<void> {
    const at = (line: string, body?: object) => world.must('root', line, body, node);
    const all = async () => (await at(`GET /${name}/_all_docs`)).rows as { id: string; value: { rev: string } }[];
    for (const round of [1, 2, 3]) {
      const docs = (await all()).map(({ id, value }) => ({ _id: id, _rev: value.rev, round }));
      await at(`POST /${name}/_bulk_docs`, { docs });
    }
    await at(`POST /${name}/_compact`, {});
  }

  const switches = replicationStrategyNames.flatMap((from) =>
    replicationStrategyNames.filter((to) => to !== from).map((to) => ({ from, to, name: `${from}-to-${to}` })),
  );

  test('databases are switched, edited, compacted and deleted, and the backup has them as they were', async () => {
    const node = world.nodes[1]!;
    const must = (line: string, body?: unknown) => world.must('root', line, body, node);
    const made = [
      { name: 'being-written', from: 'multi-leader', to: 'single-leader' },
      ...switches,
      ...['short-history', 'passing'].map((name) => ({ name, from: 'single-leader', to: undefined })),
    ];
    for (const { from, name } of made) {
      await must(`PUT /${name}?strategy=${from}`);
      const docs = [...(name === 'being-written' ? ballast : []), { _id: 'z', _attachments: photo }];
      await must(`POST /${name}/_bulk_docs`, { docs });
      await must(`PUT /${name}/_local/place`, { at: 7 });
    }
    await must('PUT /short-history/_revs_limit', 1);
    const [calm, busy] = [await newFile(), await newFile()];
    expect((await runOn(calm, runBackupCommand, node)).code).toBe(0);

    const slow = await waitingAt(node, '{"database":"being-written"', async () => {
      await Promise.all(made.map(({ name, to }) => to && switched(name, { strategy: to })));
      for (const { name } of made) await editedAndCompacted(name, node);
      await must('DELETE /passing');
    });
    const told = await runOn(busy, runBackupCommand, slow);
    await slow.done();
    expect(told).toEqual({ code: 0, text: expect.not.stringContaining('lack') });
    expect(await contentOf(busy)).toEqual(await contentOf(calm));
  }, 90_000);

  test('an owner breaks off inside an attachment, and the backup keeps what came before', async () => {
    await world.must('root', 'PUT /album?strategy=leaderless&n=1&r=1&w=1');
    await world.caughtUp();
    await world.must('root', 'POST /album/_bulk_docs', {
      docs: [{ _id: 'a' }, { _id: 'b', _attachments: photo }],
    });
    const { owners } = await world.must('root', 'GET /album/_replication');
    const owner = world.nodes.find(({ name }) => name === owners[0])!;
    const breaking = await wayTo(owner, async (answer, out) => {
      const [before, after] = (await answer.text()).split('{"data":');
      await new Promise((sent) => out.write(before, sent));
      // Unlike a reset, an early end loses no bytes that are on their way.
      if (after !== undefined) out.write('{"da');
    });
    const asked = await wayTo(world.nodes.find((node) => node !== owner)!, async (answer, out) =>
      out.write((await answer.text()).replace(owner.url, breaking.url)),
    );
    const file = await newFile();
    const lack = expect.stringContaining('The backup lacks the rest of album');
    expect(await runOn(file, runBackupCommand, asked, '--database', 'album')).toEqual({ code: 3, text: lack });
    expect(await runOn(`${file}.incomplete`, runRestoreCommand, owner, '--database', 'album', '--as', 'copy')).toEqual({
      code: 3,
      text: lack,
    });
    await expect(
      runOn(`${file}.incomplete`, runRestoreCommand, owner, '--database', 'album', '--replace'),
    ).rejects.toThrow('lacks the rest');
    expect((await world.must('root', 'GET /copy/_all_docs')).rows).toMatchObject([{ id: 'a' }]);
  }, 60_000);
});

test('values that the disk has damaged cost only their documents, which the backup names', async () => {
  const app = await startTestApp({ admins: { root: 'word' } });
  const target = await openSharingWorld([undefined]);
  onTestFinished(async () => void (await Promise.all([app.close(), target.close()])));
  const ask = (method: string, path: string, body?: object) => app.request(method, path, body, target.loginOf('root'));
  const docs = [{ _id: 'a' }, { _id: 'b' }, { _id: 'c', _attachments: photo }, { _id: 'd' }];
  for (const name of ['damaged', 'sound']) {
    await ask('PUT', `/${name}`);
    await ask('POST', `/${name}/_bulk_docs`, { docs });
  }
  const keys = new DatabaseKeyBuilder(app.databases.numberOf('damaged'));
  app.spoil(keys.ofText(databaseKeyKinds.head, 'b'));
  app.spoil(keys.blob(sha256('white')));
  const file = await newFile();
  const lacks = expect.stringMatching(/lacks data of damaged: .*document "b".*\n.*lacks the document "c" of damaged/);
  expect(await runOn(file, runBackupCommand, app)).toEqual({ code: 3, text: lacks });
  await ask('GET', '/_backup');
  expect((await ask('GET', '/metrics')).text).not.toContain('last_backup');
  expect(await runOn(`${file}.incomplete`, runRestoreCommand, target.nodes[0]!)).toEqual({ code: 3, text: lacks });
  const idsIn = async (name: string) =>
    (await target.must('root', `GET /${name}/_all_docs`)).rows.map(({ id }: { id: string }) => id).join('');
  expect([await idsIn('damaged'), await idsIn('sound')]).toEqual(['ad', 'abcd']);
}, 60_000);

test('a node that is down costs only the data that it alone holds, and the backup says so', async () => {
  const world = await threeNodes();
  onTestFinished(() => world.close());
  const ownerOf = new Map<string, string>();
  // The names decide which nodes own the databases.
  for (let at = 0; new Set(ownerOf.values()).size < 3; at += 1) {
    await world.must('root', `PUT /carts${at}?strategy=leaderless&n=1&r=1&w=1`);
    await world.caughtUp();
    await world.must('root', `PUT /carts${at}/cart`, {});
    ownerOf.set(`carts${at}`, (await world.must('root', `GET /carts${at}/_replication`)).owners[0]);
  }
  const { leader } = await world.must('root', 'GET /_cluster');
  const [asked, lost] = world.nodes.filter(({ name }) => name !== leader) as [TercetNode, TercetNode];
  const other = world.nodes.find(({ name }) => name === leader)!;
  const [file, fresh] = [await newFile(), await newFile()];
  // The answer of one node is no whole backup here.
  await (await other.fetch('/_backup', { headers: world.loginOf('root') })).text();
  expect([(await runOn(file, runBackupCommand, asked)).code, await countedAt(world, asked)]).toEqual([0, true]);
  const [whole, bytes] = [await contentOf(file), await readFile(file)];

  await world.stop(lost);
  const missing = [...ownerOf.keys()].filter((name) => ownerOf.get(name) === lost.name);
  const told = await runOn(file, runBackupCommand, other);
  const lacks = missing.map((name) => `The backup lacks the database ${name}: No node can read it. ${lost.name}:`);
  expect(told.code).toBe(3);
  for (const lack of lacks) expect(told.text).toContain(lack);
  expect(await countedAt(world, other)).toBe(false);
  expect((await readFile(file)).equals(bytes), 'the earlier backup has the last copy').toBe(true);
  const saved = Object.keys(await contentOf(`${file}.incomplete`));
  expect([...saved, ...missing].sort()).toEqual(Object.keys(whole).sort());
  expect((await runOn(fresh, runBackupCommand, other, '--database', missing[0]!)).code).toBe(1);
  // A schedule that dates its files must not count this one among the whole backups.
  expect((await runOn(fresh, runBackupCommand, other)).code).toBe(3);
  expect([existsSync(fresh), existsSync(`${fresh}.incomplete`)]).toEqual([false, true]);

  const target = await openSharingWorld([undefined]);
  onTestFinished(() => target.close());
  const restored = await runOn(`${file}.incomplete`, runRestoreCommand, target.nodes[0]!);
  for (const lack of lacks) expect(restored).toEqual({ code: 3, text: expect.stringContaining(lack) });
  expect((await runOn(`${file}.incomplete`, runRestoreCommand, target.nodes[0]!, '--database', saved[0]!)).code).toBe(
    0,
  );
  for (const name of ownerOf.keys())
    expect(await target.status('root', `GET /${name}/cart`)).toBe(missing.includes(name) ? 404 : 200);

  await expect
    .poll(async () => (await world.as('root', `DELETE /_cluster/nodes/${lost.name}`)).json.reason, {
      timeout: 20_000,
    })
    .toContain(`${lost.name} does not answer, and alone holds carts`);

  // The earlier backup brings back a database whose only owner is lost for good.
  await world.must('root', `DELETE /_cluster/nodes/${lost.name}?force=true`);
  const replaced = await runOn(file, runRestoreCommand, other, '--database', missing[0]!, '--replace');
  expect(replaced).toEqual({
    code: 0,
    text: expect.stringMatching(`^Warning: devices.*\n${missing[0]}: 1 restored\n$`),
  });
  await world.must('root', `GET /${missing[0]}/cart`);
}, 90_000);

test('a backup is whole again once a dead owner has been removed', async () => {
  const world = await threeNodes();
  onTestFinished(() => world.close());
  await world.must('root', 'PUT /carts?strategy=leaderless&read_repair=blocking');
  await world.caughtUp();
  const { leader } = await world.must('root', 'GET /_cluster');
  const [asked, lost] = world.nodes.filter(({ name }) => name !== leader) as [TercetNode, TercetNode];
  await world.stop(lost);
  await world.must('root', `DELETE /_cluster/nodes/${lost.name}`, undefined, asked);
  const file = await newFile();
  const told = await runOn(file, runBackupCommand, asked);
  expect(told.code, told.text).toBe(0);

  // The backup has three owners, and the cluster has two nodes.
  expect((await runOn(file, runRestoreCommand, asked, '--database', 'carts', '--replace')).code).toBe(0);
  expect(await world.must('root', 'GET /carts/_replication', undefined, asked)).toMatchObject({
    n: 2,
    read_repair: 'blocking',
  });
}, 60_000);

test('a backup that may lack writes of a silent node has its own exit code, and counts for no metric', async () => {
  const world = await threeNodes();
  onTestFinished(() => world.close());
  await world.must('root', 'PUT /notes?strategy=multi-leader');
  const { leader } = await world.must('root', 'GET /_cluster');
  const [asked, lost] = world.nodes.filter(({ name }) => name !== leader) as [TercetNode, TercetNode];
  await world.stop(lost);
  const file = await newFile();
  const doubt = expect.stringContaining(`The backup may lack what ${lost.name} alone has`);
  expect(await runOn(file, runBackupCommand, asked)).toEqual({ code: 3, text: doubt });
  await (await asked.fetch('/_backup', { headers: world.loginOf('root') })).text();
  expect(await countedAt(world, asked)).toBe(false);
  expect(await runOn(file, runRestoreCommand, asked)).toEqual({ code: 0, text: doubt });
}, 60_000);
