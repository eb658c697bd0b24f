/** A server reads the token from its present request. The law: each call ends as it would if its caller were alone. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate as nextTick } from 'node:timers/promises';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect, type Database, type TokenSource } from '../../src/sdk/client/client.ts';
import { testProvider } from '../../src/testing.ts';
import { admin, collect, upTo } from './scene.ts';

interface Caller {
  readonly name: string;
  kept: string | undefined;
  readonly fresh: string | undefined;
  /** The turns of the event loop that the provider needs. */
  readonly ticks?: number;
}

const { providers, tokenFor } = testProvider();
const names = ['anna', 'cleo', 'ben'] as const;
const good = Object.fromEntries(names.map((name) => [name, tokenFor(name)]));
const ended = Object.fromEntries(names.map((name) => [name, tokenFor(name, [], { exp: 1 })]));
const signedIn = (name: string): Caller => ({ name, kept: good[name], fresh: good[name] });
const requests = new AsyncLocalStorage<Caller>();

const token: TokenSource = async ({ fresh }) => {
  const caller = requests.getStore()!;
  for (const _ of upTo(caller.ticks ?? 0)) await nextTick();
  if (fresh) caller.kept = caller.fresh;
  return caller.kept;
};

let node: TercetNode;
beforeAll(async () => {
  const admins = { [admin.name]: admin.password };
  node = await openNode({ memory: true, listen: false, logLevel: 'error', passwordIterations: 10, admins, providers });
});
afterAll(() => node.close());

/** A database whose validation function refuses a document unless `by` names its true author. */
async function created(...members: string[]) {
  const root = connect(node, { credentials: admin });
  const notes = root.database(`d${crypto.randomUUID()}`);
  await root.createDatabase(notes.name);
  await notes.setAccess({ members: { names: members.map((name) => `test:${name}`) } });
  await notes.put({ _id: 'secret' });
  await notes.put({
    _id: '_design/authors',
    validate_doc_update: `function (doc, old, user) {
      if (doc.by && user.name !== 'test:' + doc.by) throw { forbidden: 'written as ' + user.name };
    }`,
  });
  return notes;
}

/** A client that has learnt that it may batch. `line.failures` requests get a 503, and `line.losses` lose their answer. */
async function opened(name: string) {
  const line = { asked: [] as string[], failures: 0, losses: 0 };
  const fetch: typeof node.fetch = async (url, init) => {
    line.asked.push(new URL(String(url)).pathname.split('/')[2] ?? '');
    if (line.failures-- > 0) return new Response('{}', { status: 503, headers: { 'tercet-write': 'did_not_happen' } });
    const answer = await node.fetch(url, init);
    if (line.losses-- > 0) throw new TypeError('lost');
    return answer;
  };
  const notes = connect({ fetch }, { token, strict: true }).database(name);
  await requests.run(signedIn('anna'), () => notes.get('secret'));
  line.asked.length = 0;
  return { line, notes };
}

type Notes = Database<Record<string, unknown>>;
const calls = {
  get: async (notes) => expect(await notes.get('secret')).toBeDefined(),
  put: (notes, by, _id) => notes.put({ _id, by }),
  update: (notes, by, id) => notes.update('common', (now) => ({ ...now, by, [id]: true })),
  transact: (notes, by, _id) => notes.transact((tx) => tx.put({ _id, by })),
  all: (notes) => collect(notes.all({ limit: 1 })),
  feed: (notes) => collect(notes.changes({ live: true, limit: 1 })),
  async live(notes) {
    for await (const _ of notes.live({ selector: { _id: 'secret' } })) return;
  },
} satisfies Record<string, (notes: Notes, by: string, id: string) => Promise<unknown>>;

const writes = ['put', 'update', 'transact'] as const;

