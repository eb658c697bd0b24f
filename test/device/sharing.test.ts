/** People share databases from their devices. */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { ConflictError, NoAnswerError } from '../../src/sdk/device/device.ts';
import { admin, collect, upTo } from '../client/scene.ts';
import { casesOfRun } from '../runner/cases.ts';
import { idsIn } from './lone-node.ts';
import { gate, layouts, newcomer, PeopleWorld, tokenFor } from './people-world.ts';
import type { Note } from './world.ts';

const file = (text: string) => ({ photo: { content_type: 'text/plain', data: btoa(text) } });
const refusedIn = (notes: { sync: { refused: readonly { id: string }[] } }) =>
  expect.poll(() => notes.sync.refused.map(({ id }) => id).sort());

describe.each(casesOfRun<keyof typeof layouts>(['in two regions'], ['without regions']))('%s', (layout) => {
  const world = new PeopleWorld(layouts[layout]);

  /** Ann has made a list offline, and Ben has joined it at another node. */
  async function pair(template: string) {
    const [ann, ben] = [await world.phone(), await world.phone(newcomer(), { at: 2 })];
    const [annsLists, bensLists] = [ann.follow(template), ben.follow(template)];
    ann.goOffline();
    const name = ann.device.newDatabase(template);
    const hers = ann.device.database<Note>(name);
    await hers.put({ _id: 'milk', title: 'Milk', n: 1, _attachments: file('white') });
    await annsLists.shows({ [name]: 'pending' });
    await expect(hers.invite()).rejects.toThrow(NoAnswerError);
    ann.goOnline();
    const { code } = await hers.invite();
    expect(await ben.device.join(`https://app.example/join#${code}`)).toBe(name);
    const his = ben.device.database<Note>(name);
    await expect.poll(() => idsIn(his)).toEqual(['milk']);
    await Promise.all([annsLists.shows({ [name]: 'manage' }), bensLists.shows({ [name]: 'write' })]);
    return { ann, annsLists, ben, bensLists, hers, his, name };
  }

  it('an idle database pulls at the node to which the renewed connection has gone', async () => {
    const subject = newcomer();
    const { name } = await world.hosted('single-leader', subject);
    const { device, line } = await world.phone(subject);
    const lines = new Set<{ end(): void }>();
    let gone = 'none';
    line.send = async (url, init) => {
      if (url.startsWith(gone)) throw new TypeError('no node');
      const response = await fetch(url, init);
      const waitsForIt = url.includes('/_news') && String(init.body).includes(name);
      return waitsForIt ? watched(response, init.signal!, lines) : response;
    };
    const notes = device.database(name);
    await notes.synced();
    await expect.poll(() => lines.size).toBe(1);
    gone = notes.sync.node!;
    for (const each of lines) each.end();
    await expect.poll(() => notes.sync.node).not.toBe(gone);
  });

  describe.each(replicationStrategyNames)('%s', (template) => {
    it('a person who is removed while offline loses the documents and keeps the edits, which a new invitation sends', async () => {
      const { ben, bensLists, hers, his, name } = await pair(template);
      const space = JSON.stringify([ben.name, name]);
      expect(await (await his.attachment('milk', 'photo'))?.text()).toBe('white');
      await hers.put({ _id: 'secret', _attachments: file('hidden') });
      await expect.poll(async () => (await his.attachment('secret', 'photo'))?.text()).toBe('hidden');
      ben.goOffline();
      await his.update('milk', (now) => ({ ...now, n: 2 }));
      await his.put({ _id: 'tea', _attachments: file('green') });
      await hers.setRight(ben.name, 'none');
      await world.rightsSpread(name);
      const title = template === 'single-leader' ? 'Milk' : 'Oat milk';
      if (title !== 'Milk') await hers.update('milk', (now) => ({ ...now, title }));
      expect(await idsIn(his)).toEqual(['milk', 'secret', 'tea']);

      ben.goOnline();
      await bensLists.shows({ [name]: 'none' });
      await refusedIn(his).toEqual(['milk', 'tea']);
      expect(await idsIn(his)).toEqual([]);
      const files = await Promise.all((await ben.storage.files(space)).map(({ content }) => content.text()));
      expect(files.sort()).toEqual(['green', 'white']);
      await ben.storage.pages({ space, from: 0, limit: 100, access: 'read' }, (pages) => {
        expect(JSON.stringify(pages)).not.toContain('secret');
      });

      await ben.device.join((await hers.invite()).code);
      for (const refused of his.sync.refused) await his.retry(refused);
      await expect.poll(() => hers.get('milk', { conflicts: true })).toMatchObject({ title, n: 2 });
      await expect.poll(async () => (await hers.attachment('tea', 'photo'))?.text()).toBe('green');
      await his.synced();
      expect([await idsIn(his), await collect(his.conflicts())]).toEqual([['milk', 'secret', 'tea'], []]);
      await bensLists.shows({ [name]: 'write' });
    });

    it('a writer who becomes a reader gets refusals and goes on pulling; a deletion then ends the list for both', async () => {
      const { ann, annsLists, ben, bensLists, hers, his, name } = await pair(template);
      ben.goOffline();
      await his.put({ _id: 'tea' });
      await hers.setRight(ben.name, 'read');
      await hers.put({ _id: 'bread' });
      await world.rightsSpread(name);
      ben.goOnline();
      await bensLists.shows({ [name]: 'read' });
      await refusedIn(his).toEqual(['tea']);
      await expect.poll(() => idsIn(his)).toEqual(['bread', 'milk']);
      expect(await his.mayWrite({})).toMatchObject({ allowed: false });

      await ann.device.deleteDatabase(name);
      expect(await idsIn(hers)).toEqual([]);
      await Promise.all([annsLists.shows({}), bensLists.shows({ [name]: 'none' })]);
      expect(await idsIn(his)).toEqual([]);
      ben.goOffline();
      await his.dismiss(his.sync.refused[0]!);
      await bensLists.shows({});
      // The maker's open database asks again, and does not create it.
      await expect.poll(() => hers.sync.state).toBe('denied');
      expect(await world.root.databaseNames()).not.toContain(name);
    });

    it('of two managers who remove each other one stays, and settles a conflict in which the other has a side', async () => {
      const { ann, ben, hers, his, name } = await pair(template);
      await hers.setRight(ben.name, 'manage');
      for (const phone of [ann, ben]) phone.goOffline();
      await hers.update('milk', (now) => ({ ...now, title: 'Oat milk' }));
      await his.update('milk', (now) => ({ ...now, title: 'Soy milk' }));
      for (const phone of [ann, ben]) phone.goOnline();
      for (const notes of [hers, his]) await expect.poll(() => collect(notes.conflicts())).toHaveLength(1);
      await Promise.all([hers.sent(), his.sent()]);
      const outcomes = await Promise.allSettled([hers.setRight(ben.name, 'none'), his.setRight(ann.name, 'none')]);
      expect(outcomes.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: { status: 403 } }]);
      const [kept, lost] = outcomes[0].status === 'fulfilled' ? [hers, his] : [his, hers];
      await expect.poll(() => idsIn(lost)).toEqual([]);
      await kept.settle((await collect(kept.conflicts()))[0]!, { merged: { title: 'Both' } });
      await expect.poll(() => world.root.database(name).get('milk')).toMatchObject({ title: 'Both' });
    });

    it('a full database keeps growing edits on the device, until a deletion has made room', async () => {
      await world.template(`small-${template}`, { replication: { strategy: template }, bytes_max: 20_000 });
      const { device, line } = await world.phone();
      const notes = device.database<Note>(device.newDatabase(`small-${template}`));
      const large = await notes.put({ _id: 'large', text: 'x'.repeat(15_000) });
      await notes.sent();
      await notes.put({ _id: 'more', text: 'y'.repeat(15_000) });
      await expect.poll(() => notes.sync.delayed).toMatchObject([{ id: 'more', error: 'quota_exceeded' }]);
      await notes.remove(large);
      await notes.sent();
      expect([await idsIn(notes), notes.sync.refused]).toEqual([['more'], []]);

      // The next node has the last edit by copying, and the device sends it there once more.
      const atNode = (url: string) => connect(url, { credentials: admin }).database(notes.name);
      for (const url of world.urls) await expect.poll(() => idsIn(atNode(url))).toEqual(['more']);
      const gone = notes.sync.node!;
      line.send = (url, init) => (url.startsWith(gone) ? Promise.reject(new TypeError('no node')) : fetch(url, init));
      await notes.put({ _id: 'small' });
      await expect.poll(() => notes.sync).toMatchObject({ unsent: 0, delayed: [] });
    });
  });
});

