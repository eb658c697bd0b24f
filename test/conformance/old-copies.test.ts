/**
 * The law of old copies. While a database remembers a purge, no unchanged copy brings a purged revision back, whichever client has it,
 * and the client's sync goes on. A new write, an edit of the copy, a restore and a server admin's own request are stored.
 */

import { randomUUID } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { connectReplicas } from '../../src/sdk/client/quorums/replicas.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { idsIn, LoneNode } from '../device/lone-node.ts';
import { ask } from './node-requests.ts';

PouchDB.plugin(memoryAdapter);

const waitOptions = { timeout: 10_000, interval: 10 };
const asAdmin = { authorization: `Basic ${btoa('root:secret')}` };
const lone = new LoneNode();
let cluster: TestCluster;
let directory: string;

beforeAll(async () => {
  [cluster, directory] = await Promise.all([
    openTestCluster({ admins: { root: 'secret' } }),
    mkdtemp(join(tmpdir(), 'tercet-copies-')),
  ]);
  lone.node = cluster.nodes[0]!;
});
afterAll(() => Promise.all([cluster.close(), rm(directory, { recursive: true })]));

async function ok(line: string, body?: unknown, at = 0) {
  const { json, status } = await ask(cluster.nodes[at]!, line, body, { accept: 'application/json', ...asAdmin });
  expect(status, `${line} ${JSON.stringify(json)}`).toBeLessThan(300);
  return json;
}

async function create(strategy: string): Promise<string> {
  const name = `notes-${randomUUID()}`;
  await ok(`PUT /${name}?strategy=${strategy}`);
  await admitEverybody(name);
  return name;
}

async function admitEverybody(name: string): Promise<void> {
  await ok(`PUT /${name}/_security`, {});
  for (const node of cluster.nodes)
    await vi.waitFor(async () => expect((await ask(node, `GET /${name}`)).status).toBe(200), waitOptions);
}

/** Tombstones count too. */
async function expectIds(name: string, ids: readonly string[]): Promise<void> {
  for (const at of cluster.nodes.keys()) {
    const listed = async () => (await ok(`GET /${name}/_changes`, undefined, at)).results as { id: string }[];
    await vi.waitFor(async () => expect((await listed()).map(({ id }) => id).sort()).toEqual(ids), waitOptions);
  }
}

async function purge(name: string, ...ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const leaves: { ok: { _rev: string } }[] = await ok(`GET /${name}/${id}?open_revs=all`);
    await ok(`POST /${name}/_purge`, { [id]: leaves.map((leaf) => leaf.ok._rev) });
  }
}

/** Makes the document outgrow `_revs_limit`, in steps that all replicas can follow. Returns its revision. */
async function outgrow(name: string, id: string): Promise<string> {
  let revision = '';
  for (let step = 0; step < 2; step++) {
    const { _revisions } = await ok(`GET /${name}/${id}?revs=true`);
    const ids = [...Array.from({ length: 550 }, () => randomUUID().replaceAll('-', '')), ..._revisions.ids];
    revision = (await ok(`PUT /${name}/${id}?new_edits=false`, { _revisions: { start: ids.length, ids } })).rev;
    for (const at of cluster.nodes.keys())
      await vi.waitFor(
        async () => expect((await ok(`GET /${name}/${id}`, undefined, at))._rev).toBe(revision),
        waitOptions,
      );
  }
  return revision;
}

async function runCommand(command: typeof runBackupCommand, name: string, ...flags: string[]): Promise<string> {
  const printing = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  vi.stubEnv('TERCET_ADMIN', 'root:secret');
  onTestFinished(() => {
    printing.mockRestore();
    vi.unstubAllEnvs();
  });
  const code = await command([join(directory, name), '--url', cluster.urls[0]!, '--database', name, ...flags]);
  expect(code, printing.mock.calls.join()).toBe(0);
  return printing.mock.calls.join();
}

