import { afterEach, describe, expect, it, vi } from 'vitest';
import type { WebSocket } from 'ws';
import { Doc } from 'yjs';
import { yjsDocToBodyFields } from '../../src/core/document/text/shared-text.ts';
import { failure } from '../../src/core/errors/errors.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { encodeYjsUpdateMessage } from '../../src/server/collaborate/editor-messages.ts';
import type { LiveDocumentRegistryContext } from '../../src/server/collaborate/live-document-registry.ts';
import { craftUpdate, times } from '../end-to-end/crafted-edits.ts';
import type { LiveEditor } from '../end-to-end/live-editors.ts';
import { closeAll, open, openLiveDocuments, openTwo, type World, warnings } from './live-world.ts';

afterEach(closeAll);

/** The system's clock, except that timers of `delayMs` or more fire when the test says so. */
function holdTimers() {
  const delayMs = 77_777;
  const held: (() => void)[] = [];
  const after: typeof systemClock.after = (ms, work) => {
    if (ms < delayMs) return systemClock.after(ms, work);
    held.push(work);
    return () => {};
  };
  return {
    clock: { ...systemClock, after },
    delayMs,
    fireNext: async () => (await vi.waitUntil(() => held.shift()))(),
  };
}

describe('a live document', () => {
  it('is not there twice after a restart of the node', async () => {
    const { app, edit, liveDocuments, stored } = await open();
    const before = edit('home');
    before.text.insert(0, 'Hello');
    await expect.poll(async () => (await stored('home')).text).toBe('Hello');
    before.close();
    await liveDocuments.close();
    const again = openLiveDocuments(app.databases);
    vi.spyOn(liveDocuments, 'join').mockImplementation((...asked) => again.join(...asked));
    const back = edit('home', { doc: before.doc });
    const other = edit('home');
    await expect.poll(() => other.provider.synced && back.provider.synced).toBe(true);
    back.text.insert(5, '!');
    await expect.poll(() => other.read()).toBe('Hello!');
    await expect.poll(async () => (await stored('home')).text).toBe('Hello!');
  });

  it('takes a change over HTTP as an edit, and keeps what is typed meanwhile', async () => {
    // While time stands still, the page does not store what is typed.
    let monotonic = () => 0;
    const { app, edit, stored } = await open({ clock: { ...systemClock, monotonic: () => monotonic() } });
    await app.request('PUT', '/pages/home', { title: 'Home', text: 'one two' });
    const editor = edit('home');
    await expect.poll(() => editor.read()).toBe('one two');
    const { _rev } = await stored('home');
    editor.text.insert(7, ' three');
    const { status } = await app.request('PUT', '/pages/home', {
      _rev,
      title: 'Start',
      text: 'zero one two',
    });
    expect(status).toBe(201);
    await expect.poll(() => editor.read()).toBe('zero one two three');
    monotonic = systemClock.monotonic;
    await expect.poll(() => stored('home')).toMatchObject({ title: 'Start', text: 'zero one two three' });
    await app.request('DELETE', `/pages/home?rev=${(await stored('home'))._rev}`);
    await expect.poll(() => editor.read()).toBe('');
  });

  it('ends when its document is purged, so that no editor gets the text or stores it again', async () => {
    const { app, edit, stored } = await open();
    for (const id of ['home', 'other']) await app.request('PUT', `/pages/${id}`, { text: 'secret' });
    const [editor, other] = [edit('home'), edit('other')];
    await expect.poll(() => editor.read() + other.read()).toBe('secretsecret');
    const closed = new Promise((resolve) => editor.provider.once('connection-close', (event) => resolve(event?.code)));
    await app.request('POST', '/pages/_purge', { home: [(await stored('home'))._rev] });
    expect(await closed).toBe(4404);
    const later = edit('home');
    await expect.poll(() => later.provider.synced).toBe(true);
    expect([later.read(), other.provider.wsconnected]).toEqual(['', true]);
  });

  it('is loaded once for all who come meanwhile, and none of them sees an empty page', async () => {
    // Another node takes its time to say whether it has the page open.
    const request = () => new Promise<Uint8Array>(() => {});
    const { app, edit, liveDocuments } = await open({ peers: () => ['n2'], request });
    await app.request('PUT', '/pages/home', { text: 'Hello' });
    const both = [edit('home'), edit('home')];
    const seen = both.map(
      ({ provider, read }) => new Promise((resolve) => provider.once('sync', () => resolve(read()))),
    );
    expect(await Promise.all(seen)).toEqual(['Hello', 'Hello']);
    expect(liveDocuments.metrics()).toEqual({ liveDocuments: 1, failing: 0, editors: 2 });
  });

  it('is not written when it could not be read', async () => {
    const { app, edit, stored } = await open();
    await app.request('PUT', '/pages/home', { text: 'Hello' });
    const { _rev } = await stored('home');
    const database = app.databases.get('pages');
    const read = vi.spyOn(database, 'read').mockImplementation(() => {
      throw failure('damaged_data');
    });
    const editor = edit('home');
    editor.text.insert(0, 'typed');
    await new Promise((resolve) => editor.provider.once('connection-error', resolve));
    read.mockRestore();
    expect((await stored('home'))._rev).toBe(_rev);
    await expect.poll(() => editor.read()).toMatch(/^(Hello\ntyped|typed\nHello)$/);
    await expect.poll(async () => (await stored('home')).text).toBe(editor.read());
  });

  it('stays in memory until its last change is stored, and not much longer', async () => {
    const { app, edit, liveDocuments, stored } = await open();
    const database = app.databases.get('pages');
    const refused = vi.spyOn(database, 'edit').mockRejectedValue(failure('insufficient_storage'));
    const editor = edit('home');
    await expect.poll(() => editor.provider.synced).toBe(true);
    editor.text.insert(0, 'Hello');
    await expect.poll(() => warnings.length).toBeGreaterThan(0);
    editor.close();
    await expect.poll(() => refused.mock.calls.length).toBeGreaterThan(3);
    expect(liveDocuments.metrics()).toEqual({ liveDocuments: 1, failing: 1, editors: 0 });
    const { text } = await app.request('GET', '/metrics');
    expect(text).toContain('tercet_live_documents_failing 1');
    refused.mockRestore();
    await expect.poll(async () => (await stored('home')).text).toBe('Hello');
    await expect.poll(() => liveDocuments.metrics().liveDocuments).toBe(0);
  });

  /** The node has taken a word whose editor has left, and no attempt to store it has succeeded. */
  async function openWithUnstored(error = failure('no_leader'), limits: LiveDocumentRegistryContext['limits'] = {}) {
    const world = await open({ limits });
    const refused = vi.spyOn(world.app.databases.get('pages'), 'edit').mockRejectedValue(error);
    const editor = world.edit('home');
    await expect.poll(() => editor.provider.synced).toBe(true);
    editor.text.insert(0, 'Hello');
    await expect.poll(() => refused.mock.calls.length).toBeGreaterThan(0);
    editor.close();
    await expect.poll(() => world.liveDocuments.metrics().editors).toBe(0);
    return { ...world, refused };
  }

  it('is named to a node that leaves the cluster until it is stored', async () => {
    const { liveDocuments, refused, stored } = await openWithUnstored(undefined, { closeMsMax: 1 });
    expect(await liveDocuments.storeAndDismiss()).toEqual(['pages']);
    refused.mockRestore();
    await expect.poll(() => liveDocuments.storeAndDismiss()).toEqual([]);
    expect((await stored('home')).text).toBe('Hello');
  });

  it('takes no more words at a node that was removed', async () => {
    let isRemoved = false;
    const { edit, liveDocuments, stored } = await open({ isLeaving: () => isRemoved });
    const editor = edit('home');
    await expect.poll(() => editor.provider.synced).toBe(true);
    const closed = new Promise((resolve) => editor.provider.once('connection-close', resolve));
    isRemoved = true;
    editor.text.insert(0, 'Hello');
    expect(await closed).toMatchObject({ code: 1012 });
    await liveDocuments.close();
    expect((await stored('home')).text).toBeUndefined();
  });

  /** As a move into a region does, and a state that is fetched from the leader. */
  function replaceReplica({ app: { databases } }: World, incarnation: string) {
    const placed = [{ name: 'pages', number: databases.numberOf('pages'), incarnation }];
    return databases.exchange({ placed, dropped: [] }, (operations) =>
      databases.store.commit(operations).then(() => true),
    );
  }

  it('is stored in the replica that takes the place of its own', async () => {
    const world = await openWithUnstored();
    await replaceReplica(world, world.app.databases.get('pages').incarnation);
    await expect.poll(async () => (await world.stored('home')).text).toBe('Hello');
  });

  it('is not stored in another database of the same name', async () => {
    const world = await openWithUnstored();
    await replaceReplica(world, '0123456789abcdef');
    expect(world.liveDocuments.metrics().liveDocuments).toBe(0);
    expect((await world.stored('home')).text).toBeUndefined();
  });

  it('is stored after it has lost a race with other writers', async () => {
    const { refused, stored } = await openWithUnstored(failure('conflict'));
    refused.mockClear();
    await expect.poll(() => refused.mock.calls.length).toBeGreaterThan(1);
    refused.mockRestore();
    await expect.poll(async () => (await stored('home')).text).toBe('Hello');
  });

  it('is stored by a node that stops, although the first attempt fails', async () => {
    const { liveDocuments, refused, stored } = await openWithUnstored();
    refused.mockReset().mockRejectedValueOnce(failure('no_leader'));
    await liveDocuments.close();
    expect((await stored('home')).text).toBe('Hello');
  });

  it('tells two people who changed the same line while they were apart, and shows both', async () => {
    const { app, edit, stored } = await open();
    await app.request('PUT', '/pages/plan', { text: 'Monday\nLunch at noon' });
    const [ann, ben] = [edit('plan'), edit('plan')];
    await expect.poll(() => ann.provider.synced && ben.provider.synced).toBe(true);
    ann.provider.disconnect();
    for (const [{ text }, when] of [
      [ann, 'one'],
      [ben, 'two'],
    ] as const) {
      text.delete(16, 4);
      text.insert(16, when);
    }
    await expect.poll(async () => (await stored('plan')).text).toBe('Monday\nLunch at two');
    ann.provider.connect();
    const notes = ben.doc.getMap('clashes');
    const both = ['Lunch at one', 'Lunch at two'];
    const clashes = () => [...notes.values()].map((note) => (note as typeof clash).sides.toSorted());
    const clash = { sides: both };
    await expect.poll(clashes).toEqual([both]);
    await expect.poll(async () => (await stored('plan')).text).toMatch(/^Monday\nLunch at (one two|two one)$/);
    const shown = async () => (await app.request('GET', '/pages/_collaborate/plan')).json.clashes.length;
    await expect.poll(shown).toBe(1);
    for (const key of notes.keys()) notes.delete(key);
    await expect.poll(shown).toBe(0);
  });
});

