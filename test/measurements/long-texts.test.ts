import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { encodeYjsUpdateMessage } from '../../src/server/collaborate/editor-messages.ts';
import { craftUpdate, times } from '../end-to-end/crafted-edits.ts';
import { type Harness, openHarness, type TestNode } from '../end-to-end/harness.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { holdMsMax, type MainThreadProbe, openMainThreadProbe, probeMissing } from '../end-to-end/main-thread.ts';
import { createDatabase } from '../end-to-end/single-leader-cluster.ts';

let harness: Harness;
let probe: MainThreadProbe;
let node: TestNode;

async function send(method: string, path: string, body?: object) {
  const headers = { 'Content-Type': 'application/json' };
  const answer = await fetch(`${node.url}/${path}`, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  });
  return { status: answer.status, json: JSON.parse(await answer.text()) };
}

/** A text in which the people with these letters have each changed another tenth of the lines. */
function textOf(lines: number, changedBy = ''): string {
  const line = (at: number) => `${changedBy.includes('a----b----'[at % 10]!) ? 'new' : 'line'} ${at}\n`;
  return Array.from({ length: lines }, (_, at) => line(at)).join('');
}

async function makeConflict(database: string, ancestor: object, sides: readonly object[]): Promise<void> {
  const root = '0'.repeat(32);
  const paths = [[root], ...sides.map((_, at) => [String(at + 1).padStart(32, '0'), root])];
  for (const [at, body] of [ancestor, ...sides].entries()) {
    const _revisions = { start: paths[at]!.length, ids: paths[at] };
    const docs = [{ ...body, _id: 'plan', _rev: `${_revisions.start}-${paths[at]![0]}`, _revisions }];
    expect((await send('POST', `${database}/_bulk_docs`, { new_edits: false, docs })).json).toEqual([]);
  }
}

async function resolveBy(resolver: string, database: string): Promise<void> {
  await send('PUT', `${database}/_replication`, { resolver });
  const open = async () => (await send('GET', `${database}/_conflicts`)).json.total;
  await expect.poll(open, { timeout: 50_000 }).toBe(0);
}

async function expectNoHold(work: () => Promise<unknown>): Promise<void> {
  const heldMs = await probe.longestHoldMs([node], work);
  expect(heldMs).toBeLessThan(holdMsMax);
}