describe('on one node', () => {
  const world = new PeopleWorld([undefined]);
  const template = 'multi-leader';

  /** A guest whose device has the document `a` of a shared database. */
  async function guest(of = template) {
    const subject = newcomer();
    const hosted = await world.hosted(of, subject);
    await hosted.notes.put({ _id: 'a' });
    const phone = await world.phone(subject);
    const lists = phone.follow();
    const his = phone.device.database<Note>(hosted.name);
    await Promise.all([his.synced(), lists.shows({ [hosted.name]: 'write' })]);
    return { ...hosted, his, lists, phone };
  }

  it("a node merges under a template's function that demands a role of the provider, and tells a refusal", async () => {
    await world.template('staffed', {
      replication: { strategy: 'multi-leader', fields: { n: 'counter' } },
      validate_doc_update: `function (doc, old, user) {
        if (user.roles.indexOf('staff') < 0) throw { forbidden: 'Only staff.' };
        if (doc.n > 2) throw { forbidden: 'Too many.' };
      }`,
    });
    const subject = newcomer();
    const notes = world.client(subject, ['staff']).database<Note>(await world.client(subject).newDatabase('staffed'));
    const headers = { authorization: `Bearer ${tokenFor(subject, ['staff'])}`, 'content-type': 'application/json' };
    const docs = [1, 2].flatMap((n) => ['1-a', '1-b'].map((_rev) => ({ _id: `${n}`, _rev, n })));
    const body = JSON.stringify({ new_edits: false, docs });
    await fetch(`${world.urls[0]}/${notes.name}/_bulk_docs`, { method: 'POST', headers, body });
    await expect.poll(() => notes.get('1')).toMatchObject({ n: 2 });
    expect(await collect(notes.conflicts())).toMatchObject([{ id: '2', mergeRefused: 'Too many.' }]);
  });

  /** Lets the test change the answers of `GET /_shared`, and counts them. */
  function onLists(
    { line }: Awaited<ReturnType<typeof world.phone>>,
    change: (list: object) => object | Promise<object>,
  ) {
    const seen = { count: 0 };
    line.send = async (url, init) => {
      const response = await fetch(url, init);
      if (!url.includes('/_shared')) return response;
      const list = await change((await response.json()) as object);
      seen.count += 1;
      return Response.json(list);
    };
    return seen;
  }

  it('the client has the same calls', async () => {
    const [ann, ben] = [newcomer(), newcomer()];
    const [hers, his] = [world.client(ann), world.client(ben)];
    const lists = his.shared(template)[Symbol.asyncIterator]();
    expect((await lists.next()).value).toEqual([]);
    const name = await hers.newDatabase(template, 'main');
    expect(await hers.newDatabase(template, 'main')).toBe(name);
    expect((await world.phone(ann)).device.newDatabase(template, 'main')).toBe(name);
    const notes = hers.database(name);
    const [kept, withdrawn] = [await notes.invite({ right: 'read', uses: 2 }), await notes.invite()];
    await notes.withdraw(withdrawn.id);
    await expect(his.join(withdrawn.code)).rejects.toMatchObject({ status: 403 });
    await his.join(kept.code);
    expect((await lists.next()).value).toEqual([{ name, template, right: 'read' }]);
    await notes.setRight(`test:${ben}`, 'write');
    expect((await lists.next()).value).toEqual([{ name, template, right: 'write' }]);
    expect(await notes.people()).toMatchObject({
      people: expect.arrayContaining([{ name: `test:${ben}`, right: 'write' }]),
      invitations: [{ id: kept.id, uses: 1 }],
    });
    await expect(notes.leave()).rejects.toThrow(ConflictError);
    await his.database(name).leave();
    expect((await lists.next()).value).toEqual([]);
    await lists.return?.();
    await hers.deleteDatabase(name);
  });

  it('refuses bad input at once, and repeats no secret', async () => {
    const { device, line } = await world.phone();
    const notes = device.database('notes');
    for (const [name, id] of [['List'], [''], ['a/b'], ['list', ''], ['list', 'Main'], ['list', '../x']])
      expect(() => device.newDatabase(name!, id)).toThrow('illegal_database_name');
    for (const code of ['', `../_users.${'a'.repeat(32)}`, 'list.hush'])
      await expect(device.join(code)).rejects.toMatchObject({
        reason: 'This is not the code of an invitation.',
      });
    await expect(notes.setRight('..', 'none')).rejects.toMatchObject({ status: 400 });
    await expect(notes.withdraw('../_security')).rejects.toMatchObject({ status: 400 });
    expect(line.requests.filter((each) => /_join|_people|_invitations|_security|_users/.test(each))).toEqual([]);
    const list = device.database(device.newDatabase(template));
    await expect(list.invite({ rigth: 'read' } as object)).rejects.toThrow('rigth');
  });

  it('remembers the list for a start without a network, and creates a database that the program has not opened again', async () => {
    const { name, phone } = await guest();
    phone.goOffline();
    const made = phone.device.newDatabase(template);
    await phone.device.database(made).put({ _id: 'a' });
    await phone.device.close();
    // A killed browser loses its latest notes.
    for (const key of [...phone.storage.notes.keys()]) if (key !== 'user') phone.storage.notes.set(key, undefined);
    const again = world.device(phone.subject, { storage: phone.storage });
    again.goOffline();
    const lists = again.follow();
    await lists.shows({ [name]: 'write', [made]: 'pending' });
    again.goOnline();
    await lists.shows({ [name]: 'write', [made]: 'manage' });
    await again.device.database(made).sent();
    expect(await world.root.database(made).get('a')).toBeDefined();
  });

  it('gives a new device no empty list before a node has answered', async () => {
    const { name, phone } = await guest();
    const lists = (await world.phone(phone.subject)).follow();
    await lists.shows({ [name]: 'write' });
    expect(lists.lists).toHaveLength(1);
  });

  it('says why the nodes do not create a database, keeps its edits, and sends them once they do', async () => {
    const { device, follow } = await world.phone();
    const notes = device.database(device.newDatabase('later'));
    await notes.put({ _id: 'a' });
    await expect
      .poll(() => notes.sync)
      .toMatchObject({ state: 'denied', unsent: 1, reason: expect.stringContaining('later') });
    await follow().shows({ [notes.name]: 'pending' });
    await world.template('later', {});
    await notes.synced();
    expect(await world.root.database(notes.name).get('a')).toBeDefined();
  });

  it('does not undo a deletion by a `newDatabase` with the same id at the next start', async () => {
    const first = await world.phone();
    const name = first.device.newDatabase(template, 'main');
    await first.device.database(name).put({ _id: 'a' });
    await first.device.database(name).sent();
    await first.device.close();
    await world.client(first.subject).deleteDatabase(name);
    const { device, follow } = world.device(first.subject, { storage: first.storage });
    const notes = device.database(device.newDatabase(template, 'main'));
    await follow().shows({});
    expect([await idsIn(notes), await world.root.databaseNames()]).toEqual([[], expect.not.arrayContaining([name])]);
  });

  it.each([
    ['is not current', { current: false }],
    ['lacks the template, as during a restore', { templates: [] }],
  ])('forgets nothing by a list that %s', async (_, change) => {
    const { his, lists, name, notes, phone } = await guest();
    const seen = onLists(phone, (list) => ({ ...list, ...change }));
    await notes.setRight(phone.name, 'none');
    await expect.poll(() => his.sync.state).toBe('denied');
    // The device asks for one list at a time, so it has dealt with all but the last one.
    for (const id of ['b', 'c']) {
      const { count } = seen;
      await his.put({ _id: id });
      await expect.poll(() => seen.count).toBeGreaterThan(count);
    }
    expect([await idsIn(his), lists.latest()]).toEqual([['a', 'b', 'c'], { [name]: 'write' }]);
    phone.line.send = fetch;
    await his.put({ _id: 'd' });
    await refusedIn(his).toEqual(['b', 'c', 'd']);
  });

  it.each(['join', 'creation'])('drops a list that it asked for before its latest %s', async (step) => {
    const phone = await world.phone();
    const [asked, late] = [gate(), gate()];
    const seen = onLists(phone, async (list) => {
      asked.open();
      await late.passed;
      return list;
    });
    const lists = phone.follow();
    await asked.passed;
    const host = world.client(newcomer());
    const name =
      step === 'join'
        ? await phone.device.join((await host.database(await host.newDatabase(template)).invite()).code)
        : phone.device.newDatabase(template);
    const notes = phone.device.database(name);
    await notes.put({ _id: 'a' });
    await notes.synced();
    const { _rev, ...before } = (await notes.get('a'))!;
    const changes: unknown[] = [];
    void (async () => {
      for await (const all of notes.live({})) changes.push(all);
    })();
    late.open();
    await expect.poll(() => seen.count).toBeGreaterThan(1);
    expect([changes, lists.lists.filter((list) => list.length === 0)]).toMatchObject([[[before]], []]);
  });

  it("forgets nothing by the list of another person's token, and joins nothing in that name", async () => {
    const { his, name, notes, phone } = await guest();
    await phone.device.close();
    const faults: unknown[] = [];
    const token = () => tokenFor('somebody-else');
    const { device, follow } = world.device('', {
      storage: phone.storage,
      token,
      onFault: (fault) => faults.push(fault),
    });
    const lists = follow();
    await expect.poll(() => faults[0]).toMatchObject({ status: 401 });
    await expect.poll(() => device.database(name).sync.state).toBe('signed-out');
    await expect(device.join((await notes.invite()).code)).rejects.toMatchObject({ status: 401 });
    await expect(device.deleteAccount()).rejects.toMatchObject({ status: 401 });
    expect([await idsIn(device.database(name)), await idsIn(his), lists.latest()]).toEqual([
      ['a'],
      ['a'],
      { [name]: 'write' },
    ]);
  });

  it('forgets a database that it never saw listed only when a node denies it, so a server admin keeps it', async () => {
    const subject = newcomer();
    const { name, notes } = await world.hosted(template, subject);
    await notes.put({ _id: 'a' });
    const phone = await world.phone(subject);
    phone.line.send = (url, init) =>
      url.includes('/_shared') ? Promise.reject(new TypeError('lost')) : fetch(url, init);
    const root = world.device('', { token: undefined as never, credentials: admin });
    const [his, roots] = [phone.device.database(name), root.device.database(name)];
    await Promise.all([his.synced(), roots.synced(), root.follow().shows({})]);
    await notes.setRight(phone.name, 'none');
    phone.line.send = fetch;
    await expect.poll(() => idsIn(his)).toEqual([]);
    expect(await idsIn(roots)).toEqual(['a']);
  });

  it('removes a lost database that the program has not opened, and the text of a draft stays', async () => {
    const { his, lists, name, notes, phone } = await guest();
    phone.goOffline();
    const draft = his.draft('a');
    await draft.ready;
    draft.change({ text: 'typed' });
    await his.close();
    await notes.setRight(phone.name, 'none');
    phone.goOnline();
    await lists.shows({ [name]: 'none' });
    const again = phone.device.database<Note>(name);
    expect([await idsIn(again), again.sync.refused]).toMatchObject([[], [{ document: { text: 'typed' } }]]);
    await again.forget();
    await lists.shows({});
  });

  it('has removed a database when `leave` returns, and all of them with the account', async () => {
    const { his, lists, phone } = await guest();
    await his.leave();
    expect(await idsIn(his)).toEqual([]);
    await lists.shows({});
    const own = phone.device.database(phone.device.newDatabase(template));
    await own.put({ _id: 'a' });
    await own.synced();
    await phone.device.deleteAccount();
    expect([phone.device.user, await world.root.databaseNames()]).toEqual([
      undefined,
      expect.not.arrayContaining([own.name]),
    ]);
    await phone.device.signIn();
    expect(await idsIn(own)).toEqual([]);
  });

  it('gives the databases that were made while nobody was signed in to the person who signs in, and to nobody else', async () => {
    const [ann, ben] = [newcomer(), newcomer()];
    const elsewhere = world.client(ann);
    const main = await elsewhere.newDatabase(template, 'main');
    await elsewhere.database(main).put({ _id: 'old' });
    let subject = ann;
    const { device, follow, line } = world.device('', { token: () => tokenFor(subject) });
    const lists = follow();
    const notes = device.database(device.newDatabase(template, 'main'));
    await notes.put({ _id: 'diary', _attachments: file('dear') });
    const unopened = device.database(device.newDatabase(template, 'trip'));
    await unopened.put({ _id: 'tent' });
    await unopened.close();
    await device.deleteDatabase(device.newDatabase(template, 'mistake'));
    await lists.shows({ [notes.name]: 'pending', [unopened.name]: 'pending' });
    expect([notes.sync.state, line.requests]).toEqual(['signed-out', []]);

    await device.signIn();
    expect([notes.name, await notes.get('diary')]).toMatchObject([main, { _id: 'diary' }]);
    expect(device.database(device.newDatabase(template, 'main'))).toBe(notes);
    const trip = main.replace(/main$/, 'trip');
    await lists.shows({ [main]: 'manage', [trip]: 'manage' });
    await Promise.all([notes.synced(), device.database(trip).synced()]);
    expect([await idsIn(notes), await idsIn(elsewhere.database(trip))]).toEqual([['diary', 'old'], ['tent']]);
    expect(await (await elsewhere.database(main).attachment('diary', 'photo'))?.text()).toBe('dear');
    expect((await notes.people()).people).toEqual([{ name: `test:${ann}`, right: 'manage' }]);

    await device.signOut();
    await lists.shows({});
    subject = ben;
    await device.signIn();
    expect(await idsIn(notes)).toEqual([]);
  });

  it('invites at once after the sign-in to a database from before it', async () => {
    const { device } = world.device(newcomer());
    const notes = device.database(device.newDatabase(template));
    await notes.put({ _id: 'a' });
    for await (const _ of device.shared()) break;
    await device.signIn();
    expect(await notes.invite()).toMatchObject({ right: 'write' });
  });

  it('keeps the documents of a deleted database out of a new one of its name, which may have other people', async () => {
    const ann = newcomer();
    const [phone, elsewhere] = [await world.phone(ann), world.client(ann)];
    const name = phone.device.newDatabase(template, 'main');
    const notes = phone.device.database(name);
    await notes.put({ _id: 'diary' });
    await notes.synced();
    phone.goOffline();
    await expect.poll(() => notes.sync.state).toBe('offline');
    await elsewhere.deleteDatabase(name);
    await elsewhere.database(await elsewhere.newDatabase(template, 'main')).put({ _id: 'new' });
    phone.goOnline();
    await expect.poll(() => idsIn(notes)).toEqual(['new']);
    await notes.synced();
    await refusedIn(notes).toEqual(['diary']);
    expect(await idsIn(elsewhere.database(name))).toEqual(['new']);
  });

  it('syncs a public database whose name only looks like a shared one, while nobody is signed in', async () => {
    const name = `tenant-${'0'.repeat(32)}-main`;
    await world.root.createDatabase(name);
    await world.root.database(name).setAccess({ members: 'everybody' });
    const notes = world.device('').device.database(name);
    await notes.put({ _id: 'a' });
    await notes.synced();
    expect(await idsIn(world.root.database(name))).toEqual(['a']);
  });

  it('keeps its law: each edit reaches the nodes or stays refused, and only a member has documents', async () => {
    const step = fc.constantFrom(
      ...([
        'write',
        'write',
        'remove',
        'lower',
        'join',
        'retry',
        'restart',
        'offline',
        'online',
        'hold',
        'release',
      ] as const),
    );
    const story = async (steps: readonly string[]) => {
      let { lists, name, notes, phone } = await guest();
      const written = ['a'];
      let right: string | undefined = 'write';
      let held: ReturnType<typeof gate> | undefined;
      const his = () => phone.device.database(name);
      const delayLists = () => onLists(phone, (list) => held?.passed.then(() => list) ?? list);
      delayLists();
      const steppers: Record<string, () => unknown> = {
        async write() {
          written.push((await his().add({})).id);
        },
        async remove() {
          if (!right) return;
          await notes.setRight(phone.name, 'none');
          right = undefined;
        },
        async lower() {
          if (!right) return;
          await notes.setRight(phone.name, 'read');
          right = 'read';
        },
        async join() {
          phone.goOnline();
          await phone.device.join((await notes.invite()).code);
          right = 'write';
        },
        retry: () => Promise.all(his().sync.refused.map((each) => his().retry(each))),
        async restart() {
          await phone.device.close();
          phone = world.device(phone.subject, { storage: phone.storage });
          lists = phone.follow();
          delayLists();
        },
        offline: () => phone.goOffline(),
        online: () => phone.goOnline(),
        hold() {
          held ??= gate();
        },
        release() {
          held?.open();
          held = undefined;
        },
      };
      for (const each of [...steps, 'release', 'online']) await steppers[each]!();
      await expect
        .poll(async () => {
          const [stored, shown] = [await idsIn(notes), await idsIn(his())];
          const refused = his().sync.refused.map(({ id }) => id);
          const listed = right ?? (refused.length > 0 ? 'none' : undefined);
          return {
            lost: written.filter((id) => !stored.includes(id) && !refused.includes(id)),
            showsWhatItMay: String(shown) === String(right ? stored : []),
            isListedSo: lists.latest()?.[name] === listed,
          };
        })
        .toEqual({ lost: [], showsWhatItMay: true, isListedSo: true });
      await phone.device.close();
    };
    await fc.assert(fc.property(fc.array(step, { minLength: 4, maxLength: 16, size: 'max' }), story), {
      numRuns: 15,
      endOnFailure: true,
    });
  });

  it('keeps one object for a database that the program has opened under both of its names', async () => {
    const { device } = await world.phone();
    const own = device.database(device.newDatabase(template, 'main'));
    await device.signOut();
    const nameless = device.database(device.newDatabase(template, 'main'));
    await nameless.put({ _id: 'a' });
    await device.signIn();
    expect(device.database(device.newDatabase(template, 'main'))).toBe(own);
    expect(await idsIn(own)).toEqual(['a']);
    await expect(nameless.get('a')).rejects.toMatchObject({ error: 'closed' });
  });

  describe('move', () => {
    async function memo() {
      await world.template('memos', { replication: { strategy: 'multi-leader', resolver: 'text' } });
      const { name, notes: remote, phone } = await guest('memos');
      const { device } = phone;
      const [mine, ours] = [device.database<Note>(device.newDatabase('memos')), device.database<Note>(name)];
      await mine.synced();
      await mine.put({ _id: 'm', text: 'I dislike Ann. Buy milk.', _attachments: file('white') });
      await mine.update('m', (now) => ({ ...now, text: 'Buy milk.' }));
      return { mine, ours, phone, remote };
    }

    it('brings the text and the attachments, and none of the deleted words', async () => {
      const { mine, ours, remote } = await memo();
      const stateOf = (found: object | undefined) => atob((found as { yjs: string }).yjs);
      expect(stateOf(await mine.get('m'))).toContain('dislike');
      const draft = mine.draft('m');
      await draft.ready;
      draft.change({ title: 'Shop' });
      await mine.move('m', ours);
      expect([await idsIn(mine), await remote.get('m')]).toMatchObject([[], { title: 'Shop', text: 'Buy milk.' }]);
      expect(stateOf(await remote.get('m'))).not.toContain('dislike');
      expect(await (await remote.attachment('m', 'photo'))?.text()).toBe('white');
    });

    it('keeps the original when the target refuses the copy or has the id', async () => {
      const { mine, ours, phone, remote } = await memo();
      await mine.put({ _id: 'a', text: 'mine' });
      await expect(mine.move('a', ours)).rejects.toThrow(ConflictError);
      await remote.setRight(phone.name, 'read');
      await expect(mine.move('m', ours)).rejects.toMatchObject({ status: 403 });
      expect([await idsIn(mine), await idsIn(ours), ours.sync.refused]).toEqual([['a', 'm'], ['a'], []]);
    });

    it('does not take a document for its copy if a file has another type there', async () => {
      const { mine, ours } = await memo();
      const withPhoto = (type: string) => ({
        _id: 'p',
        _attachments: { photo: { content_type: type, data: btoa('white') } },
      });
      await Promise.all([mine.put(withPhoto('image/png')), ours.put(withPhoto('text/plain'))]);
      await expect(mine.move('p', ours)).rejects.toThrow(ConflictError);
      expect(await idsIn(mine)).toContain('p');
    });

    it('can be repeated after a failure, and brings an edit that is made meanwhile', async () => {
      const { mine, ours, phone, remote } = await memo();
      const [stop, sending] = [new AbortController(), gate()];
      let onSending = async () => stop.abort();
      phone.line.send = async (url, init) => {
        if (url.includes(`${ours.name}/_bulk_docs`)) await onSending().then(() => sending.passed);
        return fetch(url, init);
      };
      await expect(mine.move('m', ours, { signal: stop.signal })).rejects.toThrow('aborted');
      expect(await idsIn(mine)).toEqual(['m']);
      sending.open();
      await mine.move('m', ours);
      expect(await idsIn(mine)).toEqual([]);

      await mine.put({ _id: 'n', n: 1 });
      onSending = async () => void (await mine.update('n', (now) => (now?.n === 1 ? { n: 2 } : undefined)));
      await mine.move('n', ours);
      expect([await idsIn(mine), await remote.get('n')]).toMatchObject([[], { n: 2 }]);
    });
  });

  it('a person with 200 databases pulls four at a time, waits on one connection, and renews it by two requests', async () => {
    const subject = newcomer();
    const names: string[] = [];
    for (const _ of upTo(10)) {
      const host = world.client(newcomer());
      names.push(...(await Promise.all(upTo(20).map(() => host.newDatabase(template)))));
    }
    await Promise.all(names.map((name) => world.root.database(name).setRight(`test:${subject}`, 'write')));
    const { device, follow, line } = await world.phone(subject);
    const lines = new Set<{ end(): void }>();
    const running = new Set<{ readonly isPull: boolean }>();
    let pullsMax = 0;
    line.send = async (url, init) => {
      if (url.includes('/_news')) return watched(await fetch(url, init), init.signal!, lines);
      const request = { isPull: url.includes('/_sync') };
      pullsMax = Math.max(pullsMax, [...running.add(request)].filter(({ isPull }) => isPull).length);
      try {
        const response = await fetch(url, init);
        return new Response(await response.text(), response);
      } finally {
        running.delete(request);
      }
    };
    await follow().shows(Object.fromEntries(names.map((name) => [name, 'write'])));
    const all = names.map((name) => device.database(name));
    await Promise.all(all.map((each) => each.synced()));
    expect(pullsMax).toBe(4);

    /** A change reaches the device behind all that was under way. */
    async function change(id: string): Promise<void> {
      await world.root.database(names[0]!).put({ _id: id });
      await expect.poll(() => all[0]!.get(id)).toBeDefined();
      await expect.poll(() => [running.size, lines.size]).toEqual([0, 1]);
    }
    await change('a');
    // A node ends the line after five minutes.
    const [old] = lines;
    line.requests.length = 0;
    old!.end();
    await expect.poll(() => line.requests).toContain('GET /_shared');
    await change('b');
    const others = line.requests.filter((each) => !each.includes(names[0]!));
    expect(others).toEqual(['POST /_news', 'GET /_shared']);
  });
});

