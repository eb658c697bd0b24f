/** A first sync costs what the live documents cost, and no deleted document comes back by it or by a long absence. */

import { randomUUID } from 'node:crypto';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { createLogger } from '../../src/core/runtime/pino-logger.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { removedSyncedDocument } from '../../src/core/sync/synced-document.ts';
import { openNode } from '../../src/node.ts';
import { unknownPastCut } from '../../src/sdk/device/core/document-entry.ts';
import { applyDeviceEdit } from '../../src/sdk/device/core/edits.ts';
import { completePartialEntry } from '../../src/sdk/device/core/partial-entries.ts';
import { applyPushAcknowledgement, buildDocumentPushOffer } from '../../src/sdk/device/core/push-offers.ts';
import { withNodePlatform } from '../../src/server/wiring/host-machine.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { createMemoryStore } from '../../src/storage/store/memory-store.ts';
import { until } from '../conformance/linked-nodes.ts';
import { ask } from '../conformance/node-requests.ts';
import { idsIn, LoneNode } from './lone-node.ts';

PouchDB.plugin(memoryAdapter);

const lone = new LoneNode();
let passedMs = 0;

beforeAll(async () => {
  const machine = {
    clock: {
      ...systemClock,
      now: () => systemClock.now() + passedMs,
      monotonic: () => systemClock.monotonic() + passedMs,
    },
    random: systemRandom,
    openLog: () => createLogger('error', 'n1'),
    openStore: async () => Object.assign(createMemoryStore(), { identity: randomUUID() }),
  };
  lone.node = await openNode(withNodePlatform(machine, { memory: true, listen: false }));
});
afterAll(() => lone.node.close());

const call = (line: string, body?: unknown, headers = {}) => ask(lone.node, line, body, headers);
const read = async (path: string) => (await call(`GET /${path}?conflicts=true`)).json;
const put = async (path: string, body: object) => (await call(`PUT /${path}`, body)).json.rev as string;
const remove = async (path: string) => call(`DELETE /${path}?rev=${(await read(path))._rev}`);
const replicate = (name: string, docs: readonly object[]) =>
  lone.post(`/${name}/_bulk_docs`, { docs, new_edits: false });

/** Adds so many generations at once. */
async function grow(name: string, id: string, generations: number): Promise<void> {
  const { _revisions, _rev, ...body } = (await call(`GET /${name}/${id}?revs=true`)).json;
  const ids = [...Array.from({ length: generations }, () => randomUUID().replaceAll('-', '')), ..._revisions.ids];
  await replicate(name, [{ ...body, _revisions: { start: _revisions.start + generations, ids } }]);
}

async function create(query: string): Promise<string> {
  const name = `notes-${randomUUID()}`;
  await until(async () => (await call(`PUT /${name}?strategy=${query}`)).status === 201);
  return name;
}

/** A database with `live`, with `same` and `other` which are deleted, and with many more tombstones. */
async function aged(query: string): Promise<string> {
  const name = await create(query);
  for (const id of ['live', 'other', 'same']) await put(`${name}/${id}`, { title: 'first' });
  for (const id of ['other', 'same']) await remove(`${name}/${id}`);
  await replicate(
    name,
    Array.from({ length: 500 }, (_, at) => ({ _id: `gone${at}`, _rev: '1-a', _deleted: true })),
  );
  return name;
}

/** A device, and the answers of its pulls. `change` rewrites their requests. */
function watchedPhone(name: string, change = (body: string) => body) {
  const phone = lone.phone(name);
  const answers: string[] = [];
  phone.line.fetch = async (url, init) => {
    if (!url.endsWith('_sync')) return lone.fetch(url, init);
    const answer = await lone.fetch(url, { ...init, body: change(String(init.body)) });
    answers.push(await answer.clone().text());
    return answer;
  };
  return { ...phone, answers };
}

async function pull(name: string, body: object) {
  const headers = { 'content-type': 'application/json' };
  const answer = await lone.fetch(`/${name}/_sync`, { method: 'POST', headers, body: JSON.stringify(body) });
  const lines = (await answer.text())
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  return { ids: lines.flatMap(({ id }) => id ?? []), positions: lines.flatMap(({ position }) => position ?? []) };
}

async function pass400Days(name: string): Promise<void> {
  passedMs += 400 * 86_400_000;
  // Several replicas do this after they have compared their trees.
  const { leaderless } = lone.node.databases.get(name) as unknown as Database;
  const found = await leaderless?.tombstones({ after: 0, through: 1_000, limit: 1_000 });
  await leaderless?.forgetTombstones(new Map(found?.dead.map(({ id, leaves }) => [id, leaves])));
  await call(`POST /${name}/_compact`, {});
  await until(async () => (await call(`GET /${name}`)).json.compact_running === false);
}