describe('the history of a text', () => {
  it('says who changed what and when, and survives a compaction', async () => {
    const { app, edit, stored } = await open({ limits: { versionMs: 0 } });
    const ann = edit('home');
    ann.provider.awareness.setLocalState({ user: { name: 'Ann' } });
    ann.text.insert(0, 'Hello');
    await expect.poll(async () => (await stored('home')).text).toBe('Hello');
    const ben = edit('home');
    ben.provider.awareness.setLocalState({ user: { name: 'Ben' } });
    await expect.poll(() => ben.read()).toBe('Hello');
    ben.text.insert(5, ' world');
    await expect.poll(async () => (await stored('home')).text).toBe('Hello world');
    app.databases.get('pages').compact();
    await expect.poll(async () => (await app.databases.get('pages').info()).compactRunning).toBe(false);
    const { json } = await app.request('GET', '/pages/_collaborate/home');
    expect(json.versions).toMatchObject([
      { version: 1, by: ['Ann'] },
      { version: 2, by: ['Ben'] },
    ]);
    expect((await app.request('GET', '/pages/_collaborate/home?version=1')).json.text).toBe('Hello');
    const compared = await app.request('GET', '/pages/_collaborate/home?version=2&since=1');
    expect(compared.json).toMatchObject({
      text: 'Hello world',
      changes: [{ text: 'Hello' }, { text: ' world', change: 'added', by: 'Ben' }],
    });
    expect((await app.request('GET', '/pages/_collaborate/home?version=9')).status).toBe(404);
    expect((await app.request('GET', '/pages/_collaborate/nothing')).status).toBe(404);
  });

  it('gets a version when the last editor leaves', async () => {
    const { app, edit } = await open();
    const ann = edit('home');
    const versions = async () => (await app.request('GET', '/pages/_collaborate/home')).json.versions?.length;
    ann.text.insert(0, 'Hello');
    await expect.poll(versions).toBe(1);
    ann.text.insert(5, ' again');
    await expect.poll(versions).toBe(2);
    expect((await app.request('GET', '/pages/_collaborate/home')).json.versions[1].time).toBeUndefined();
    ann.close();
    await expect
      .poll(async () => (await app.request('GET', '/pages/_collaborate/home')).json.versions[1].time)
      .toBeDefined();
  });

  it('gets a version when its writer leaves, although it is open at another node', async () => {
    const [here, there] = await openTwo({ limits: { takeoverDelayMs: 60_000 } });
    const [ann, watcher] = [here.edit('home'), there.edit('home')];
    for (const words of ['Hello', 'Oh, ']) {
      ann.text.insert(0, words);
      await expect.poll(async () => (await here.stored('home')).text).toBe(ann.read());
    }
    await expect.poll(watcher.read).toBe('Oh, Hello');
    ann.close();
    const versions = async () => (await here.app.request('GET', '/pages/_collaborate/home')).json.versions;
    await expect.poll(async () => (await versions()).at(-1).time).toBeDefined();
  });

  it.each([
    ['stays deleted when its last editor leaves', '', { status: 404 }],
    ['comes back with the words that are typed after its deletion', 'New', { text: 'New' }],
  ])('%s', async (_, typed, wanted) => {
    const { app, edit, liveDocuments, stored } = await open();
    const ann = edit('home');
    for (const words of ['Hello', 'Oh, ']) {
      ann.text.insert(0, words);
      await expect.poll(async () => (await stored('home')).text).toBe(ann.read());
    }
    await app.request('DELETE', `/pages/home?rev=${(await stored('home'))._rev}`);
    await expect.poll(ann.read).toBe('');
    ann.text.insert(0, typed);
    ann.close();
    await expect.poll(() => liveDocuments.metrics().liveDocuments).toBe(0);
    expect(await stored('home')).toMatchObject(wanted);
  });
});

