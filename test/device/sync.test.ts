import { describe, expect, it } from 'vitest';
import { memoryStorage } from '../../src/sdk/device/device.ts';
import { admin, collect, upTo } from '../client/scene.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { cuttable } from './news-relay.ts';
import { DeviceWorld, type Note, password, patch } from './world.ts';

const world = new DeviceWorld();
const texts = { strategy: 'multi-leader', resolver: 'text' } as const;
const idsIn = async (notes: { all(): AsyncIterable<{ _id: string }> }) =>
  (await collect(notes.all())).map(({ _id }) => _id);
const onlyAnn = {
  _id: '_design/rights',
  validate_doc_update:
    'function (next, former, user) { if (user.name === "ben") throw { forbidden: "Ben only reads." }; }',
};

describe.each(['single-leader', 'multi-leader', 'leaderless'] as const)('a device of a %s database', (strategy) => {
  it('shows a conflict with its base and its people, and settles it offline', async () => {
    const { ann, ben, remote } = await world.pair({ title: 'tea' }, { strategy });
    await ben.offline(async () => {
      await ben.notes.update('a', patch({ title: 'coffee' }));
      await ann.notes.update('a', patch({ title: 'milk' }));
      await ann.notes.sent();
    });
    for (const notes of [ann.notes, ben.notes, remote]) {
      await expect.poll(() => collect(notes.conflicts())).toMatchObject([{ ancestor: { title: 'tea' } }]);
      const { differences, sides } = (await collect(notes.conflicts()))[0]!;
      expect(sides.map(({ document, user }) => `${user} ${document.title}`).sort()).toEqual(['ann milk', 'ben coffee']);
      expect(differences).toMatchObject([{ field: 'title', ancestor: { value: 'tea' } }]);
    }
    await ben.offline(async () => {
      await ben.notes.settle((await collect(ben.notes.conflicts()))[0]!, { merged: { title: 'latte' } });
      await ben.notes.update('a', patch({ n: 1 }));
    });
    for (const notes of [ann.notes, remote])
      await expect.poll(() => notes.get('a', { conflicts: true })).toEqual(await ben.notes.get('a'));
  });

  it('goes on at the next node, with attachments and deletions', async () => {
    const { ann, ben } = await world.pair({ n: 0 }, { strategy });
    ann.line.cutFrom = [world.cluster.urls[0]!];
    await ann.notes.attach(await ann.notes.put({ _id: 'b' }), '차.txt', new Blob(['green']));
    await ben.notes.remove((await ben.notes.get('a'))!);
    for (const { notes } of [ann, ben]) await expect.poll(() => idsIn(notes)).toEqual(['b']);
    await expect.poll(async () => (await ben.notes.attachment('b', '차.txt'))?.text()).toBe('green');
    expect(ann.notes.sync.node).toBe(world.cluster.urls[1]);
  });
});

describe('merges on a device', () => {
  it.each([
    [{ strategy: 'multi-leader', resolver: 'merge' }, { n: 1 }, { text: 'green tea', n: 1 }],
    [{ strategy: 'leaderless', resolver: 'merge' }, { n: 1 }, { text: 'green tea', n: 1 }],
    [texts, { text: 'tea and milk' }, { text: 'green tea and milk' }],
  ] as const)('make the revision that a node makes, in %o', async (settings, change, merge) => {
    const { name, remote } = await world.database(settings);
    const first = await remote.put({ _id: 'a', text: 'tea' });
    const { notes } = world.phone('ann', name, {
      fetch: (url, init) =>
        String(url).endsWith('_bulk_docs') ? Promise.resolve(Response.json({}, { status: 401 })) : fetch(url, init),
    });
    await notes.synced();
    const own = (await notes.update('a', patch(change)))!;
    await remote.update('a', patch({ text: 'green tea' }));
    await expect.poll(() => notes.get('a')).toMatchObject(merge);
    const _revisions = { start: 2, ids: [own._rev.slice(2), first.rev.slice(2)] };
    await world.scene.post(`/${name}/_bulk_docs`, { new_edits: false, docs: [{ ...own, _revisions }] });
    await expect.poll(() => remote.get('a')).toEqual(await notes.get('a'));
  });

  it('keep the attachments of both sides, also after a compaction', async () => {
    const { ann, ben, name, remote } = await world.pair({ n: 0 });
    const first = { id: 'a', rev: (await ann.notes.get('a'))!._rev };
    await ben.offline(async () => {
      await ben.notes.attach(first, 'ben', new Blob(['b']));
      await ann.notes.attach(first, 'ann', new Blob(['a']));
      await ann.notes.sent();
      await world.scene.post(`/${name}/_compact`, {});
    });
    await expect.poll(async () => Object.keys((await remote.get('a'))!._attachments ?? {})).toEqual(['ann', 'ben']);
    await ben.notes.sent();
    expect(ben.notes.sync.refused).toEqual([]);
  });

  it('save against the revision that a person saw, and keep long numbers', async () => {
    const { name } = await world.database({});
    const { device, notes } = world.phone('ann', name);
    await device.request(`/${name}/a`, {
      method: 'PUT',
      body: '{"long":12345678901234567890,"title":"tea"}',
    });
    await expect.poll(() => idsIn(notes)).toEqual(['a']);
    const seen = (await notes.get('a'))!;
    await notes.save(seen, { title: 'milk' });
    expect(await notes.save(seen, { n: 1 })).toMatchObject({ title: 'milk', n: 1 });
    await notes.sent();
    const { _rev } = (await notes.get('a'))!;
    const body = `{"_rev":"${_rev}","long":12345678901234567890,"n":1,"title":"juice"}`;
    await device.request(`/${name}/a`, { method: 'PUT', body });
    await expect.poll(() => notes.get('a')).toMatchObject({ title: 'juice' });
    await notes.save(seen, { title: 'coffee' });
    const { sides } = (await collect(notes.conflicts()))[0]!;
    expect(sides.map(({ document }) => document.title).sort()).toEqual(['coffee', 'juice']);
    await notes.sent();
    for (const { rev } of sides)
      expect(await (await device.request(`/${name}/a?rev=${rev}`)).text()).toContain('12345678901234567890');
  });
});

