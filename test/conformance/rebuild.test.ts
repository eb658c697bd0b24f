/** `tercet rebuild` gives the same cluster wherever it is interrupted. servers/seaweedfs.test.ts has real processes, a kill and a device. */

import { randomBytes } from 'node:crypto';
import { cp, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { englishClusterHealthTexts } from '../../src/core/overview/health-messages.ts';
import { summarizeClusterHealth } from '../../src/core/overview/health-summary.ts';
import { openNode } from '../../src/node.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRebuildCommand } from '../../src/tools/cli/rebuild.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { runOn, wayTo } from './backup-commands.ts';
import { ask } from './node-requests.ts';
import { openWorld } from './replication-world.ts';

const files = openWorld();
afterAll(() => files.close());

const headers = { authorization: `Basic ${btoa('root:word')}` };
const photo = randomBytes(300_000);

async function openEmpty(attachments: string, { signUp = true } = {}) {
  const access = { admins: { root: 'word' }, secret: 'the secret of the cluster', passwordIterations: 10 };
  const users = { signUp, perUser: true };
  const node = await openNode({
    ...access,
    ...users,
    attachments,
    memory: true,
    listen: '127.0.0.1:0',
    logLevel: 'silent',
  });
  onTestFinished(() => node.close());
  const call = async (line: string, body?: object) => (await ask(node, line, body, headers)).json;
  await expect.poll(async () => (await call('GET /_users')).db_name).toBe('_users');
  const status = async () =>
    summarizeClusterHealth(await call('GET /_cluster/overview'), englishClusterHealthTexts, String);
  return { node, call, status };
}

async function lostCluster() {
  const [bucket, points] = [await files.directory(), await files.directory()];
  const { call, node } = await openEmpty(bucket);
  await call('PUT /shop');
  await call('PUT /shop/lamp', { price: 5, _attachments: { photo: { data: photo.toString('base64') } } });
  expect((await runOn(points, runBackupCommand, node)).code).toBe(0);
  const contents = () => readdir(join(bucket, 'contents'));
  return { bucket, call, contents, node, points };
}

test('a rebuild that is interrupted at any request ends when it runs again, and no sweep can take its objects meanwhile', async () => {
  const { bucket, contents, node: lost, points } = await lostCluster();
  await lost.close();
  const before = await contents();
  for (let [passing, isWhole] = [0, false]; !isWhole; passing += sizeOfRun(6, 1)) {
    const { call, node } = await openEmpty(bucket);
    let requests = 0;
    const isLost = { test: () => requests++ >= passing } as unknown as RegExp;
    const way = await wayTo(node, async (answer, out) => out.write(Buffer.from(await answer.arrayBuffer())), isLost);
    const first = await runOn(points, runRebuildCommand, way);
    isWhole = first.code === 0;
    expect([0, 1], first.text).toContain(first.code);
    const stateOfBucket = async () => (await call('GET /_cluster/overview')).nodes[0].health.bucket.state;
    if ((await stateOfBucket()) !== 'foreign') expect((await call('GET /_backup/targets')).targets).toHaveLength(1);

    const said = isWhole ? 'nothing to rebuild' : 'The cluster is rebuilt.';
    expect(await runOn(points, runRebuildCommand, node)).toEqual({ code: 0, text: expect.stringContaining(said) });
    const restored = Buffer.from(await (await node.fetch('/shop/lamp/photo', { headers })).arrayBuffer());
    expect([restored.equals(photo), await contents(), await stateOfBucket()]).toEqual([true, before, 'active']);
    expect(await runOn(points, runBackupCommand, node)).toEqual({
      code: 0,
      text: expect.stringContaining('changes of'),
    });
    await node.close();
  }
}, 120_000);

test('a rebuild takes an earlier point, and the objects in a copy of the lost bucket', async () => {
  const { bucket, call, contents, node, points } = await lostCluster();
  const [at, before, copy] = [new Date().toISOString(), await contents(), await files.directory()];
  await call('DELETE /shop');
  await runOn(points, runBackupCommand, node);
  await node.close();
  await cp(bucket, copy, { recursive: true });
  await rm(join(bucket, 'contents'), { recursive: true });
  const next = await openEmpty(copy);
  expect(await runOn(points, runRebuildCommand, next.node, '--at', at)).toMatchObject({ code: 0 });
  const restored = Buffer.from(await (await next.node.fetch('/shop/lamp/photo', { headers })).arrayBuffer());
  expect([restored.equals(photo), await readdir(join(copy, 'contents'))]).toEqual([true, before]);
});

test('a rebuild names a lost photo, and still ends', async () => {
  const { bucket, points } = await lostCluster();
  await rm(join(bucket, 'contents'), { recursive: true });
  const { call, node } = await openEmpty(bucket);
  expect(await runOn(points, runRebuildCommand, node)).toEqual({
    code: 3,
    text: expect.stringMatching(/"photo" of the document "lamp".*full point.*rebuilt, without/s),
  });
  expect(await call('GET /shop/lamp')).toMatchObject({ price: 5 });
});

test('status leads an empty cluster with the bucket of another one to the rebuild first', async () => {
  const { status } = await openEmpty((await lostCluster()).bucket);
  await expect
    .poll(async () => (await status()).action)
    .toMatch(/only reads\. If this cluster replaces a lost one, run `tercet rebuild TARGET`.*take-over/);
});

test.each(['photo', 'chain'])(
  'the advice of status ends the warning of an old %s that is lost',
  async (loss) => {
    const { bucket, node: lost, points } = await lostCluster();
    const oldData = (await readdir(join(points, 'points'))).find((name) => name.includes('.data-'))!;
    await runOn(points, runBackupCommand, lost, '--full');
    await lost.close();
    if (loss === 'photo') await rm(join(bucket, 'contents'), { recursive: true });
    else await writeFile(join(points, 'points', oldData), 'other bytes');
    const { node, status } = await openEmpty(bucket);
    expect((await runOn(points, runRebuildCommand, node)).text).toContain('The cluster is rebuilt');
    const backUp = async (...flags: string[]) => (await runOn(points, runBackupCommand, node, ...flags)).code;
    expect([await backUp('--full'), await backUp('--verify')]).toEqual([0, 1]);
    await expect.poll(status, { timeout: 10_000 }).toMatchObject({ cause: 'backupDamaged' });
    expect((await status()).action).toContain('--full --keep 0s');
    expect([await backUp('--full', '--keep', '0s'), await backUp('--verify')]).toEqual([0, 0]);
    await expect.poll(status, { timeout: 10_000 }).toMatchObject({ cause: 'well' });
  },
  30_000,
);

test('a rebuild leaves a cluster alone that has points, and takes no bucket for a mistyped target', async () => {
  const { bucket, call, node, points } = await lostCluster();
  await call('DELETE /shop');
  expect(await runOn(points, runRebuildCommand, node)).toEqual({ code: 0, text: expect.stringContaining('nothing') });
  await expect(runOn((await lostCluster()).points, runRebuildCommand, node)).rejects.toThrow('is no new cluster');
  expect(await call('GET /shop')).toMatchObject({ error: 'not_found' });
  const empty = await openEmpty(bucket);
  await expect(runOn(await files.directory(), runRebuildCommand, empty.node)).rejects.toThrow('has no points');
  expect(await readdir(join(bucket, 'owner'))).toHaveLength(1);
});

type Cluster = Awaited<ReturnType<typeof openEmpty>>;
const [account, ofBen] = ['/_users/org.couchdb.user:ben', '/userdb-62656e'];
const members = { admins: { names: [], roles: [] }, members: { names: ['ben'], roles: [] } };

async function signUpAsBen({ call }: Pick<Cluster, 'call'>, password: string) {
  expect(await call(`PUT ${account}`, { name: 'ben', type: 'user', roles: [], password })).toMatchObject({ ok: true });
  await expect.poll(async () => (await call(`GET ${ofBen}/_security`)).members?.names).toEqual(['ben']);
}

async function lostClusterOfBen() {
  const lost = await lostCluster();
  await signUpAsBen(lost, 'the old word');
  await lost.call(`PUT ${ofBen}/diary`, {});
  await lost.call('PUT /ml', { replication: { strategy: 'multi-leader' } });
  await lost.call('PUT /shop/_security', members);
  await runOn(lost.points, runBackupCommand, lost.node);
  await lost.node.close();
  return { ...lost, next: await openEmpty(lost.bucket) };
}

/** The rebuild ends at the first request for this path. */
async function interruptAt(path: RegExp, points: string, { node }: Cluster, ...words: string[]) {
  const way = await wayTo(node, async (answer, out) => out.write(Buffer.from(await answer.arrayBuffer())), path);
  expect(await runOn(points, runRebuildCommand, way, ...words)).toMatchObject({ code: 1 });
}

test('a rebuild refuses a cluster that has an account or a database of the point, and changes nothing', async () => {
  const { bucket, next, points } = await lostClusterOfBen();
  await next.call('PUT /ml');
  await next.call('PUT /other');
  await expect(runOn(points, runRebuildCommand, next.node)).rejects.toThrow(/has the database ml already/);
  await next.call('DELETE /ml');
  await signUpAsBen(next, 'the word of a stranger');
  await expect(runOn(points, runRebuildCommand, next.node)).rejects.toThrow(/account ben .*empty directories/);
  await next.call(`DELETE ${account}?rev=${(await next.call(`GET ${account}`))._rev}`);
  await expect(runOn(points, runRebuildCommand, next.node)).rejects.toThrow('account ben');
  expect([await next.call('GET /_backup/targets'), await readdir(join(bucket, 'owner'))]).toMatchObject([
    { targets: [] },
    { length: 1 },
  ]);
});

test('a rebuild accepts a private database as a token of its owner creates it, and the databases of a restore', async () => {
  const { bucket, call, node, points } = await lostCluster();
  await signUpAsBen({ call }, 'the old word');
  const security = await call(`GET ${ofBen}/_security`);
  const replication = await call(`GET ${ofBen}/_replication`);
  await runOn(points, runBackupCommand, node);
  await node.close();
  const next = await openEmpty(bucket);
  await next.call(`PUT ${ofBen}`, { replication });
  await expect(runOn(points, runRebuildCommand, next.node)).rejects.toThrow('userdb-62656e');
  await next.call(`PUT ${ofBen}/_security`, security);
  expect(await runOn(points, runRebuildCommand, next.node)).toMatchObject({ code: 0 });
  await next.node.close();
  const restored = await openEmpty(bucket);
  await runOn(points, runRestoreCommand, restored.node);
  expect(await runOn(points, runRebuildCommand, restored.node)).toMatchObject({ code: 0 });
});

const basic = (password: string) => ({ authorization: `Basic ${btoa(`ben:${password}`)}` });
const statusOfDiary = async ({ node }: Cluster, password: string) =>
  (await node.fetch(`${ofBen}/diary`, { headers: basic(password) })).status;

/** @param as the headers of an app's server, which creates accounts as an admin */
async function trySignUp({ node }: Cluster, name: string, as = {}) {
  const body = { name, type: 'user', roles: [], password: 'a stranger' };
  return (await ask(node, `PUT /_users/org.couchdb.user:${name}`, body, as)).status;
}

/** A way to the cluster on which `meanwhile` runs before each answer. */
function wayWith({ node }: Cluster, meanwhile: () => Promise<unknown>) {
  return wayTo(node, async (answer, out) => {
    const bytes = Buffer.from(await answer.arrayBuffer());
    await meanwhile();
    out.write(bytes);
  });
}

test('whenever a stranger asks for an old name, either that or the rebuild is refused', async () => {
  const { bucket, points } = await lostClusterOfBen();
  const endings = new Set<string>();
  for (let passing = 0; !endings.has('409 0'); passing += sizeOfRun(3, 1)) {
    const [next, copy] = [await openEmpty(bucket), await files.directory()];
    await cp(points, copy, { recursive: true });
    let [requests, signUp] = [0, 0];
    const way = await wayWith(next, async () => {
      if (requests++ === passing) signUp = await trySignUp(next, 'ben', passing % 2 === 0 ? {} : headers);
    });
    const code = await runOn(copy, runRebuildCommand, way).then(
      (ended) => ended.code,
      (error: Error) => /account ben/.test(error.message) && 2,
    );
    endings.add(`${signUp} ${code}`);
    expect(await statusOfDiary(next, 'a stranger')).not.toBe(200);
    if (code === 0)
      expect([await statusOfDiary(next, 'the old word'), await trySignUp(next, 'zoe')]).toEqual([200, 201]);
    await next.node.close();
  }
  expect([...endings]).toEqual(['201 2', '503 0', '409 0']);
}, 120_000);

test('sign-up stays closed after an interrupted rebuild, which status names, until an admin gives the accounts up', async () => {
  const { next, points } = await lostClusterOfBen();
  await interruptAt(/^\/_backup\/targets$/, points, next);
  expect(await trySignUp(next, 'zoe')).toBe(201);
  await interruptAt(/^\/_cluster\/overview$/, points, next);
  expect(await trySignUp(next, 'ben')).toBe(503);
  await expect.poll(async () => (await next.status()).action).toContain('If `tercet rebuild` was interrupted');
  expect((await runOn('--abandon', runRestoreCommand, next.node)).text).toContain('Sign-up stays closed');
  expect(await trySignUp(next, 'ben')).toBe(503);
  expect((await runOn('--abandon', runRestoreCommand, next.node, '--database', '_users')).text).toContain('Warning');
  expect(await trySignUp(next, 'ben')).toBe(201);
});

test('a restore closes sign-up only while the cluster lacks accounts of the backup', async () => {
  const { next, points } = await lostClusterOfBen();
  let people = 0;
  const statusesDuringRestore = async () => {
    const statuses = new Set<number>();
    const way = await wayWith(next, async () => statuses.add(await trySignUp(next, `person${people++}`)));
    expect(await runOn(points, runRestoreCommand, way)).toMatchObject({ code: 0 });
    return [...statuses];
  };
  expect(await statusesDuringRestore()).toEqual([201, 503]);
  expect(await statusesDuringRestore()).toEqual([201]);
});

test('a restore gives no data to somebody who has signed up under an old name, and goes on when that account is deleted', async () => {
  const { next, points } = await lostClusterOfBen();
  await signUpAsBen(next, 'a stranger');
  await expect(runOn(points, runRestoreCommand, next.node)).rejects.toThrow(/names ben\. .*--revive.*--join-accounts/);
  expect([await statusOfDiary(next, 'a stranger'), await trySignUp(next, 'zoe')]).toEqual([404, 201]);
  await next.call(`DELETE ${account}?rev=${(await next.call(`GET ${account}`))._rev}`);
  expect(await runOn(points, runRestoreCommand, next.node, '--revive')).toMatchObject({ code: 0 });
  expect([await statusOfDiary(next, 'the old word'), await statusOfDiary(next, 'a stranger')]).toEqual([200, 401]);
});

test.each([
  ['with --join-accounts', true, ['--join-accounts']],
  ['where only admins create them', false, []],
])('a restore joins accounts %s, and their deletion ends both passwords', async (_, signUp, words) => {
  const { bucket, points } = await lostClusterOfBen();
  const next = await openEmpty(bucket, { signUp });
  await signUpAsBen(next, 'the new word');
  const warning = expect.stringMatching(/^Warning: .* other accounts .* names ben\./m);
  expect(await runOn(points, runRestoreCommand, next.node, ...words)).toEqual({ code: 0, text: warning });
  const passwords = ['the old word', 'the new word'];
  const statuses = () => Promise.all(passwords.map((password) => statusOfDiary(next, password)));
  await connect(next.node.url).deleteAccount('ben', passwords[(await statuses()).indexOf(200)]!);
  expect(await statuses()).toEqual([401, 401]);
});

test('a restore takes an account with an earlier or a later password for the same one', async () => {
  const { call, node, points } = await lostCluster();
  await signUpAsBen({ call }, 'the first word');
  await runOn(points, runBackupCommand, node);
  const next = await openEmpty(await files.directory());
  await runOn(points, runRestoreCommand, next.node);
  await connect(node.url).changePassword('ben', 'the first word', 'the second word');
  await runOn(points, runBackupCommand, node);
  await connect(node.url).changePassword('ben', 'the second word', 'the third word');
  for (const target of [node, next.node])
    expect(await runOn(points, runRestoreCommand, target)).toEqual({
      code: 0,
      text: expect.not.stringContaining('other accounts'),
    });
});

test('a rebuild takes an account back that a replication brings while it runs, and names it', async () => {
  const { bucket, next, points } = await lostClusterOfBen();
  const other = await openEmpty(bucket);
  await signUpAsBen(other, 'a stranger');
  // The second revision wins, whatever its digest is.
  await other.call(`PUT ${account}`, await other.call(`GET ${account}`));
  const docs = [await other.call(`GET ${account}?revs=true`)];
  let arriving: Promise<unknown> | undefined;
  const way = await wayWith(next, async () => {
    if ((await next.call('GET /shop')).db_name)
      arriving ??= next.call('POST /_users/_bulk_docs', { docs, new_edits: false });
    await arriving;
  });
  expect(await runOn(points, runRebuildCommand, way)).toEqual({
    code: 3,
    text: expect.stringContaining('created the account ben during the rebuild'),
  });
  expect([await statusOfDiary(next, 'the old word'), await statusOfDiary(next, 'a stranger')]).toEqual([200, 401]);
});

test('a rebuild names the databases that an app has created meanwhile with other settings or rights', async () => {
  const { next, points } = await lostClusterOfBen();
  await interruptAt(/^\/(ml|shop)$/, points, next);
  await next.call('PUT /ml');
  await next.call('PUT /shop');
  await next.call('PUT /shop/new', {});
  expect(await runOn(points, runRebuildCommand, next.node)).toEqual({
    code: 3,
    text: expect.stringMatching(/ml lacks the settings of the point: strategy "multi-leader".*rights.*: shop\./s),
  });
});

test('an interrupted rebuild goes on with its point, and refuses another one', async () => {
  const { bucket, call, node, points } = await lostCluster();
  const at = new Date().toISOString();
  await call('PUT /shop/later', {});
  await runOn(points, runBackupCommand, node);
  await node.close();
  const next = await openEmpty(bucket);
  await interruptAt(/^\/shop\/_restore/, points, next, '--at', at);
  await expect(runOn(points, runRebuildCommand, next.node, '--at', 'now')).rejects.toThrow('without --at');
  expect(await runOn(points, runRebuildCommand, next.node)).toMatchObject({ code: 0 });
  expect(await next.call('GET /shop')).toMatchObject({ doc_count: 1 });
  expect((await runOn(points, runRebuildCommand, next.node, '--at', at)).text).toContain('nothing to rebuild');
});

test('a rebuild that has met a damaged point takes the whole one that it names', async () => {
  const { bucket, call, node, points } = await lostCluster();
  const list = () => readdir(points, { recursive: true });
  const whole = await list();
  await call('PUT /shop/later', {});
  await runOn(points, runBackupCommand, node);
  await node.close();
  for (const name of await list())
    if (!whole.includes(name) && name.includes('data')) await writeFile(join(points, name), 'damaged');
  const next = await openEmpty(bucket);
  const refusal = await runOn(points, runRebuildCommand, next.node).catch(String);
  const at = /last whole point before it is (\S+):/.exec(String(refusal))![1]!;
  expect(await runOn(points, runRebuildCommand, next.node, '--at', at)).toMatchObject({ code: 0 });
});

test('a full point of the empty cluster does not hide the points of the lost one', async () => {
  const { bucket, node, points } = await lostCluster();
  await node.close();
  const next = await openEmpty(bucket);
  await expect(runOn(points, runBackupCommand, next.node)).rejects.toThrow('--full abandons');
  await runOn(points, runBackupCommand, next.node, '--full');
  const refusalAt = (cluster: Cluster) => runOn(points, runRebuildCommand, cluster.node).catch(String);
  const refusal = await refusalAt(next);
  expect(refusal).toEqual(expect.stringContaining('an earlier cluster'));
  const at = /--at (\S+Z)/.exec(String(refusal))![1]!;
  expect(await refusalAt(await openEmpty(bucket))).toMatch(new RegExp(`has no database.*--at ${at}`));
  expect(await runOn(points, runRebuildCommand, next.node, '--at', at)).toMatchObject({ code: 0 });
  expect(await next.call('GET /shop/lamp')).toMatchObject({ price: 5 });
});