describe('who may edit', () => {
  const basic = (user: string) => ({
    authorization: `Basic ${Buffer.from(`${user}:secret`).toString('base64')}`,
  });
  const admins = { admins: { root: 'secret' } };

  async function withUsers(changes?: Partial<LiveDocumentRegistryContext>): Promise<World> {
    const world = await open(changes, admins);
    const { request } = world.app;
    for (const name of ['ann', 'eve', 'far']) {
      const user = { name, password: 'secret', type: 'user', roles: [] };
      await request('PUT', `/_users/org.couchdb.user:${name}`, user, basic('root'));
    }
    const members = { names: ['ann', 'eve'], roles: [] };
    await request('PUT', '/pages/_security', { members }, basic('root'));
    return world;
  }

  const refused = (editor: LiveEditor) =>
    new Promise<string>((resolve) =>
      editor.provider.once('connection-error', (event) =>
        resolve(String((event as { readonly message?: string }).message)),
      ),
    );

  it('is asked like for every other request', async () => {
    const { app, edit } = await withUsers();
    expect(await refused(edit('home'))).toContain('401');
    expect(await refused(edit('home', { headers: basic('far') }))).toContain('403');
    expect(await refused(edit('_design/x', { headers: basic('root') }))).toContain('403');
    const page = { ...basic('ann'), origin: 'http://elsewhere.example' };
    expect(await refused(edit('home', { headers: page }))).toContain('403');
    const ann = edit('home', { headers: basic('ann') });
    ann.text.insert(0, 'Hello');
    await expect
      .poll(async () => (await app.request('GET', '/pages/home', undefined, basic('ann'))).json.text)
      .toBe('Hello');
  });

  it('is told by a token, for one document and a short time', async () => {
    const { app, edit } = await withUsers();
    const id = encodeURIComponent('C++ a/b?');
    const path = `/pages/_collaborate/${id}`;
    expect((await app.request('POST', path)).status).toBe(401);
    expect((await app.request('POST', path, undefined, basic('far'))).status).toBe(403);
    const { expires_in, token } = (await app.request('POST', path, undefined, basic('ann'))).json;
    const params = { token };
    edit(id, { params }).text.insert(0, 'Hello');
    await expect
      .poll(async () => (await app.request('GET', path, undefined, basic('ann'))).json)
      .toMatchObject({ id: 'C++ a/b?', versions: [{ by: ['ann'] }] });
    expect(await refused(edit('other', { params }))).toContain('401');
    expect((await app.request('POST', `${path}?token=${token}`)).status).toBe(401);
    const later = vi.spyOn(systemClock, 'now').mockReturnValue(Date.now() + expires_in * 1000);
    expect(await refused(edit(id, { params }))).toContain('401');
    later.mockRestore();
    const account = '/_users/org.couchdb.user:ann';
    const { json } = await app.request('GET', account, undefined, basic('root'));
    await app.request('PUT', account, { ...json, password: 'another' }, basic('root'));
    expect(await refused(edit(id, { params }))).toContain('401');
    const behindProxy = edit(id, { params: { token: 'of a proxy' }, headers: basic('eve') });
    await expect.poll(() => behindProxy.read()).toBe('Hello');
  });

  it('is decided by functions of design documents, and readers see what others type', async () => {
    const { app, edit } = await withUsers();
    const rule = "function (doc, old, user) { if (user.name === 'eve') throw { forbidden: 'Eve only reads.' }; }";
    await app.request('PUT', '/pages/_design/rules', { validate_doc_update: rule }, basic('root'));
    const [ann, eve] = [edit('home', { headers: basic('ann') }), edit('home', { headers: basic('eve') })];
    const told = vi.spyOn(console, 'warn').mockImplementation(() => {});
    await expect.poll(() => ann.provider.synced && eve.provider.synced).toBe(true);
    eve.text.insert(0, 'scribble');
    await expect.poll(() => told.mock.calls.flat().join()).toContain('Eve only reads.');
    ann.text.insert(0, 'Hello');
    await expect.poll(() => eve.read()).toContain('Hello');
    expect(ann.read()).toBe('Hello');
    const stored = async () => (await app.request('GET', '/pages/home', undefined, basic('ann'))).json.text;
    await expect.poll(stored).toBe('Hello');
  });

  it('is not decided by one user who opens all the documents or takes all the places', async () => {
    const { edit, liveDocuments } = await withUsers({ limits: { documentsMax: 10, editorsPerDocumentMax: 3 } });
    const eve = { headers: basic('eve') };
    const own = [...'aaabcdefghi'].map((id) => edit(id, eve));
    await expect.poll(() => own.every(({ provider }) => provider.synced)).toBe(true);
    expect(await refused(edit('j', eve))).toContain('503');
    const others = ['a', 'z'].map((id) => edit(id, { headers: basic('ann') }));
    await expect.poll(() => others.every(({ provider }) => provider.synced)).toBe(true);
    await expect.poll(() => liveDocuments.metrics()).toMatchObject({ liveDocuments: 10, editors: 12 });
  });

  it('is asked again while the connection is open', async () => {
    const { app, edit } = await withUsers();
    const eve = edit('home', { headers: basic('eve') });
    await expect.poll(() => eve.provider.synced).toBe(true);
    const closed = new Promise((resolve) => eve.provider.once('closed', resolve));
    const members = { names: ['ann'], roles: [] };
    await app.request('PUT', '/pages/_security', { members }, basic('root'));
    expect(await closed).toMatchObject({ code: 4403 });
  });
});

