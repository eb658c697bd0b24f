/** The recipes of the manual against their tables of tokens, and required claims and raised limits in a cluster. */

import { once } from 'node:events';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { openTestCluster, type TestCluster, testProvider } from '../../src/testing.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { openTokenCheck, providerShapes, recipes, tokenTableOf } from '../network/provider-recipes.ts';
import { ask } from './node-requests.ts';

const weekMs = 7 * 86_400_000;
const raised = { tokenBytesMax: 40_000, tokenLifeMsMax: weekMs, tokenRolesBytesMax: 16_384 };

test.each(Object.keys(recipes))('the recipe for %s answers as its table says', async (label) => {
  const rows = await tokenTableOf(label);
  expect(await openTokenCheck(recipes)(rows[0]!.token)).toMatchObject({ roles: providerShapes[label]!.roles });
  for (const { name, refusal, title, token } of rows) {
    const answer = await openTokenCheck({ [label]: recipes[label]! })(token);
    expect.soft(answer, title).toMatchObject(refusal ? { reason: expect.stringContaining(refusal) } : { name });
    if (refusal?.startsWith('raise'))
      expect.soft(await openTokenCheck({ [label]: recipes[label]! }, { raised })(token), title).toMatchObject({ name });
  }
});

test("Clerk's pending session is refused without `claims`, unless they allow it", async () => {
  const { claims: _, ...clerk } = recipes.clerk!;
  const { token } = (await tokenTableOf('clerk')).find(({ title }) => title === 'pending')!;
  expect(await openTokenCheck({ clerk })(token)).toEqual({ reason: expect.stringContaining('/sts is "pending"') });
  const allowing = { ...clerk, claims: { '/sts': ['active', 'pending'] } };
  expect(await openTokenCheck({ clerk: allowing })(token)).toMatchObject({ name: 'clerk:user_2x' });
});

test('a list of values admits exactly the tokens that have one of them, and `not` exactly the others', async () => {
  const value = fc.constantFrom('a', 'a b', 'b', 'true', '', true, false, 0, 1);
  const claim = fc.oneof(value, fc.array(value, { maxLength: 2 }), fc.constantFrom(undefined, null, { a: 'a' }));
  const values = fc.array(fc.option(value), { minLength: 1, maxLength: 3 });
  const law = fc.property(claim, values, fc.boolean(), async (given, listed, isNegated) => {
    const { providers, tokenFor } = testProvider('test', { claims: { '/a/b': isNegated ? { not: listed } : listed } });
    const isAbsent = given === undefined || given === null || JSON.stringify(given) === '[]';
    const has = (one: unknown) =>
      one === null ? isAbsent : given === one || (Array.isArray(given) && given.some((item) => item === one));
    const answer = await openTokenCheck(providers)(tokenFor('anna', [], { a: { b: given } }));
    expect('name' in answer).toBe(listed.some(has) !== isNegated);
  });
  await fc.assert(law, { numRuns: 150 });
});

