/**
 * The law of a restore: a backup and its restore give an equal database on every replica, whatever rule, template, quota or proxy
 * there is. A backup has the contents of leaves, and of older revisions only the ids.
 */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import type { TercetNode } from '../../src/node.ts';
import { PeerLivenessMonitor } from '../../src/replication/leaderless/owners/liveness-monitor.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { createProxyServer } from '../network/proxy-server.ts';
import { casesOfRun } from '../runner/cases.ts';
import { runOn } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld, sha256 } from './sharing-world.ts';

const files = openWorld();
const regions = ['east', 'east', 'west'];
const waitOptions = { timeout: 20_000 };
const ownOnly = 'function (doc, old, user) { if (doc.by !== user.name) throw { forbidden: "not yours" }; }';
const nothing = 'function () { throw { forbidden: "closed" }; }';

let source: SharingWorld;
/** Its limits are lower than those of the source. */
let target: SharingWorld;
let file: string;

beforeAll(async () => {
  const limits = { documentBytesMax: 20_000, attachmentBytesMax: 50_000 };
  [source, target] = await Promise.all([openSharingWorld(regions), openSharingWorld(regions, { limits })]);
  file = join(await files.directory(), 'backup');
  for (const world of [source, target]) for (const name of ['anna', 'ben']) await world.addAccount(name);
}, 60_000);
afterAll(() => Promise.all([source.close(), target.close(), files.close()]));

const run = (command: typeof runRestoreCommand, at: { readonly url: string }, ...words: readonly string[]) =>
  runOn(file, command, at, ...words);

const succeeded = { code: 0, text: expect.any(String) };
const backUp = async () => expect(await run(runBackupCommand, source.nodes[0]!)).toEqual(succeeded);

interface ProxyLimit {
  readonly bytesMax: number;
  readonly refusal: 'json' | 'html' | 'cut';
}

