/**
 * The law of erasing a live text: no editor brings a word back that was erased, whether it stays, types or returns. An editor
 * that has come after the erasure is never turned away, and its words are stored. A long run tries more stories.
 */

import { afterEach, describe, expect, it, vi } from 'vitest';
import { applyUpdate, encodeStateAsUpdate } from 'yjs';
import { SeededRandom } from '../../simulation/random.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import type { LiveEditor } from '../end-to-end/live-editors.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { closeAll, open, openLiveDocuments, openTwo, replicaOfPages, type World } from './live-world.ts';

afterEach(closeAll);

const stories = sizeOfRun(10, 200);
const soon = { interval: 2, timeout: 5_000 };
const limits = { pauseMs: 1, lingerMs: 60_000 };
/** While time stands still, a page does not store what is typed. */
const unhurried = { clock: { ...systemClock, monotonic: () => 0 }, limits: { lingerMs: 60_000 } };
/** Equal texts have equal Yjs authors, so a text that begins with these words again looks like the erased one. */
const heading = 'Minutes';

const wordsIn = (text: string): readonly string[] => text.match(/<\d+>/g) ?? [];

/** The code with which the node closes the editor, or 'synced'. */
function outcomeOf({ provider }: LiveEditor): Promise<number | 'synced'> {
  let outcome: number | 'synced' | undefined;
  provider.once('connection-close', (event) => {
    outcome ??= event?.code;
  });
  provider.on('sync', (isSynced) => {
    if (isSynced) outcome ??= 'synced';
  });
  return vi.waitUntil(() => outcome!, soon);
}

interface Person {
  editor: LiveEditor;
  isAway: boolean;
  /** Whether the text was erased since the editor was last connected. */
  isOutdated: boolean;
}

class Story {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #id: string;
  readonly #erased = new Set<string>();
  #people: Person[] = [];
  #kept: string[] = [];
  #count = 0;
  #close: () => Promise<void>;

  constructor(world: World, seed: number) {
    this.#world = world;
    this.#random = new SeededRandom(seed);
    this.#id = `page-${seed}`;
    this.#close = () => world.liveDocuments.close();
  }