const writeContext = {
  digest: sha256Digest128,
  rule: undefined,
  user: undefined,
  ms: 0,
  writer: '',
};
const strategies = ['single-leader', 'multi-leader', 'leaderless'];
const rules = ['merge', 'text', 'last-write-wins'].map((rule) => `multi-leader&resolver=${rule}`);

describe.each([...strategies, ...rules, 'leaderless&resolver=merge', 'leaderless&resolver=last-write-wins'])(
  'a new device of %s',
  (query) => {
    it('fetches no old deletion, and keeps the documents that it creates with their ids', async () => {
      const name = await aged(query);
      const { answers, notes, offline } = watchedPhone(name);
      await notes.synced();
      expect([await idsIn(notes), answers.join().length < 2_000]).toEqual([['live'], true]);
      await notes.put({ _id: 'same', title: 'first' });
      await notes.synced();
      await offline(async () => {
        const { rev } = await notes.put({ _id: 'other', title: 'first' });
        await notes.put({ _id: 'other', _rev: rev, title: 'second' });
        await notes.remove(await notes.put({ _id: 'gone1' }));
        await notes.put({ _id: 'fresh' });
        // The device then begins anew, and gets all tombstones.
        await call(`POST /${name}/_purge`, { live: [(await read(`${name}/live`))._rev] });
      });
      await notes.synced();
      await until(async () => String(await idsIn(notes)) === 'fresh,other,same');
      for (const [id, title] of [
        ['same', 'first'],
        ['other', 'second'],
      ] as const) {
        const { _conflicts, _rev, ...stored } = await read(`${name}/${id}`);
        expect([stored.title, _rev[0], _conflicts, (await notes.get(id))?._rev]).toEqual([title, '3', undefined, _rev]);
      }
      expect(notes.sync.refused).toEqual([]);
    });

    it('drops a purged document that it has made on top of a deletion', async () => {
      const name = await aged(query);
      const { notes } = watchedPhone(name);
      await notes.synced();
      await notes.put({ _id: 'same', title: 'secret' });
      await notes.synced();
      await call(`POST /${name}/_purge`, { same: [(await read(`${name}/same`))._rev] });
      await until(async () => String(await idsIn(notes)) === 'live');
    });
  },
);