function openPouch(name: string) {
  const local = new PouchDB(name, { adapter: 'memory' });
  onTestFinished(async () => void (await local.destroy()));
  const remoteAt = (at: number) => {
    const fetch = async (url: string, { body, headers, method }: RequestInit) => {
      const init = { body, headers: [...(headers as Headers)], method } as RequestInit;
      const answer = await cluster.nodes[at]!.fetch(url, init);
      return Object.assign(answer, { buffer: async () => Buffer.from(await answer.arrayBuffer()) });
    };
    return new PouchDB(`http://localhost/${name}`, { fetch, skip_setup: true });
  };
  /** Compares all documents, and gives the ids that the node refuses. */
  const push = async (at: number) => {
    const denied: string[] = [];
    const pushing = local.replicate.to(remoteAt(at), { checkpoint: false });
    await pushing.on('denied', (refusal) => denied.push((refusal as { id: string }).id));
    return denied.sort();
  };
  return { local, push, pull: () => local.replicate.from(remoteAt(0)) };
}

describe.each(replicationStrategyNames)('in a %s database', (strategy) => {
  it('PouchDB brings back only the purged document that it has edited, also after a restore', async () => {
    const name = await create(strategy);
    const { local, pull, push } = openPouch(name);
    const ids = ['again', 'behind', 'deleted', 'edited', 'long', 'same'];
    for (const id of ids) await ok(`PUT /${name}/${id}`, {});
    await ok(`DELETE /${name}/deleted?rev=${(await ok(`GET /${name}/deleted`))._rev}`);
    await expectIds(name, ids);
    await pull();
    await ok(`PUT /${name}/behind`, await ok(`GET /${name}/behind`));
    await outgrow(name, 'long');
    await purge(name, ...ids);
    await expectIds(name, []);
    await ok(`PUT /${name}/again`, {});
    await expectIds(name, ['again']);
    await local.bulkDocs([{ ...(await local.get('edited')), n: 1 }, { _id: 'new' }]);

    const [copies, written] = [
      ['behind', 'deleted', 'long', 'same'],
      ['again', 'edited', 'new'],
    ];
    expect(await push(1)).toEqual(copies);
    await expectIds(name, written);

    await runCommand(runBackupCommand, name);
    await ok(`DELETE /${name}`);
    await runCommand(runRestoreCommand, name);
    expect(await push(0)).toEqual(copies);
    await expectIds(name, written);
  });

  it('a restore leaves a document deleted whose history has outgrown the backup, unless it revives', async () => {
    const name = await create(strategy);
    await ok(`PUT /${name}/busy`, { n: 1 });
    await expectIds(name, ['busy']);
    await runCommand(runBackupCommand, name);
    await ok(`DELETE /${name}/busy?rev=${await outgrow(name, 'busy')}`);
    await runCommand(runRestoreCommand, name);
    expect((await ask(lone.node, `GET /${name}/busy`)).json.reason).toBe('deleted');
    await runCommand(runRestoreCommand, name, '--revive');
    expect(await ok(`GET /${name}/busy?open_revs=all`)).toMatchObject([{ ok: { n: 1 } }]);
  });

  it('a restore of an older backup brings a purged document back, and names it', async () => {
    const name = await create(strategy);
    const { local, push } = openPouch(name);
    await local.put({ _id: 'a' });
    await push(0);
    await runCommand(runBackupCommand, name);
    await purge(name, 'a');
    await expectIds(name, []);
    expect(await runCommand(runRestoreCommand, name)).toContain('Back after a purge: "a"');
    await expectIds(name, ['a']);
  });

  it('PouchDB brings no purged document back under a low `_revs_limit`', async () => {
    const name = await create(strategy);
    const { local, push } = openPouch(name);
    await ok(`PUT /${name}/_revs_limit`, 4);
    await local.put({ _id: 'a', n: 0 });
    await push(0);
    for (let n = 0; n < 8; n++) await ok(`PATCH /${name}/a`, { increment: { n: 1 } });
    await purge(name, 'a');
    await expectIds(name, []);
    expect(await push(0)).toEqual(['a']);
  });

  it('a server admin writes a purged revision back', async () => {
    const name = await create(strategy);
    await ok(`PUT /${name}/a`, {});
    const copy = await ok(`GET /${name}/a?revs=true`);
    await purge(name, 'a');
    await expectIds(name, []);
    expect(await ok(`POST /${name}/_bulk_docs`, { new_edits: false, docs: [copy] })).toEqual([]);
    await expectIds(name, ['a']);
  });

  it.for(['local', 'remote'])('a replication from a %s source brings no old copy back', async (kind) => {
    const [target, other] = [await create(strategy), await create('multi-leader')];
    for (const id of ['deleted', 'purged']) await ok(`PUT /${target}/${id}`, {});
    await expectIds(target, ['deleted', 'purged']);
    await ok('POST /_replicate', { source: target, target: other });
    await ok(`DELETE /${target}/deleted?rev=${await outgrow(target, 'deleted')}`);
    await purge(target, 'purged');
    await ok(`PUT /${other}/new`, {});
    const source = kind === 'local' ? other : `${cluster.urls[0]}/${other}`;
    const { history } = await ok('POST /_replicate', { source, target });
    expect(history[0]).toMatchObject({ docs_written: 1, doc_write_failures: 2 });
    await expectIds(target, ['deleted', 'new']);
    expect((await ok(`GET /${target}`)).doc_count).toBe(1);
  });

  /** The device sends its edit again, because the answer was lost. It made the edit at least `ageMs` before the purge. */
  async function purgeBehindDevice(ageMs: number) {
    const name = await create(strategy);
    const { line, notes } = lone.phone(name);
    await notes.synced();
    let pushes = 0;
    // A batch would stand in for the lost answer.
    line.news = () => pushes === 1 && Promise.reject(new TypeError('no network'));
    line.fetch = async (url, init) => {
      if (!url.endsWith('_bulk_docs') || ++pushes > 2) return lone.fetch(url, init);
      const body = (await new Response(init.body).json()) as { device: { ages: Record<string, number> } };
      const { ages } = body.device;
      for (const key of Object.keys(ages)) ages[key]! += ageMs;
      const answer = await lone.fetch(url, { ...init, body: JSON.stringify(body) });
      if (pushes === 2) return answer;
      await expectIds(name, ['a']);
      await purge(name, 'a');
      throw new TypeError('no network');
    };
    await notes.put({ _id: 'a' });
    await vi.waitFor(async () => expect([pushes, await idsIn(notes)]).toEqual([2, []]), waitOptions);
    await notes.synced();
    await expectIds(name, []);
    return { name, notes };
  }

  it('a device forgets its purged edit, and may write the same document again', async () => {
    const { name, notes } = await purgeBehindDevice(3_600_000);
    await notes.put({ _id: 'a' });
    await notes.synced();
    await expectIds(name, ['a']);
    expect(notes.sync.refused).toEqual([]);
  });

  it('a device keeps a purged edit aside that is too recent to be told from a new one', async () => {
    const { notes } = await purgeBehindDevice(1_000);
    expect(notes.sync.refused).toMatchObject([{ id: 'a', error: 'forbidden' }]);
  });
});