describe('a cluster with required claims, two issuers and raised limits', () => {
  const { providers, tokenFor } = testProvider('test', { issuer: ['one', 'two'], claims: { '/step': ['done'] } });
  const root = { authorization: `Basic ${btoa('root:word')}` };
  let cluster: TestCluster;
  const everywhere = (line: string, token: string, body?: object) =>
    Promise.all(cluster.nodes.map(async (node) => (await ask(node, line, body, bearer(token))).status));
  const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

  beforeAll(async () => {
    const limits = { ...raised, headerBytesMax: 48_192 };
    cluster = await openTestCluster({ admins: { root: 'word' }, providers, limits });
  });
  afterAll(() => cluster.close());

  async function create(name: string, query = ''): Promise<void> {
    await ask(cluster.nodes[0]!, `PUT /${name}${query}`, undefined, root);
    await ask(cluster.nodes[0]!, `PUT /${name}/_security`, { members: { roles: ['staff'] } }, root);
    const token = tokenFor('anna', ['staff'], { step: 'done' });
    await expect.poll(() => everywhere(`GET /${name}`, token)).toEqual([200, 200, 200]);
  }

  async function openSignedInDevice(token: () => string) {
    const device = openDevice(cluster.urls.toReversed(), { token, storage: memoryStorage() });
    onTestFinished(() => device.close());
    await device.signIn();
    return device;
  }

  test('a device does not sign in while the session still owes a step', async () => {
    const signingIn = openSignedInDevice(() => tokenFor('anna', [], { step: 'done', sts: 'pending' }));
    await expect(signingIn).rejects.toMatchObject({ status: 401, reason: expect.stringContaining('pending') });
  });

  /** Collects the ids of a live feed. */
  function follow(name: string, token: () => string): readonly string[] {
    const [ids, stop] = [[] as string[], new AbortController()];
    const feed = connect(cluster.urls.toReversed(), { token })
      .database(name)
      .changes({ live: true, signal: stop.signal });
    const following = (async () => {
      for await (const { id } of feed) ids.push(id);
    })();
    onTestFinished(() => {
      stop.abort();
      return following;
    });
    return ids;
  }

  const roles = ['r'.repeat(raised.tokenRolesBytesMax - '["","staff"]'.length), 'staff'];
  const claims = { iss: 'two', step: 'done', exp: (Date.now() + weekMs) / 1_000, picture: 'x'.repeat(13_300) };
  const largest = tokenFor('anna', roles, claims);

  test.each(replicationStrategyNames)('takes the largest token on every way into a %s database', async (name) => {
    expect(raised.tokenBytesMax - largest.length).toBeLessThan(200);
    await create(name, `?strategy=${name}${name === 'leaderless' ? '&n=2' : ''}`);
    const seen = follow(name, () => largest);
    expect(await everywhere(`POST /${name}`, largest, {})).toEqual([201, 201, 201]);
    expect(await everywhere(`POST /${name}/_bulk_docs`, largest, { docs: [{}, {}] })).toEqual([201, 201, 201]);
    const notes = connect(cluster.urls.toReversed(), { token: () => largest }).database(name);
    await Promise.all(['a', 'b', 'c'].map((_id) => notes.put({ _id })));
    expect(await notes.get('c')).toMatchObject({ _id: 'c' });
    const replica = (await openSignedInDevice(() => largest)).database(name);
    await replica.put({ _id: 'from a device' });
    await expect.poll(() => seen).toContain('from a device');
    await expect.poll(() => replica.get('c')).toMatchObject({ _id: 'c' });
  });

  test('lets the person of the largest token edit live at followers', async () => {
    await create('pages');
    const { token } = (await ask(cluster.nodes[1]!, 'POST /pages/_collaborate/home', {}, bearer(largest))).json;
    const editors = [
      openEditor(cluster.urls[1]!, 'pages', 'home', { params: { token } }),
      openEditor(cluster.urls[2]!, 'pages', 'home', { headers: bearer(largest) }),
    ];
    for (const editor of editors) onTestFinished(() => editor.close());
    editors[0]!.text.insert(0, 'tea');
    await expect.poll(editors[1]!.read).toBe('tea');
    await expect
      .poll(async () => (await ask(cluster.nodes[0]!, 'GET /pages/home', undefined, root)).json.text)
      .toBe('tea');
    const refused = new WebSocket(`${cluster.urls[1]!.replace('http', 'ws')}/pages/_collaborate/home`, {
      headers: bearer(tokenFor('anna', ['staff'])),
    });
    expect(String((await once(refused, 'error'))[0])).toContain('401');
  });

  test('lets a client and a device go on by themselves once the claim is right', async () => {
    await create('steps');
    let step = 'done';
    const token = () => tokenFor('anna', ['staff'], { step });
    const replica = (await openSignedInDevice(token)).database('steps');
    await replica.synced();
    step = 'due';
    const notes = connect(cluster.urls, { token }).database('steps');
    const reason = expect.stringContaining('/step is "due"');
    await expect(notes.get('note')).rejects.toMatchObject({ status: 401, reason });
    await replica.put({ _id: 'note' });
    await expect.poll(() => replica.sync).toMatchObject({ state: 'signed-out', reason });
    step = 'done';
    await expect.poll(() => notes.get('note')).toMatchObject({ _id: 'note' });

    const renewing = ({ fresh }: { fresh: boolean }) => tokenFor('anna', ['staff'], { step: fresh ? 'done' : 'due' });
    expect(await connect(cluster.urls, { token: renewing }).database('steps').get('note')).toBeDefined();
  });
});
