/** A device moves to another node. It says `synced` only when that node has what it shows, and takes slow copying for no loss. */

import { describe, expect, it, type TestContext, vi } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { Database } from '../../src/storage/database/database.ts';
import { alone, inRegions, openNodes, timeout, until } from '../conformance/linked-nodes.ts';
import { ask } from '../conformance/node-requests.ts';
import { casesOfRun } from '../runner/cases.ts';
import { idsIn } from './lone-node.ts';

/** No replica takes a copy from the feed `source` until the returned function is called. */
function holdCopying({ onTestFinished }: TestContext, source: string): () => void {
  let release!: () => void;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const { insert, submit } = Database.prototype;
  vi.spyOn(Database.prototype, 'insert').mockImplementation(function (this: Database, ...given) {
    return released.then(() => insert.apply(this, given));
  });
  vi.spyOn(Database.prototype, 'submit').mockImplementation(function (this: Database, ...given) {
    const isHeld = this.leaderless !== undefined && this.incarnation !== source;
    return isHeld ? released.then(() => submit.apply(this, given)) : submit.apply(this, given);
  });
  onTestFinished(() => {
    release();
    vi.restoreAllMocks();
  });
  return release;
}

/** The device reaches only the node at which it is. `position` changes the position of its pulls. */
function phone({ onTestFinished }: TestContext, nodes: readonly TercetNode[]) {
  let at = nodes[0]!;
  let moving = new AbortController();
  const line = { answers: [] as string[], position: (text: string) => text };
  const device = openDevice(
    nodes.map(({ url }) => url),
    {
      storage: memoryStorage(),
      async fetch(url, init = {}) {
        if (!String(url).startsWith(`${at.url}/`)) throw new TypeError('no network');
        const signal = AbortSignal.any([init.signal!, moving.signal]);
        if (!String(url).endsWith('_sync')) return fetch(url, { ...init, signal });
        const answer = await fetch(url, { ...init, body: line.position(String(init.body)), signal });
        line.answers.push(await answer.clone().text());
        return answer;
      },
    },
  );
  onTestFinished(() => device.close());
  const notes = device.database('notes');
  async function moveTo(node: TercetNode): Promise<void> {
    at = node;
    moving.abort(new TypeError('no network'));
    moving = new AbortController();
    await until(() => notes.sync.node === node.url);
  }
  const sees = (id: string) => until(async () => (await idsIn(notes)).includes(id));
  return { line, moveTo, notes, sees };
}

const lag = /has not yet got everything/;

describe.each(
  casesOfRun<[string, readonly { region?: string }[], string]>(
    [
      ['regions', inRegions, 'multi-leader'],
      ['leaderless replicas', alone, 'leaderless&r=1&w=1'],
    ],
    [['leaders', alone, 'multi-leader']],
  ),
)('between %s', { timeout }, (_, options, strategy) => {
  /** The device has seen `new` at the first node, which has not passed it on. */
  async function ahead(context: TestContext) {
    const nodes = await openNodes(context, options, `/notes?strategy=${strategy}`);
    const release = holdCopying(context, nodes[0].databases.get('notes').incarnation);
    const device = phone(context, nodes);
    await ask(nodes[0], 'PUT /notes/new', {});
    await device.sees('new');
    await device.notes.synced();
    return { ...device, nodes, release };
  }

  it('a device is syncing for as long as the copy takes, and then synced by itself', async (context) => {
    const { line, moveTo, nodes, notes, release } = await ahead(context);
    const said = new Set<string>();
    notes.subscribe(
      () => notes.sync.node === nodes[2].url && said.add(`${notes.sync.state} ${notes.sync.refused.length}`),
    );
    await moveTo(nodes[2]);
    await until(() => notes.sync.reason !== undefined || said.has('synced 0') || said.has('synced 1'));
    expect(notes.sync).toMatchObject({ state: 'syncing', reason: expect.stringMatching(lag) });
    // The position names no wait that could end.
    expect(line.answers.at(-1)).not.toContain('~s');
    expect([[...said], await idsIn(notes)]).toEqual([['syncing 0'], ['new']]);
    release();
    await notes.synced();
    expect([(await ask(nodes[2], 'GET /notes/new')).status, [...said]]).toEqual([200, ['syncing 0', 'synced 0']]);
  });

  it('a device waits a while for a node that is gone, and then sets aside what only that one had', async (context) => {
    const { line, moveTo, nodes, notes } = await ahead(context);
    await nodes[0].close();
    await moveTo(nodes[2]);
    await until(() => line.answers.at(-1)!.includes('~s'));
    // The wait began long ago.
    line.position = (text) => text.replace(/~s\d+/, '~s1');
    await notes.synced();
    expect([await idsIn(notes), notes.sync.refused]).toMatchObject([[], [{ id: 'new', error: 'lost' }]]);
  });

  it('a device that got no old deletions shows no deleted document of a node that lags', async (context) => {
    const nodes = await openNodes(context, options, `/notes?strategy=${strategy}`);
    const docs = Array.from({ length: 500 }, (_, at) => ({ _id: `gone${at}`, _rev: '1-a', _deleted: true }));
    await ask(nodes[0], 'POST /notes/_bulk_docs', { docs, new_edits: false });
    const { rev } = (await ask(nodes[2], 'PUT /notes/old', {})).json;
    await until(async () => (await ask(nodes[0], 'GET /notes/old')).status === 200);
    const release = holdCopying(context, nodes[0].databases.get('notes').incarnation);
    await ask(nodes[0], `DELETE /notes/old?rev=${rev}`);
    const { line, moveTo, notes } = phone(context, nodes);
    await notes.synced();
    // The first node does not know how far the other one is, so that one sends all of its documents.
    line.position = (text) => text.replace(/~\d+-[\w.]+/g, '');
    await moveTo(nodes[2]);
    await until(() => lag.test(notes.sync.reason ?? ''));
    expect([line.answers.join().includes('"id":"old"'), await idsIn(notes)]).toEqual([true, []]);
    line.position = (text) => text;
    await moveTo(nodes[0]);
    release();
    await notes.synced();
    expect([await idsIn(notes), notes.sync.refused]).toEqual([[], []]);
  });

  // The feed of another region is always read from its beginning.
  if (options === alone)
    it('a device that roams gets no old document again', async (context) => {
      const nodes = await openNodes(context, options, `/notes?strategy=${strategy}`);
      await ask(nodes[0], 'PUT /notes/old', {});
      const { line, moveTo, notes, sees } = phone(context, nodes);
      for (const node of nodes) {
        await until(async () => (await ask(node, 'GET /notes/old')).status === 200);
        if (strategy !== 'multi-leader') await ask(node, 'POST /notes/_anti_entropy', {});
      }
      // The first node knows how far the others were with that document.
      await until(async () => (await ask(nodes[0], 'GET /notes')).json.update_seq.match(/~1-/g)?.length === 2);
      await ask(nodes[0], 'PUT /notes/first', {});
      await sees('first');
      await notes.synced();
      line.answers.length = 0;
      for (const [n, node] of [nodes[1], nodes[2], nodes[0], nodes[2]].entries()) {
        await moveTo(node);
        await ask(node, `PUT /notes/at${n}`, {});
        await sees(`at${n}`);
        await notes.synced();
      }
      expect(line.answers.filter((text) => /"id":"old"|"rewound":true/.test(text))).toEqual([]);
    });
});
