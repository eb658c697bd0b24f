/** The law: words that an editor shows are stored, or its app is told. And no key undoes a restore or a purge. */

import type { EventEmitter } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encode } from 'lib0/encoding';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { writeSyncStep1 } from 'y-protocols/sync';
import { messageSync, type WebsocketProvider } from 'y-websocket';
import * as Y from 'yjs';
import { SeededRandom } from '../../simulation/random.ts';
import { SharedText, type TextOptions } from '../../src/sdk/device/text/text.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { runSwitchStrategyCommand } from '../../src/tools/cli/switch.ts';
import { type LiveEditorOptions, openEditor } from '../end-to-end/live-editors.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { blocksOf, paragraph, textOfBlock } from '../support/rich-texts.ts';
import { LoneNode } from './lone-node.ts';

const soon = { interval: 2, timeout: 5_000 };

async function scene() {
  const lone = await LoneNode.withNotes({ strategy: 'multi-leader', resolver: 'text' });
  const remote = lone.client.database<{ text: string; yjs: string }>('notes');
  const folder = await mkdtemp(join(tmpdir(), 'tercet-editors-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const target = [join(folder, 'backup'), '--url', lone.node.url];
  async function person(id = 'a', options: Partial<TextOptions> = {}) {
    const phone = lone.phone('notes', { resolver: 'text' });
    await phone.notes.synced();
    const draft = phone.notes.draft(id);
    await draft.ready;
    const send = () => draft.flush().then(() => phone.notes.synced());
    const refusals = () => phone.notes.sync.refused.map(({ document, error }) => `${error}: ${document.text}`);
    return { ...phone, draft, refusals, send, text: new SharedText(draft, { author: () => 'Ann', ...options }) };
  }
  return {
    lone,
    person,
    remote,
    stored: async (id = 'a') => (await remote.get(id))?.text,
    backUp: async () => expect(await runBackupCommand(target)).toBe(0),
    restore: async (flag = '--replace', { node } = lone) =>
      expect(await runRestoreCommand([target[0]!, '--url', node.url, '--database', 'notes', flag])).toBe(0),
  };
}

function providerOf({ node }: LoneNode, options: LiveEditorOptions): WebsocketProvider {
  const { close, provider } = openEditor(node.url, 'notes', 'a', { connect: false, ...options });
  onTestFinished(close);
  return provider;
}

async function connectEditor(lone: LoneNode, doc: Y.Doc, isTab = false): Promise<WebsocketProvider> {
  const provider = providerOf(lone, { connect: true, doc, isTab });
  await expect.poll(() => provider.synced, soon).toBe(true);
  return provider;
}

/** The code with which the node closes the editor for good, or 'synced'. */
function outcomeOfReturn(provider: WebsocketProvider): Promise<number | 'synced'> {
  return new Promise((resolve) => {
    provider.once('closed', ({ code }) => resolve(code));
    provider.once('sync', () => resolve('synced'));
    provider.connect();
  });
}

async function typedLiveAfterBackup(isTab = false) {
  const world = await scene();
  await world.remote.put({ _id: 'a', text: 'tea' } as never);
  await world.backUp();
  const doc = new Y.Doc();
  onTestFinished(() => doc.destroy());
  const provider = await connectEditor(world.lone, doc, isTab);
  doc.getText('text').insert(3, ' spam');
  await expect.poll(() => world.stored(), soon).toBe('tea spam');
  return { ...world, doc, provider };
}

describe('a closed text', () => {
  it.each([
    ['close', (text: SharedText) => text.close()],
    ['its editor', (text: SharedText) => text.doc.destroy()],
  ])('throws at each edit after %s, and its draft is not saved', async (_, close) => {
    const { person, stored } = await scene();
    const { draft, send, text } = await person();
    text.replace('tea');
    close(text);
    await send();
    expect([text.versions().length, draft.isSaved]).toEqual([1, true]);
    expect(() => text.shared.insert(0, 'green ')).toThrow('The text is closed');
    expect(() => text.doc.getMap('shapes').set('a', 1)).toThrow('The text is closed');
    await send();
    expect([draft.isSaved, draft.error?.message]).toEqual([false, expect.stringContaining('closed')]);

    new SharedText(draft, { author: () => 'Ann' }).replace('black tea');
    await send();
    expect([draft.isSaved, draft.error, await stored()]).toEqual([true, undefined, 'black tea']);
  });

  it('is saved if only its draft was closed', async () => {
    const { person, stored } = await scene();
    const { draft, text } = await person();
    await draft.close();
    text.replace('tea');
    expect(draft.isSaved).toBe(false);
    await expect.poll(() => stored(), soon).toBe('tea');
  });
});

describe('a second copy of Yjs', () => {
  /** The package's build for CommonJS has classes of its own. */
  function loadSecondCopy(): typeof Y {
    vi.spyOn(console, 'error').mockReturnValue();
    return createRequire(import.meta.url)('yjs');
  }

  it.each<[string, (doc: Y.Doc, other: typeof Y) => unknown]>([
    ['asks for its type', (doc, other) => doc.get('default', other.XmlFragment)],
    ['inserts a block', (doc, other) => doc.transact(() => blocksOf(doc).insert(0, [new other.XmlElement('p')]))],
    ['adds a shape', (doc, other) => doc.getMap('shapes').set('a', new other.Map())],
    ['adds a row', (doc, other) => doc.getArray('rows').push([new other.Map()])],
    [
      'is a provider',
      (doc, other) => {
        const remote = new other.Doc();
        remote.getText('text').insert(0, 'tea');
        other.applyUpdate(doc, other.encodeStateAsUpdate(remote));
      },
    ],
  ])('is named in an error when it %s, and nothing counts as saved', async (_, use) => {
    const { draft, send, text } = await (await scene()).person();
    expect(() => use(text.doc, loadSecondCopy())).toThrow(/two copies of Yjs.*npm dedupe/);
    expect(() => text.shared.insert(0, 'ham')).toThrow('two copies of Yjs');
    await send();
    expect([draft.isSaved, draft.value]).toEqual([false, undefined]);
    expect(draft.error?.message).toContain('two copies of Yjs');
  });
});

describe('during `tercet restore --replace`', () => {
  /** Ben writes before and after a backup. Ann's editor shows his later text when the database goes back. */
  async function restored(write: (text: SharedText) => void, change: typeof write, options?: Partial<TextOptions>) {
    const world = await scene();
    const ben = await world.person();
    write(ben.text);
    await ben.send();
    await world.backUp();
    change(ben.text);
    await ben.send();
    await ben.device.close();
    const ann = await world.person('a', options);
    await world.restore();
    await expect.poll(ann.refusals, soon).toHaveLength(1);
    return { ...world, ann };
  }
  const plain = () =>
    restored(
      (text) => text.replace('tea ham'),
      (text) => text.replace('tea spam'),
    );

  it('keys go into the lost version, which stays aside until the app retries it', async () => {
    const { ann, stored } = await plain();
    for (const key of ' and eggs') {
      ann.text.shared.insert(ann.text.shared.length, key);
      void ann.draft.flush();
      await Promise.resolve();
    }
    await ann.send();
    expect([await stored(), ann.refusals()]).toEqual(['tea ham', ['lost: tea spam and eggs']]);
    await ann.notes.retry(ann.notes.sync.refused[0]!);
    ann.text.shared.insert(0, 'hot ');
    await ann.send();
    expect([await stored(), ann.refusals()]).toEqual(['hot tea spam and eggs', []]);
  });

  it('a change of another field stays aside too', async () => {
    const { ann, stored } = await plain();
    ann.draft.change({ title: 'Lunch' });
    await ann.send();
    expect(await stored()).toBe('tea ham');
    expect(ann.notes.sync.refused).toMatchObject([{ error: 'lost', document: { title: 'Lunch' } }]);
  });

  it('a plain text shows the restored words once the app dismisses the lost version', async () => {
    const { ann, remote } = await plain();
    await ann.notes.dismiss(ann.notes.sync.refused[0]!);
    await expect.poll(() => String(ann.text.shared), soon).toBe('tea ham');
    ann.text.shared.insert(0, 'hot ');
    await ann.send();
    const { text, yjs } = (await remote.get('a'))!;
    expect([text, atob(yjs).includes('spam')]).toEqual(['hot tea ham', false]);
  });

  it.each(['tea spam', 'tea ham spam'])(
    'a key after `dismiss` deletes no word of "%s" for its author',
    async (later) => {
      const { lone, person, backUp, restore } = await scene();
      const ben = await person();
      ben.text.replace('tea ham');
      await ben.send();
      await backUp();
      ben.text.replace(later);
      await ben.send();
      const ann = await person();
      await ben.offline(async () => {
        await restore();
        await expect.poll(ann.refusals, soon).toHaveLength(1);
        await ann.notes.dismiss(ann.notes.sync.refused[0]!);
        await expect.poll(() => String(ann.text.shared), soon).toBe('tea ham');
        ann.text.shared.insert(0, 'hot ');
        await ann.send();
      });
      await ben.send();
      const texts = async () => (await lone.sidesOf<{ text: string }>('a')).map(({ text }) => text).join();
      // The order of the revision ids decides between a merge and a conflict.
      await expect.poll(texts, soon).toContain('spam');
      expect(await texts()).toContain('hot');
    },
  );

  it.each<[string, (text: SharedText) => void, (text: SharedText) => void]>([
    [
      'a rich text',
      ({ doc }) => blocksOf(doc).push([paragraph('tea ham')]),
      ({ doc }) => textOfBlock(doc, 0).delete(3, 4),
    ],
    ['a whiteboard', ({ doc }) => doc.getMap('shapes').set('a', 1), ({ doc }) => doc.getMap('shapes').set('a', 2)],
  ])('%s closes then, because its next edit would delete restored content', async (_, write, change) => {
    const onOutdated = vi.fn();
    const { ann } = await restored(write, change, { onOutdated });
    await ann.notes.dismiss(ann.notes.sync.refused[0]!);
    await expect.poll(() => onOutdated.mock.calls, soon).toHaveLength(1);
    expect(() => write(ann.text)).toThrow('The text is closed');
  });

  it('a live editor is closed for good', async () => {
    const { doc, provider, restore, stored } = await typedLiveAfterBackup();
    const closed = new Promise((resolve) => provider.once('closed', resolve));
    await restore();
    expect(await closed).toMatchObject({ code: 4404 });
    doc.getText('text').insert(0, '!');
    expect([provider.shouldConnect, await stored()]).toEqual([false, 'tea']);
  });
});

describe('a live editor that was away', () => {
  type World = Awaited<ReturnType<typeof typedLiveAfterBackup>>;

  it('brings no later word back after `--overwrite`', async () => {
    const { doc, provider, restore, stored } = await typedLiveAfterBackup();
    provider.disconnect();
    await restore('--overwrite');
    doc.getText('text').insert(0, 'hot ');
    provider.connect();
    await expect.poll(() => stored(), soon).toBe('hot tea');
  });

  it.each<[string, (world: World) => Promise<unknown>, string | undefined]>([
    ['`--replace`', ({ restore }) => restore(), 'tea'],
    [
      'its database was deleted and created again',
      ({ lone }) => lone.client.deleteDatabase('notes').then(() => lone.client.createDatabase('notes')),
      undefined,
    ],
  ])('is closed at each return after %s, and keeps its text', async (_, replace, text) => {
    const world = await typedLiveAfterBackup();
    const { doc, provider, stored } = world;
    provider.disconnect();
    await replace(world);
    for (const keys of ['', 'hot ']) {
      doc.getText('text').insert(0, keys);
      expect(await outcomeOfReturn(provider)).toBe(4404);
      expect([String(doc.getText('text')), await stored()]).toEqual([`${keys}tea spam`, text]);
    }
  });

  it.each<[string, (text: Y.Text) => void]>([
    ['typed', (text) => text.insert(0, 'hot ')],
    ['deleted', (text) => text.delete(0, 4)],
  ])('is closed if it has only %s since the backup', async (_, edit) => {
    const { backUp, doc, provider, restore, stored } = await typedLiveAfterBackup();
    await backUp();
    edit(doc.getText('text'));
    await expect.poll(() => stored(), soon).toBe(String(doc.getText('text')));
    provider.disconnect();
    await restore();
    expect([await outcomeOfReturn(provider), await stored()]).toEqual([4404, 'tea spam']);
  });

  it('goes on if the backup has all its edits, until a restore takes later ones away', async () => {
    const { backUp, doc, provider, restore, stored } = await typedLiveAfterBackup();
    provider.disconnect();
    await backUp();
    await restore();
    expect(await outcomeOfReturn(provider)).toBe('synced');
    provider.disconnect();
    doc.getText('text').insert(0, 'hot ');
    expect(await outcomeOfReturn(provider)).toBe('synced');
    await expect.poll(() => stored(), soon).toBe('hot tea spam');
    provider.disconnect();
    await restore();
    expect([await outcomeOfReturn(provider), await stored()]).toEqual([4404, 'tea spam']);
  });

  it('is closed if no node of 0.6.0 has ever seen it', async () => {
    const { doc, lone, provider, remote, restore } = await typedLiveAfterBackup();
    provider.disconnect();
    const unstamped = new Y.Doc();
    Y.applyUpdate(unstamped, Buffer.from((await remote.get('a'))!.yjs, 'base64'));
    expect(String(unstamped.getText('text'))).toBe(String(doc.getText('text')));
    await restore();
    const outcome = await outcomeOfReturn(providerOf(lone, { doc: unstamped }));
    knownDefect(() => expect(outcome).toBe(4404));
  });

  it('brings its keys to a database that was only switched, and stores no stamp', async () => {
    const { doc, lone, provider, remote, stored } = await typedLiveAfterBackup();
    provider.disconnect();
    expect(await runSwitchStrategyCommand(['notes', 'single-leader', '--url', lone.node.url])).toBe(0);
    doc.getText('text').insert(0, 'hot ');
    expect(await outcomeOfReturn(provider)).toBe('synced');
    await expect.poll(() => stored(), soon).toBe('hot tea spam');
    expect(atob((await remote.get('a'))!.yjs)).not.toContain('tercet:databases');
  });

  it("goes on with a device's text that has followed an erasure, and has sent a key since", async () => {
    const { lone, person, remote } = await scene();
    const ben = await person();
    ben.text.replace('tea SECRET');
    await ben.send();
    const provider = await connectEditor(lone, ben.text.doc);
    provider.disconnect();
    await remote.update('a', (page) => ({ ...page!, text: 'tea', yjs: null as never }));
    await expect.poll(() => String(ben.text.shared), soon).toBe('tea');
    ben.text.shared.insert(0, 'hot ');
    await ben.send();
    expect(await outcomeOfReturn(provider)).toBe('synced');
    const { text, yjs } = (await remote.get('a'))!;
    expect([text, atob(yjs).includes('SECRET')]).toEqual(['hot tea', false]);
  });

  it("is closed too if it shows a device's text, which gets no version from connecting", async () => {
    const { backUp, lone, person, restore, stored } = await scene();
    const ben = await person();
    ben.text.replace('tea');
    await ben.send();
    const provider = await connectEditor(lone, ben.text.doc);
    expect(ben.text.versions()).toHaveLength(1);
    ben.text.replace('tea ham');
    await ben.send();
    await backUp();
    const eve = await connectEditor(lone, new Y.Doc());
    eve.doc.getText('text').insert(0, 'spam ');
    await expect
      .poll(async () => [String(ben.text.shared), await stored()], soon)
      .toEqual(['spam tea ham', 'spam tea ham']);
    provider.disconnect();
    await restore();
    expect([await outcomeOfReturn(provider), await stored()]).toEqual([4404, 'tea ham']);

    const fresh = await connectEditor(lone, new Y.Doc());
    fresh.disconnect();
    fresh.doc.getText('text').insert(0, 'hot ');
    expect(await outcomeOfReturn(fresh)).toBe('synced');
    await expect.poll(() => stored(), soon).toBe('hot tea ham');
  });
});

describe('an old tab, which shares its document with a new one', () => {
  async function twoTabs() {
    const world = await typedLiveAfterBackup(true);
    world.provider.disconnect();
    await world.restore();
    return { ...world, fresh: await connectEditor(world.lone, new Y.Doc(), true) };
  }

  it('is closed, and so is the new one at its return', async () => {
    const { fresh, provider, stored } = await twoTabs();
    expect(await outcomeOfReturn(provider)).toBe(4404);
    fresh.disconnect();
    expect([await outcomeOfReturn(fresh), await stored()]).toEqual([4404, 'tea']);
  });

  it.each<[string, (fresh: WebsocketProvider) => void]>([
    ['the first key that follows its words', ({ doc }) => doc.getText('text').insert('tea spam'.length, '!')],
    [
      'its `resyncInterval`',
      ({ doc, ws }) => ws!.send(Uint8Array.of(messageSync, ...encode((message) => writeSyncStep1(message, doc)))),
    ],
  ])('gets the new one closed at %s', async (_, act) => {
    const { fresh, provider, stored } = await twoTabs();
    const closed = vi.fn();
    fresh.once('closed', ({ code }) => closed(code));
    provider.connectBc();
    act(fresh);
    await expect.poll(() => closed.mock.calls, soon).toEqual([[4404]]);
    expect(await stored()).toBe('tea');
  });

  it('gets the new one closed if its words arrive in the middle of connecting', async () => {
    const { lone, provider, stored } = await twoTabs();
    const third = providerOf(lone, { isTab: true });
    const closed = vi.fn();
    third.once('closed', ({ code }) => closed(code));
    third.connect();
    (third.ws as unknown as EventEmitter).prependOnceListener('message', () => provider.connectBc());
    await expect.poll(() => closed.mock.calls, soon).toEqual([[4404]]);
    expect(await stored()).toBe('tea');
  });

  it('is closed too if a device had saved its document before the backup', async () => {
    const { backUp, lone, person, restore, stored } = await scene();
    const ben = await person();
    const old = await connectEditor(lone, ben.text.doc, true);
    ben.text.replace('tea');
    await ben.send();
    await expect.poll(() => stored(), soon).toBe('tea');
    await backUp();
    (await connectEditor(lone, new Y.Doc())).doc.getText('text').insert(0, 'spam ');
    await expect.poll(() => String(ben.text.shared), soon).toBe('spam tea');
    old.disconnect();
    await ben.device.close();
    await restore();
    await connectEditor(lone, new Y.Doc(), true);
    expect([await outcomeOfReturn(old), await stored()]).toEqual([4404, 'tea']);
  });

  it('is closed too if the node has let in a tab that had left before the backup', async () => {
    const { backUp, doc, lone, provider, restore, stored } = await typedLiveAfterBackup(true);
    const third = await connectEditor(lone, new Y.Doc(), true);
    third.disconnect();
    await backUp();
    doc.getText('text').insert(0, 'hot ');
    await expect.poll(() => stored(), soon).toBe('hot tea spam');
    provider.disconnect();
    await restore();
    expect(await outcomeOfReturn(third)).toBe('synced');
    const outcome = await outcomeOfReturn(provider);
    knownDefect(() => expect(outcome).toBe(4404));
  });

  it('keeps out no new editor if an app had stored its state before the backup', async () => {
    const { backUp, doc, lone, provider, remote, restore, stored } = await typedLiveAfterBackup();
    provider.disconnect();
    const yjs = Buffer.from(Y.encodeStateAsUpdate(doc)).toString('base64');
    await remote.update('a', (page) => ({ ...page!, yjs }));
    await backUp();
    await restore();
    const fresh = await connectEditor(lone, new Y.Doc());
    fresh.disconnect();
    fresh.doc.getText('text').insert(0, 'hot ');
    expect(await outcomeOfReturn(fresh)).toBe('synced');
    await expect.poll(() => stored(), soon).toBe('hot tea spam');
  });
});

describe('a live editor that goes to another cluster', () => {
  it('is closed if that has a backup of its database, until an operator deletes the note of that', async () => {
    const [{ doc, restore }, other] = [await typedLiveAfterBackup(), await scene()];
    await restore('--replace', other.lone);
    const provider = providerOf(other.lone, { doc });
    expect([await outcomeOfReturn(provider), await other.stored()]).toEqual([4404, 'tea']);
    await fetch(`${other.lone.node.url}/_users/_local/tercet-restored-from`, { method: 'DELETE' });
    expect(await outcomeOfReturn(provider)).toBe('synced');
    await expect.poll(() => other.stored(), soon).toBe('tea spam');
  });

  it('goes on there if the backup has all its edits', async () => {
    const [{ backUp, doc, provider, restore }, other] = [await typedLiveAfterBackup(), await scene()];
    provider.disconnect();
    await backUp();
    await restore('--replace', other.lone);
    const moved = await connectEditor(other.lone, doc);
    moved.disconnect();
    doc.getText('text').insert(0, 'hot ');
    expect(await outcomeOfReturn(moved)).toBe('synced');
    await expect.poll(() => other.stored(), soon).toBe('hot tea spam');
  });

  it('brings its text into a database of the same name that is no backup of its own', async () => {
    const [{ doc }, other] = [await typedLiveAfterBackup(), await scene()];
    await connectEditor(other.lone, doc);
    await expect.poll(() => other.stored(), soon).toBe('tea spam');
  });
});

it("a form's draft begins a new document once it has heard of a purge, and keeps an earlier key with its document", async () => {
  const { lone, remote } = await scene();
  const { notes, offline } = lone.phone('notes');
  await notes.put({ _id: 'a', text: 'tea' });
  const draft = notes.draft('a');
  await Promise.all([draft.ready, notes.synced()]);
  const purge = async () => lone.post('/notes/_purge', { a: [(await remote.get('a'))!._rev] });
  const send = () => draft.flush().then(() => notes.synced());
  await offline(async () => {
    await purge();
    draft.change({ title: 'L' });
    await draft.flush();
  });
  await send();
  expect(await remote.get('a')).toMatchObject({ text: 'tea', title: 'L' });

  await purge();
  await expect.poll(() => draft.value, soon).toBeUndefined();
  draft.change({ title: 'M' });
  await send();
  expect(await remote.get('a')).toEqual({ _id: 'a', _rev: expect.any(String), title: 'M' });
});

it('stores no purged word again, whenever keys are typed, and lists the keys that it does not store', async () => {
  const { lone, person, remote } = await scene();
  for (let seed = 0; seed < sizeOfRun(20, 400); seed++) {
    const [random, id] = [new SeededRandom(seed), `note${seed}`];
    const ann = await person(id);
    ann.text.replace('SECRET');
    await ann.send();
    const keys: string[] = [];
    const type = async () => {
      keys.push(`<${keys.length}>`);
      ann.text.shared.insert(0, keys.at(-1)!);
      if (random.chance(0.5)) await ann.draft.flush();
    };
    const purge = async () => {
      await lone.post('/notes/_purge', { [id]: [(await remote.get(id))!._rev] });
      if (random.chance(0.3)) await lone.post('/notes', { _id: id, text: 'anew' });
    };
    await (random.chance(0.5) ? ann.offline(() => purge().then(type)) : purge());
    for (let left = 3; left > 0; left--) await random.pick([type, type, ann.send])();
    await ann.send();
    const sides = await remote.get(id).then((found) => (found ? lone.sidesOf<{ text: string; yjs: string }>(id) : []));
    expect(sides.map(({ text, yjs }) => text + atob(yjs)).join(), `seed ${seed}`).not.toContain('SECRET');
    const kept = [...sides.map(({ text }) => text), ...ann.refusals()].join();
    for (const key of keys) expect(kept, `seed ${seed}`).toContain(key);
    await ann.device.close();
  }
});