describe('limits', () => {
  const closed = (editor: LiveEditor) =>
    new Promise((resolve) => editor.provider.once('closed', (event) => resolve(event)));

  it('end connections that ask for too much, and name the cause', async () => {
    const { edit } = await open({ limits: { stateBytesMax: 10_000, presenceBytesMax: 1_000 } });
    const long = edit('home');
    await expect.poll(() => long.provider.synced).toBe(true);
    long.text.insert(0, 'x'.repeat(20_000));
    expect(await closed(long)).toEqual({ code: 4413, reason: 'The text and its history are too long.' });
    const loud = edit('home');
    await expect.poll(() => loud.provider.synced).toBe(true);
    loud.provider.awareness.setLocalState({ user: { name: 'x'.repeat(2_000) } });
    expect(await closed(loud)).toMatchObject({ code: 4413 });
  });

  it.each([
    ['liveMessageBytesMax', { messageBytesMax: 1_000 }],
    ['liveStateBytesMax', { stateBytesMax: 1_000 }],
    ['livePiecesMax', { piecesMax: 1_000 }],
    ['liveEditTimeMsMax', { editTimeMsMax: 0 }],
  ])('count an editor that %s closes', async (limit, limits) => {
    const { app, edit } = await open({ limits });
    const editor = edit('home');
    await expect.poll(() => editor.provider.synced).toBe(true);
    const update = craftUpdate([{ client: 1, pieces: times(1_001, () => ({ content: 'a' })) }]);
    editor.provider.ws?.send(encodeYjsUpdateMessage(update));
    expect(await closed(editor)).toMatchObject({ code: 4413 });
    expect((await app.request('GET', '/metrics')).text).toContain(`limit_refusals_total{limit="${limit}"} 1`);
  });

  it('let a full text open again, but no state with many more pieces', async () => {
    const { app, edit } = await open({ limits: { piecesMax: 1_000 } });
    const doc = new Doc();
    for (const id of ['full', 'more']) {
      for (let at = 0; at < 1_100; at++) doc.getText('text').insert(0, 'a');
      await app.request('PUT', `/pages/${id}`, yjsDocToBodyFields(doc));
    }
    const [full, more] = [edit('full'), edit('more')];
    const refused = await new Promise((resolve) => more.provider.once('connection-error', resolve));
    expect(refused).toMatchObject({ message: expect.stringContaining('413') });
    await expect.poll(() => full.text.length, { timeout: 10_000 }).toBe(1_100);
  });

  it('refuse to open a state whose values are nested too deeply', async () => {
    const { app, edit } = await open();
    const doc = new Doc();
    doc.getMap('notes').set('deep', JSON.parse(`${'['.repeat(300)}${']'.repeat(300)}`));
    await app.request('PUT', '/pages/home', yjsDocToBodyFields(doc));
    const refused = await new Promise((resolve) => edit('home').provider.once('connection-error', resolve));
    expect(refused).toMatchObject({ message: expect.stringContaining('413') });
  });

  it('end a connection for good whose message is too large', async () => {
    const { edit } = await open({ limits: { messageBytesMax: 10_000 } });
    const editor = edit('home');
    editor.text.insert(0, 'x'.repeat(11_000));
    expect(await closed(editor)).toEqual({ code: 4413, reason: 'The change is too large for one message.' });
  });

  it('count the presence of each person, not of the crowd that an editor sends back', async () => {
    const { edit } = await open({ limits: { presenceBytesMax: 1_000, unbatchedEditorsMax: 2 } });
    const crowd: LiveEditor[] = [];
    for (const letter of 'abcdef') {
      const { provider, text } = crowd[crowd.push(edit('home')) - 1]!;
      provider.awareness.setLocalState({ user: { name: letter.repeat(900) } });
      await expect.poll(() => provider.synced).toBe(true);
      text.insert(text.length, letter);
      const seen = () => crowd.map((each) => [each.provider.awareness.getStates().size, each.text.length]);
      await expect.poll(seen).toEqual(crowd.map(() => [crowd.length, crowd.length]));
    }
  });

  it('send a crowd the changes of a moment together', async () => {
    const batches = holdTimers();
    const limits = { unbatchedEditorsMax: 0, batchDelayPerEditorMs: batches.delayMs };
    const { edit, stored } = await open({ clock: batches.clock, limits });
    const [ann, ben] = [edit('home'), edit('home')];
    await expect.poll(() => ann.provider.synced && ben.provider.synced).toBe(true);
    const heard = vi.fn();
    ben.provider.ws?.addEventListener('message', heard);
    for (let at = 0; at < 100; at++) {
      ann.provider.awareness.setLocalState({ at });
      ann.text.insert(at, 'a');
    }
    await expect.poll(async () => (await stored('home')).text).toBe(ann.read());
    await batches.fireNext();
    await expect.poll(() => ben.provider.awareness.getStates().get(ann.doc.clientID)).toEqual({ at: 99 });
    expect(ben.read()).toBe(ann.read());
    // One message has the text, and one the cursors.
    expect(heard).toHaveBeenCalledTimes(2);
  });

  it('end a silent connection, but not while the node is too busy to read its answers', async () => {
    const { clock, delayMs: beatMs, fireNext } = holdTimers();
    const beatTwice = () => fireNext().then(fireNext);
    const { app, edit, liveDocuments, stored } = await open({ clock, limits: { beatMs } });
    const database = app.databases.get('pages');
    let allow = () => {};
    const validation = new Promise<undefined>((resolve) => {
      allow = () => resolve(undefined);
    });
    vi.spyOn(database, 'hasValidation', 'get').mockReturnValueOnce(true);
    const asked = vi.spyOn(database, 'refusalOf').mockReturnValue(validation);
    const editor = edit('home');
    await expect.poll(() => editor.provider.synced).toBe(true);
    const onClose = vi.fn();
    editor.provider.on('connection-close', onClose);
    for (const letter of 'ba') editor.text.insert(0, letter);
    await expect.poll(() => asked.mock.calls.length).toBe(1);
    await beatTwice();
    allow();
    await expect.poll(async () => (await stored('home')).text).toBe('ab');
    expect(onClose).not.toHaveBeenCalled();
    const socket = editor.provider.ws as unknown as WebSocket;
    socket.pause();
    await beatTwice();
    await expect.poll(() => liveDocuments.metrics().editors).toBe(0);
    socket.terminate();
  });

  it('keep a node from opening more than it has room for', async () => {
    const { app, edit } = await open({ limits: { documentsMax: 1, editorsPerDocumentMax: 1 } });
    const first = edit('home');
    await expect.poll(() => first.provider.synced).toBe(true);
    for (const id of ['home', 'other']) {
      const refused = new Promise((resolve) => edit(id).provider.once('connection-error', resolve));
      expect(String(((await refused) as { readonly message?: string }).message)).toContain('503');
    }
    expect((await app.request('GET', '/pages')).status).toBe(200);
  });

  it.each([
    ['text', 'a text', 4400],
    ['an unknown kind', Uint8Array.of(99), 4400],
    ['nonsense', Uint8Array.of(0, 2, 200, 1, 2, 3), 4400],
    // Yjs would make room for thirty million edits.
    ['the announcement of many edits', Uint8Array.of(0, 2, 9, 1, 128, 135, 167, 14, 5, 0, 0, 1), 4400],
  ])('close a connection that sends %s', async (_what, message, code) => {
    const { edit } = await open();
    const editor = edit('home');
    await expect.poll(() => editor.provider.synced).toBe(true);
    editor.provider.ws?.send(message);
    expect(await closed(editor)).toMatchObject({ code });
  });
});