const steps = fc.record({
  name: fc.constantFrom(...names),
  kept: fc.constantFrom('good', 'ended', 'none'),
  renews: fc.boolean(),
  ticks: fc.constantFrom(0, 0, 1, 3),
  client: fc.constantFrom(0, 0, 1),
  call: fc.oneof(fc.constantFrom('get', 'put'), fc.constantFrom(...writes, 'all', 'feed', 'live')),
});

it('gives each of many concurrent callers the outcome and the authorship that it would have alone', async () => {
  const remote = await created('anna', 'cleo');
  const clients = [await opened(remote.name), await opened(remote.name)];
  let runs = 0;
  const crowds = fc.array(steps, { minLength: 2, maxLength: 16, size: 'max' });
  const property = fc.property(crowds, fc.nat(2), async (crowd, failures) => {
    const run = runs++;
    clients[0]!.line.failures = failures;
    const outcomes = crowd.map(async ({ call, client, kept, name, renews, ticks }, at) => {
      const id = `${run} ${at}`;
      // Equal tokens share a renewal, so a token that cannot be renewed is one of its own.
      const old = renews ? ended[name] : tokenFor(name, [], { exp: 2 });
      const fresh = renews ? good[name] : undefined;
      const caller = { name, ticks, fresh, kept: { good: good[name], ended: old, none: undefined }[kept] };
      const status = await requests
        .run(caller, (): Promise<unknown> => calls[call](clients[client]!.notes, name, id))
        .then(
          () => 200,
          (error) => error.status ?? error,
        );
      const isStored = Boolean((await remote.get(id)) ?? (await remote.get('common'))?.[id]);
      const alone = kept !== 'good' && !renews ? 401 : name === 'ben' ? 403 : 200;
      return [
        { status, isStored },
        { status: alone, isStored: alone === 200 && writes.some((each) => each === call) },
      ];
    });
    for (const [found, alone] of await Promise.all(outcomes)) expect(found).toEqual(alone);
  });
  await fc.assert(property, { numRuns: 40 });
});

it('batches the calls of each token, also when the provider takes its time', async () => {
  const { line, notes } = await opened((await created('anna', 'cleo')).name);
  const crowd = upTo(20).map((at) => ({ ...signedIn(names[at % 2]!), ticks: 2 }));
  // A call goes alone if its token takes a hundredth of the deadline.
  const call = { deadlineMs: 3_600_000 };
  await Promise.all(crowd.map((caller) => requests.run(caller, () => notes.add({ by: caller.name }, call))));
  await Promise.all(crowd.map((caller) => requests.run(caller, () => notes.get('secret', call))));
  expect(line.asked).toEqual(['_bulk_docs', '_bulk_docs', '_all_docs', '_all_docs']);
});

it('goes on with the token that a batch has renewed', async () => {
  const { line, notes } = await opened((await created('anna')).name);
  const anna = { ...signedIn('anna'), kept: ended.anna };
  const call = { deadlineMs: 3_600_000 };
  await requests.run(anna, () => Promise.all([notes.get('secret', call), notes.get('missing', call)]));
  expect(line.asked).toEqual(['_all_docs', '_all_docs', 'missing']);
});

it('repeats a write with its first token, although the function has gone on to another person', async () => {
  const { line, notes } = await opened((await created('anna', 'cleo')).name);
  const caller = signedIn('anna');
  line.losses = 1;
  const writing = requests.run(caller, () => notes.put({ _id: 'once', by: 'anna' }));
  while (line.asked.length === 0) await nextTick();
  caller.kept = good.cleo;
  expect(await writing).toMatchObject({ id: 'once' });
});

it("lets no call wait for another caller's silent provider", async () => {
  const { name } = await created('anna');
  const silent: TokenSource = (asking) => (requests.getStore() ? token(asking) : new Promise(() => {}));
  const notes = connect(node, { token: silent }).database(name);
  const asAnna = () => requests.run(signedIn('anna'), () => notes.get('secret'));
  await asAnna();
  const stop = new AbortController();
  const waiting = notes.get('secret', { signal: stop.signal });
  const late = notes.get('secret', { deadlineMs: 50 }).catch((error) => error);
  expect([await asAnna(), await late]).toMatchObject([{ _id: 'secret' }, { name: 'NoAnswerError' }]);
  stop.abort();
  await expect(waiting).rejects.toMatchObject({ name: 'AbortError' });
});