describe('a draft', () => {
  it('makes few revisions of many saves without a network', async () => {
    const { ann, remote } = await world.pair({ text: '' }, texts);
    const draft = ann.notes.draft('a');
    await draft.ready;
    await ann.offline(async () => {
      draft.change({ text: 'go' });
      await expect.poll(() => ann.notes.sync.state).toBe('offline');
      for (const n of upTo(200)) {
        draft.change({ text: `${draft.value!.text} ${n}` });
        await draft.flush();
      }
    });
    await expect
      .poll(() => remote.get('a'))
      .toMatchObject({ text: `go ${upTo(200).join(' ')}`, _rev: expect.stringMatching(/^\d-/) });
  });

  it.each([texts, { strategy: 'single-leader' } as const])(
    'keeps each word once while two people type, in %o',
    async (settings) => {
      const { name, remote } = await world.database(settings);
      await remote.put({ _id: 'a', text: 'ann.\nben.' });
      const drafts = ['ann', 'ben'].map((user) => world.phone(user, name, { resolver: 'text' }).notes.draft('a'));
      await expect.poll(() => drafts.every(({ value }) => value)).toBe(true);
      const lines = ['ann', 'ben'];
      for (const n of upTo(sizeOfRun(15, 40))) {
        const flushes = drafts.map((draft, at) => {
          draft.change({ text: draft.value!.text!.replace(lines[at]!, `$& ${'ab'[at]}${n}`) });
          lines[at] += ` ${'ab'[at]}${n}`;
          return draft.flush();
        });
        await Promise.all([...flushes, remote.get('a')]);
      }
      for (const draft of drafts) await expect.poll(() => draft.value?.text).toBe(`${lines.join('.\n')}.`);
      await expect.poll(() => collect(remote.conflicts())).toEqual([]);
    },
  );

  it('saves the upgraded shape', async () => {
    const { name, remote } = await world.database();
    await remote.put({ _id: 'a', title: 'Tea', text: 'green' });
    const { notes } = world.phone('ann', name, {
      upgrade: ({ title, ...rest }) => (title ? { ...rest, text: `${title}: ${rest.text}` } : rest),
    });
    await notes.synced();
    const draft = notes.draft('a');
    await draft.ready;
    draft.change({ text: `${draft.value!.text}!` });
    await notes.sent();
    expect(await remote.get('a')).toEqual({ _id: 'a', _rev: expect.any(String), text: 'Tea: green!' });
  });
});