it('after a restore a device sends no purged edit again, and drops no edit that came after the backup', async () => {
  const name = await create('single-leader');
  await ok(`PUT /${name}/reused`, {});
  await purge(name, 'reused');
  const first = lone.phone(name);
  await first.notes.put({ _id: 'purged' });
  await first.notes.synced();
  await first.device.close();
  await purge(name, 'purged');
  await runCommand(runBackupCommand, name);
  const second = lone.phone(name);
  for (const _id of ['later', 'reused']) await second.notes.put({ _id, title: 'after the backup' });
  await second.notes.synced();
  await second.device.close();
  await ok(`DELETE /${name}`);
  await runCommand(runRestoreCommand, name);

  const phones = [first, second].map(({ storage }) => lone.phone(name, { storage }));
  const asideIds = () => phones.map(({ notes }) => notes.sync.refused.map(({ id }) => id));
  await vi.waitFor(() => expect(asideIds()).toEqual([['purged'], ['reused']]), waitOptions);
  await expectIds(name, ['later']);
});

it('a restore that goes on after an interruption brings the purges', async () => {
  const name = await create('single-leader');
  const { local, push } = openPouch(name);
  await local.put({ _id: 'a' });
  await push(0);
  await purge(name, 'a');
  await runCommand(runBackupCommand, name);
  await ok(`DELETE /${name}`);
  await ok(`PUT /${name}`);
  await ok(`PUT /${name}/_security`, { ...(await ok(`GET /${name}/_security`)), tercet_restoring: true });
  await runCommand(runRestoreCommand, name);
  await admitEverybody(name);
  expect(await push(0)).toEqual(['a']);
});

