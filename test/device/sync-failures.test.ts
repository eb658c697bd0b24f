/** One bad thing delays no other edit, and has a name. An app can leave a database. */

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import { type DeviceStorage, memoryStorage, openDevice, StorageFullError } from '../../src/sdk/device/device.ts';
import { collect, upTo } from '../client/scene.ts';
import { idsIn, LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

const world = new LoneNode();
beforeAll(async () => {
  world.node = await openNode({ memory: true, listen: false, logLevel: 'silent' });
});
afterAll(() => world.node.close());

const soon = { deadlineMs: 20 };
const textOf = (init: RequestInit) => new Response(init.body).text();
const refusing = (status: number, error: string) => Response.json({ error, reason: 'No.' }, { status });

async function scene(settings = {}, options = {}) {
  const name = `d${crypto.randomUUID()}`;
  await world.client.createDatabase(name, settings);
  const phone = world.phone(name, options);
  await phone.notes.synced();
  const states = new Set<string>();
  phone.notes.subscribe(() => states.add(phone.notes.sync.state));
  return { ...phone, name, states, remote: world.client.database<Note>(name) };
}

it.each([
  [503, 'service_unavailable'],
  [500, 'damaged_data'],
])('prefetches other files beside a large one for which the bucket gives %i', async (status, error) => {
  const { line, remote } = await scene({}, { attachments: 'all' });
  const asked: string[] = [];
  line.fetch = async (url, init) => {
    asked.push(new URL(String(url)).pathname.split('/').at(-1)!);
    return String(url).includes('/large') ? refusing(status, error) : world.fetch(url, init);
  };
  await remote.attach(await remote.put({ _id: 'a' }), 'large', new Blob([new Uint8Array(300_000)]));
  await expect.poll(() => asked).toContain('large');
  await remote.attach(await remote.put({ _id: 'b' }), 'small', new Blob(['tea']));
  await expect.poll(() => asked).toContain('small');
});

describe('other edits go on', () => {
  it("beside a file above a proxy's limit, and its document goes once the file is taken out", async () => {
    const { line, notes, remote } = await scene();
    line.fetch = async (url, init) =>
      (await textOf(init)).length > 10_000 ? new Response('<h1>No</h1>', { status: 413 }) : world.fetch(url, init);
    await notes.attach(await notes.put({ _id: 'photo' }), 'file', new Blob([new Uint8Array(20_000)]));
    await expect.poll(() => notes.sync.delayed).toMatchObject([{ id: 'photo', error: 'proxy' }]);
    await notes.update('photo', patch({ title: 'tea' }));
    await notes.put({ _id: 'later' });
    await expect.poll(() => idsIn(remote)).toContain('later');
    await expect.poll(() => notes.sync.delayed).toHaveLength(1);
    await expect(notes.sent(soon)).rejects.toMatchObject({ error: 'proxy', reason: expect.stringContaining('413') });
    await notes.update('photo', (photo) => ({ ...photo, _attachments: {} }));
    await notes.synced();
    expect([await remote.get('photo'), notes.sync]).toMatchObject([{ title: 'tea' }, { delayed: [], refused: [] }]);
  });

  it('beside one on which the validation crashes, which goes once the function is mended', async () => {
    const { name, notes, remote, states } = await scene();
    await world.post(`/${name}`, {
      _id: '_design/v',
      validate_doc_update: 'function (doc) { doc.title.length; }',
    });
    await notes.put({ _id: 'bad' });
    await expect
      .poll(() => notes.sync.delayed)
      .toMatchObject([{ id: 'bad', reason: expect.stringContaining('TypeError') }]);
    await notes.put({ _id: 'good', title: 'tea' });
    await expect.poll(() => idsIn(remote)).toEqual(['_design/v', 'good']);
    await expect(notes.sent(soon)).rejects.toMatchObject({
      status: 500,
      reason: expect.stringContaining('"bad"'),
    });
    await remote.remove((await remote.get('_design/v'))!);
    await notes.synced();
    expect([notes.sync.delayed, states.has('offline')]).toEqual([[], false]);
  });

  it.each([
    ['fails', () => Promise.resolve(refusing(500, 'function_failed')), 'function_failed'],
    ['breaks the line', () => Promise.reject(new TypeError('cut')), 'NoAnswerError'],
  ])('beside one for which the whole request %s', async (_, fail, error) => {
    const { line, notes, remote, states } = await scene();
    let requests = 0;
    line.fetch = async (url, init) => {
      if (!url.endsWith('_bulk_docs')) return world.fetch(url, init);
      requests += Number(notes.sync.unsent > 1);
      return (await textOf(init)).includes('"n":17}') ? fail() : world.fetch(url, init);
    };
    await notes.bulk(upTo(200).map((n) => ({ _id: `${n}`, n })));
    await expect.poll(() => notes.sync).toMatchObject({ unsent: 1, delayed: [{ id: '17', error }] });
    expect([(await idsIn(remote)).length, states.has('offline')]).toEqual([199, false]);
    expect(requests).toBeLessThan(50);
  });

  it('beside a large attachment, and so do pulls', async () => {
    const { line, notes, remote } = await scene();
    let arrive = () => {};
    const arrived = new Promise<void>((resolve) => {
      arrive = resolve;
    });
    line.fetch = async (url, init) => {
      if (init.body instanceof Blob && init.body.size > 1e6) await arrived;
      return world.fetch(url, init);
    };
    const film = Buffer.alloc(2_500_001, 'frames\xff', 'latin1');
    await notes.attach(await notes.put({ _id: 'film' }), 'film', new Blob([film]));
    await notes.put({ _id: 'small' });
    await remote.put({ _id: 'theirs' });
    await expect.poll(() => idsIn(notes)).toContain('theirs');
    await expect.poll(() => idsIn(remote)).toContain('small');
    arrive();
    await notes.sent();
    expect(film.equals(Buffer.from(await (await remote.attachment('film', 'film'))!.arrayBuffer()))).toBe(true);
  });

  it('on a full device, where each edit is sent once', async () => {
    const [inner, space] = [memoryStorage(), { isLeft: true }];
    const pages: DeviceStorage['pages'] = (range, decide) =>
      inner.pages(range, (found) => {
        const write = decide(found);
        if (write && !space.isLeft) throw new StorageFullError();
        return write;
      });
    const { line, notes, offline, remote } = await scene({}, { storage: { ...inner, pages } });
    const sent: string[] = [];
    line.fetch = async (url, init) => {
      if (url.endsWith('_bulk_docs')) sent.push(...((await textOf(init)).match(/"_id":"\w+"/g) ?? []));
      return world.fetch(url, init);
    };
    await offline(async () => {
      await notes.put({ _id: 'first' });
      await expect.poll(() => notes.sync.state).toBe('offline');
      await notes.bulk(upTo(18).map((n) => ({ _id: `${n}`, text: 'x'.repeat(100_000) })));
      const draft = notes.draft('typed');
      draft.change({ text: 'tea' });
      await draft.close();
      space.isLeft = false;
    });
    await notes.sent();
    expect([(await idsIn(remote)).length, sent.length, notes.sync.state]).toEqual([20, 20, 'full']);
    space.isLeft = true;
    await notes.synced();
    expect(sent).toHaveLength(20);
  });

  it('on a line that breaks each answer, and the first sync ends', async () => {
    const name = 'breaking';
    await world.client.createDatabase(name);
    const remote = world.client.database<Note>(name);
    await remote.bulk(upTo(300).map((n) => ({ _id: `${n}`, text: 'x'.repeat(1_000) })));
    const { line, notes } = world.phone(name);
    const order: string[] = [];
    const reasons = new Set<string>();
    notes.subscribe(() => reasons.add(`${notes.sync.state} ${notes.sync.reason}`));
    line.fetch = async (url, init) => {
      const answer = await world.fetch(url, init);
      order.push(url.slice(url.lastIndexOf('/')));
      return url.endsWith('_sync') ? new Response((await answer.text()).slice(0, 50_000)) : answer;
    };
    await notes.put({ _id: 'mine' });
    await notes.synced();
    expect(await idsIn(notes)).toHaveLength(301);
    expect(order.indexOf('/_bulk_docs')).toBeLessThan(3);
    expect(order.length).toBeLessThan(20);
    expect([...reasons].filter((each) => /offline|broke/.test(each))).toEqual(["syncing The node's answer broke off."]);
  });
});

describe('an edit whose attachment was replaced and compacted', () => {
  it.each(['keep', 'merge'] as const)('reaches the node under the rule %s', async (resolver) => {
    const { name, notes, offline, remote } = await scene({ strategy: 'multi-leader', resolver });
    const old = await remote.attach(await remote.put({ _id: 'a', text: 'tea' }), 'photo', new Blob(['old']));
    await expect.poll(async () => (await notes.get('a'))?._rev).toBe(old.rev);
    await offline(async () => {
      await notes.update('a', patch({ text: 'milk' }));
      await remote.attach(old, 'photo', new Blob(['new']));
      await world.node.databases.get(name).compact();
    });
    await notes.synced();
    const conflicts = await collect(remote.conflicts());
    const sides = conflicts[0]?.sides.map(({ document }) => document) ?? [(await remote.get('a'))!];
    expect(sides.map(({ _attachments = {}, text }) => `${text} ${Object.keys(_attachments)}`).sort()).toEqual(
      resolver === 'keep' ? ['milk photo', 'tea photo'] : ['milk photo'],
    );
    expect(await (await remote.attachment('a', 'photo'))?.text()).toBe('new');
    expect(notes.sync.refused).toEqual([]);
  });

  it.each([
    ['later', 'milk'],
    ['earlier', 'tea'],
  ])('keeps its time under last-write-wins, and leaves the new attachment: the %s edit', async (when, text) => {
    const { name, notes, offline, remote } = await scene({ strategy: 'multi-leader', resolver: 'last-write-wins' });
    const old = await remote.attach(await remote.put({ _id: 'a', text: 'tea' }), 'photo', new Blob(['old']));
    await expect.poll(async () => (await notes.get('a'))?._rev).toBe(old.rev);
    const edits = [
      () => notes.update('a', patch({ text: 'milk' })),
      () => remote.attach(old, 'photo', new Blob(['new'])),
    ];
    vi.useFakeTimers({ toFake: ['Date'], shouldAdvanceTime: true });
    onTestFinished(() => void vi.useRealTimers());
    await offline(async () => {
      for (const edit of when === 'later' ? edits.toReversed() : edits) {
        vi.setSystemTime(Date.now() + 60_000);
        await edit();
      }
      await world.node.databases.get(name).compact();
    });
    await notes.synced();
    // The node applies the rule in the background, and until then either side may show.
    await world.node.databases.get(name).conflictsSettled();
    expect([(await remote.get('a'))?.text, await (await remote.attachment('a', 'photo'))?.text()]).toEqual([
      text,
      'new',
    ]);
    expect([await collect(remote.conflicts()), notes.sync.refused]).toEqual([[], []]);
  });

  it('keeps the file in a retry, once its author has brought it back', async () => {
    const base = { _id: 'a', _rev: '1-a', _attachments: { photo: { content_type: 'image/png', data: btoa('old') } } };
    const { name, notes, remote } = await scene({}, { storage: { ...memoryStorage(), setFile: async () => {} } });
    await notes.adopt([base], { unsent: false });
    await notes.update('a', patch({ text: 'milk' }));
    await expect.poll(() => notes.sync.refused.map(({ error }) => error)).toEqual(['missing_stub', 'lost']);
    await world.post(`/${name}/_bulk_docs`, { new_edits: false, docs: [base] });
    await expect.poll(() => notes.sync.refused).toHaveLength(1);
    await notes.retry(notes.sync.refused[0]!);
    await notes.sent();
    expect(await remote.get('a')).toMatchObject({ text: 'milk' });
    expect(await (await remote.attachment('a', 'photo'))?.text()).toBe('old');
  });
});

describe('a lost version whose attachment the device never fetched', () => {
  const _attachments = { photo: { content_type: 'image/png', data: 'b2xk' } };

  it.each(['first', 'later', 'own'])('is refused whole and listed once: the %s one', async (kind) => {
    const { name, notes, offline, remote } = await scene();
    const base = kind === 'later' ? await remote.put({ _id: 'a' }) : undefined;
    const backup = await collect(remote.all());
    const { rev } = await remote.put({ _id: 'a', _rev: base?.rev, _attachments });
    await expect.poll(async () => (await notes.get('a'))?._rev).toBe(rev);
    if (kind === 'own') await notes.update('a', patch({ n: 1 }));
    await notes.synced();
    const document = await notes.get('a');
    await offline(async () => {
      await world.client.deleteDatabase(name);
      await world.client.createDatabase(name);
      await world.post(`/${name}/_bulk_docs`, { new_edits: false, docs: backup });
    });
    await expect.poll(() => notes.sync.refused, { timeout: 10_000 }).not.toEqual([]);
    for (const _ of upTo(2)) {
      await notes.synced();
      expect(notes.sync.refused).toHaveLength(1);
      await notes.retry(notes.sync.refused[0]!);
      await notes.synced();
      expect(notes.sync.refused).toMatchObject([{ error: 'missing_stub', document }]);
      expect(await collect(remote.all())).toEqual(backup);
    }
  });
});

it.each([
  ['a node without a leader', () => refusing(503, 'no_leader'), 'syncing', { status: 503, error: 'no_leader' }],
  ['a denial', () => refusing(403, 'forbidden'), 'denied', { status: 403, reason: 'No.' }],
  ['a proxy without a node', () => new Response('', { status: 502 }), 'offline', { name: 'NoAnswerError' }],
])('the state and `sent` name %s', async (_, answer, state, error) => {
  const { line, notes } = await scene();
  line.fetch = async () => answer();
  await notes.put({ _id: 'a' });
  await expect.poll(() => notes.sync.reason).toBeDefined();
  await expect.poll(() => notes.sync.state).toBe(state);
  await expect(notes.sent(soon)).rejects.toMatchObject(error);
});

describe('an app', () => {
  it('sees and discards unsent edits', async () => {
    const { notes, offline, remote } = await scene();
    await notes.bulk(['changed', 'deleted', 'same'].map((_id) => ({ _id, n: 0 })));
    await notes.synced();
    await offline(async () => {
      await notes.update('changed', patch({ n: 1 }));
      await notes.remove((await notes.get('deleted'))!);
      notes.draft('typed').change({ n: 1 });
      const edits = await notes.unsentEdits();
      expect(edits).toMatchObject([{ _id: 'changed', n: 1 }, { _id: 'deleted', _deleted: true }, { _id: 'typed' }]);
      for (const { _id } of edits) await notes.discard(_id);
      expect([notes.sync.unsent, await collect(notes.all())]).toEqual([0, await collect(remote.all())]);
    });
    await notes.synced();
    expect(await collect(remote.all())).toMatchObject([{ n: 0 }, { n: 0 }, { n: 0 }]);
  });

  it('is synced again after it has discarded a delayed edit', async () => {
    const { line, notes } = await scene();
    const rows = [{ id: 'a', error: 'quota_exceeded', reason: 'No.' }];
    line.fetch = async (url, init) => (url.endsWith('_bulk_docs') ? Response.json(rows) : world.fetch(url, init));
    await notes.put({ _id: 'a' });
    await expect.poll(() => notes.sync.delayed).toEqual(rows);
    await notes.discard('a');
    await notes.synced({ deadlineMs: 3_000 });
  });

  it.each(['signOut', 'close', 'forget'] as const)('hears at %s that its edit is not sent', async (call) => {
    const storage = memoryStorage();
    storage.notes.set('user', 'ann');
    const { device, line, notes } = world.phone('nowhere', { storage });
    line.fetch = () => Promise.reject(new TypeError('no network'));
    await notes.put({ _id: 'a' });
    const waits = Promise.allSettled([notes.sent(), notes.synced()]);
    await notes.unsentEdits();
    await (call === 'signOut' ? device.signOut() : notes[call]());
    expect(await waits).toMatchObject(upTo(2).map(() => ({ reason: { writeOutcome: 'unknown' } })));
  });

  it('waits through a sign-in for the edits that the person takes over', async () => {
    const admins = { anna: 'secret' };
    const node = await openNode({ memory: true, listen: false, logLevel: 'silent', admins });
    onTestFinished(() => node.close());
    const device = openDevice(node);
    onTestFinished(() => device.close());
    const notes = device.database('notes', { create: {} });
    await notes.put({ _id: 'a' });
    const sent = notes.sent().then(() => device.request('/notes/a'));
    await device.signIn('anna', admins.anna);
    expect((await sent).status).toBe(200);
  });

  it.each(['close', 'forget'] as const)('can do nothing with a database after its %s', async (call) => {
    const { device, name, notes, offline } = await scene();
    const draft = notes.draft('typed');
    await notes[call]();
    const again = device.database<Note>(name);
    await offline(async () => {
      await again.put({ _id: 'kept' });
      for (const late of [
        () => notes.put({ _id: 'late' }),
        () => notes.get('kept'),
        () => collect(notes.all()),
        () => collect(notes.live({})),
        () => notes.mayWrite({}),
        () => notes.sent(),
        () => notes.synced(),
        () => notes.forget(),
        () => notes.draft('late'),
        () => draft.change({ n: 1 }),
      ])
        await expect(async () => late()).rejects.toMatchObject({ error: 'closed' });
      await notes.close();
      expect([notes.sync.state, await again.unsentEdits()]).toMatchObject(['offline', [{ _id: 'kept' }]]);
    });
  });

  it('reads and writes on a closed device, and the next one sends that', async () => {
    const { device, name, notes, remote, storage } = await scene();
    await device.close();
    await notes.put({ _id: 'late' });
    await world.phone(name, { storage }).notes.sent();
    expect([await idsIn(notes), await idsIn(remote)]).toEqual([['late'], ['late']]);
  });

  it('closes a database and keeps its edits, or forgets it with them', async () => {
    const { device, name, notes, offline, remote, storage } = await scene();
    await offline(async () => {
      await notes.put({ _id: 'kept' });
      const live = collect(notes.live({}));
      await notes.close();
      await live;
    });
    const again = device.database<Note>(name);
    await again.synced();
    await offline(async () => {
      await again.attach(await again.put({ _id: 'secret' }), 'file', new Blob(['secret']));
      await collect(again.changes({ checkpoint: 'mine' }));
      await again.forget();
    });
    const space = JSON.stringify([null, name]);
    await storage.pages({ space, from: 0, limit: 99, access: 'read' }, (pages) => {
      expect(pages.map(({ text }) => text)).toEqual(['[]']);
      return undefined;
    });
    expect([await storage.files(space), [...storage.notes.keys()]]).toEqual([[], []]);
    await device.database(name).synced();
    expect([await idsIn(device.database(name)), await idsIn(remote)]).toEqual([['kept'], ['kept']]);
  });
});

describe('each call goes on to the next address', () => {
  const page = (status: number) => async () =>
    new Response('<h1>Hello</h1>', { status, headers: { 'content-type': 'text/html' } });
  const admins = { anna: 'secret' };

  it.each<readonly [string, () => Promise<Response>]>([
    ['nothing', () => Promise.reject(new TypeError('refused'))],
    ...[200, 404, 405, 502].map((status) => [`a page with ${status}`, page(status)] as const),
  ])('when the first one answers %s', async (_, first) => {
    const node = await openNode({ memory: true, listen: false, logLevel: 'silent', admins });
    onTestFinished(() => node.close());
    const device = openDevice(['http://localhost:1', 'http://localhost:2'], {
      storage: memoryStorage(),
      fetch: (url, init) => (String(url).startsWith('http://localhost:1') ? first() : node.fetch(url, init)),
    });
    onTestFinished(() => device.close());
    await device.signIn('anna', admins.anna);
    await device.database('notes', { create: {} }).synced();
  });
});