/** The answer, which stands in `lines` until it ends. */
function watched(response: Response, signal: AbortSignal, lines: Set<{ end(): void }>): Response {
  const through = new TransformStream({
    start(controller) {
      const line = {
        end() {
          lines.delete(line);
          controller.terminate();
        },
      };
      lines.add(line);
      signal.addEventListener('abort', () => lines.delete(line));
    },
  });
  return new Response(response.body!.pipeThrough(through), response);
}

describe('a region that is cut off from the leader', () => {
  const world = new PeopleWorld(layouts['in two regions']);

  it('goes on by the rights that it knows, forgets nothing, and keeps a new database on the device', async () => {
    const subject = newcomer();
    const { name, notes } = await world.hosted('multi-leader', subject);
    const { code } = await notes.invite();
    await notes.put({ _id: 'a' });
    const { device, follow } = await world.phone(subject, { at: 2 });
    const [his, lists] = [device.database(name), follow()];
    await lists.shows({ [name]: 'write' });
    await expect.poll(() => idsIn(his)).toEqual(['a']);
    const post = async (path: string, body: object) => {
      const headers = { authorization: `Bearer ${tokenFor(subject)}`, 'content-type': 'application/json' };
      return (await fetch(world.urls[2] + path, { method: 'POST', headers, body: JSON.stringify(body) })).text();
    };
    const idle = (await world.hosted('single-leader', subject)).name;
    const { position } = JSON.parse((await post(`/${idle}/_sync`, {})).trimEnd().split('\n').at(-1)!);
    const news = () => post('/_news?timeout=1', { databases: [idle], positions: { [idle]: position } });
    expect((await news()).trim()).toBe('');
    await lists.shows({ [name]: 'write', [idle]: 'write' });
    await Promise.all(world.nodes.slice(0, 2).map((node) => node.close()));
    // An idle device pulls again, and would find a node that has a leader.
    await expect.poll(news).toContain(idle);

    await his.put({ _id: 'b' });
    await his.sent();
    const made = device.database(device.newDatabase('multi-leader'));
    await made.put({ _id: 'c' });
    // A first sign-in needs no leader.
    const other = await world.phone(subject, { at: 2 });
    await Promise.all([
      expect(device.join(code)).rejects.toThrow(),
      other.follow().shows({ [name]: 'write', [idle]: 'write' }),
      expect.poll(() => made.sync.reason).toBeDefined(),
    ]);
    expect([lists.latest(), await idsIn(his), made.sync.unsent]).toEqual([
      { [name]: 'write', [idle]: 'write', [made.name]: 'pending' },
      ['a', 'b'],
      1,
    ]);
  });
});