describe('the purges of a restore', () => {
  const revision = `1-${'a'.repeat(32)}`;
  const purges = [{ id: 'a', revisions: [revision], ancestors: [], timeMs: 1 }];
  const oldCopy = { docs: [{ _id: 'a', _rev: revision }], new_edits: false };
  const pushAt = async (at: number, name: string) =>
    (await ask(cluster.nodes[at]!, `POST /${name}/_bulk_docs`, oldCopy)).json;
  const refusal = [{ id: 'a', error: 'forbidden' }];

  it.for([0, 1, 2])('are on all leaderless owners when node %i, an owner or not, answers', async (at) => {
    // The name decides on the owners, so one of the three nodes is none.
    const name = 'restored';
    onTestFinished(() => ok(`DELETE /${name}`, undefined, at));
    await ok(`PUT /${name}`, { replication: { strategy: 'leaderless', n: 2 } }, at);
    await ok(`POST /${name}/_restore`, { purges }, at);
    await admitEverybody(name);
    for (const each of cluster.nodes.keys()) expect(await pushAt(each, name)).toMatchObject(refusal);
  });

  it('reach the other leaders, although no document follows them', async () => {
    const name = await create('multi-leader');
    await ok(`POST /${name}/_restore`, { purges });
    for (const at of cluster.nodes.keys()) {
      const listed = async () => (await ok(`GET /${name}/_purged_infos`, undefined, at)).purged_infos;
      await vi.waitFor(async () => expect(await listed()).toHaveLength(1), waitOptions);
      expect(await pushAt(at, name)).toMatchObject(refusal);
    }
  });
});

it('a client that coordinates writes a purged revision again on all owners', async () => {
  const name = await create('leaderless');
  const urls = Object.fromEntries(cluster.urls.map((url, at) => [`n${at + 1}`, url]));
  const notes = connectReplicas(urls).database(name, { w: 3 });
  await expectIds(name, []);
  const { rev } = await notes.put({ _id: 'a' });
  await purge(name, 'a');
  expect(await notes.put({ _id: 'a' })).toMatchObject({ rev });
  await expectIds(name, ['a']);
});

it('a client that coordinates shows no leaf that the other owners have stemmed', async () => {
  const name = await create('leaderless&anti_entropy=false&read_repair=off');
  await ok(`PUT /${name}/_revs_limit`, 4);
  const ids = [...'gfedcba'];
  for (const at of cluster.nodes.keys()) {
    await vi.waitFor(async () => expect(await ok(`GET /${name}/_revs_limit`, undefined, at)).toBe(4), waitOptions);
    const line = `PUT /${name}/a?new_edits=false&coordinator=client`;
    await ok(line, { _rev: '1-a' }, at);
    if (at > 0) await ok(line, { _deleted: true, _revisions: { start: ids.length, ids } }, at);
  }
  const urls = Object.fromEntries(cluster.urls.map((url, at) => [`n${at + 1}`, url]));
  const notes = connectReplicas(urls).database(name, { r: 3, readRepair: 'off' });
  expect((await notes.get('a')).document).toBeUndefined();
});

it.for([{ id: 'a' }, { id: 'a', revisions: ['x'], ancestors: [], timeMs: 1 }, 7])(
  'a restore refuses the purge %j',
  async (purge) => {
    const name = await create('single-leader');
    expect((await ask(lone.node, `POST /${name}/_restore`, { purges: [purge] }, asAdmin)).status).toBe(400);
  },
);
