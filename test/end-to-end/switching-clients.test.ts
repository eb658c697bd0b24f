/** Real clients stay connected while three processes take a database from strategy to strategy, and `tercet switch`. */

import { setTimeout as sleep } from 'node:timers/promises';
import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { createRxDatabase } from 'rxdb';
import { replicateCouchDB } from 'rxdb/plugins/replication-couchdb';
import { getRxStorageMemory } from 'rxdb/plugins/storage-memory';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { connect, RequestError } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { cuttable } from '../device/news-relay.ts';
import { isLong } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { openEditor } from './live-editors.ts';
import { remotePouchDB } from './remote-pouchdb.ts';
import { agreedLeader, ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

PouchDB.plugin(memoryAdapter);

const roundTrip = ['multi-leader', 'leaderless', 'single-leader'] as const;
const tour = isLong ? ([...roundTrip, 'leaderless', 'multi-leader', 'single-leader'] as const) : roundTrip;
const waitOptions = { timeout: 30_000, interval: 50 };

const harness = openHarness();
let nodes: readonly [TestNode, TestNode, TestNode];
beforeAll(async () => {
  nodes = (await harness.startCluster(3)) as [TestNode, TestNode, TestNode];
}, 60_000);
afterAll(() => harness.close());

/** A client that keeps a copy of the database. */
interface Follower {
  has(id: string): Promise<boolean>;
  put(id: string): Promise<unknown>;
  close(): unknown;
}

/** Told of every document that a client is sent, also of those that it has already. */
type Hear = (text: string) => void;

function overhearing(hear: Hear): typeof fetch {
  return async (url, init) => {
    const answer = await fetch(url, init);
    if (/_sync$|_changes\?/.test(String(url))) hear(await answer.clone().text());
    return answer;
  };
}

function typedClient(url: string, hear: Hear): Follower {
  const notes = connect(url).database('notes');
  const [ids, leaving] = [new Set<string>(), new AbortController()];
  const following = (async () => {
    for await (const { id } of notes.changes({ live: true, signal: leaving.signal })) {
      hear(id);
      ids.add(id);
    }
  })().catch((error) => expect(error).toBe(leaving.signal.reason));
  return {
    has: async (id) => ids.has(id),
    put: (_id) => notes.put({ _id }),
    close() {
      leaving.abort();
      return following;
    },
  };
}

function pouchdb(url: string, hear: Hear): Follower {
  const local = new PouchDB('switching', { adapter: 'memory' });
  const filter = ({ _id }: { _id: string }) => {
    hear(_id);
    return true;
  };
  // Without `retry`, one error would end the sync.
  const sync = local.sync(remotePouchDB(`${url}/notes`), { live: true, pull: { filter } });
  return {
    has: async (id) => (await local.allDocs({ key: id })).rows.length > 0,
    put: (_id) => local.put({ _id }),
    close: () => sync.cancel(),
  };
}

async function rxdb(url: string, hear: Hear): Promise<Follower> {
  const database = await createRxDatabase({
    name: 'switching',
    storage: getRxStorageMemory(),
    multiInstance: false,
  });
  const properties = { id: { type: 'string', maxLength: 100 } };
  const { notes } = await database.addCollections({
    notes: { schema: { version: 0, primaryKey: 'id', type: 'object', properties, required: ['id'] } },
  });
  const options = { replicationIdentifier: 'switching', live: true, retryTime: 100, pull: {}, push: {} };
  replicateCouchDB({ ...options, collection: notes, url: `${url}/notes/`, fetch: overhearing(hear) });
  return {
    has: async (id) => (await notes.findOne(id).exec()) !== null,
    put: (id) => notes.insert({ id }),
    close: () => database.close(),
  };
}

function device(url: string, hear: Hear, isOnline = () => true): Follower {
  const opened = openDevice(url, {
    storage: memoryStorage(),
    fetch: cuttable(() => !isOnline(), overhearing(hear)),
  });
  const notes = opened.database('notes');
  return {
    has: async (id) => (await notes.get(id)) !== undefined,
    put: (_id) => notes.put({ _id }),
    close: () => opened.close(),
  };
}

/** Repeats work until the promise is settled, and once more. */
async function during(promise: Promise<unknown>, work: (round: number) => Promise<unknown>): Promise<void> {
  let isOver = false;
  const completed = promise.finally(() => {
    isOver = true;
  });
  const working = async () => {
    for (let round = 0, isLast = false; !isLast; round += 1) {
      isLast = isOver;
      await Promise.all([work(round), sleep(100)]);
    }
  };
  await Promise.all([completed, working()]);
}

test('clients go on by themselves: none skips a change, or is sent its first documents again', async ({
  onTestFinished,
}) => {
  const [n1, n2, n3] = nodes;
  await createDatabase(nodes, 'notes', '');
  const writer = connect(n1.url);
  const notes = writer.database('notes');
  const ids = Array.from({ length: 20 }, (_, at) => `first-${at}`);
  await notes.bulk(ids.map((_id) => ({ _id })));

  const repeated = new Set<string>();
  const hearing = (name: string) => (text: string) => void (text.includes('first-') && repeated.add(name));
  const followers = Object.entries({
    typed: typedClient(n2.url, hearing('typed')),
    pouchdb: pouchdb(n3.url, hearing('pouchdb')),
    rxdb: await rxdb(n2.url, hearing('rxdb')),
    device: device(n3.url, hearing('device')),
  });
  let isOnline = true;
  const traveller = device(n2.url, hearing('traveller'), () => isOnline);
  const editors = [n1, n3].map(({ url }) => openEditor(url, 'notes', 'page'));
  onTestFinished(async () => {
    for (const each of [...followers.map(([, follower]) => follower), traveller, ...editors]) await each.close();
  });
  const allHave = async (wanted: readonly string[], among = followers) => {
    for (const [name, { has }] of among)
      for (const id of wanted) await waitUntil(`${name} has ${id}`, () => has(id), waitOptions.timeout);
  };
  // Once a client has a later document, it has saved its place after the first ones.
  for (const step of [ids, ['later'], ['last']]) {
    if (step !== ids) await notes.put({ _id: step[0]! });
    await allHave(step, [...followers, ['traveller', traveller]]);
  }
  repeated.clear();
  isOnline = false;

  const typed: string[] = [];
  for (const [stage, strategy] of tour.entries()) {
    const written: string[] = [];
    await traveller.put(`offline-${stage}`);
    const switching = connect(n3.url).switchDatabase('notes', { strategy });
    await Promise.all([
      ...followers.map(([name, { put }]) =>
        during(switching, async (round) => {
          const id = `${name}-${stage}-${round}`;
          await put(id);
          written.push(id);
        }),
      ),
      during(switching, async (round) => {
        const { id } = await notes.add({ round });
        expect(await connect(n2.url, { session: writer.session }).database('notes').get(id)).toMatchObject({
          round,
        });
      }),
      during(switching, async (round) => {
        typed.push(`word${stage}x${round}`);
        editors[round % 2]!.text.insert(0, `${typed.at(-1)} `);
      }),
    ]);
    await allHave(written);
    ids.push(...written, `offline-${stage}`);
  }
  isOnline = true;
  await allHave(ids, [...followers, ['traveller', traveller]]);
  expect([...repeated]).toEqual([]);
  const stored = async () => String(((await notes.get('page')) as { text?: string } | undefined)?.text);
  for (const read of [...editors.map((editor) => async () => editor.read()), stored])
    await expect.poll(async () => (await read()).match(/\S+/g)?.sort(), waitOptions).toEqual(typed.toSorted());
}, 240_000);

test('a transaction that meets a switch is stored whole, or refused', async () => {
  await createDatabase(nodes, 'accounts', '');
  const tercet = connect(nodes[1].url);
  const accounts = tercet.database('accounts');
  const stored: string[] = [];
  const transferUntilRefused = async (client: number) => {
    for (let round = 0; ; round += 1) {
      const pair = ['from', 'to'].map((side) => `${client}-${round}-${side}`);
      const refusal = await accounts
        .transact((tx) => pair.map((_id) => tx.put({ _id })))
        .then(
          () => undefined,
          (error: unknown) => error,
        );
      if (refusal !== undefined) return refusal;
      stored.push(...pair);
    }
  };
  const transfers = Promise.all([1, 2, 3].map(transferUntilRefused));
  await waitUntil('transactions are stored', () => stored.length > 0);
  await tercet.switchDatabase('accounts', { strategy: 'multi-leader' });
  for (const refusal of await transfers) {
    expect(refusal).toBeInstanceOf(RequestError);
    expect(refusal).toMatchObject({ status: 400, writeOutcome: 'did_not_happen' });
  }
  for (const { url } of nodes) {
    const { rows } = (await untilStatus(200, 'GET', `${url}/accounts/_all_docs`)).json as {
      rows: { id: string }[];
    };
    expect(rows.map(({ id }) => id).sort()).toEqual(stored.toSorted());
  }
}, 90_000);

describe('tercet switch', { timeout: 90_000 }, () => {
  async function run(words: string, { url } = nodes[0]) {
    const command = harness.run(['switch', ...words.split(' '), '--url', url]);
    return { code: await command.exited, output: command.output() };
  }

  test('says what a switch would do, and then does it with the given settings', async () => {
    await createDatabase(nodes, 'carts', 'strategy=multi-leader');
    const planned = await run('carts leaderless --set n=2 --dry-run');
    expect(planned).toMatchObject({
      code: 0,
      output: expect.stringMatching(/leaderless n=2.*gives its replica up.*in the way +nothing/s),
    });
    expect(await run('carts leaderless --set n=2')).toMatchObject({
      code: 0,
      output: expect.stringMatching(/carts is leaderless now.\n$/),
    });
    expect((await ask('GET', `${nodes[0].url}/carts/_replication`))?.json).toMatchObject({
      strategy: 'leaderless',
      n: 2,
    });
    expect(await run('carts leaderless')).toMatchObject({
      code: 0,
      output: expect.stringContaining('is leaderless already'),
    });
  });

  test.each([
    ['carts', 2, 'STRATEGY is missing'],
    ['carts leaderles', 2, 'leaderless'],
    ['carts leaderless --set n', 2, '--set NAME=VALUE'],
    ['carts multi-leader --set ack=sync', 1, 'no setting "ack"'],
    ['missing leaderless', 1, '404'],
  ])('refuses "%s"', async (words, code, reason) => {
    expect(await run(words)).toMatchObject({ code, output: expect.stringContaining(reason) });
  });

  test('names a node that is away, and takes back a switch that waits for it', async () => {
    const { leader } = await agreedLeader(nodes);
    const away = nodes.find((node) => node !== leader)!;
    let tries = 0;
    // On a busy machine a switch may succeed before the node is dead.
    const name = await waitUntil(
      'a switch waits',
      async () => {
        const fresh = `waiting-${++tries}`;
        const url = `${leader.url}/${fresh}/_replication`;
        await createDatabase(nodes, fresh, '');
        await untilStatus(202, 'PUT', url, { strategy: 'multi-leader' });
        await away.kill();
        const shown = () => untilStatus(200, 'GET', url).then(({ json }) => JSON.stringify(json));
        const end = await waitUntil(
          'the switch waits or ends',
          async () => /"silent"|"succeeded"/.exec(await shown())?.[0],
        );
        return end === '"silent"' ? fresh : away.start().then(() => undefined);
      },
      60_000,
    );
    const silent = `${away.name} does not answer`;
    const following = harness.run(['switch', name, '--follow', '--url', leader.url]);
    await waitUntil('the progress names the node', () => following.output().includes(silent));
    expect(await run(`${name} --cancel`, leader)).toMatchObject({ code: 0 });
    expect(await following.exited).toBe(1);
    expect(following.output()).toContain('The switch was taken back: An admin cancelled it.');
    for (const words of [`${name} leaderless --dry-run`, `${name} leaderless`])
      expect(await run(words, leader)).toMatchObject({ code: 1, output: expect.stringContaining(silent) });
  });
});