describe('the rights of a person', () => {
  it('are known before typing, and refused text stays whole', async () => {
    const { ann, ben, name, remote } = await world.pair({ text: 'tea' }, {});
    await world.scene.post(`/${name}`, onlyAnn);
    const no = { allowed: false, reason: 'Ben only reads.' };
    expect([await ann.notes.mayWrite({ _id: 'a' }), await ben.notes.mayWrite({})]).toEqual([{ allowed: true }, no]);
    await ben.offline(async () => expect(await ben.notes.mayWrite({})).toEqual(no));
    const draft = ben.notes.draft('a');
    await draft.ready;
    for (const word of ['and', 'milk']) {
      draft.change({ text: `${draft.value!.text} ${word}` });
      await ben.notes.sent();
    }
    expect(ben.notes.sync.refused).toMatchObject([{ document: { text: 'tea and milk' }, reason: no.reason }]);
    expect((await ben.notes.get('a'))?.text).toBe('tea');
    await remote.remove((await remote.get(onlyAnn._id))!);
    for (const call of [ben.notes.retry, ben.notes.dismiss])
      await expect(call('a' as never)).rejects.toThrow('an item of sync.refused');
    await expect(ben.notes.discard(ben.notes.sync.refused[0] as never)).rejects.toThrow('must be a text');
    await ben.notes.retry(ben.notes.sync.refused[0]!);
    await expect.poll(() => ann.notes.get('a')).toMatchObject({ text: 'tea and milk' });
    expect(ben.notes.sync.refused).toEqual([]);
  });

  it('keeps a value that was changed back before the person signed in', async () => {
    const { name, remote } = await world.database();
    await remote.put({ _id: 'settings', n: 0 });
    await remote.update('settings', () => ({ n: 9 }));
    const { device, notes } = world.phone(undefined, name);
    for (const n of [0, 1, 0]) await notes.update('settings', () => ({ n }));
    await device.signIn('ann', password);
    await notes.sent();
    const [conflict] = await collect(notes.conflicts());
    expect(conflict?.sides.map(({ document }) => document.n).sort()).toEqual([0, 9]);
  });

  it('follow sign-in and sign-out, and unsent edits wait for their author', async () => {
    const { name, remote } = await world.database({});
    const storage = memoryStorage();
    const { device, notes, offline } = world.phone(undefined, name, { storage });
    await notes.put({ _id: 'early', text: 'a secret' });
    await expect.poll(() => notes.sync.state).toBe('signed-out');
    await expect(device.signIn('ann', 'wrong')).rejects.toMatchObject({ status: 401 });
    await device.signIn('ann', password);
    await notes.synced();
    await offline(() => notes.put({ _id: 'late' }).then(() => device.signOut()));
    expect([device.user, await idsIn(notes)]).toEqual([undefined, []]);
    for (const user of ['ann', null])
      await storage.pages({ space: JSON.stringify([user, name]), from: 0, limit: 99, access: 'read' }, (pages) => {
        expect([pages.length, JSON.stringify(pages).includes('secret')]).toEqual([1, false]);
        return undefined;
      });
    for (const [user, ids] of [
      ['ben', ['early']],
      ['ann', ['early', 'late']],
    ] as const) {
      await device.signIn(user, password);
      await notes.synced();
      expect([await idsIn(notes), await idsIn(remote)]).toEqual([ids, ids]);
    }
    await remote.setAccess({ members: { names: ['ben'] } });
    await notes.add({});
    await expect.poll(() => notes.sync.state).toBe('denied');
  });
});

