/** A device that is up to date gets changes on its waiting connection, and makes a request only when it has a reason. */

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import type { Settings } from '../../src/sdk/client/types/client-types.ts';
import {
  type DatabaseOptions,
  type DeviceStorage,
  memoryStorage,
  StorageFullError,
} from '../../src/sdk/device/device.ts';
import { upTo } from '../client/scene.ts';
import { idsIn, LoneNode } from './lone-node.ts';
import { soon } from './ruled-world.ts';
import { type Note, patch } from './world.ts';

const world = new LoneNode();
beforeAll(async () => {
  world.node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterAll(() => world.node.close());

const merging = { strategy: 'multi-leader', resolver: 'merge' } as const;

/** Work waits here while it is shut. */
class Gate {
  passed = Promise.resolve();
  open = () => {};

  shut(): void {
    this.passed = new Promise((resolve) => {
      this.open = resolve;
    });
  }
}

async function database(settings: Settings = {}, first: Note = { n: 0 }) {
  const name = `d${crypto.randomUUID()}`;
  await world.client.createDatabase(name, settings);
  const remote = world.client.database<Note>(name);
  await remote.put({ _id: 'a', ...first });
  return { name, remote };
}

/** A device that has taken a batch. The counts begin then. */
async function follower(name: string, options: DatabaseOptions<Note> = {}, storage = memoryStorage()) {
  const gates = { news: new Gate(), pulls: new Gate(), answers: new Gate(), storage: new Gate() };
  const seen = { pulls: [] as { ids: string[] }[], news: '', writes: 0, statuses: [] as string[] };
  const faults = { isFull: false, rewrite: (text: string) => text };
  const pages: DeviceStorage['pages'] = async (range, decide) => {
    await gates.storage.passed;
    return storage.pages(range, (found) => {
      const write = decide(found);
      if (write && faults.isFull) throw new StorageFullError();
      if (write) seen.writes++;
      return write;
    });
  };
  const connections: TransformStreamDefaultController[] = [];
  const phone = world.phone(name, { ...options, storage: { ...storage, pages } });
  phone.line.fetch = async (url, init) => {
    const isPull = url.endsWith('/_sync');
    if (isPull) seen.pulls.push(JSON.parse(String(init.body)));
    const answer = await world.fetch(url, init);
    if (!url.includes('/_news')) return (isPull ? gates.pulls : gates.answers).passed.then(() => answer);
    const relay = new TransformStream<string, string>({
      start: (out) => void connections.push(out),
      async transform(text, out) {
        seen.news += text;
        await gates.news.passed;
        out.enqueue(faults.rewrite(text));
      },
    });
    const lines = answer.body!.pipeThrough(new TextDecoderStream()).pipeThrough(relay);
    return new Response(lines.pipeThrough(new TextEncoderStream()), answer);
  };
  const { notes } = phone;
  const shows = (id: string, fields: Note) => expect.poll(() => notes.get(id), soon).toMatchObject(fields);
  /** Resolves when a change has come without a pull. */
  async function inStep(): Promise<void> {
    for (let [n, pulls] = [0, -1]; pulls !== seen.pulls.length; n++) {
      expect(n, 'pulls before the first batch').toBeLessThan(50);
      await notes.synced();
      pulls = seen.pulls.length;
      const text = crypto.randomUUID();
      await world.client.database<Note>(name).update('probe', patch({ title: 'wanted', text }));
      await shows('probe', { text });
    }
    Object.assign(seen, { pulls: [], news: '', writes: 0, statuses: [] });
  }
  await inStep();
  notes.subscribe(() => seen.statuses.push(notes.sync.state));
  return { ...phone, connections, faults, gates, inStep, seen, shows, storage };
}

const batchesIn = (news: string) => news.split('"changes"').length - 1;

describe('an edit comes without a request', () => {
  it.for([300, 50_000])('and in less than 400 bytes, in a document of %i bytes', async (length, { annotate }) => {
    const text = upTo(length / 4)
      .map((n) => n.toString(36).padStart(4))
      .join('');
    const { name } = await database(merging, { n: 0, text });
    const [ann, ben] = [await follower(name), await follower(name)];
    await ann.inStep();
    const edits = 10;
    const [bytesBefore, writesBefore] = [ben.seen.news.length, ben.seen.writes];
    for (let n = 1; n <= edits; n++) {
      await ann.notes.update('a', patch({ n }));
      await ben.shows('a', { n, text });
    }
    const bytes = (ben.seen.news.length - bytesBefore) / edits;
    await annotate(`${bytes} bytes for each edit`);
    expect(bytes).toBeLessThan(400);
    expect(ben.seen.writes - writesBefore).toBeLessThanOrEqual(edits + 1);
    expect([ann.seen.pulls, ben.seen.pulls, ben.seen.statuses]).toEqual([[], [], []]);
  });

  it.each<[string, Settings]>([
    ['no rule', {}],
    ['merge', merging],
    ['text', { ...merging, resolver: 'text' }],
    ['last-write-wins', { strategy: 'multi-leader', resolver: 'last-write-wins' }],
    ['fields', { strategy: 'leaderless', resolver: 'merge', fields: { n: 'counter', '*': 'latest' } }],
  ])('when three people edit one document at once, under %s', async (_, settings) => {
    const { name, remote } = await database(settings, { n: 0, title: '', text: '' });
    const people = [await follower(name), await follower(name), await follower(name)];
    await Promise.all(
      people.map(async ({ notes }, at) => {
        for (const round of upTo(8)) {
          const edit = ({ n = 0, text, title }: Note = {}) =>
            [{ n: n + 1 }, { text: `${text} ${round}` }, { title: `${title}${round}` }][at]!;
          await notes.update('a', (note) => ({ ...note, ...edit(note) }));
          if (round % (at + 2) === 0) await notes.sent();
          else await new Promise(setImmediate);
        }
      }),
    );
    const differences = async () => {
      await Promise.all(people.map(({ notes }) => notes.sent()));
      const [there, ...here] = await Promise.all(
        [remote, ...people.map(({ notes }) => notes)].map((each) => each.get('a', { conflicts: true })),
      );
      for (const each of here) expect(each).toEqual(there);
    };
    await vi.waitFor(differences, soon);
    expect(people.map(({ seen }) => seen.pulls)).toEqual([[], [], []]);
  });

  it('when documents enter and leave a selector, are deleted, and come back', async () => {
    const { name, remote } = await database();
    const { notes, seen } = await follower(name, { selector: { title: 'wanted' } });
    const has = (ids: string[]) => expect.poll(() => idsIn(notes), soon).toEqual(ids);
    for (const title of ['wanted', 'other', 'wanted']) {
      await remote.update('a', patch({ title }));
      await has(title === 'wanted' ? ['a', 'probe'] : ['probe']);
    }
    await remote.remove((await remote.get('a'))!);
    await has(['probe']);
    await remote.put({ _id: 'a', title: 'wanted' });
    await has(['a', 'probe']);
    expect(seen.pulls).toEqual([]);
  });

  it.each([{}, { selector: { title: 'wanted' } }])('after the connection was renewed, with %j', async (options) => {
    const { name, remote } = await database();
    const { connections, seen, shows } = await follower(name, options);
    connections[0]!.terminate();
    await expect.poll(() => connections.length, soon).toBe(2);
    await remote.put({ _id: 'b', title: 'wanted' });
    await shows('b', {});
    expect(seen.pulls).toEqual([]);
  });

  it('when the first sync has brought only a part of the history', async () => {
    const { name, remote } = await database();
    for (const n of upTo(40)) await remote.update('a', patch({ n }));
    const { notes, seen, shows } = await follower(name);
    await remote.update('a', patch({ n: 100 }));
    await shows('a', { n: 100 });
    expect(seen.pulls).toEqual([]);
    await notes.update('a', patch({ n: 101 }));
    await notes.synced();
    expect(seen.pulls).toMatchObject([{ ids: ['a'] }]);
    expect(await remote.get('a', { conflicts: true })).toEqual(await notes.get('a'));
  });

  it('with its attachment, on a device that keeps all', async () => {
    const { name, remote } = await database();
    const { line, seen } = await follower(name, { attachments: 'all' });
    const fetched = vi.spyOn(line, 'fetch');
    await remote.put({ _id: 'b', _attachments: { photo: { content_type: 'text/plain', data: btoa('tea') } } } as never);
    await expect
      .poll(() => fetched.mock.calls.map(([url]) => url), soon)
      .toEqual([expect.stringContaining('/b/photo')]);
    expect(seen.pulls).toEqual([]);
  });
});

describe('a batch', () => {
  it('does not wait for the answer to a push, which then writes nothing', async () => {
    const { name, remote } = await database();
    const { gates, notes, seen, shows } = await follower(name);
    gates.answers.shut();
    await notes.update('a', patch({ n: 1 }));
    await notes.sent();
    await remote.put({ _id: 'b', n: 2 });
    await shows('b', { n: 2 });
    // The next push begins when the first one has ended.
    await notes.update('b', patch({ n: 3 }));
    const { writes } = seen;
    const openForFirst = gates.answers.open;
    gates.answers.shut();
    openForFirst();
    await notes.sent();
    expect([seen.pulls, seen.writes - writes]).toEqual([[], 1]);
  });

  it.each([true, false])('covers only the own edits that it shows (it has come: %s)', async (hasCome) => {
    const { name, remote } = await database(merging, { n: 0, text: 'tea '.repeat(100) });
    const { device, gates, notes, seen, shows, storage } = await follower(name);
    gates.news.shut();
    await remote.put({ _id: 'older', n: 1 });
    await expect.poll(() => batchesIn(seen.news), soon).toBe(1);
    const openForOlder = gates.news.open;
    gates.news.shut();
    // The entry drops the bodies of the first ones.
    for (const n of upTo(6)) await notes.update('a', patch({ n: n + 1 })).then(() => notes.sent());
    openForOlder();
    await shows('older', { n: 1 });
    if (hasCome) {
      gates.news.open();
      await remote.put({ _id: 'later', n: 1 });
      await shows('later', { n: 1 });
    }
    expect([seen.pulls, (await notes.get('a'))?.n]).toEqual([[], 6]);
    await device.close();
    const next = world.phone(name, { storage });
    const asked: string[] = [];
    next.line.fetch = (url, init) => {
      if (url.endsWith('/_sync')) asked.push(...JSON.parse(String(init.body)).ids);
      return world.fetch(url, init);
    };
    await next.notes.synced();
    expect(asked).toEqual(hasCome ? [] : ['a']);
  });

  it('does not take away an acknowledged edit that has brought a document back into the selector', async () => {
    const { name, remote } = await database({}, { title: 'wanted' });
    const { gates, notes, seen, shows } = await follower(name, { selector: { title: 'wanted' } });
    gates.news.shut();
    await remote.update('a', patch({ title: 'other' }));
    await expect.poll(() => batchesIn(seen.news), soon).toBe(1);
    const openForRemoval = gates.news.open;
    gates.news.shut();
    await notes.update('a', patch({ n: 1 })).then(() => notes.sent());
    openForRemoval();
    await expect.poll(() => seen.pulls.length, soon).toBe(1);
    await notes.synced();
    await shows('a', {});
  });

  it('that is merged with an edit on its way does not put off the refusal of that edit', async () => {
    const { name, remote } = await database(merging, { n: 0, title: 'tea' });
    const refuse = 'function (doc) { if (doc.title === "gin") throw { forbidden: "No gin." }; }';
    await world.post(`/${name}`, { _id: '_design/rules', validate_doc_update: refuse });
    const { line, notes, shows } = await follower(name);
    const send = line.fetch;
    let pushes = 0;
    line.fetch = async (url, init) => {
      // Somebody else edits the document during each push.
      if (url.endsWith('/_bulk_docs') && ++pushes < 10) {
        await remote.update('a', patch({ n: pushes }));
        await shows('a', { n: pushes });
      }
      return send(url, init);
    };
    const { _rev: rev } = (await notes.update('a', patch({ title: 'gin' })))!;
    await expect.poll(() => notes.sync.refused.length, soon).toBe(1);
    expect([pushes, notes.sync.refused]).toMatchObject([1, [{ rev, document: { n: 0, title: 'gin' } }]]);
    await notes.synced();
    expect(await notes.get('a', { conflicts: true })).toEqual(await remote.get('a'));
  });

  it('waits for a slow storage with those behind it, and all are stored at once', async () => {
    const { name, remote } = await database();
    const { gates, seen, shows } = await follower(name);
    gates.storage.shut();
    for (let n = 1; n <= 10; n++) {
      await remote.update('a', patch({ n }));
      await expect.poll(() => batchesIn(seen.news), soon).toBe(n);
    }
    gates.storage.open();
    await shows('a', { n: 10 });
    expect([seen.pulls, seen.writes <= 3]).toEqual([[], true]);
  });

  it('that is damaged leads to one pull, and those that arrive meanwhile follow it', async () => {
    const { name, remote } = await database({}, { n: 0, text: 'tea '.repeat(100) });
    const { faults, gates, seen, shows } = await follower(name);
    // The delta of the position comes first, and may end with a 7 too.
    faults.rewrite = (text) => text.replace('"7"],"checksum"', '"8"],"checksum"');
    gates.pulls.shut();
    await remote.update('a', patch({ n: 7 }));
    await expect.poll(() => seen.pulls.length, soon).toBe(1);
    for (const n of upTo(3)) {
      await remote.put({ _id: `b${n}`, n });
      await expect.poll(() => batchesIn(seen.news), soon).toBe(n + 2);
    }
    gates.pulls.open();
    await shows('b2', { n: 2 });
    await shows('a', { n: 7 });
    expect(seen.pulls).toMatchObject([{ ids: [] }]);
  });

  it('that finds the storage full comes by a pull once there is space', async () => {
    const { name, remote } = await database();
    const { faults, inStep, notes, shows } = await follower(name);
    faults.isFull = true;
    await remote.update('a', patch({ n: 1 }));
    await expect.poll(() => notes.sync.state, soon).toBe('full');
    faults.isFull = false;
    await shows('a', { n: 1 });
    await inStep();
  });

  it('that finds the storage emptied leads to a first sync', async () => {
    const { name, remote } = await database();
    const [lasting, lost] = [memoryStorage(), memoryStorage()];
    let present = lost;
    const { notes } = await follower(name, {}, { ...lasting, pages: (...all) => present.pages(...all) });
    present = lasting;
    await remote.put({ _id: 'b' });
    await expect.poll(() => idsIn(notes), soon).toEqual(['a', 'b', 'probe']);
  });

  it("leads to a pull under `fields` when the device's clock was set, so that edits keep their right time", async () => {
    const { name, remote } = await database({ ...merging, fields: { '*': 'latest' } });
    const { inStep, seen, shows } = await follower(name);
    const { now } = Date;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 5_000);
    onTestFinished(() => clock.mockRestore());
    await remote.update('a', patch({ n: 1 }));
    await shows('a', { n: 1 });
    expect(seen.pulls).toHaveLength(1);
    await inStep();
  });
});
