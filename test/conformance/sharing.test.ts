/** People create, share and leave databases: in each strategy, with and without regions. Requests go to all nodes in turn. */

import { randomBytes } from 'node:crypto';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import type { TercetNode } from '../../src/node.ts';
import { IncomingBlob } from '../../src/storage/database/storage/blobs.ts';
import { casesOfRun } from '../runner/cases.ts';
import { eventually } from './replication-world.ts';
import { databaseName, openSharingWorld, type SharingWorld, sha256 } from './sharing-world.ts';

PouchDB.plugin(memoryAdapter);

const waitOptions = { timeout: 15_000 };
/** The fourth node also has no replica of some leaderless databases. */
const layouts = {
  'without regions': [undefined, undefined, undefined],
  'with regions': ['east', 'east', 'east', 'west'],
};

describe.each(casesOfRun<keyof typeof layouts>(['with regions'], ['without regions']))('%s', (layout) => {
  const regions = layouts[layout];
  let world: SharingWorld;
  beforeAll(async () => {
    world = await openSharingWorld(regions);
  });
  afterAll(() => world.close());

  const everywhere = (who: string | undefined, line: (node: TercetNode) => string, body?: unknown) =>
    Promise.all(world.nodes.map((node) => world.status(who, line(node), body, node))).then((all) => [...new Set(all)]);

  describe.each(replicationStrategyNames)('a %s template', (strategy) => {
    async function shared() {
      const anna = world.person();
      return { anna, db: await world.create(anna, strategy) };
    }

    test('gives its maker a database that he can use at once at every node, and that nobody else can use', async () => {
      const [{ anna, db }, stranger] = [await shared(), world.person()];
      expect(await everywhere(anna, ({ name }) => `PUT /${db}/${name}`, {})).toEqual([201]);
      expect((await world.must(anna, `GET /${db}`)).replication.strategy).toBe(strategy);
      expect(await everywhere(stranger, () => `GET /${db}/_all_docs`)).toEqual([403]);
      expect(await everywhere(undefined, () => `GET /${db}/_all_docs`)).toEqual([401]);
      expect(await world.status(anna, `PUT /${db}`)).toBe(412);
      expect(await world.status(stranger, `PUT /${databaseName(strategy, anna)}`)).toBe(403);
      // A manager is no admin of the database.
      expect(await world.status(anna, `PUT /${db}/_design/app`, {})).toBe(403);
      expect(await world.status(anna, `PUT /${db}/_security`, {})).toBe(403);
      expect(await world.must(anna, 'GET /_shared')).toEqual({
        current: true,
        mark: expect.any(String),
        templates: expect.arrayContaining([...replicationStrategyNames]),
        databases: [{ name: db, template: strategy, right: 'manage' }],
      });
      expect((await world.must(stranger, 'GET /_shared')).databases).toEqual([]);
    });

    test('lets a guest in at every node as soon as he has joined, and only as often as the invitation says', async () => {
      const { anna, db } = await shared();
      const guests = [world.person(), world.person(), world.person()];
      const secret = await world.invite(anna, db, { right: 'write', uses: 2 });
      const joinings = guests.map(async (guest, at) => {
        const status = await world.status(guest, `POST /${db}/_join`, { secret });
        return [status, ...(await everywhere(guest, ({ name }) => `PUT /${db}/${at}-${name}`, {}))].join();
      });
      expect((await Promise.all(joinings)).sort()).toEqual(['200,201', '200,201', '403,403']);
      const [, writer = ''] = Object.keys(await world.people(db));
      expect(await world.must(writer, `POST /${db}/_join`, { secret })).toEqual({ ok: true, right: 'write' });
      expect((await world.must(anna, `GET /${db}/_people`)).invitations).toEqual([]);
      expect(await world.must(writer, `GET /${db}/_people`)).not.toHaveProperty('invitations');
    });

    test('lets a reader read and keep checkpoints, and store nothing else', async () => {
      const { anna, db } = await shared();
      const reader = await world.guest(anna, db, 'read');
      const { rev } = await world.must(anna, `PUT /${db}/milk`, {});
      await expect.poll(() => everywhere(reader, () => `GET /${db}/milk`), waitOptions).toEqual([200]);
      expect(await everywhere(reader, ({ name }) => `PUT /${db}/_local/${name}`, {})).toEqual([201]);
      expect(await world.status(reader, `PUT /${db}/_local/long`, { text: 'x'.repeat(17_000) })).toBe(413);
      for (const line of [`PUT /${db}/tea`, `POST /${db}`, `DELETE /${db}/milk?rev=${rev}`, `PUT /${db}/tea/leaf`])
        expect(await everywhere(reader, () => line, {}), line).toEqual([403]);
      expect(await world.must(reader, `POST /${db}/_may_write`, { doc: {} })).toMatchObject({
        allowed: false,
      });
      const _attachments = {
        photo: { content_type: 'image/png', data: randomBytes(200_000).toString('base64') },
      };
      const docs = [
        { _id: 'a', _rev: '1-a' },
        { _id: 'b', _rev: '1-b', _attachments },
      ];
      const stored = vi.spyOn(IncomingBlob.prototype, 'write');
      onTestFinished(() => stored.mockRestore());
      const rows = await world.must(reader, `POST /${db}/_bulk_docs`, { docs, new_edits: false });
      expect(rows).toMatchObject([
        { id: 'a', error: 'forbidden' },
        { id: 'b', error: 'forbidden' },
      ]);
      expect(stored).not.toHaveBeenCalled();
      for (const node of world.nodes)
        expect((await world.must('root', `GET /${db}`, undefined, node)).doc_count).toBe(1);
    });

    test('refuses the second of two managers who remove each other, and keeps the last one', async () => {
      const { anna, db } = await shared();
      const ben = await world.guest(anna, db, 'manage');
      const secret = await world.invite(anna, db, { right: 'manage' });
      const statuses = await Promise.all([
        world.setRight(anna, db, ben, 'none'),
        world.setRight(ben, db, anna, 'none'),
      ]);
      expect(statuses.toSorted()).toEqual([200, 403]);
      const [left, removed] = statuses[0] === 200 ? [anna, ben] : [ben, anna];
      expect(await world.status(removed, `POST /${db}/_join`, { secret })).toBe(403);
      expect(await world.setRight(left, db, left, 'none')).toBe(409);
      expect(await world.setRight(left, db, removed, 'read')).toBe(404);
      expect(await world.people(db)).toEqual({ [left]: 'manage' });
    });

    test('lets only a manager delete the database, which then leaves all lists', async () => {
      const { anna, db } = await shared();
      const writer = await world.guest(anna, db, 'write');
      expect([await world.status(writer, `DELETE /${db}`), await world.status(undefined, `DELETE /${db}`)]).toEqual([
        403, 401,
      ]);
      await world.must(anna, `DELETE /${db}`);
      expect(await world.status(anna, `DELETE /${db}`)).toBe(404);
      expect(await world.must(writer, 'GET /_shared')).toMatchObject({ current: true, databases: [] });
      expect(await world.status(writer, `PUT /${db}`)).toBe(403);
      // PouchDB without `skip_setup` does this.
      await world.must(anna, `PUT /${db}`);
      expect(await world.people(db)).toEqual({ [anna]: 'manage' });
    });

    test('keeps the side of a removed person in a conflict, which any writer settles', async () => {
      const { anna, db } = await shared();
      const ben = await world.guest(anna, db, 'write');
      const sides = [`1-${'b'.repeat(32)}`, `1-${'a'.repeat(32)}`];
      const [node] = world.nodes;
      for (const [who, _rev] of [
        [ben, sides[0]],
        [anna, sides[1]],
      ])
        await world.must(who, `POST /${db}/_bulk_docs`, { docs: [{ _id: 'milk', _rev, who }], new_edits: false }, node);
      await world.setRight(anna, db, ben, 'none');
      const read = async () => (await world.as(anna, `GET /${db}/milk?conflicts=true`, undefined, node)).json;
      await expect.poll(read, waitOptions).toMatchObject({ who: ben, _conflicts: [sides[1]] });
      await world.must(anna, `POST /${db}/_conflicts/milk`, { keep: sides[1], sides }, node);
      await expect.poll(read, waitOptions).toMatchObject({ who: anna });
    });

    test('judges all its databases by its present function, and takes no write while it is missing', async () => {
      const [anna, template] = [world.person(), `judged-${strategy}`];
      const needing = (field: string) => ({
        replication: { strategy },
        validate_doc_update: `function (doc) { if (!doc.${field}) throw { forbidden: 'no ${field}' } }`,
      });
      await world.setTemplate(template, needing('text'));
      const db = await world.create(anna, template);
      let count = 0;
      const write = (body: object, who = anna) => everywhere(who, () => `PUT /${db}/${++count}`, body);
      expect([await write({}), await write({ text: 1 })]).toEqual([[403], [201]]);
      await world.setTemplate(template, needing('title'));
      expect([await write({ text: 1 }), await write({ title: 1 })]).toEqual([[403], [201]]);
      await world.setTemplate(template, undefined);
      expect([await write({ title: 1 }), await write({}, 'root')]).toEqual([[503], [201]]);
      expect(await everywhere(anna, () => `GET /${db}/_all_docs`)).toEqual([200]);
      expect((await world.must(anna, 'GET /_shared')).templates).not.toContain(template);
    });

    test('gives its databases a size, within which a deletion makes room', async () => {
      const [anna, template] = [world.person(), `small-${strategy}`];
      await world.setTemplate(template, { replication: { strategy }, bytes_max: 100_000 });
      const db = await world.create(anna, template);
      const [node, body] = [world.nodes[0], { text: 'x'.repeat(60_000) }];
      const { rev } = await world.must(anna, `PUT /${db}/a`, body, node);
      // Another replica may take the next write, and counts only what it has.
      await expect.poll(() => everywhere(anna, () => `GET /${db}/a?consistency=eventual`), waitOptions).toEqual([200]);
      expect(await world.as(anna, `PUT /${db}/b`, body, node)).toMatchObject({
        status: 507,
        json: { error: 'quota_exceeded' },
      });
      const docs = [{ _id: 'b', ...body }];
      expect(await world.must(anna, `POST /${db}/_bulk_docs`, { docs }, node)).toMatchObject([
        { error: 'quota_exceeded' },
      ]);
      await world.must(anna, `DELETE /${db}/a?rev=${rev}`, undefined, node);
      await expect.poll(() => world.status(anna, `PUT /${db}/b`, body, node), waitOptions).toBe(201);
    });

    test('gives the feed of a removed person no later change', async () => {
      const { anna, db } = await shared();
      const ben = await world.guest(anna, db, 'read');
      await world.must(anna, `PUT /${db}/earlier`, {});
      const texts = world.nodes.map(() => '');
      const feeds = world.nodes.map(async ({ url }, at) => {
        const { body } = await fetch(`${url}/${db}/_changes?feed=continuous`, {
          headers: world.loginOf(ben),
        });
        for await (const chunk of body!) texts[at] += Buffer.from(chunk).toString();
      });
      const ends = Promise.allSettled(feeds);
      await eventually(async () => texts.every((text) => text.includes('earlier')), 'the feeds are open');
      await world.setRight(anna, db, ben, 'none');
      await world.caughtUp();
      await world.must(anna, `PUT /${db}/later`, {});
      expect((await ends).map(({ status }) => status)).toEqual(texts.map(() => 'rejected'));
      expect(texts.join()).not.toContain('later');
    });

    test('keeps room for writers when a reader fills the local documents, and PouchDB still pulls', async () => {
      await world.setTemplate(`small-${strategy}`, { replication: { strategy }, bytes_max: 200_000 });
      const anna = world.person();
      const db = await world.create(anna, `small-${strategy}`);
      const ben = await world.guest(anna, db, 'read');
      const store = (id: string, length: number) =>
        world.status(ben, `PUT /${db}/_local/${id}`, { text: 'x'.repeat(length) });
      const statuses = await Promise.all(Array.from({ length: 60 }, (_, at) => store(`${at}`, 4_000)));
      expect(new Set(statuses)).toEqual(new Set([201, 403]));
      for (let at = 0, refusals = 0; refusals < world.nodes.length; at++)
        refusals = (await store(`rest-${at}`, 100)) === 403 ? refusals + 1 : 0;
      await world.must(anna, `PUT /${db}/long`, { text: 'x'.repeat(100_000) });
      await world.must(anna, `PUT /${db}/_local/own`, { text: 'x'.repeat(1_000) });
      const local = new PouchDB(db, { adapter: 'memory' });
      onTestFinished(async () => void (await local.destroy()));
      const remote = new PouchDB(`${world.nodes[1]!.url}/${db}`, {
        skip_setup: true,
        headers: world.loginOf(ben),
      });
      for (const count of [2, 3]) {
        await world.must(anna, `PUT /${db}/${count}`, {});
        const hasAll = async () => (await local.allDocs()).rows.length === count;
        await eventually(async () => (await local.replicate.from(remote)).ok && hasAll(), 'all is pulled');
      }
    });

    test('lets PouchDB pull as a reader, deny the edits of a lowered writer, and end for a removed person', async () => {
      const { anna, db } = await shared();
      const ben = await world.guest(anna, db, 'read');
      const local = new PouchDB(db, { adapter: 'memory' });
      onTestFinished(async () => void (await local.destroy()));
      const remote = new PouchDB(`${world.nodes[1]!.url}/${db}`, {
        skip_setup: true,
        headers: world.loginOf(ben),
      });
      const denied: unknown[] = [];
      const sync = async () => await local.sync(remote).on('denied', (event) => denied.push(event));
      const syncUntilHere = async (id: string) => {
        await world.must(anna, `PUT /${db}/${id}`, {});
        const has = async () => (await local.allDocs()).rows.some((row) => row.id === id);
        await eventually(() => sync().then(has), `${id} is pulled`);
      };
      await syncUntilHere('for-reader');

      await world.setRight(anna, db, ben, 'write');
      await local.put({ _id: 'by-writer' });
      await sync();
      await expect.poll(() => everywhere(anna, () => `GET /${db}/by-writer`), waitOptions).toEqual([200]);

      await world.setRight(anna, db, ben, 'read');
      await world.caughtUp();
      await local.put({ _id: 'by-lowered' });
      await syncUntilHere('for-lowered');
      expect(denied).toMatchObject([{ direction: 'push', doc: { id: 'by-lowered', name: 'forbidden' } }]);
      expect(await everywhere(anna, () => `GET /${db}/by-lowered`)).toEqual([404]);

      await world.setRight(anna, db, ben, 'none');
      await world.caughtUp();
      await world.must(anna, `PUT /${db}/for-others`, {});
      await expect(local.replicate.from(remote, { live: true, retry: true })).rejects.toMatchObject({
        name: 'forbidden',
      });
      expect((await local.allDocs()).rows.map(({ id }) => id)).toEqual([
        'by-lowered',
        'by-writer',
        'for-lowered',
        'for-reader',
      ]);
    });

    test('lets every node tell news of a database that came after the client began to wait', async () => {
      const anna = world.person();
      const db = databaseName(strategy, anna);
      const stop = new AbortController();
      onTestFinished(() => stop.abort());
      const init = {
        method: 'POST',
        headers: world.loginOf(anna),
        body: JSON.stringify({ databases: [db, '_shared'] }),
        signal: stop.signal,
      };
      const answers = await Promise.all(world.nodes.map((node) => node.fetch('/_news', init)));
      await world.must(anna, `PUT /${db}`);
      let count = 0;
      for (const { body } of answers) {
        const lines = body!.pipeThrough(new TextDecoderStream()).getReader();
        // The first line and the creation give at most three.
        for (let text = ''; text.split(db).length <= 4;) {
          await world.must(anna, `PUT /${db}/${++count}`, {});
          text += (await lines.read()).value ?? expect.unreachable();
        }
      }
    });

    test('gives the same refusal for a wrong, a withdrawn and an ended invitation', async () => {
      const [{ anna, db }, ben] = [await shared(), world.person()];
      const withdrawn = await world.invite(anna, db, { right: 'read' });
      await world.must(anna, `DELETE /${db}/_invitations/${sha256(withdrawn)}`);
      const ended = await world.invite(anna, db, { right: 'read', days: 1e-9 });
      await expect
        .poll(async () => (await world.must(anna, `GET /${db}/_people`)).invitations, waitOptions)
        .toEqual([]);
      const open = await world.invite(anna, db, { right: 'read' });
      for (const secret of [withdrawn, ended, 'wrong', sha256(open)])
        expect(await world.as(ben, `POST /${db}/_join`, { secret })).toMatchObject({
          status: 403,
          json: { error: 'forbidden', reason: 'The invitation is wrong, has ended or is used up.' },
        });
    });
  });
});