describe('a first sync without old deletions', () => {
  it('is only for a device that asks for it, and only until its position breaks', async () => {
    const name = await aged('multi-leader');
    expect((await pull(name, {})).ids).toHaveLength(503);
    const docs = Array.from({ length: 3 }, (_, at) => ({ _id: `large${at}`, text: 'x'.repeat(20_000) }));
    await lone.post(`/${name}/_bulk_docs`, { docs });
    await remove(`${name}/large2`);
    const request = { fine: true, partial: true };
    const {
      ids,
      positions: [position],
    } = await pull(name, request);
    expect(ids).toEqual(['live', 'large0', 'large1']);
    await remove(`${name}/live`);
    const goOn = async (text: string) => (await pull(name, { ...request, position: text })).ids;
    expect(await goOn(position)).toEqual(['large1', 'live']);
    // A node of an older release has answered in between, or one that has lost what the device saw.
    expect(await goOn(position.replace('~p', ''))).toEqual(['large1', 'large2', 'live']);
    expect(await goOn(position.replace(/(~v[\w.]+?)\.\d+\./, '$1.9999.'))).toHaveLength(506);
    expect(await goOn(position.replace(/^\w+/, 'other'))).toHaveLength(506);
  });

  it('does not bring a document back whose creation is sent twice', async () => {
    const name = await aged('multi-leader');
    const { line, notes } = lone.phone(name);
    await notes.synced();
    // A batch would stand in for the lost answer.
    line.news = () => Promise.reject(new TypeError('no network'));
    line.fetch = async (url, init) => {
      const answer = await lone.fetch(url, init);
      if (!url.endsWith('_bulk_docs')) return answer;
      line.fetch = lone.fetch;
      await remove(`${name}/fresh`);
      throw new TypeError('the answer is lost');
    };
    await notes.put({ _id: 'fresh' });
    await notes.synced();
    delete line.news;
    await until(async () => String(await idsIn(notes)) === 'live');
    expect((await read(`${name}/fresh`)).reason).toBe('deleted');
  });

  it('neither shows nor brings back the old copies that a device adopts', async () => {
    const name = await aged('multi-leader');
    const { notes } = lone.phone(name);
    await notes.synced();
    for (const [id, unsent] of [
      ['same', true],
      ['other', false],
    ] as const) {
      const [{ ok }] = (
        await call(`GET /${name}/${id}?open_revs=all&revs=true`, undefined, { accept: 'application/json' })
      ).json;
      const copy = { _id: id, _rev: `1-${ok._revisions.ids[1]}`, title: 'first' };
      await notes.adopt([copy], { unsent });
    }
    await notes.synced();
    expect([await idsIn(notes), (await call(`GET /${name}`)).json.doc_count]).toEqual([['live'], 1]);
  });

  it('keeps a save over the first revision of a document that was made again, and sends a new id without asking', async () => {
    const name = await aged('multi-leader&resolver=merge');
    const { answers, notes } = watchedPhone(name);
    await notes.synced();
    await notes.put({ _id: 'same', title: 'first' });
    const saved = (await notes.get('same'))!;
    await notes.synced();
    await notes.save(saved, { n: 1 });
    await notes.add({ title: 'new' });
    await notes.synced();
    expect(await read(`${name}/same`)).toEqual({
      _id: 'same',
      _rev: expect.stringMatching(/^4-/),
      title: 'first',
      n: 1,
    });
    expect(answers.join()).not.toContain('"known"');
  });

  it.for(['first', 'new'])('makes one revision of a document that two devices create again as %s', async (title) => {
    const name = await aged('multi-leader');
    const [early, late] = [lone.phone(name), lone.phone(name)];
    await Promise.all([early.notes.synced(), late.notes.synced()]);
    await late.offline(async () => {
      await late.notes.put({ _id: 'same', title });
      await late.notes.put({ _id: 'other', title });
      await early.notes.put({ _id: 'same', title });
      await early.notes.put({ _id: 'other', title: 'different' });
      await early.notes.synced();
    });
    await late.notes.synced();
    const [same, other] = [await read(`${name}/same`), await read(`${name}/other`)];
    expect([same._conflicts, other._conflicts]).toEqual([undefined, [expect.stringMatching(/^3-/)]]);
  });

  it('keeps each side, attachment and text of a document that it creates again', async () => {
    const name = await aged('multi-leader&resolver=text');
    const { notes, offline } = lone.phone(name);
    await notes.synced();
    await offline(async () => {
      await notes.attach(await notes.put({ _id: 'same', title: 'one', text: 'words' }), 'file', new Blob(['content']));
      const seen = (await notes.get('same'))!;
      await notes.save(seen, { title: 'two' });
      const _revisions = { start: 3, ids: ['three', seen._rev.slice(2)] };
      const _attachments = { file: { content_type: 'text/plain', data: btoa('content') } };
      const other = { ...seen, _rev: '3-three', _revisions, _attachments, title: 'three' };
      await notes.adopt([other]);
    });
    await notes.synced();
    const { _conflicts, _rev } = await read(`${name}/same`);
    const sides = [];
    for (const rev of [_rev].concat(_conflicts ?? [])) {
      const { _attachments, text, title } = (await call(`GET /${name}/same?rev=${rev}`)).json;
      sides.push(`${title} ${text} ${_attachments.file.length}`);
    }
    expect(sides.sort()).toEqual(['three words 7', 'two words 7']);
  });

  it('does not bring a document back that a tab of an earlier release has sent', async () => {
    const { rev, entry } = applyDeviceEdit(
      { ...removedSyncedDocument('a'), cut: unknownPastCut },
      { parents: [], body: '{}' },
      writeContext,
    );
    const sent = applyPushAcknowledgement(entry, buildDocumentPushOffer(entry));
    const deleted = { ...removedSyncedDocument('a'), history: `!2-b ${rev}` };
    expect(completePartialEntry(sent, deleted, writeContext).unsent).toBeUndefined();
  });

  it.for(strategies)('has short histories, which cause no conflict: %s', async (strategy) => {
    const name = await create(strategy);
    for (const id of ['mine', 'theirs']) {
      await put(`${name}/${id}`, { n: 1 });
      await grow(name, id, 300);
    }
    const { answers, line, notes, offline } = watchedPhone(name);
    await notes.synced();
    expect(answers.join().length).toBeLessThan(4_000);
    const send = line.fetch;
    line.fetch = async (url, init) =>
      (await new Response(init.body).text()).includes('"_delta"')
        ? Response.json([{ id: 'mine', error: 'missing_base' }])
        : send(url, init);
    const inserts = vi.spyOn(lone.node.databases.get(name) as unknown as Database, 'insert');
    await offline(async () => {
      await grow(name, 'theirs', 100);
      await notes.update('mine', (now) => ({ ...now, n: 2 }));
    });
    await notes.synced();
    // A node that lags by many generations refuses a delta, and needs the whole path.
    expect(inserts).toHaveBeenLastCalledWith(
      [expect.objectContaining({ id: 'mine', path: { start: 302, ids: expect.objectContaining({ length: 302 }) } })],
      expect.anything(),
    );
    for (const id of ['mine', 'theirs']) {
      const stored = await read(`${name}/${id}`);
      await vi.waitFor(async () => expect(await notes.get(id, { conflicts: true })).toEqual(stored));
      expect(stored._conflicts).toBeUndefined();
    }
    expect(notes.sync.refused).toEqual([]);
  });
});