describe('the replica', () => {
  it('forgets documents that leave its selector or are purged, and follows another selector', async () => {
    const { name, remote } = await world.database({});
    await remote.bulk(upTo(4).map((n) => ({ _id: `${n}`, n })));
    const storage = memoryStorage();
    const { device, notes, offline } = world.phone('ann', name, { storage, selector: { n: { $lt: 3 } } });
    await notes.synced();
    await offline(async () => {
      for (const n of [7, 8]) await remote.update('0', patch({ n }));
      await notes.update('1', patch({ n: 9 }));
    });
    await expect.poll(() => idsIn(notes)).toEqual(['2']);
    await device.close();
    const later = world.phone('ann', name, { storage, selector: { n: { $gt: 2 } } }).notes;
    await expect.poll(() => idsIn(later)).toEqual(['0', '1', '3']);
    await world.scene.post(`/${name}/_purge`, { 3: [(await remote.get('3'))!._rev] });
    await expect.poll(() => idsIn(later)).toEqual(['0', '1']);
  });

  it.each([30, 1_200])('sees no conflict in a document that changed %d times meanwhile', async (count) => {
    const { ann, ben } = await world.pair({ n: 0 }, {});
    const ids = [...upTo(count).map((n) => `x${n}`), (await ann.notes.get('a'))!._rev.slice(2)];
    const latest = { _id: 'a', _rev: `${count + 1}-x0`, n: count };
    for (const _ of upTo(2)) await ann.notes.adopt([{ ...latest, _revisions: { start: count + 1, ids } }]);
    await expect.poll(() => ben.notes.get('a', { conflicts: true })).toEqual(latest);
  });

  it('gives its own edits to a database that was made anew', async () => {
    const name = `d${crypto.randomUUID()}`;
    const { notes } = world.phone(undefined, name, { credentials: admin, create: {} });
    const remote = world.scene.tercet.database<Note>(name);
    await notes.put({ _id: 'mine' });
    await notes.sent();
    await remote.put({ _id: 'theirs' });
    await expect.poll(() => idsIn(notes)).toEqual(['mine', 'theirs']);
    await world.scene.tercet.deleteDatabase(name);
    for (const each of [notes, remote]) await expect.poll(() => idsIn(each)).toEqual(['mine']);
  });

  it('begins anew when a leaderless database may have forgotten deletions', async () => {
    const { name } = await world.database({ strategy: 'leaderless' });
    const { device } = world.phone('ann', name);
    const pull = async (position?: string) => {
      const answer = await device.request(`/${name}/_sync`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ position }),
      });
      return Object.assign(
        {},
        ...(await answer.text())
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line)),
      );
    };
    await device.database(name).synced();
    const { position } = await pull();
    const expired = position.replace(/ \d{13} /, ` ${Date.now() - 1} `);
    expect([await pull(position), await pull(expired)]).toMatchObject([{ anew: false }, { anew: true }]);
  });

  it('fetches all attachments ahead when asked to', async () => {
    const { name, remote } = await world.database();
    await remote.attach(await remote.put({ _id: 'a' }), 'photo', new Blob(['pixels']));
    const storage = memoryStorage();
    const { notes, offline } = world.phone('ann', name, { attachments: 'all', storage });
    await expect.poll(() => storage.files(JSON.stringify(['ann', name]))).toHaveLength(1);
    await offline(async () => expect(await (await notes.attachment('a', 'photo'))?.text()).toBe('pixels'));
  });

  it.each([
    ['_sync', { position: 'yesterday' }, 400],
    ['_sync', { ids: [1] }, 400],
    ['_sync', { selector: { $near: 1 } }, 400],
    ['_sync', { user: 'ben' }, 401],
    ['_may_write', {}, 400],
    ['_bulk_docs', { new_edits: false, docs: [], device: { user: 'ben' } }, 401],
    ['_bulk_docs', { new_edits: false, docs: [], device: { merges: { '2-a': { parents: ['x'] } } } }, 400],
    [
      '_bulk_docs',
      {
        new_edits: false,
        docs: [{ _id: 'a', _revisions: { start: 2, ids: ['c', 'a'] } }],
        device: { merges: { '2-c': { parents: ['1-a', '1-b'] } } },
      },
      400,
    ],
  ])('is refused at %s with %j', async (path, body, status) => {
    const { name } = await world.database({});
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    };
    expect((await world.phone('ann', name).device.request(`/${name}/${path}`, init)).status).toBe(status);
  });
});

it('offers its last edits again after a broken line, because another node may answer at the same address', async () => {
  const { name, remote } = await world.database();
  let behind: 'forgetful' | 'none' | 'sound' = 'forgetful';
  const { notes } = world.phone('ann', name, {
    fetch: cuttable(
      () => behind === 'none',
      async (url, init) =>
        behind === 'forgetful' && String(url).endsWith('_bulk_docs') ? Response.json([]) : fetch(url, init),
    ),
  });
  await notes.synced();
  await notes.put({ _id: 'a' });
  await notes.sent();
  behind = 'none';
  await remote.put({ _id: 'b' });
  await expect.poll(() => notes.sync.state).toBe('offline');
  behind = 'sound';
  await expect.poll(() => idsIn(remote)).toEqual(['a', 'b']);
});

// This comes last, because it ends a node.
it('gives the next node an edit that the leader took and never passed on', async () => {
  const { name, remote } = await world.database();
  const lost = `${world.cluster.urls[0]}/${name}/_bulk_docs`;
  const { notes } = world.phone('ann', name, {
    fetch: async (url, init) => (url === lost ? Response.json([]) : fetch(url, init)),
  });
  const { ann, ben } = await world.pair({ n: 0 }, {});
  await notes.synced();
  await notes.put({ _id: 'a' });
  await notes.sent();
  expect(await idsIn(remote)).toEqual([]);
  await world.cluster.nodes[0]!.close();
  await ann.notes.update('a', patch({ n: 1 }));
  await expect.poll(() => ben.notes.get('a')).toMatchObject({ n: 1 });
  const other = world.phone('ben', name).notes;
  await expect.poll(() => idsIn(other)).toEqual(['a']);
});
