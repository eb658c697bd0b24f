/** The node goes back to an older state. The device sends its own edits again, keeps those of others aside, and shows the same. */

import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openNode } from '../../src/node.ts';
import type { DeviceDatabase } from '../../src/sdk/device/device.ts';
import { SharedText, type TextMembers } from '../../src/sdk/device/text/text.ts';
import { collect, upTo } from '../client/scene.ts';
import { idsIn, LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

const lostIn = ({ sync }: DeviceDatabase<Note>) =>
  sync.refused.map(({ document, error, id }) => `${error} ${id}${document._deleted ? ' deleted' : ''}`).sort();

describe.each([
  ['single-leader', {}],
  ['multi-leader', {}],
  ['multi-leader', { region: 'east' }],
  ['leaderless', {}],
] as const)('a %s database on a node with %o', (strategy, options) => {
  const world = new LoneNode();
  let directory: string;
  const start = async () => {
    const dataDirectory = join(directory, 'data');
    world.node = await openNode({ ...options, dataDirectory, listen: false, logLevel: 'error' });
  };
  async function copy(from: string, to: string): Promise<void> {
    await world.node.close();
    await rm(join(directory, to), { recursive: true, force: true });
    await cp(join(directory, from), join(directory, to), { recursive: true });
    await start();
  }
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'tercet-lost-'));
    await start();
  });
  afterAll(async () => {
    await world.node.close();
    await rm(directory, { recursive: true });
  });

  async function database(name: string, ids: readonly string[]) {
    await world.client.createDatabase(name, { strategy });
    const remote = world.client.database<Note>(name);
    await remote.bulk(ids.map((_id) => ({ _id, n: 0 })));
    return remote;
  }

  /** Gives the function that returns to the present state. */
  const backUps = {
    async 'its directory is put back'() {
      await copy('data', 'copy');
      return () => copy('copy', 'data');
    },
    async 'it is restored into a new one'(name: string) {
      const docs = await collect(world.client.database(name).all());
      return async () => {
        await world.client.deleteDatabase(name);
        await world.client.createDatabase(name, { strategy });
        await world.post(`/${name}/_bulk_docs`, { new_edits: false, docs });
      };
    },
  };

  it.each(Object.entries(backUps))('loses nothing when %s, and the feed has grown again', async (_, backUp) => {
    const name = `d${crypto.randomUUID()}`;
    const remote = await database(name, ['c', 'd', 'purged', 'unpicked']);
    const restore = await backUp(name);
    const selector = { n: { $lt: 9 } };
    const first = world.phone(name, { selector });
    await first.notes.bulk(['a', 'mine'].map((_id) => ({ _id, n: 0 })));
    await first.notes.synced();
    for (const id of ['a', 'c']) await remote.update(id, patch({ n: 1 }));
    await remote.remove((await remote.get('d'))!);
    await remote.put({ _id: 'b', n: 1 });
    await expect.poll(() => idsIn(first.notes)).toContain('b');
    const before = await collect(first.notes.all());
    await first.device.close();

    await restore();
    const later = upTo(20).map((n) => ({ _id: `later${n}`, n: 0 }));
    await remote.bulk(later);
    await remote.update('unpicked', patch({ n: 9 }));
    await world.post(`/${name}/_purge`, { purged: [(await remote.get('purged'))!._rev] });
    const { notes } = world.phone(name, { selector, storage: first.storage });
    const picked = async () => (await collect(remote.all())).filter(({ n }) => n! < 9);
    await notes.synced();
    expect(await collect(notes.all())).toEqual(await picked());
    expect(await idsIn(notes)).toEqual(['c', 'd', ...later.map(({ _id }) => _id).sort(), 'mine']);
    expect(lostIn(notes)).toEqual(['lost a', 'lost b', 'lost c', 'lost d deleted']);

    for (const lost of notes.sync.refused) await notes.retry(lost);
    await notes.synced();
    const isBack = ({ _id }: { _id: string }) => !/later|purged|unpicked/.test(_id);
    expect((await picked()).filter(isBack)).toEqual(before.filter(isBack));
    expect([lostIn(notes), await collect(remote.conflicts())]).toEqual([[], []]);
  });

  it('notices a directory that was put back without any other sign', async () => {
    const remote = await database('quiet', ['old']);
    await copy('data', 'copy');
    const [reader, writer] = [world.phone('quiet'), world.phone('quiet')];
    await writer.notes.synced();
    // The tab closes before it has pulled its own edit, so its position is older than the loss.
    writer.line.fetch = (url, init) => (url.endsWith('_sync') ? new Promise(() => {}) : world.fetch(url, init));
    writer.line.news = () => new Promise(() => {});
    await writer.notes.put({ _id: 'unechoed' });
    await writer.notes.sent();
    await expect.poll(() => idsIn(reader.notes)).toContain('unechoed');
    for (const { device } of [reader, writer]) await device.close();
    await copy('copy', 'data');
    await remote.bulk([{ _id: 'x' }, { _id: 'y' }]);

    const { notes } = world.phone('quiet', { storage: reader.storage });
    await notes.synced();
    expect([await idsIn(notes), lostIn(notes)]).toEqual([['old', 'x', 'y'], ['lost unechoed']]);
    await world.phone('quiet', { storage: writer.storage }).notes.synced();
    await expect.poll(async () => [await idsIn(notes), lostIn(notes)]).toEqual([['old', 'unechoed', 'x', 'y'], []]);
  });

  it('keeps its lost edit of a document that had a purge before', async () => {
    const remote = await database('cleaned', ['a']);
    await world.post('/cleaned/_bulk_docs', { new_edits: false, docs: [{ _id: 'a', _rev: '1-0' }] });
    await world.post('/cleaned/_purge', { a: ['1-0'] });
    await copy('data', 'copy');
    const first = world.phone('cleaned');
    await first.notes.synced();
    await first.notes.update('a', patch({ n: 1 }));
    await first.notes.synced();
    await first.device.close();
    await copy('copy', 'data');
    const { notes } = world.phone('cleaned', { storage: first.storage });
    await notes.synced();
    expect(lostIn(notes)).toEqual(['lost a']);
    await notes.retry(notes.sync.refused[0]!);
    await notes.synced();
    expect(await remote.get('a')).toMatchObject({ n: 1 });
  });

  it('forgets a document that was deleted and then purged while the device was away', async () => {
    const remote = await database('swept', ['a', 'b']);
    const first = world.phone('swept');
    await first.notes.synced();
    await first.device.close();
    await world.post('/swept/_purge', { a: [(await remote.remove((await remote.get('a'))!)).rev] });
    const { notes } = world.phone('swept', { storage: first.storage });
    await notes.synced();
    expect([await idsIn(notes), lostIn(notes)]).toEqual([['b'], []]);
  });

  it.each(['purged', 'purged and written anew'])(
    'stores no word of an open text again whose document is %s',
    async (fate) => {
      const name = fate.replaceAll(' ', '-');
      const remote = await database(name, []);
      const { notes } = world.phone(name);
      const draft = (notes as unknown as DeviceDatabase<TextMembers>).draft('a');
      await draft.ready;
      const text = new SharedText(draft, { author: () => 'Ann' });
      text.replace('SECRET');
      await draft.flush();
      await notes.synced();
      await world.post(`/${name}/_purge`, { a: [(await remote.get('a'))!._rev] });
      if (fate.endsWith('anew')) await world.post(`/${name}`, { _id: 'a', text: '' });
      await expect.poll(() => text.shared.toString()).toBe('');
      text.replace('More');
      await draft.close();
      expect(draft.value?.text).toBe('More');
      expect(atob(draft.value!.yjs!)).not.toContain('SECRET');
    },
  );

  it('drops a purged side, and compares nothing after a plain restart', async () => {
    const remote = await database('calm', ['a']);
    await world.post('/calm/_bulk_docs', { new_edits: false, docs: [{ _id: 'a', _rev: '1-side' }] });
    const { line, notes } = world.phone('calm');
    await notes.synced();
    await world.post('/calm/_purge', { a: ['1-side'] });
    await expect.poll(() => notes.get('a', { conflicts: true })).toEqual(await remote.get('a'));
    const answers: string[] = [];
    line.fetch = async (url, init) => {
      const answer = await world.fetch(url, init);
      if (url.endsWith('_sync')) answers.push(await answer.clone().text());
      return answer;
    };
    await copy('data', 'copy');
    await remote.put({ _id: 'b' });
    await expect.poll(() => idsIn(notes), { timeout: 10_000 }).toEqual(['a', 'b']);
    expect([answers.filter((text) => text.includes('"id":"a"')), lostIn(notes)]).toEqual([[], []]);
  });

  if (strategy === 'leaderless')
    it('leaves a document gone whose deletion the node has forgotten', async () => {
      const remote = await database('buried', []);
      const first = world.phone('buried');
      await first.notes.put({ _id: 'a' });
      await first.notes.synced();
      await copy('data', 'copy');
      await remote.put({ _id: 'b' });
      await expect.poll(() => idsIn(first.notes), { timeout: 10_000 }).toContain('b');
      await first.device.close();
      await copy('copy', 'data');
      const { rev } = await remote.remove((await remote.get('a'))!);
      await world.node.databases.get('buried').leaderless!.forgetTombstones(new Map([['a', [rev as never]]]));
      const { notes } = world.phone('buried', { storage: first.storage });
      await notes.synced();
      expect([await idsIn(notes), await idsIn(remote), lostIn(notes)]).toEqual([[], [], ['lost b']]);
    });
});

it.each([
  ['goes', {}, []],
  ['stays if its number is a count of votes', { fields: { n: 'counter' } }, ['lost a']],
] as const)('a lost version that somebody makes again %s', async (_, rules, listed) => {
  const settings = { strategy: 'multi-leader', ...rules } as const;
  const world = await LoneNode.withNotes(settings);
  const remote = world.client.database<Note>('notes');
  await remote.put({ _id: 'a', n: 0 });
  const docs = await collect(remote.all());
  await remote.update('a', patch({ n: 2 }));
  const { notes, offline } = world.phone('notes');
  await notes.synced();
  await offline(async () => {
    await world.client.deleteDatabase('notes');
    await world.client.createDatabase('notes', settings);
    await world.post('/notes/_bulk_docs', { new_edits: false, docs });
  });
  await expect.poll(() => lostIn(notes)).toEqual(['lost a']);
  for (const n of [1, 2]) await remote.update('a', patch({ n }));
  await expect.poll(() => notes.get('a')).toMatchObject({ n: 2 });
  expect(lostIn(notes)).toEqual(listed);
});
