/** Once the nodes have applied a removal, nothing that the person has open gets a later word or adds one. */

import { once } from 'node:events';
import { request } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { effectiveDatabaseRight } from '../../src/server/access/database-security.ts';
import { Database } from '../../src/storage/database/database.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { casesOfRun } from '../runner/cases.ts';
import { openSharingWorld, type SharingWorld, sha256 } from './sharing-world.ts';

/** With four nodes, one has no replica of a leaderless database. Regions change only the way of multi-leader writes. */
const layouts = [
  [
    'without regions',
    [undefined, undefined, undefined, undefined],
    casesOfRun(['single-leader', 'leaderless'], ['multi-leader']),
  ],
  ['with regions', ['east', 'east', 'east', 'west'], ['multi-leader']],
] as const;

describe.each(layouts)('%s', (_, regions, strategies) => {
  let world: SharingWorld;
  beforeAll(async () => {
    world = await openSharingWorld(regions);
  });
  afterAll(() => world.close());

  /** Gives Ben a right, and acts as soon as the last replica has applied it. A node that waits for a timer is too late. */
  async function rightAfter(by: string, db: string, [ben, right]: [string, string], act: () => unknown) {
    const [replicas, person] = [await withReplica(db), { name: ben, roles: [], isAdmin: false }];
    const has = ({ databases }: TercetNode) => effectiveDatabaseRight(person, databases.get(db).security()) === right;
    let status: number | undefined;
    const change = world.setRight(by, db, ben, right).then((answered) => (status = answered));
    while (!replicas.every(has) && (status ?? 200) === 200) await setImmediate();
    await act();
    expect(await change).toBe(200);
  }

  async function withReplica(db: string): Promise<readonly TercetNode[]> {
    const { owners } = await world.must('root', `GET /${db}/_replication`);
    return world.nodes.filter(({ name }) => owners?.includes(name) ?? true);
  }

  function edit(who: string, { url }: TercetNode, db: string) {
    // The provider reports each refusal there.
    vi.spyOn(console, 'warn').mockReturnValue();
    const editor = openEditor(url, db, 'page', { headers: world.loginOf(who) });
    onTestFinished(editor.close);
    return editor;
  }

  /** A request whose body and answer may take their time. */
  function begin(who: string, { url }: TercetNode, line: string, more: Record<string, string> = {}) {
    const [method, path] = line.split(' ');
    const headers = { ...world.loginOf(who), 'content-type': 'application/json', ...more };
    const outgoing = request(url + path, { method, headers, agent: false });
    onTestFinished(() => void outgoing.destroy());
    const seen = { text: '', status: 0, isClosed: false };
    outgoing.on('response', (answer) => {
      seen.status = answer.statusCode!;
      answer.on('data', (piece) => {
        seen.text += piece;
      });
    });
    // A node may cut the connection of a removed person.
    outgoing.on('error', () => {});
    outgoing.on('close', () => {
      seen.isClosed = true;
    });
    return { outgoing, seen };
  }

  /** Sends the beginning of a write, and gives the function that sends its end. */
  async function upload(who: string, node: TercetNode, line: string, [start, end]: readonly string[]) {
    const { outgoing, seen } = begin(who, node, line, { expect: '100-continue' });
    // The node asks for the body when the request has passed its gate.
    await once(outgoing, 'continue');
    outgoing.write(start);
    return { seen, finish: () => outgoing.end(end) };
  }

  const storedAt = async (node: TercetNode, db: string) =>
    JSON.stringify(await world.must('root', `GET /${db}/_all_docs?include_docs=true`, undefined, node));

  describe.each(strategies)('in a %s database', (strategy) => {
    test('a removed person joins by a new invitation, also with a request that was open at the removal', async () => {
      const anna = world.person();
      const db = await world.create(anna, strategy);
      const ben = await world.guest(anna, db, 'write');
      await world.caughtUp();
      const joins = await Promise.all(
        world.nodes.map((node) => upload(ben, node, `POST /${db}/_join`, ['{"secret":', '"again"}'])),
      );
      const comeback = await upload(ben, world.nodes[0]!, `PUT /${db}/_people/${encodeURIComponent(ben)}`, [
        '{"right":',
        '"write"}',
      ]);
      await rightAfter(anna, db, [ben, 'none'], comeback.finish);
      await expect.poll(() => comeback.seen.status).toBe(403);
      await world.must(anna, `PUT /${db}/_invitations/${sha256('again')}`, { right: 'read' });
      for (const { finish } of joins) finish();
      await expect.poll(() => joins.every(({ seen }) => seen.isClosed)).toBe(true);
      expect(joins.map(({ seen }) => seen.status)).toEqual(joins.map(() => 200));
    });

    test.each(['none', 'read'])('a writer who gets the right %s adds no word', async (right) => {
      const anna = world.person();
      const db = await world.create(anna, strategy);
      const ben = await world.guest(anna, db, 'write');
      await world.caughtUp();
      const replicas = await withReplica(db);
      const ofAnna = edit(anna, replicas[0]!, db);
      const editors = replicas.map((node) => edit(ben, node, db));
      const feeds = world.nodes.flatMap((node) =>
        ['continuous', 'eventsource', 'longpoll'].map((feed) => {
          const query = `feed=${feed}&heartbeat=10&include_docs=true&filter=_doc_ids&doc_ids=["news"]`;
          const { outgoing, seen } = begin(ben, node, `GET /${db}/_changes?${query}`);
          outgoing.end();
          return seen;
        }),
      );
      const uploads = await Promise.all(
        world.nodes.flatMap((node) => [
          upload(ben, node, `PUT /${db}/smuggled-${node.name}`, ['{"text":', '1}']),
          upload(ben, node, `PUT /${db}/smuggled-file-${node.name}/file`, ['one', 'two']),
          upload(ben, node, `POST /${db}/_bulk_docs`, ['{"docs":[', `{"_id":"smuggled-row-${node.name}"}]}`]),
        ]),
      );
      await expect.poll(() => feeds.map(({ status }) => status)).toEqual(feeds.map(() => 200));
      // The page has edits of both that are not stored yet, and the latest one is Ben's.
      ofAnna.text.insert(0, 'a');
      await expect.poll(() => editors.map((editor) => editor.read())).toEqual(editors.map(() => 'a'));
      for (const editor of editors) editor.text.insert(1, 'b');
      const early = `a${'b'.repeat(editors.length)}`;
      await expect.poll(ofAnna.read).toBe(early);

      await rightAfter(anna, db, [ben, right], () => {
        for (const { finish } of uploads) finish();
        for (const editor of editors) editor.text.insert(0, 'smuggled');
      });
      for (const node of world.nodes) await expect.poll(() => storedAt(node, db)).toContain(`"${early}"`);
      await expect.poll(() => uploads.every(({ seen }) => seen.isClosed)).toBe(true);
      expect(uploads.filter(({ seen }) => seen.status > 0 && seen.status < 400)).toEqual([]);

      ofAnna.text.insert(0, 'later ');
      await world.must(anna, `PUT /${db}/news`, { text: 'later' });
      for (const node of world.nodes) {
        await expect.poll(() => storedAt(node, db)).toMatch(/"later".*"later a/);
        expect(await storedAt(node, db)).not.toContain('smuggled');
      }
      const heard = () => [...feeds.map(({ text }) => text), ...editors.map((editor) => editor.read())];
      if (right === 'read') await expect.poll(() => heard().every((text) => text.includes('later'))).toBe(true);
      else expect(heard().join()).not.toContain('later');
    });

    test('a removed reader gets no word that is written at once', async () => {
      const anna = world.person();
      const db = await world.create(anna, strategy);
      const ben = await world.guest(anna, db, 'read');
      const replicas = await withReplica(db);
      const { token } = await world.must(ben, `POST /${db}/_collaborate/page`);
      const ofAnna = edit(anna, replicas[0]!, db);
      const editors = replicas.map((node) => edit(ben, node, db));
      const feeds = world.nodes.map((node) => {
        const { outgoing, seen } = begin(ben, node, `GET /${db}/_changes?feed=continuous&include_docs=true`);
        outgoing.end();
        return seen;
      });
      const heard = () => [...feeds.map(({ text }) => text), ...editors.map((editor) => editor.read())];
      ofAnna.text.insert(0, 'early');
      await world.must(anna, `PUT /${db}/early`, {});
      await expect.poll(() => heard().every((text) => text.includes('early'))).toBe(true);

      await rightAfter(anna, db, [ben, 'none'], () => {
        ofAnna.text.insert(0, 'later ');
        return Promise.all(world.nodes.map((node) => world.must(anna, `PUT /${db}/later-${node.name}`, {}, node)));
      });
      const isOpen = () => feeds.some((feed) => !feed.isClosed) || editors.some((one) => one.provider.wsconnected);
      await expect.poll(isOpen).toBe(false);
      expect(heard().join()).not.toContain('later');
      for (const { url } of replicas) {
        const upgrade = { connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-version': '13' };
        const headers = { ...upgrade, 'sec-websocket-key': btoa('sixteen letters!') };
        const outgoing = request(`${url}/${db}/_collaborate/page?token=${token}`, { headers, agent: false });
        const [answer] = await Promise.race([once(outgoing.end(), 'response'), once(outgoing, 'upgrade')]);
        outgoing.destroy();
        expect(answer.statusCode, 'the token of an editor').toBe(403);
      }
    });

    test('a reader who leaves in the middle of his `_bulk_docs` writes no document', async () => {
      const anna = world.person();
      const db = await world.create(anna, strategy);
      const ben = await world.guest(anna, db, 'read');
      const { replaceLocal } = Database.prototype;
      let leavingStatus: number | undefined;
      vi.spyOn(Database.prototype, 'replaceLocal').mockImplementation(async function (this: Database, ...given) {
        // The nodes store their checkpoints with this method too, at any time.
        if (given[0].id === '_local/first') {
          leavingStatus ??= await world.setRight(ben, db, ben, 'none');
          await world.caughtUp();
        }
        return replaceLocal.apply(this, given);
      });
      const docs = [{ _id: '_local/first' }, { _id: 'smuggled' }];
      const rows = await world.must(ben, `POST /${db}/_bulk_docs`, { docs });
      expect(leavingStatus).toBe(200);
      expect(rows[1]).toMatchObject({ id: 'smuggled', error: 'forbidden' });
    });
  });

  test('a removed reader of an ordinary database cannot type before his editor is closed', async () => {
    const [ben, node] = [world.person(), world.nodes[0]!];
    await world.must('root', 'PUT /pages');
    await world.setRight('root', 'pages', ben, 'read');
    await world.caughtUp();
    const [ofRoot, ofBen] = [edit('root', node, 'pages'), edit(ben, node, 'pages')];
    ofRoot.text.insert(0, 'early');
    await expect.poll(ofBen.read).toBe('early');
    await rightAfter('root', 'pages', [ben, 'none'], () => ofBen.text.insert(0, 'smuggled '));
    await expect.poll(() => ofBen.provider.wsconnected).toBe(false);
    ofRoot.text.insert(0, 'later ');
    await expect.poll(() => storedAt(node, 'pages')).toContain('later');
    expect(ofRoot.read()).toBe('later early');
  });
});