// skip: the probe reads the processor time of a thread from /proc.
describe.skipIf(probeMissing)('the main thread stays free', { timeout: 60_000 }, () => {
  beforeAll(async () => {
    harness = openHarness();
    probe = await openMainThreadProbe(harness);
    node = await harness.startNode({ environment: probe.environment });
  }, 60_000);
  afterAll(() => harness.close());

  test('while a node merges long texts', async () => {
    await createDatabase([node], 'texts', 'strategy=multi-leader');
    const [before, a, b, both] = ['', 'a', 'b', 'ab'].map((by) => ({ text: textOf(10_000, by) }));
    await makeConflict('texts', before!, [a!, b!]);
    await expectNoHold(() => resolveBy('text', 'texts'));
    expect((await send('GET', 'texts/plan')).json.text).toBe(both!.text);
  });

  test('while a node explains and merges sides with many fields', async () => {
    await createDatabase([node], 'fields', 'strategy=multi-leader');
    const many = Object.fromEntries(Array.from({ length: 30_000 }, (_, at) => [`f${at}`, at]));
    const sides = [{ a: 1 }, { b: 2 }].map((own) => ({ in: { ...many, ...own } }));
    await makeConflict('fields', { in: many }, sides);
    await expectNoHold(async () => {
      const { differences } = (await send('GET', 'fields/plan?explain_conflicts=true')).json;
      expect(differences).toMatchObject([{ field: 'in.a' }, { field: 'in.b' }]);
    });
    await expectNoHold(() => resolveBy('merge', 'fields'));
    expect((await send('GET', 'fields/plan')).json.in).toMatchObject({ a: 1, b: 2, f7: 7 });
  });

  test('while an editor opens a conflict of long texts', async () => {
    await createDatabase([node], 'opened', 'strategy=multi-leader');
    const text = textOf(30_000);
    await makeConflict('opened', { text }, [{ text: `first\n${text}` }, { text: `${text}last\n` }]);
    await expectNoHold(async () => {
      const editor = openEditor(node.url, 'opened', 'plan');
      await expect.poll(() => editor.read() === `first\n${text}last\n`, { timeout: 50_000 }).toBe(true);
      editor.close();
    });
  });

  test('while a client reads the history of a long text', async () => {
    await createDatabase([node], 'history', 'strategy=multi-leader&resolver=text');
    await send('PUT', 'history/plan', { text: textOf(40_000) });
    const { yjs } = (await send('GET', 'history/plan')).json;
    await createDatabase([node], 'copied', 'strategy=multi-leader');
    await send('PUT', 'copied/plan', { text: textOf(40_000, 'ab'), yjs });
    await expectNoHold(async () => expect((await send('GET', 'copied/_collaborate/plan')).status).toBe(200));
  });

  test('while an editor sends very many messages', async () => {
    await createDatabase([node], 'flood', 'strategy=multi-leader');
    await send('PUT', 'flood/plan', { text: textOf(2_000) });
    const socket = new WebSocket(`${node.url.replace('http', 'ws')}/flood/_collaborate/plan`);
    let answers = 0;
    socket.on('message', () => answers++);
    await once(socket, 'open');
    const askForAll = Uint8Array.of(0, 0, 1, 0);
    await expectNoHold(async () => {
      for (let sent = 0; sent < 3_000; sent++) socket.send(askForAll);
      await expect.poll(() => answers > 3_000 || socket.readyState === socket.CLOSED, { timeout: 50_000 }).toBe(true);
    });
    socket.terminate();
  });

  const long = craftUpdate([{ client: 1, pieces: [{ content: 'a'.repeat(40_000) }] }]);
  const everyOther = times(20_000, (at) => [39_998 - 2 * at, 1] as const);
  test.each([
    ['pieces at one place', [craftUpdate(times(1_500, (at) => ({ client: at, pieces: [{ content: 'a' }] })))]],
    ['deletions', [long, craftUpdate([], [[1, everyOther]]), craftUpdate([], [[1, [[1, 39_999]]]])]],
    [
      'pieces that follow unknown ones',
      [craftUpdate(times(5_000, (at) => ({ client: 2 + at, clock: 1, pieces: [{ content: 'a' }] }))), long],
    ],
  ])('while an editor sends very many %s, and the node stores and opens them', async (what, updates) => {
    const database = what.replaceAll(' ', '-');
    await createDatabase([node], database, 'strategy=multi-leader');
    const socket = new WebSocket(`${node.url.replace('http', 'ws')}/${database}/_collaborate/plan`);
    await once(socket, 'open');
    const last = craftUpdate([{ client: 10_000, pieces: [{ content: '!' }] }]);
    const stored = async () => (await send('GET', `${database}/plan`)).json;
    await expectNoHold(async () => {
      for (const update of [...updates, last]) socket.send(encodeYjsUpdateMessage(update));
      await expect.poll(async () => (await stored()).text, { timeout: 50_000 }).toContain('!');
      const { text, yjs } = await stored();
      await send('PUT', `${database}/copy`, { text, yjs });
      const editor = openEditor(node.url, database, 'copy');
      await expect.poll(() => editor.read() === text, { timeout: 50_000 }).toBe(true);
      editor.close();
    });
    socket.terminate();
  });

  test('while a client writes over a long text with a state', async () => {
    await createDatabase([node], 'over', 'strategy=multi-leader&resolver=text');
    const { rev } = (await send('PUT', 'over/plan', { text: textOf(40_000) })).json;
    const text = textOf(40_000, 'ab');
    await expectNoHold(() => send('PUT', 'over/plan', { _rev: rev, text }));
    expect((await send('GET', 'over/plan')).json).toMatchObject({ text, yjs: expect.any(String) });
  });
});