  async play(): Promise<void> {
    await this.#restart();
    if (this.#random.chance(0.5)) await this.#put({ text: heading });
    const steps = [this.#arrive, this.#arrive, this.#type, this.#write, this.#leave, this.#leave, this.#return];
    for (let left = 16; left > 0; left--) {
      await this.#random.pick([...steps, this.#retitle, this.#restart, this.#erase, this.#erase]).call(this);
      await this.#check();
    }
    while (this.#people.some(({ isAway }) => isAway)) await this.#return();
    await this.#arrive();
    await this.#type();
    await this.#check();
    for (const { editor } of this.#people) editor.close();
    await this.#close();
  }

  #word(): string {
    return `<${this.#count++}>`;
  }

  async #stored() {
    const { json, status } = await this.#world.app.request('GET', `/pages/${this.#id}`);
    return status === 200 ? json : {};
  }

  /** Tries again when the live document has stored a version meanwhile. */
  async #put(fields: object): Promise<void> {
    const put = async () =>
      this.#world.app.request('PUT', `/pages/${this.#id}`, { ...(await this.#stored()), ...fields });
    await expect.poll(async () => (await put()).status, soon).toBe(201);
  }

  async #check(): Promise<void> {
    const kept = this.#kept.toSorted();
    await expect.poll(async () => wordsIn((await this.#stored()).text ?? '').toSorted(), soon).toEqual(kept);
    const present = this.#people.filter(({ isAway }) => !isAway).map(({ editor }) => editor);
    for (const { read } of present) await expect.poll(() => wordsIn(read()).toSorted(), soon).toEqual(kept);
    const states = present.map(({ doc }) => Buffer.from(encodeStateAsUpdate(doc)));
    const all = [Buffer.from((await this.#stored()).yjs ?? '', 'base64'), ...states].join();
    expect(wordsIn(all).filter((word) => this.#erased.has(word))).toEqual([]);
  }

  #pick(isAway: boolean): Person | undefined {
    const some = this.#people.filter((person) => person.isAway === isAway);
    return some.length === 0 ? undefined : this.#random.pick(some);
  }

  async #arrive(): Promise<void> {
    const editor = this.#world.edit(this.#id);
    if (this.#random.chance(0.3)) this.#typeInto(editor);
    expect(await outcomeOf(editor)).toBe('synced');
    this.#people.push({ editor, isAway: false, isOutdated: false });
    await this.#check();
  }

  #typeInto({ text }: LiveEditor): void {
    this.#kept.push(this.#word());
    text.insert(text.length, ` ${this.#kept.at(-1)}`);
  }

  async #type(): Promise<void> {
    const person = this.#pick(false);
    if (person !== undefined) this.#typeInto(person.editor);
  }

  async #write(): Promise<void> {
    const { text = '', yjs } = await this.#stored();
    this.#kept.push(this.#word());
    await this.#put({ text: `${text} ${this.#kept.at(-1)}`, yjs: yjs ?? undefined });
  }

  async #retitle(): Promise<void> {
    await this.#put({ title: this.#count++ });
  }

  async #leave(): Promise<void> {
    const person = this.#pick(false);
    person?.editor.close();
    if (person !== undefined) person.isAway = true;
  }

  async #return(person = this.#pick(true)): Promise<void> {
    if (person === undefined) return;
    const { isOutdated } = person;
    if (!isOutdated && this.#random.chance(0.5)) this.#typeInto(person.editor);
    Object.assign(person, { editor: this.#world.edit(this.#id, { doc: person.editor.doc }), isAway: false });
    const outcome = await outcomeOf(person.editor);
    expect(isOutdated ? [4404, 'synced'] : ['synced']).toContain(outcome);
    person.isOutdated = false;
    if (outcome !== 'synced') {
      person.editor.close();
      this.#people = this.#people.filter((other) => other !== person);
    }
    await this.#check();
  }

  async #restart(): Promise<void> {
    const present = this.#people.filter(({ isAway }) => !isAway);
    for (const { editor } of present) editor.close();
    for (const person of present) person.isAway = true;
    await this.#close();
    const again = openLiveDocuments(this.#world.app.databases, { limits });
    vi.spyOn(this.#world.liveDocuments, 'join').mockImplementation((...asked) => again.join(...asked));
    this.#close = () => again.close();
    for (const person of present) await this.#return(person);
  }

  async #erase(): Promise<void> {
    const { app } = this.#world;
    if (this.#kept.length === 0) return;
    const present = this.#people.filter(({ isAway }) => !isAway);
    const ends = present.map(({ editor }) => outcomeOf(editor));
    const way = this.#random.pick(['purge', 'null', 'delete']);
    const remove = async () => {
      const { _rev } = await this.#stored();
      if (way === 'delete') return (await app.request('DELETE', `/pages/${this.#id}?rev=${_rev}`)).status === 200;
      return (await app.request('POST', '/pages/_purge', { [this.#id]: [_rev] })).json.purged[this.#id].length > 0;
    };
    if (way === 'null') await this.#put({ text: `${heading}${' '.repeat(this.#erased.size)}`, yjs: null });
    else await expect.poll(remove, soon).toBe(true);
    if (way === 'delete') {
      for (const { editor } of present) await expect.poll(editor.read, soon).toBe('');
      await app.request('POST', '/pages/_compact', {});
      await app.databases.get('pages').compact();
    }
    expect(await Promise.all(ends)).toEqual(present.map(() => 4404));
    if (way !== 'null' && this.#random.chance(0.5)) await this.#put({ text: heading });
    for (const word of this.#kept.splice(0)) this.#erased.add(word);
    for (const person of this.#people) Object.assign(person, { isAway: true, isOutdated: true });
    for (const { editor } of present) editor.close();
  }
}

it.each(['keep', 'text'])('holds in random stories under the rule %s', { timeout: stories * 6_000 }, async (rule) => {
  const world = await open();
  await world.app.request('DELETE', '/pages');
  await world.app.request('PUT', `/pages?strategy=multi-leader&resolver=${rule}`);
  for (let seed = 0; seed < stories; seed++)
    await new Story(world, seed).play().catch((cause: unknown) => {
      throw new Error(`seed ${seed}`, { cause });
    });
});

it('gives up the words that are typed while the document is purged, and stores nothing', async () => {
  const { app, edit, liveDocuments, stored } = await open(unhurried);
  await app.request('PUT', '/pages/home', { text: 'secret' });
  const [typist, reader] = [edit('home'), edit('home')];
  await expect.poll(() => typist.read() + reader.read(), soon).toBe('secretsecret');
  typist.text.insert(6, '!');
  await expect.poll(reader.read, soon).toBe('secret!');
  const ends = [typist, reader].map(outcomeOf);
  await app.request('POST', '/pages/_purge', { home: [(await stored('home'))._rev] });
  expect(await Promise.all(ends)).toEqual([4404, 4404]);
  await liveDocuments.close();
  expect((await stored('home')).status).toBe(404);
});

it('erases a text that was only read, and then a history that ends with the same words', async () => {
  const { app, edit, stored } = await open({ limits });
  await app.request('PUT', '/pages/home', { text: 'secret' });
  for (const secret of ['', 'typed']) {
    const editor = edit('home');
    await outcomeOf(editor);
    editor.text.insert(0, secret);
    await expect.poll(async () => (await stored('home')).text, soon).toContain(secret);
    const end = outcomeOf(editor);
    await app.request('PUT', '/pages/home', { _rev: (await stored('home'))._rev, text: 'removed', yjs: null });
    expect(await end).toBe(4404);
  }
});

it('takes no text from a node that has not heard of the purge, and gives it none', async () => {
  let isLinked = false;
  const [purged, lagging] = await openTwo({ limits: { ...limits, rejoinDelayMs: 5 } }, () => isLinked);
  for (const { app } of [purged, lagging]) await app.request('PUT', '/pages/home', { text: 'secret' });
  await purged.app.request('POST', '/pages/_purge', { home: [(await purged.stored('home'))._rev] });
  const [fresh, old] = [purged.edit('home'), lagging.edit('home')];
  await Promise.all([fresh, old].map(outcomeOf));
  for (const { provider } of [fresh, old]) provider.awareness.setLocalState({ user: {} });
  isLinked = true;
  await expect
    .poll(() => [fresh, old].map(({ provider }) => provider.awareness.getStates().size), soon)
    .toEqual([2, 2]);
  expect([fresh.read(), old.read()]).toEqual(['', 'secret']);
  fresh.close();
  expect([await outcomeOf(lagging.edit('home', { doc: fresh.doc })), fresh.read()]).toEqual([1013, '']);
});

describe.each(['purged', 'written without its state'])('an old tab of a text that was %s', (way) => {
  async function twoTabs() {
    const { app, edit, stored } = await open({ limits });
    const old = edit('home', { isTab: true });
    expect(await outcomeOf(old)).toBe('synced');
    old.text.insert(0, 'SECRET');
    await expect.poll(async () => (await stored('home')).text, soon).toBe('SECRET');
    old.provider.disconnect();
    const erase = async () => {
      const { _rev } = await stored('home');
      if (way === 'purged') await app.request('POST', '/pages/_purge', { home: [_rev] });
      else await app.request('PUT', '/pages/home', { _rev, text: '', yjs: null });
      return (await stored('home')).text ?? '';
    };
    // The node adds a version when its last editor has left.
    await expect.poll(erase, soon).toBe('');
    const fresh = edit('home', { isTab: true });
    expect(await outcomeOf(fresh)).toBe('synced');
    return { fresh, old };
  }

  it('is closed although a new tab has told it of the erasure', async () => {
    const { old } = await twoTabs();
    old.provider.connect();
    expect(await outcomeOf(old)).toBe(4404);
  });

  it('gets the new tab closed at the first key that follows its words', async () => {
    const { fresh, old } = await twoTabs();
    const codes: number[] = [];
    fresh.provider.once('closed', ({ code }) => codes.push(code));
    old.provider.connectBc();
    fresh.text.insert(3, '!');
    await expect.poll(() => codes, soon).toEqual([4404]);
  });
});

it('takes no text from a node of its cluster that still has a replaced database', async () => {
  const [replaced, lagging] = await openTwo({ limits }, () => true, [{ ...replicaOfPages, identity: 'restored' }]);
  const old = lagging.edit('home');
  old.text.insert(0, 'spam');
  await expect.poll(async () => (await lagging.stored('home')).text, soon).toBe('spam');
  const fresh = replaced.edit('home');
  expect([await outcomeOf(fresh), fresh.read()]).toEqual(['synced', '']);
  old.close();
  expect(await outcomeOf(replaced.edit('home', { doc: old.doc }))).toBe(4404);
});

it('takes the keys of an editor that comes from the node-local database of another node', async () => {
  const nodeLocal = { strategy: 'multi-leader' } as const;
  const [first, second] = await openTwo({ limits }, () => false, [nodeLocal, nodeLocal]);
  const editor = first.edit('home');
  expect(await outcomeOf(editor)).toBe('synced');
  editor.close();
  editor.text.insert(0, 'tea');
  expect(await outcomeOf(second.edit('home', { doc: editor.doc }))).toBe('synced');
  await expect.poll(async () => (await second.stored('home')).text, soon).toBe('tea');
});

it('gives an editor no stamps while an older node would store them as an edit', async () => {
  const editor = (await open({ mayStampEditors: () => false })).edit('home');
  expect([await outcomeOf(editor), editor.doc.store.clients.size]).toEqual(['synced', 0]);
});

it('keeps the editors of a deleted document when another one is purged', async () => {
  const { app, edit, stored } = await open({ limits });
  for (const id of ['home', 'other']) await app.request('PUT', `/pages/${id}`, { text: 'old' });
  const editor = edit('home');
  await expect.poll(editor.read, soon).toBe('old');
  await app.request('DELETE', `/pages/home?rev=${(await stored('home'))._rev}`);
  await expect.poll(editor.read, soon).toBe('');
  await app.request('POST', '/pages/_purge', { other: [(await stored('other'))._rev] });
  editor.text.insert(0, 'new');
  await expect.poll(async () => (await stored('home')).text, soon).toBe('new');
});

it('keeps editors and their unstored words when a leaf is purged that they do not show', async () => {
  const { app, edit, liveDocuments, stored } = await open(unhurried);
  await app.request('DELETE', '/pages');
  await app.request('PUT', '/pages?strategy=multi-leader&resolver=keep');
  const tombstone = { _id: 'home', _rev: `1-${'a'.repeat(32)}`, _deleted: true };
  await app.request('PUT', '/pages/home', { text: 'kept' });
  await app.request('POST', '/pages/_bulk_docs', { docs: [tombstone], new_edits: false });
  const [typist, reader] = [edit('home'), edit('home')];
  await expect.poll(() => typist.read() + reader.read(), soon).toBe('keptkept');
  typist.text.insert(4, '!');
  await expect.poll(reader.read, soon).toBe('kept!');
  const { json } = await app.request('POST', '/pages/_purge', { home: [tombstone._rev] });
  expect(json.purged.home).toHaveLength(1);
  expect(await outcomeOf(edit('home'))).toBe('synced');
  await liveDocuments.close();
  expect((await stored('home')).text).toBe('kept!');
});

it('joins a node that has opened a text without knowing of a purge before it', async () => {
  const [knowing, other] = await openTwo({ limits });
  const { json } = await knowing.app.request('PUT', '/pages/home', { text: 'secret' });
  await knowing.app.request('POST', '/pages/_purge', { home: [json.rev] });
  for (const { app } of [knowing, other]) await app.request('PUT', '/pages/home', { text: 'new' });
  await outcomeOf(other.edit('home'));
  const editor = knowing.edit('home');
  expect([await outcomeOf(editor), editor.read()]).toEqual(['synced', 'new']);
});

/** Two nodes that are cut off have the same deleted document. Its editor on the first one has seen the deletion. */
async function deleteOnTwo() {
  const [first, second] = await openTwo({ limits }, () => false);
  const editor = first.edit('home');
  for (const { app, stored } of [first, second]) {
    await app.request('PUT', '/pages/home', { text: 'old' });
    if (app === first.app) await expect.poll(editor.read, soon).toBe('old');
    await app.request('DELETE', `/pages/home?rev=${(await stored('home'))._rev}`);
  }
  await expect.poll(editor.read, soon).toBe('');
  return { editor, first, second };
}

async function replicate(from: World, to: World): Promise<void> {
  const { json } = await from.app.request('GET', '/pages/home?revs=true');
  await to.app.request('POST', '/pages/_bulk_docs', { docs: [json], new_edits: false });
}

it('keeps an editor that has seen a deletion when another node begins the text again', async () => {
  const { editor, first, second } = await deleteOnTwo();
  second.edit('home').text.insert(0, 'new');
  await expect.poll(async () => (await second.stored('home')).text, soon).toBe('new');
  await replicate(second, first);
  await expect.poll(editor.read, soon).toBe('new');
});

it('lets the editor of a text that was typed again after its deletion move to a node that lags', async () => {
  const { editor, first, second } = await deleteOnTwo();
  editor.text.insert(0, 'new');
  await expect.poll(async () => (await first.stored('home')).text, soon).toBe('new');
  await replicate(first, second);
  editor.text.insert(3, ' words');
  await expect.poll(async () => (await first.stored('home')).text, soon).toBe('new words');
  const { _rev } = await first.stored('home');
  editor.close();
  // The text gets a version now, which is an edit that nobody has typed.
  await expect.poll(async () => (await first.stored('home'))._rev, soon).not.toBe(_rev);
  applyUpdate(editor.doc, Buffer.from((await first.app.request('GET', '/pages/home')).json.yjs, 'base64'));
  expect(await outcomeOf(second.edit('home', { doc: editor.doc }))).toBe('synced');
  await expect.poll(async () => (await second.stored('home')).text, soon).toBe('new words');
});

it('lets an editor move to a node that does not know of a deletion before the text', async () => {
  const { first, second } = await deleteOnTwo();
  await second.app.request('PUT', '/pages/home', { text: 'new' });
  await first.app.request('DELETE', '/pages');
  await first.app.request('PUT', '/pages');
  await replicate(second, first);
  const editor = second.edit('home');
  await expect.poll(editor.read, soon).toBe('new');
  editor.close();
  editor.text.insert(3, ' words');
  expect(await outcomeOf(first.edit('home', { doc: editor.doc }))).toBe('synced');
  await expect.poll(async () => (await first.stored('home')).text, soon).toBe('new words');
});
