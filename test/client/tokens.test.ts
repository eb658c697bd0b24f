/** The client with the tokens of an identity provider. */

import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect, type TokenSource } from '../../src/sdk/client/client.ts';
import { sendWithBearerToken } from '../../src/sdk/client/requests/tokens.ts';
import { testProvider } from '../../src/testing.ts';
import { ask } from '../conformance/node-requests.ts';
import { upTo } from './scene.ts';

const { providers, tokenFor } = testProvider();
const good = tokenFor('anna', ['staff']);
const ended = tokenFor('anna', ['staff'], { exp: 1 });
let node: TercetNode;

beforeAll(async () => {
  node = await openNode({ memory: true, listen: '0', passwordIterations: 10, admins: { root: 'word' }, providers });
  const root = { authorization: `Basic ${btoa('root:word')}` };
  for (const [name, members] of Object.entries({ notes: { roles: ['staff'] }, open: {} })) {
    await ask(node, `PUT /${name}`, undefined, root);
    await ask(node, `PUT /${name}/_security`, { members }, root);
  }
});
afterAll(() => node.close());

function clientWith(source: TokenSource) {
  const token = vi.fn(source);
  const send = vi.fn(fetch);
  const tercet = connect(node.url, { token, fetch: send, together: false });
  const renewals = () => token.mock.calls.filter(([{ fresh }]) => fresh).length;
  return { tercet, notes: tercet.database('notes'), send, renewals };
}

test('calls that are refused together share one fresh token, and send no cookie', async () => {
  let refusals = 0;
  const { notes, renewals, send } = clientWith(async ({ fresh }) => {
    if (fresh) await expect.poll(() => refusals).toBe(10);
    return fresh ? good : ended;
  });
  send.mockImplementation((...request) => fetch(...request).finally(() => refusals++));
  const written = await Promise.all(upTo(10).map((at) => notes.put({ _id: `together${at}` })));
  expect([written.length, renewals(), send.mock.calls.length]).toEqual([10, 1, 20]);
  expect(send.mock.calls.map(([, init]) => init?.credentials)).toEqual(upTo(20).map(() => 'omit'));
});

test.each([
  ['another bad one', `${good}x`, 2],
  ['the same one', ended, 1],
  ['nothing', null, 1],
])('a 401 is final when the fresh token is %s', async (_, second, requests) => {
  const { notes, renewals, send } = clientWith(({ fresh }) => (fresh ? second : ended));
  await expect(notes.put({ _id: 'no' })).rejects.toMatchObject({
    status: 401,
    writeOutcome: 'did_not_happen',
  });
  expect([renewals(), send.mock.calls.length]).toEqual([1, requests]);
});

test('without a token the client has no login', async () => {
  const { notes, tercet } = clientWith(() => undefined);
  expect(await tercet.database('open').get('none')).toBeUndefined();
  await expect(notes.get('none')).rejects.toMatchObject({ status: 401 });
});

test('a call outlasts a source that throws', async () => {
  let failures = 0;
  const { notes } = clientWith(() => (failures++ < 5 ? Promise.reject(new Error('offline')) : good));
  expect(await notes.put({ _id: 'later' })).toMatchObject({ id: 'later' });
});

test.each([
  [() => Promise.reject(new Error('offline')), 'token() failed: Error: offline'],
  [() => `Bearer ${good}\n`, 'token() failed: TypeError: its result is no token'],
])('at its deadline a call names the failure of the source, and has written nothing', async (source, reason) => {
  const { notes, send } = clientWith(source);
  const failure = { status: 503, error: 'no_token', reason, writeOutcome: 'did_not_happen' };
  await expect(notes.put({ _id: 'no' }, { deadlineMs: 300 })).rejects.toMatchObject(failure);
  expect(send).not.toHaveBeenCalled();
});

test('a source that is silent for 15 seconds has failed', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const failure = sendWithBearerToken(() => new Promise(() => {}), vi.fn()).catch((error: unknown) => error);
  await vi.advanceTimersByTimeAsync(15_000);
  expect(await failure).toMatchObject({ status: 503, error: 'no_token' });
});

test('an upload that is a stream is sent whole with the fresh token', async () => {
  const { notes } = clientWith(({ fresh }) => (fresh ? good : ended));
  const content = new Blob([new Uint8Array(600_000).fill(7)]);
  await notes.attach(await notes.put({ _id: 'photo' }), 'file', content, { onProgress: () => {} });
  expect((await notes.attachment('photo', 'file'))?.size).toBe(content.size);
});

test('`token` is a function, and excludes a password', () => {
  expect(() => connect(node.url, { token: good as never })).toThrow('`token` is a function');
  expect(() => connect('http://anna:word@localhost', { token: () => good })).toThrow('in place of a name');
});
