import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { Doc } from 'yjs';
import { type Harness, openHarness, type TestNode } from './harness.ts';
import { type LiveEditor, type LiveEditorOptions, openEditor } from './live-editors.ts';
import { createDatabase, untilStatus } from './single-leader-cluster.ts';

let harness: Harness;
let nodes: readonly TestNode[];
const editors: LiveEditor[] = [];

beforeAll(async () => {
  harness = openHarness();
  nodes = await harness.startCluster(3);
}, 60_000);
afterEach(() => {
  for (const editor of editors.splice(0)) editor.close();
});
afterAll(() => harness.close());

function edit(node: TestNode, database: string, id: string, options?: LiveEditorOptions): LiveEditor {
  const editor = openEditor(node.url, database, id, options);
  editors.push(editor);
  return editor;
}

test.each(['single-leader', 'multi-leader', 'leaderless'])(
  'in a %s database people at all nodes type into one text, which every node then has',
  async (strategy) => {
    const database = `pages-${strategy}`;
    await createDatabase(nodes, database, `strategy=${strategy}`);
    const [ann, ben, eve] = nodes.map((node) => edit(node, database, 'home')) as [LiveEditor, LiveEditor, LiveEditor];
    ann.text.insert(0, 'Hello');
    await expect.poll(() => ben.read()).toBe('Hello');
    ben.text.insert(5, ' world');
    await expect.poll(() => eve.read()).toBe('Hello world');
    eve.provider.awareness.setLocalState({ user: { name: 'Eve' } });
    const shown = () => [...ann.provider.awareness.getStates().values()].map((state) => state.user?.name);
    await expect.poll(shown).toContain('Eve');
    for (const { url } of nodes) {
      const stored = async () => (await untilStatus(200, 'GET', `${url}/${database}/home`)).json.text;
      await expect.poll(stored).toBe('Hello world');
    }
  },
  60_000,
);

test('a document with attachments keeps them, whichever node its editors are connected to', async () => {
  await createDatabase(nodes, 'pictures', 'strategy=single-leader');
  for (const node of nodes) {
    const url = `${node.url}/pictures/${node.name}`;
    const picture = { content_type: 'text/plain', data: 'cGljdHVyZQ==' };
    await untilStatus(201, 'PUT', url, { text: 'Hello', _attachments: { picture } });
    const editor = edit(node, 'pictures', node.name);
    await expect.poll(() => editor.read()).toBe('Hello');
    editor.text.insert(5, ' world');
    const stored = async () => (await untilStatus(200, 'GET', url)).json;
    await expect.poll(stored).toMatchObject({ text: 'Hello world', _attachments: { picture: { length: 7 } } });
  }
}, 60_000);

test('an edit settles the conflict that its page has merged, at the leader and at followers', async () => {
  await createDatabase(nodes, 'sides', 'strategy=single-leader');
  for (const node of nodes) {
    const url = `${node.url}/sides/${node.name}`;
    for (const [path, text] of Object.entries({ a: 'tea', ba: 'milk\ntea', ca: 'tea\nham' })) {
      const ids = [...path].map((digit) => digit.repeat(32));
      const body = { _rev: `${ids.length}-${ids[0]}`, _revisions: { start: ids.length, ids }, text };
      await untilStatus(201, 'PUT', `${url}?new_edits=false`, body);
    }
    const stored = async () => (await untilStatus(200, 'GET', `${url}?conflicts=true`)).json;
    const editor = edit(node, 'sides', node.name);
    await expect.poll(editor.read).toBe('milk\ntea\nham');
    editor.text.insert(0, 'hot ');
    await expect.poll(stored).toMatchObject({ text: 'hot milk\ntea\nham' });
    expect(await stored()).not.toHaveProperty('_conflicts');
  }
}, 60_000);

test.each(['single-leader', 'multi-leader'])(
  'a killed node of a %s database costs no keystroke: its editors go on at another one',
  async (strategy) => {
    const database = `killed-${strategy}`;
    await createDatabase(nodes, database, `strategy=${strategy}`);
    const [first, second] = nodes as [TestNode, TestNode];
    const [ann, ben, eve] = [first, first, second].map((node) => edit(node, database, 'home')) as [
      LiveEditor,
      LiveEditor,
      LiveEditor,
    ];
    await expect.poll(() => [ann, ben, eve].every(({ provider }) => provider.synced)).toBe(true);
    const words = Array.from({ length: 60 }, (_, at) => `w${at}`);
    for (const [at, word] of words.entries()) {
      const { text } = [ann, ben, eve][at % 3]!;
      text.insert(text.length, `${word} `);
      if (at === 40) await first.kill();
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    const moved = [ann, ben].map((editor) => {
      editor.close();
      return edit(second, database, 'home', { doc: editor.doc });
    });
    const read = (text: string) => text.trim().split(/\s+/).toSorted();
    for (const editor of [...moved, eve]) await expect.poll(() => read(editor.read())).toEqual(words.toSorted());
    await first.start();
    for (const { url } of nodes) {
      const stored = async () => (await untilStatus(200, 'GET', `${url}/${database}/home`)).json.text;
      await expect.poll(stored).toBe(eve.read());
    }
  },
  90_000,
);

test.each(['single-leader', 'multi-leader', 'leaderless'])(
  'a restarted node takes the keys of an editor that was away from a %s database, unless that was created again',
  async (strategy) => {
    const database = `away-${strategy}`;
    const [first, second, third] = nodes as [TestNode, TestNode, TestNode];
    const doc = new Doc();
    /** Types without a connection, and connects. Gives the code with which the node closes the editor for good, or 'synced'. */
    async function bring(keys: string, node: TestNode): Promise<number | 'synced'> {
      doc.getText('text').insert(0, keys);
      const { close, provider } = edit(node, database, 'home', { doc });
      return new Promise<number | 'synced'>((resolve) => {
        provider.once('closed', ({ code }) => resolve(code));
        provider.once('sync', () => resolve('synced'));
      }).finally(close);
    }
    const restart = () => third.kill().then(() => third.start());
    await createDatabase(nodes, database, `strategy=${strategy}`);
    expect([await bring('', first), await bring('tea', second)]).toEqual(['synced', 'synced']);
    await restart();
    expect(await bring('hot ', third)).toBe('synced');
    const stored = async () => (await untilStatus(200, 'GET', `${first.url}/${database}/home`)).json.text;
    await expect.poll(stored).toBe('hot tea');

    await untilStatus(200, 'DELETE', `${first.url}/${database}`);
    for (const { url } of nodes) await untilStatus(404, 'GET', `${url}/${database}`);
    await createDatabase(nodes, database, `strategy=${strategy}`);
    await restart();
    for (const node of nodes) expect(await bring('', node)).toBe(4404);
    await untilStatus(404, 'GET', `${first.url}/${database}/home`);
  },
  90_000,
);