it('waits for news on one connection for each token, and moves a feed whose token changes', async () => {
  const [ofAnna, ofBen] = [await created('anna', 'cleo'), await created('ben')];
  const lines = new Set<RequestInit>();
  const fetch: typeof node.fetch = (url, init) => {
    if (String(url).includes('/_news')) lines.add(init!);
    return node.fetch(url, init);
  };
  const openLines = () =>
    [...lines]
      .filter(({ signal }) => !signal!.aborted)
      .map(({ body, headers }) => {
        const name = names.find((each) => new Headers(headers).get('authorization') === `Bearer ${good[each]}`);
        return `${name} ${JSON.parse(String(body)).databases}`;
      })
      .sort();
  const tercet = connect({ fetch }, { token });
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const { signal } = stop;
  const [anna, ben] = [signedIn('anna'), signedIn('ben')];
  const loops = [
    requests.run(anna, () => collect(tercet.database(ofAnna.name).changes({ live: true, signal }))),
    requests.run(anna, () => collect(tercet.database(ofAnna.name).live({}, { signal }))),
    requests.run(ben, () => collect(tercet.database(ofBen.name).changes({ live: true, signal }))),
  ];
  await expect.poll(openLines).toEqual([`anna ${ofAnna.name}`, `ben ${ofBen.name}`]);
  anna.kept = good.cleo;
  await ofAnna.add({});
  await expect.poll(openLines).toEqual([`ben ${ofBen.name}`, `cleo ${ofAnna.name}`]);
  stop.abort();
  await Promise.all(loops);
  await expect.poll(openLines).toEqual([]);
});

it('gives a feed no batch of its former token after its caller has signed out', async () => {
  const notes = await created('anna');
  const anna = signedIn('anna');
  const paths: string[] = [];
  const fetch: typeof node.fetch = async (url, init) => {
    const answer = await node.fetch(url, init);
    paths.push(new URL(String(url)).pathname.split('/').at(-1)!);
    return answer;
  };
  const changes = connect({ fetch }, { token }).database(notes.name).changes({ live: true, since: 'now', limit: 1 });
  const feed = requests.run(anna, () => collect(changes));
  // The feed reads once more when it has joined the connection of its token.
  await expect.poll(() => paths.slice(0, 3).sort()).toEqual(['_changes', '_changes', '_news']);
  anna.kept = good.ben;
  await Promise.all([expect(feed).rejects.toMatchObject({ status: 403 }), notes.add({})]);
});

it('batches no calls whose login may come from the option fetch, unless it is told to', async () => {
  const { name } = await created('anna');
  const asked: string[] = [];
  const fetch: typeof node.fetch = (url, init) => {
    asked.push(String(url));
    const headers = new Headers(init?.headers);
    headers.set('authorization', `Bearer ${requests.getStore()!.kept}`);
    return node.fetch(url, { ...init, headers });
  };
  const read = async (together: { readonly together?: true }, callers: readonly string[]) => {
    const notes = connect('http://localhost', { fetch, ...together }).database(name);
    const get = (caller: string) => requests.run(signedIn(caller), () => notes.get('secret'));
    await get('anna');
    asked.length = 0;
    return (await Promise.allSettled(callers.map(get))).map(({ status }) => status);
  };
  expect(await read({}, ['anna', 'ben'])).toEqual(['fulfilled', 'rejected']);
  expect(await read({ together: true }, ['anna', 'anna'])).toEqual(['fulfilled', 'fulfilled']);
  expect(asked).toHaveLength(1);
});
