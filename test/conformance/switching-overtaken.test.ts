/**
 * A whole switch takes place while requests are under way. The law: each one is then answered as if it had just come to the node
 * that its client asked. Another leader's answer would show revisions and a feed which that node does not have.
 */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { Agent, type ClientRequest, request } from 'node:http';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { SessionConsistencyManager } from '../../src/server/sessions/session-consistency.ts';
import { AttachmentBlobStore } from '../../src/storage/database/storage/blobs.ts';
import { call, ok, openWorld } from './replication-world.ts';
import { openCluster, switchTo } from './switching-world.ts';

const world = openWorld();
const multi = { strategy: 'multi-leader' };
let urls: readonly string[];

beforeAll(async () => {
  urls = (await openCluster(world, [undefined, undefined, undefined])).map(({ url }) => url);
}, 60_000);

afterAll(() => world.close());

/** The last write has a body that a node passes on without keeping it. */
const writesTo = (databaseUrl: string, headers: Record<string, string> = {}) =>
  [10, 200_000].map((length) =>
    fetch(`${databaseUrl}/_bulk_docs`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify({ docs: [{ text: 'x'.repeat(length) }] }),
    }),
  );

/** Keeps back the writes and feeds that nodes forward to each other, until they are released. */
function holdForwarded(): (() => void)[] {
  const agent = Agent.prototype as Agent & { addRequest(sent: ClientRequest, options: object): void };
  const { addRequest } = agent;
  const held: (() => void)[] = [];
  vi.spyOn(agent, 'addRequest').mockImplementation(function (this: Agent, sent, options) {
    const send = () => addRequest.call(this, sent, options);
    if (sent.hasHeader('tercet-forwarded') && /_bulk_docs|_changes/.test(sent.path)) held.push(send);
    else send();
  });
  return held;
}

/** The feed of the replica that has answered. */
const feedOf = ({ headers }: Response) => /\.p\.([^:]+):/.exec(headers.get('tercet-position') ?? '')?.[1];

async function expectAnsweredAt(databaseUrl: string, answers: readonly Promise<Response>[]): Promise<void> {
  const own = feedOf(await fetch(`${databaseUrl}/_all_docs`));
  expect(own).toBeDefined();
  for (const answer of await Promise.all(answers))
    expect([answer.ok, feedOf(answer)], await answer.text()).toEqual([true, own]);
  // The node chooses the ids, so a write that was made twice would count twice.
  expect((await ok(databaseUrl, 'GET', '')).doc_count).toBe(3);
}

test.each([
  ['leaderless', '&n=2', 3],
  ['single-leader', '', 2],
])(
  'requests that a node has forwarded under %s come back to it',
  { timeout: 120_000 },
  async (strategy, query, forwarded) => {
    await ok(urls[0]!, 'PUT', `/${strategy}?strategy=${strategy}${query}`);
    await ok(urls[0]!, 'PUT', `/${strategy}/first`, {});
    const { leader } = await ok(urls[0]!, 'GET', '/_cluster');
    const { owners = [leader] } = await ok(urls[0]!, 'GET', `/${strategy}/_replication`);
    const asked = `${urls.find((_, at) => !owners.includes(`n${at + 1}`))}/${strategy}`;
    const held = holdForwarded();
    const answers = writesTo(asked);
    // A follower has a feed of its own, and a node without a replica has none.
    if (forwarded > answers.length) answers.push(fetch(`${asked}/_changes`));
    await expect.poll(() => held).toHaveLength(forwarded);
    await switchTo(urls, strategy, multi);
    for (const send of held) send();
    await expectAnsweredAt(asked, answers);
  },
);

test('requests that have waited for their session begin anew', { timeout: 120_000 }, async () => {
  const asked = `${urls[0]}/session`;
  await ok(asked, 'PUT', '?strategy=multi-leader');
  const first = await fetch(`${asked}/first`, { method: 'PUT', body: '{}' });
  const headers = { 'tercet-after': first.headers.get('tercet-position')! };
  const held: (() => void)[] = [];
  const waiting = vi
    .spyOn(SessionConsistencyManager.prototype, 'reach')
    .mockImplementation(() => new Promise((resolve) => held.push(() => resolve([]))));
  const answers = [...writesTo(asked, headers), fetch(`${asked}/first`, { headers })];
  await expect.poll(() => held).toHaveLength(answers.length);
  waiting.mockRestore();
  await switchTo(urls, 'session', { strategy: 'single-leader' });
  for (const goOn of held) goOn();
  for (const answer of await Promise.all(answers)) expect(answer.ok, await answer.text()).toBe(true);
  expect((await ok(asked, 'GET', '')).doc_count).toBe(3);
});

test('small bodies that were still arriving are stored, once', { timeout: 120_000 }, async () => {
  const asked = `${urls[0]}/arriving`;
  await ok(asked, 'PUT', '?strategy=multi-leader');
  const body = JSON.stringify({ docs: [{}] });
  const headers = {
    'content-type': 'application/json',
    'content-length': body.length,
    expect: '100-continue',
  };
  const writes = [
    request(`${asked}/_bulk_docs`, { method: 'POST', headers }),
    request(`${asked}/note/file`, { method: 'PUT', headers }),
  ];
  // The node asks for a body when its handler has begun.
  await Promise.all(writes.map((write) => once(write, 'continue')));
  for (const write of writes) write.write(body.slice(0, 5));
  await switchTo(urls, 'arriving', { strategy: 'single-leader' });
  const answers = await Promise.all(writes.map((write) => once(write.end(body.slice(5)), 'response')));
  expect(answers.map(([answer]) => answer.resume().statusCode)).toEqual([201, 201]);
  expect((await ok(asked, 'GET', '')).doc_count).toBe(2);
  expect(await ok(asked, 'GET', '/note/file')).toEqual({ docs: [{}] });
});

test('a download goes on, although the records of its replica are gone', { timeout: 120_000 }, async () => {
  await ok(urls[0]!, 'PUT', '/download?strategy=multi-leader');
  const content = randomBytes(600_000);
  await fetch(`${urls[0]}/download/note/file`, { method: 'PUT', body: content });
  for (const url of urls) await expect.poll(async () => (await call(url, 'GET', '/download/note')).status).toBe(200);
  const { read } = AttachmentBlobStore.prototype;
  const held: (() => void)[] = [];
  const pausing = vi.spyOn(AttachmentBlobStore.prototype, 'read').mockImplementation(async function* (
    this: AttachmentBlobStore,
    ...args
  ) {
    for await (const chunk of read.apply(this, args)) {
      yield chunk;
      if (held.length < urls.length) await new Promise<void>((goOn) => held.push(goOn));
    }
  });
  const downloads = urls.map(async (url) => (await fetch(`${url}/download/note/file`)).arrayBuffer());
  await expect.poll(() => held).toHaveLength(urls.length);
  pausing.mockRestore();
  await switchTo(urls, 'download', { strategy: 'single-leader' });
  for (const goOn of held) goOn();
  for (const bytes of await Promise.all(downloads)) expect(content.equals(Buffer.from(bytes))).toBe(true);
});