/** @param isOlder answers like a node of 0.4.0, which takes `_restore` for the id of a document */
async function proxyTo(node: TercetNode, { bytesMax, refusal }: ProxyLimit, isOlder = false) {
  const server = createProxyServer((incoming, response) => {
    const { headers, method, url = '' } = incoming;
    if (isOlder && url.endsWith('/_restore'))
      response.writeHead(405).end('{"error":"method_not_allowed","reason":"No."}');
    else if (Number(headers['content-length'] ?? 0) <= bytesMax) {
      const passed = request(node.url + url, { method, headers }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
      );
      incoming.pipe(passed.on('error', () => response.destroy()));
    } else if (refusal === 'cut') incoming.destroy();
    else response.writeHead(413).end(refusal === 'html' ? '<h1>Too large</h1>' : '{"error":"too_large"}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

function comparable(name: string, value: unknown): unknown {
  // Two regions that make the same merge may differ in this hint for replicators.
  if (name === 'revpos') return undefined;
  return typeof value === 'string' && value.length > 100 ? sha256(value) : value;
}

/** Every leaf with its history, content, attachments, parents, marks, author and time. */
async function leavesAt(world: SharingWorld, node: TercetNode, db: string, ids: readonly string[]) {
  const headers = { ...world.loginOf('root'), accept: 'application/json' };
  const read = async (path: string) =>
    JSON.parse(await (await node.fetch(`/${db}/${path}`, { headers })).text(), comparable);
  const { owners = [node.name] } = await read('_replication');
  const holder = owners.includes(node.name) ? node : world.nodes.find(({ name }) => name === owners[0])!;
  const leavesOf = async (id: string) => {
    const { revisions = [] } = await read(`${id}?revisions=graph`);
    const contents = await read(`${id}?open_revs=all&revs=true&attachments=true`);
    // A tombstone that ends a merged branch may be stored or derived.
    const leaves = (revisions as { leaf?: true; rev: RevisionId }[]).filter(
      ({ leaf, rev }) => leaf && !/-0{16}/.test(rev),
    );
    const replica = holder.databases.get(db) as unknown as Database;
    return {
      id,
      leaves,
      fieldVersions: leaves.map(({ rev }) => replica.fieldVersionsOf({ id, revision: rev })),
      contents,
    };
  };
  return Promise.all(ids.map(leavesOf));
}

const ids = ['0', 'A', 'tea'];
const steps = fc.array(
  fc.record({
    id: fc.constantFrom(...ids),
    by: fc.constantFrom('anna', 'ben'),
    kind: fc.constantFrom('edit', 'edit', 'branch', 'branch', 'attach', 'long', 'delete'),
    field: fc.constantFrom('a', 'b'),
  }),
  { minLength: 6, maxLength: 12 },
);
const proxyLimits = fc.record<ProxyLimit>({
  bytesMax: fc.constantFrom(8_000, 70_000, Number.POSITIVE_INFINITY),
  refusal: fc.constantFrom('json', 'html', 'cut'),
});

test.each(
  casesOfRun<{ strategy: string; n?: number; resolver?: string }>(
    [
      { strategy: 'single-leader' },
      { strategy: 'multi-leader', resolver: 'merge' },
      { strategy: 'leaderless', n: 2, resolver: 'last-write-wins' },
    ],
    [
      { strategy: 'single-leader', resolver: 'last-write-wins' },
      { strategy: 'multi-leader', resolver: 'last-write-wins' },
      { strategy: 'leaderless', n: 2, resolver: 'merge' },
    ],
  ),
)(
  'a backup and its restore give an equal database: %j',
  async (replication) => {
    const cases = fc.record({ steps, limit: proxyLimits, isRuled: fc.boolean(), at: fc.nat(2) });
    await source.setTemplate('law', { replication });
    await target.setTemplate('law', { replication, bytes_max: 1_000, validate_doc_update: nothing });
    await fc.assert(
      fc.property(cases, async ({ at, isRuled, limit, steps }) => {
        // A person may create only a few databases in a minute.
        const maker = `maker-${randomBytes(4).toString('hex')}`;
        await source.addAccount(maker);
        const db = await source.create(maker, 'law');
        const members = { names: [maker, 'anna', 'ben'], roles: [] };
        await source.must('root', `PUT /${db}/_security`, {
          ...(await source.must('root', `GET /${db}/_security`)),
          members,
        });
        await source.caughtUp();
        const first = source.nodes[0]!;
        if (isRuled) await source.must('root', `PUT /${db}/_design/rule`, { validate_doc_update: ownOnly }, first);
        for (const [count, { by, field, id, kind }] of steps.entries()) {
          const { json, status } = await source.as(by, `GET /${db}/${id}?revs=true`, undefined, first);
          const { _revisions, ...present } = status === 200 ? json : {};
          const doc = {
            ...present,
            _id: id,
            by,
            [field]: kind === 'long' ? `${count}`.repeat(30_000) : count,
          };
          if (kind === 'attach') doc._attachments = { [field]: { data: randomBytes(90_000).toString('base64') } };
          if (kind === 'delete') doc._deleted = true;
          if (kind !== 'branch' || _revisions === undefined)
            await source.must(by, `POST /${db}/_bulk_docs`, { docs: [doc] }, first);
          else {
            // A device has made another child of the winner's parent.
            const { _attachments, _rev, ...content } = doc;
            const path = { ..._revisions, ids: _revisions.ids.with(0, sha256(`${count}`).slice(0, 32)) };
            const device = { user: by, ages: { [`${path.start}-${path.ids[0]} ${id}`]: 0 } };
            const docs = [{ ...content, _revisions: path }];
            await source.must(by, `POST /${db}/_bulk_docs`, { new_edits: false, docs, device }, first);
          }
        }
        const everywhere = (world: SharingWorld) =>
          Promise.all(world.nodes.map((node) => leavesAt(world, node, db, [...ids, '_design/rule'])));
        // The rule for conflicts may still be at work. The backup counts once all replicas have been equal around it.
        const before = await vi.waitFor(async () => {
          const seen = await everywhere(source);
          expect(seen).toEqual(seen.map(() => seen[0]));
          await backUp();
          expect(await everywhere(source)).toEqual(seen);
          return seen;
        }, waitOptions);

        expect(await run(runRestoreCommand, await proxyTo(target.nodes[at]!, limit), '--database', db)).toEqual(
          succeeded,
        );
        await expect.poll(() => everywhere(target), waitOptions).toEqual(before);
        await target.caughtUp();
        for (const who of ['anna', 'root'])
          expect((await target.as(who, `PUT /${db}/later`, { by: who })).json.reason).toBe('closed');
        for (const world of [source, target]) await world.must('root', `DELETE /${db}`);
      }),
      { numRuns: 3, endOnFailure: true },
    );
  },
  120_000,
);

test.each(replicationStrategyNames)(
  'rules that came later refuse no document of a %s database, and guard other writes',
  async (strategy) => {
    const template = `orders_${strategy.replace('-', '_')}`;
    await source.setTemplate(template, { replication: { strategy } });
    const db = await source.create('ben', template);
    await source.caughtUp();
    const copy = `copy-${strategy}`;
    const node = source.nodes[1]!;
    const ask = (line: string, body?: object) => source.must('root', line, body, node);
    await ask(`POST /${db}/_bulk_docs`, {
      docs: Array.from({ length: 1_100 }, (_, n) => ({ _id: `o${n}`, n })),
    });
    await ask(`DELETE /${db}/o0?rev=${(await ask(`GET /${db}/o0`))._rev}`);
    await backUp();
    await ask(`PUT /${db}/o1`, { ...(await ask(`GET /${db}/o1`)), n: 'mistake' });
    for (const id of ['o2', 'o3']) await ask(`DELETE /${db}/${id}?rev=${(await ask(`GET /${db}/${id}`))._rev}`);
    await ask(`PUT /${db}/_design/rule`, { validate_doc_update: nothing });
    await source.setTemplate(template, { replication: { strategy }, validate_doc_update: nothing });
    const restored = async (...words: readonly string[]) => {
      const told = await run(runRestoreCommand, node, '--database', db, ...words);
      expect(told).toEqual(succeeded);
      return told.text;
    };
    expect(await restored('--document', 'o1', '--overwrite')).toContain('1 set back');
    expect(await restored('--document', 'o2')).toContain('1 brought back');
    expect(await restored('--revive')).toContain('1 brought back');
    for (const n of [1, 2, 3]) expect(await ask(`GET /${db}/o${n}`)).toMatchObject({ n });

    await backUp();
    expect(await restored('--as', copy)).toContain('1,101 restored');
    for (const name of [db, copy]) {
      expect(await source.status('root', `PUT /${name}/later`, {}, node)).toBe(403);
      await ask(`DELETE /${name}`);
    }
  },
  60_000,
);

test('only a server admin has the way of a restore', async () => {
  await source.setTemplate('closed', { validate_doc_update: nothing });
  const db = await source.create('anna', 'closed');
  const withToken = await source.guest('anna', db, 'manage');
  const claiming = source.person(['_admin']);
  const security = await source.must('root', `GET /${db}/_security`);
  await source.must('root', `PUT /${db}/_security`, { ...security, admins: { names: ['ben'], roles: [] } });
  await source.addAccount('stranger');
  await source.caughtUp();
  const docs = [{ _id: 'in', _rev: `1-${'a'.repeat(32)}` }];
  for (const node of source.nodes) {
    for (const who of [undefined, 'stranger', 'anna', 'ben', withToken, claiming]) {
      for (const method of ['POST', 'PUT'])
        expect([401, 403]).toContain(await source.status(who, `${method} /${db}/_restore`, { docs }, node));
    }
  }
  const origins = [{ stamp: { ms: 1, counter: 0, node: 'n0/ben' } }];
  const ask = (line: string, body?: object) => source.must('root', line, body, source.nodes[0]);
  const rows = await ask(`POST /${db}/_bulk_docs`, { new_edits: false, docs, origins });
  expect(rows).toMatchObject([{ error: 'forbidden' }]);
  await ask('PUT /open');
  await ask('POST /open/_bulk_docs', { new_edits: false, docs });
  await source.caughtUp();
  const { history } = await ask('POST /_replicate', { source: 'open', target: db });
  expect(history[0]).toMatchObject({ docs_written: 0, doc_write_failures: 1 });
  expect(await source.status('root', `GET /${db}/in`)).toBe(404);
  expect(await ask(`POST /${db}/_restore`, { docs, origins })).toEqual([]);
  expect((await ask(`GET /${db}/in?revisions=graph`)).revisions).toMatchObject([{ user: 'ben' }]);
}, 60_000);

test('large attachments and long local documents pass a proxy, or are named with the cause', async () => {
  const [node] = source.nodes as [TercetNode];
  const film = randomBytes(17_000_000);
  await source.must('root', 'PUT /films');
  await node.fetch('/films/one/film', { method: 'PUT', headers: source.loginOf('root'), body: film });
  await source.must('root', 'PUT /films/_local/notes', { text: 'x'.repeat(1_100_000) });
  await backUp();
  await source.must('root', 'DELETE /films');
  const through = async (bytesMax: number, name: string) =>
    run(
      runRestoreCommand,
      await proxyTo(target.nodes[1]!, { bytesMax, refusal: 'html' }),
      '--database',
      'films',
      '--as',
      name,
    );
  for (const [name, bytesMax] of Object.entries({ whole: Number.POSITIVE_INFINITY, pieces: 1_048_576 })) {
    expect(await through(bytesMax, name)).toEqual(succeeded);
    const answer = await target.nodes[0]!.fetch(`/${name}/one/film`, { headers: target.loginOf('root') });
    expect(film.equals(Buffer.from(await answer.arrayBuffer()))).toBe(true);
    expect((await target.must('root', `GET /${name}/_local/notes`)).text).toHaveLength(1_100_000);
    await target.must('root', `DELETE /${name}`);
  }
  expect(await through(500, 'never')).toEqual({
    code: 1,
    text: expect.stringMatching(/one: .* A proxy answered 413 .* limit on request bodies/),
  });
}, 60_000);

/** Backs up a leaderless database that has one long document. */
async function backUpLongDocument(db: string, n: number): Promise<void> {
  await source.must('root', `PUT /${db}?strategy=leaderless&n=${n}`);
  await source.caughtUp();
  await source.must('root', `PUT /${db}/long?w=${n}`, { text: 'x'.repeat(60_000) });
  await backUp();
  await source.must('root', `DELETE /${db}`);
}

async function expectRestoredInPieces(db: string, node: TercetNode): Promise<void> {
  const proxy = await proxyTo(node, { bytesMax: 8_000, refusal: 'json' });
  expect(await run(runRestoreCommand, proxy, '--database', db)).toEqual(succeeded);
  expect((await target.must('root', `GET /${db}/long`)).text).toHaveLength(60_000);
  await target.must('root', `DELETE /${db}`);
}

test('the pieces of a document reach one owner, while the fastest owner changes', async () => {
  await backUpLongDocument('ranked', 2);
  await target.must('root', 'PUT /ranked?strategy=leaderless&n=2');
  await target.caughtUp();
  const { owners } = await target.must('root', 'GET /ranked/_replication');
  let turn = 0;
  const ranking = vi
    .spyOn(PeerLivenessMonitor.prototype, 'sortByPreference')
    .mockImplementation((nodes) => (turn++ % 3 === 0 ? nodes.toReversed() : nodes));
  onTestFinished(() => ranking.mockRestore());
  const lookups = target.nodes
    .filter(({ name }) => owners.includes(name))
    .map((node) => vi.spyOn((node.databases.get('ranked') as unknown as Database).blobs, 'willBeNamed'));
  await expectRestoredInPieces('ranked', target.nodes.find(({ name }) => !owners.includes(name))!);
  const found = lookups.flatMap(({ mock }) => mock.results.map(({ value }) => value));
  expect(new Set(found)).toEqual(new Set([true]));
}, 60_000);

test('the pieces of a document are sent again when the node lacks one, as after a failover', async () => {
  await backUpLongDocument('moved', 3);
  await target.must('root', 'PUT /moved?strategy=leaderless&n=3');
  await target.caughtUp();
  const first = target.nodes[0]!.databases.get('moved') as unknown as Database;
  const firstPiece = vi.spyOn(first.blobs, 'willBeNamed').mockReturnValueOnce(false);
  await expectRestoredInPieces('moved', target.nodes[0]!);
  expect(firstPiece.mock.results[0]).toMatchObject({ value: false });
}, 60_000);

test('a deletion that a leaderless database has forgotten is undone too', async () => {
  const [node] = source.nodes as [TercetNode];
  const ask = (line: string, body?: object) => source.must('root', line, body, node);
  await ask('PUT /memos?strategy=leaderless');
  await source.caughtUp();
  const first = await ask('PUT /memos/old?w=3', { n: 1 });
  await backUp();
  const { rev } = await ask('PUT /memos/old?w=3', { _rev: first.rev, n: 2 });
  const { rev: dead } = await ask(`DELETE /memos/old?w=3&rev=${rev}`);
  for (const each of source.nodes)
    await each.databases.get('memos').leaderless?.forgetTombstones(new Map([['old', [dead]]]));
  expect((await run(runRestoreCommand, node, '--database', 'memos', '--document', 'old')).text).toContain(
    '1 brought back',
  );
  expect(await ask('GET /memos/old')).toMatchObject({ n: 1 });
});

test('a whole backup comes back into a cluster with fewer nodes, with its people and rules', async () => {
  const replication = { strategy: 'leaderless', n: 3, resolver: 'merge' };
  await source.setTemplate('wide', { replication, validate_doc_update: ownOnly });
  const db = await source.create('anna', 'wide');
  await source.caughtUp();
  await source.must('anna', `PUT /${db}/tea?w=3`, { by: 'anna' });
  await backUp();
  const alone = await openSharingWorld([undefined]);
  onTestFinished(alone.close);
  expect(await run(runRestoreCommand, alone.nodes[0]!)).toEqual(succeeded);
  const graph = `GET /${db}/tea?revisions=graph`;
  const [{ rev, time }] = (await source.must('anna', graph)).revisions;
  expect((await alone.must('anna', graph)).revisions).toMatchObject([{ rev, time }]);
  expect(await alone.must('root', `GET /${db}/_replication`)).toMatchObject({ n: 1, resolver: 'merge' });
  expect((await alone.as('anna', `PUT /${db}/rum`, { by: 'ben' })).json.reason).toBe('not yours');
}, 60_000);

test.each(['userdb-', 'home-'])(
  'no restore merges a conflict that the template of %s databases keeps open',
  async (prefix) => {
    const open = () => openSharingWorld([undefined], { perUser: true, perUserPrefix: prefix });
    const [from, to] = await Promise.all([open(), open()]);
    onTestFinished(async () => void (await Promise.all([from.close(), to.close()])));
    await from.setTemplate('userdb', { validate_doc_update: 'function () {}' });
    const db = `${prefix}616e6e61`;
    await from.must('root', `PUT /${db}?strategy=multi-leader&resolver=merge`);
    await from.must('root', `PUT /${db}/_security`, { members: { names: ['anna'] } });
    const text = { text: '', yjs: 'AAA=' };
    const docs = [
      { _id: 'tea', _revisions: { start: 1, ids: ['a'] }, a: 0, b: 0 },
      { _id: 'tea', _revisions: { start: 2, ids: ['b', 'a'] }, a: 1, b: 0 },
      { _id: 'tea', _revisions: { start: 2, ids: ['c', 'a'] }, a: 0, b: 1 },
      { _id: 'text', _revisions: { start: 1, ids: ['a'] }, ...text },
      { _id: 'text', _revisions: { start: 2, ids: ['b', 'a'] }, ...text, a: 1 },
      { _id: 'text', _revisions: { start: 2, ids: ['c', 'a'] }, ...text, b: 1 },
      { _id: 'rum', _revisions: { start: 1, ids: ['a'] } },
      { _id: 'rum', _revisions: { start: 1, ids: ['b'] }, _deleted: true },
    ];
    await from.must('root', `POST /${db}/_bulk_docs`, { new_edits: false, docs });
    expect(await run(runBackupCommand, from.nodes[0]!)).toEqual(succeeded);
    await expect(run(runRestoreCommand, to.nodes[0]!, '--database', db)).rejects.toThrow('Restore _templates first');
    expect(await to.status('root', `GET /${db}`)).toBe(404);
    expect(await run(runRestoreCommand, to.nodes[0]!)).toEqual(succeeded);
    expect(await to.must('root', `GET /${db}/tea?conflicts=true`)).toMatchObject({ _conflicts: ['2-b'] });

    expect(await run(runRestoreCommand, to.nodes[0]!, '--database', db)).toEqual(succeeded);

    // A copy outside of the template has neither its function nor its quota.
    for (const copy of ['copy', `${db}-old`]) {
      expect(await run(runRestoreCommand, to.nodes[0]!, '--database', db, '--as', copy)).toEqual({
        code: 0,
        text: expect.stringContaining('merges no conflicts'),
      });
      await to.nodes[0]!.databases.get(copy).conflictsSettled();
      for (const id of ['tea', 'text'])
        expect(await to.must('root', `GET /${copy}/${id}?conflicts=true`)).toMatchObject({ _conflicts: ['2-b'] });
      expect((await to.must('root', `GET /${copy}/_security`)).members.names).toEqual([]);
    }

    await to.must('root', 'PUT /merging?strategy=multi-leader&resolver=merge');
    const intoMerging = (...words: string[]) =>
      run(runRestoreCommand, to.nodes[0]!, '--database', db, '--as', 'merging', ...words);
    await expect(intoMerging()).rejects.toThrow('merging would merge the conflict of "tea"');
    expect(await to.status('root', 'GET /merging/tea')).toBe(404);
    expect(await intoMerging('--document', 'rum')).toEqual(succeeded);
    expect(await intoMerging('--replace')).toEqual(succeeded);
    expect(await intoMerging()).toEqual(succeeded);
    expect(await to.must('root', 'GET /merging/tea?conflicts=true')).toMatchObject({ _conflicts: ['2-b'] });

    // The template holds in the database of another user, where the first one has no business.
    const ofBen = `${prefix}62656e`;
    expect(await run(runRestoreCommand, to.nodes[0]!, '--database', db, '--as', ofBen)).toEqual({
      code: 0,
      text: expect.stringContaining('is a copy that only admins may use'),
    });
    expect((await to.must('root', `GET /${ofBen}/_security`)).members.names).toEqual([]);
    expect(await to.must('root', `GET /${ofBen}/tea?conflicts=true`)).toMatchObject({ _conflicts: ['2-b'] });
    await to.addAccount('ben');
    await expect.poll(() => to.status('ben', `GET /${ofBen}/tea`), waitOptions).toBe(200);

    // An admin who has deleted the template wants none.
    const { _rev } = await to.must('root', 'GET /_templates/_design/userdb');
    await to.must('root', `DELETE /_templates/_design/userdb?rev=${_rev}`);
    expect(await run(runRestoreCommand, to.nodes[0]!, '--database', db)).toEqual(succeeded);
  },
  60_000,
);

test('a node of an older release is left as it is, and the command names the remedy', async () => {
  await backUp();
  const unlimited: ProxyLimit = { bytesMax: Number.POSITIVE_INFINITY, refusal: 'json' };
  const older = await proxyTo(target.nodes[0]!, unlimited, true);
  expect(await run(runRestoreCommand, older, '--database', '_users', '--as', 'accounts')).toEqual({
    code: 1,
    text: expect.stringContaining('Upgrade all nodes'),
  });
  expect(await target.status('root', 'GET /accounts')).toBe(404);
});