describe('the memory of one user', () => {
  const text = 'x'.repeat(60_000);

  it('has room for no further document until he leaves one', async () => {
    const { app, edit, liveDocuments } = await open({ memoryOfUserBytesMax: 100_000, limits: { lingerMs: 600_000 } });
    for (const id of ['a', 'b', 'c']) await app.request('PUT', `/pages/${id}`, { text });
    const [a, b] = [edit('a'), edit('b')];
    await expect.poll(() => a.read() === text && b.read() === text).toBe(true);
    const c = edit('c');
    await new Promise((resolve) => c.provider.once('connection-error', resolve));
    expect(liveDocuments.metrics().liveDocuments).toBe(2);
    a.close();
    await expect.poll(() => c.read() === text, { timeout: 10_000 }).toBe(true);
  });

  it('counts a document once, however many of his editors have it open', async () => {
    // The text takes 63 KB, and the pieces of the eight writers up to 40 KB. A second count of the text would not fit.
    const { app, edit } = await open({ memoryOfUserBytesMax: 120_000 });
    await app.request('PUT', '/pages/home', { text });
    const crowd = Array.from({ length: 8 }, () => edit('home'));
    for (const editor of crowd) editor.text.insert(0, '!');
    // Each editor begins the page before it has read it, so line breaks come between them.
    const hasAll = (editor: LiveEditor) => editor.read().replaceAll('\n', '').length === text.length + 8;
    await expect.poll(() => crowd.every(hasAll)).toBe(true);
  });

  it('counts what his editors show, until they leave', async () => {
    const { edit, liveDocuments } = await open({ memoryOfUserBytesMax: 100_000 });
    const watcher = edit('home');
    const show = () => {
      const editor = edit('home');
      editor.provider.awareness.setLocalState({ text });
      return editor;
    };
    const isSeen = ({ doc }: LiveEditor) => watcher.provider.awareness.getStates().has(doc.clientID);
    const first = [show(), show()];
    await expect.poll(() => first.every(isSeen)).toBe(true);
    const { provider } = show();
    expect(await new Promise((resolve) => provider.once('closed', resolve))).toMatchObject({
      reason: expect.stringContaining('liveMemoryOfUserBytesMax'),
    });
    for (const editor of first) editor.close();
    await expect.poll(() => watcher.provider.awareness.getStates().size).toBe(1);
    await expect.poll(() => liveDocuments.metrics().editors).toBe(1);
    const later = show();
    await expect.poll(() => isSeen(later)).toBe(true);
  });

  it('counts what he types', async () => {
    const { edit } = await open({ memoryOfUserBytesMax: 50_000 });
    const editor = edit('home');
    await expect.poll(() => editor.provider.synced).toBe(true);
    const closed = new Promise((resolve) => editor.provider.once('connection-close', resolve));
    for (const more of [text, '!']) editor.text.insert(0, more);
    expect(await closed).toMatchObject({
      code: 4413,
      reason: expect.stringContaining('liveMemoryOfUserBytesMax'),
    });
  });
});
