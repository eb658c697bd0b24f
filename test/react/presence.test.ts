/** `usePresence` in Chromium, with people at different nodes of a cluster. */

import { once } from 'node:events';
import * as fc from 'fast-check';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { decodeAwarenessMessage, encodeAwarenessMessage } from '../../src/sdk/react/awareness-messages.ts';
import { newcomer, tokenFor } from '../device/people-world.ts';
import { ReactWorld, shown } from './react-world.ts';

const world = new ReactWorld(3);

const enter = (page: Page, state: object = {}) =>
  page.evaluate(`page.probe({ others: (hooks) => hooks.usePresence(page.device, db(), ${JSON.stringify(state)}) })`);
const others = (page: Page) => shown(page, 'page.latest.others');
const peer = (person: string, state: object = {}) => ({ key: expect.any(String), user: `test:${person}`, state });
const signedBy = async (person: string) => ({ headers: { authorization: `Bearer ${await tokenFor(person)}` } });
const startingAt = (at: number) => [...world.urls.slice(at), ...world.urls.slice(0, at)];

it('reads the messages that it writes', async () => {
  const entry = fc.record({
    client: fc.maxSafeNat(),
    clock: fc.nat(),
    json: fc.string({ unit: 'grapheme', size: 'medium' }),
  });
  await fc.assert(
    fc.property(
      entry,
      (each) => void expect([...decodeAwarenessMessage(encodeAwarenessMessage(each))]).toEqual([each]),
    ),
  );
});

it('shows a reader and a manager to each other over one connection each, until one leaves or loses the right', async () => {
  const [ann, ben] = [newcomer(), newcomer()];
  const rows = world.client(ann).database(await world.client(ann).newDatabase('multi-leader'));
  await world.client(ben).join((await rows.invite({ right: 'read' })).code);
  await world.rightsSpread(rows.name);
  const [annPage, benPage] = [await world.page(ann, rows.name), await world.page(ben, rows.name, startingAt(1))];
  await enter(annPage, { card: '한' });
  await enter(benPage);
  await others(benPage).toEqual([peer(ann, { card: '한' })]);
  await others(annPage).toEqual([peer(ben)]);

  const sockets = () => annPage.asked.filter((url) => url.startsWith('ws')).length;
  const before = sockets();
  await annPage.evaluate(`page.probe({
    others: (hooks) => hooks.usePresence(page.device, db(), { card: 'b' }),
    pointer: (hooks) => hooks.usePresence(page.device, db(), { x: 1 }),
  })`);
  await others(benPage).toEqual([peer(ann, { card: 'b', x: 1 })]);
  await shown(annPage, 'page.latest.pointer').toEqual([peer(ben)]);
  await enter(annPage, { card: 'c' });
  await others(benPage).toEqual([peer(ann, { card: 'c' })]);
  expect([sockets(), await annPage.evaluate('page.counts().sockets')]).toEqual([before, 1]);

  await benPage.evaluate(
    `page.probe({ others: (hooks) => hooks.usePresence(page.device, db(), {}, { channel: 'a/b?' }) })`,
  );
  await others(annPage).toEqual([]);
  await enter(benPage);
  await others(annPage).toEqual([peer(ben)]);
  await rows.setRight(`test:${ben}`, 'none');
  await others(annPage).toEqual([]);
  await others(benPage).toEqual([]);
  await annPage.evaluate('page.render()');
  await shown(annPage, 'page.counts().sockets').toBe(0);
  expect(await rows.find({}).page()).toMatchObject({ documents: [] });
});

it('asks nothing for a database that is offline or not created yet, and joins later', async () => {
  const ann = newcomer();
  const page = await world.page(ann, '');
  const refused: string[] = [];
  page.on(
    'response',
    (response) => response.url().includes('_collaborate') && !response.ok() && refused.push(response.url()),
  );
  await page.context().setOffline(true);
  const name = await page.evaluate<string>(`name = page.device.newDatabase('multi-leader')`);
  await enter(page);
  await shown(page, 'db().sync.state').toBe('offline');
  expect(page.asked.filter((url) => url.includes('_collaborate'))).toEqual([]);
  await page.context().setOffline(false);
  await enter(await world.page(ann, name), { tab: 2 });
  await others(page).toEqual([peer(ann, { tab: 2 })]);
  expect(refused).toEqual([]);
});

it('leaves out states of another shape, and reports an own state that is too large', async () => {
  const ann = newcomer();
  const { name } = await world.database([ann]);
  const page = await world.page(ann, name);
  await enter(page);
  await shown(page, 'page.counts().sockets').toBe(1);
  const socket = new WebSocket(
    `${world.urls[0]!.replace('http', 'ws')}/${name}/_collaborate/tercet:presence:`,
    await signedBy(ann),
  );
  onTestFinished(() => socket.close());
  await once(socket, 'open');
  const states = [5, 'a', [], {}, { state: null }, { state: [] }, { user: {}, state: {} }, { state: { isLast: true } }];
  for (const [client, state] of states.entries())
    socket.send(encodeAwarenessMessage({ client, clock: 1, json: JSON.stringify(state) }));
  await others(page).toEqual([{ key: '7', state: { isLast: true } }]);
  await enter(page, { text: 'a'.repeat(70_000) });
  await expect.poll(() => page.errors[0]).toContain('too large');
  await enter(page);
  await others(page).toHaveLength(1);
  page.errors.length = 0;
});

it('finds the one owner of a leaderless database from each node', async () => {
  const ann = newcomer();
  const { name } = await world.database([ann], { strategy: 'leaderless', n: 1, r: 1, w: 1 });
  const pages = await Promise.all([0, 1, 2].map((at) => world.page(ann, name, startingAt(at))));
  for (const page of pages) await enter(page);
  for (const page of pages) await others(page).toHaveLength(2);
});

it('goes on at another node when its node stops', async () => {
  const [ann, ben] = [newcomer(), newcomer()];
  const { name } = await world.database([ann, ben]);
  const [annPage, benPage] = [await world.page(ann, name, startingAt(2)), await world.page(ben, name)];
  await enter(annPage);
  await enter(benPage);
  await others(benPage).toEqual([peer(ann)]);
  await world.nodes.pop()!.close();
  await enter(annPage, { moved: true });
  await others(benPage).toEqual([peer(ann, { moved: true })]);
  await others(annPage).toEqual([peer(ben)]);
});