describe('a new document with the id of a deleted one that outgrew `_revs_limit`', () => {
  async function withLongDeletion(): Promise<string> {
    const name = await create('single-leader');
    await put(`${name}/cart`, { title: 'old' });
    await grow(name, 'cart', 1_100);
    await remove(`${name}/cart`);
    return name;
  }

  it('is refused when a replicator or an import brings it from another database', async () => {
    const [name, other] = [await withLongDeletion(), await create('single-leader')];
    await put(`${other}/cart`, { title: 'new' });
    expect(await replicate(name, [await read(`${other}/cart`)])).toMatchObject([{ id: 'cart', error: 'forbidden' }]);
  });

  it('follows the deletion when a device made it before its first sync', async () => {
    const name = await withLongDeletion();
    const { notes, offline } = lone.phone(name);
    await offline(() => notes.put({ _id: 'cart', title: 'new' }));
    await notes.synced();
    expect([(await read(`${name}/cart`)).title, notes.sync.refused]).toEqual(['new', []]);
  });
});

describe.each(strategies)('after 400 days away from a %s database', (strategy) => {
  /** `long` outgrows `_revs_limit` before it is deleted. */
  async function deleteAndWait(name: string, ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      if (id.startsWith('long')) await grow(name, id, 1_100);
      await remove(`${name}/${id}`);
    }
    await pass400Days(name);
    expect((await call(`GET /${name}`)).json.doc_del_count).toBe(strategy === 'leaderless' ? 0 : ids.length);
  }
  const liveIds = async (name: string) =>
    (await call(`GET /${name}/_all_docs`)).json.rows.map(({ id }: { id: string }) => id);

  it('a device drops the deleted documents, and keeps its edit', async () => {
    const name = await create(strategy);
    const ids = ['edited', 'long', 'long-own', 'own', 'short'];
    const { notes, offline } = lone.phone(name);
    for (const _id of ids) await (_id.endsWith('own') ? notes.put({ _id }) : put(`${name}/${_id}`, {}));
    await until(async () => String(await idsIn(notes)) === String(ids));
    await notes.synced();
    await offline(async () => {
      await deleteAndWait(name, ids);
      await notes.update('edited', () => ({ n: 1 }));
      await put(`${name}/news`, {});
    });
    const expected = strategy === 'leaderless' ? ['news'] : ['edited', 'news'];
    await vi.waitFor(async () => expect(await idsIn(notes)).toEqual(expected), { timeout: 10_000 });
    await notes.synced();
    expect(await liveIds(name)).toEqual(expected);
    // After a broken connection the device may offer its last edits again, and no node knows `long-own` any more.
    const refused = notes.sync.refused.map(({ id }) => id).filter((id) => id !== 'long-own');
    expect(refused).toEqual(strategy === 'leaderless' ? ['edited'] : []);
    await notes.put({ _id: 'short' });
    await notes.synced();
    expect(await liveIds(name)).toEqual([...expected, 'short']);
  });

  it('PouchDB brings no deleted document back', async () => {
    const name = await create(strategy);
    const ids = ['edited', 'long', 'long-own', 'short'];
    const local = new PouchDB(name, { adapter: 'memory' });
    onTestFinished(async () => void (await local.destroy()));
    const fetch = async (url: string, { body, headers, method }: RequestInit) => {
      const answer = await lone.fetch(url, { body, headers: [...(headers as Headers)], method } as RequestInit);
      return Object.assign(answer, { buffer: async () => Buffer.from(await answer.arrayBuffer()) });
    };
    const remote = new PouchDB(`http://localhost/${name}`, { fetch, skip_setup: true });
    const denied = new Set<string>();
    const sync = async () => {
      await local.replicate.to(remote).on('denied', (refusal) => denied.add((refusal as { id: string }).id));
      await local.replicate.from(remote);
    };
    for (const _id of ids) await (_id.endsWith('own') ? local.bulkDocs([{ _id }]) : put(`${name}/${_id}`, {}));
    await sync();
    await sync();
    await deleteAndWait(name, ids);
    await local.bulkDocs([{ ...(await local.get('edited')), n: 1 }]);
    for (let round = 0; round < 3; round++) await sync();
    const kept = (await local.allDocs({})).rows.map(({ id }) => id);
    // A leaderless feed has no row for a forgotten deletion.
    expect([await liveIds(name), kept, [...denied].sort()]).toEqual(
      strategy === 'leaderless'
        ? [[], ids, ['edited']]
        : [['edited'], ['edited', 'long', 'long-own'], ['long', 'long-own']],
    );
  });
});
