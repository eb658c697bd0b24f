/** The rights of shared databases under faults: five nodes in three regions, as real processes. A long run ends more leaders. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { testProvider } from '../../src/testing.ts';
import { databaseName, sha256 } from '../conformance/sharing-world.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { type CuttableCluster, startCuttableCluster } from './cuttable-network.ts';
import { openHarness, type TestNode } from './harness.ts';
import { type Change, isExplained, type Right, type Rights, rights, type Step } from './rights-history.ts';
import { agreedLeader, ask, type LeaderView, type Reply } from './single-leader-cluster.ts';

const rounds = sizeOfRun(2, 10);
const regionOf: Readonly<Record<string, string>> = { n1: 'a', n2: 'a', n3: 'b', n4: 'c', n5: 'c' };
const { providers, tokenFor } = testProvider('auth');
const harness = openHarness();
let cluster: CuttableCluster;

const loginOf = (who: string) => ({
  authorization: who === 'root' ? `Basic ${btoa('root:word')}` : `Bearer ${tokenFor(who.slice('auth:'.length))}`,
});

function as(who: string, { url }: TestNode, line: string, body?: object): Promise<Reply | undefined> {
  const [method = '', path] = line.split(' ');
  return ask(method, url + path, body, loginOf(who));
}

/** Repeats a request until it has one of these statuses. */
function until(statuses: readonly number[], ...request: Parameters<typeof as>): Promise<Reply> {
  return waitUntil(`${request[2]} of ${request[0]} gets ${statuses} at ${request[1].name}`, async () => {
    const reply = await as(...request);
    return reply !== undefined && statuses.includes(reply.status) && reply;
  });
}

const viewOf = async (node: TestNode) => (await as('root', node, 'GET /_cluster'))?.json as LeaderView | undefined;

async function create(maker: string, strategy: string): Promise<string> {
  const db = databaseName(strategy, maker);
  await until([201, 412], maker, cluster.nodes[0]!, `PUT /${db}`);
  return db;
}

beforeAll(async () => {
  const flags = ['--admin', 'root:word', '--providers', JSON.stringify(providers)];
  const environment = { TERCET_SECRET: 'the secret of the cluster' };
  const flagsOf = (name: string) => ['--region', regionOf[name]!];
  cluster = await startCuttableCluster(harness, 5, { flags, flagsOf, environment });
  const [first] = cluster.nodes as [TestNode];
  for (const node of cluster.nodes) await until([200], 'root', node, 'GET /_users');
  await until([201, 412], 'root', first, 'PUT /_templates');
  for (const strategy of replicationStrategyNames) {
    // Two nodes are a quorum, so a region that is cut off has one.
    const replication = { strategy, ...(strategy === 'leaderless' && { n: 5, r: 2, w: 2 }) };
    await until([201, 409], 'root', first, `PUT /_templates/_design/${strategy}`, { replication });
  }
}, 90_000);
afterAll(async () => {
  await harness.close();
  await cluster.close();
});

test('a region that is cut off lets a removed person go on until the cut ends, except in a single-leader database', async () => {
  const [anna, ben, cleo] = ['auth:anna', 'auth:ben', 'auth:cleo'];
  const [majority, cutOff] = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)];
  const [near, far] = [majority[0]!, cutOff[0]!];
  const databases = await Promise.all(
    replicationStrategyNames.map(async (strategy) => {
      const db = await create(anna, strategy);
      await until([201], anna, near, `PUT /${db}/_invitations/${sha256('code')}`, {
        right: 'write',
        uses: 2,
      });
      await until([200], ben, far, `POST /${db}/_join`, { secret: 'code' });
      await until([201, 409], anna, near, `PUT /${db}/before`, {});
      for (const node of cluster.nodes) await until([200], ben, node, `GET /${db}/before`);
      return { db, strategy, hasWindow: strategy !== 'single-leader' };
    }),
  );
  const feeds = await Promise.all(
    databases.map(({ db }) =>
      fetch(`${far.url}/${db}/_changes?feed=continuous&heartbeat=1000`, { headers: loginOf(ben) }),
    ),
  );
  const ends = Promise.allSettled(feeds.map((feed) => feed.text()));

  cluster.separate([majority, cutOff]);
  await agreedLeader(majority, viewOf);
  for (const node of cutOff) await expect.poll(async () => (await viewOf(node))?.role).not.toBe('leader');
  const duringCut = databases.map(async ({ db, hasWindow, strategy }) => {
    // An attempt with an unknown outcome may have removed him.
    await until([200, 404], anna, near, `PUT /${db}/_people/${ben}`, { right: 'none' });
    for (const node of majority) await until([403], ben, node, `GET /${db}/before`);
    const expected: readonly (readonly [number, string, string, object?])[] = [
      [hasWindow ? 200 : 503, ben, `GET /${db}/before`],
      [hasWindow ? 201 : 503, ben, `PUT /${db}/meanwhile`, {}],
      [200, ben, `GET /${db}/before?consistency=eventual`],
      [503, anna, `PUT /${databaseName(strategy, anna)}`],
      [503, anna, `PUT /${db}/_invitations/${sha256('another')}`, { right: 'read' }],
      [503, cleo, `POST /${db}/_join`, { secret: 'code' }],
      [503, cleo, `GET /${db}/before`],
    ];
    const replies = await Promise.all(expected.map(([, who, line, body]) => as(who, far, line, body)));
    expect(expected.map(([, ...request], at) => [replies[at]?.status, ...request])).toEqual(expected);
  });
  const [list] = await Promise.all([as(ben, far, 'GET /_shared'), ...duringCut]);
  expect(list?.json).toMatchObject({ current: false, databases: { length: databases.length } });

  cluster.healAll();
  expect((await ends).map(({ status }) => status)).toEqual(feeds.map(() => 'rejected'));
  for (const node of cluster.nodes) {
    await expect
      .poll(async () => (await as(ben, node, 'GET /_shared'))?.json)
      .toMatchObject({ current: true, databases: [] });
    for (const { db, hasWindow } of databases) {
      await until([hasWindow ? 200 : 404], anna, node, `GET /${db}/meanwhile`);
      expect((await until([201, 403], ben, node, `PUT /${db}/afterwards`, {})).status).toBe(403);
      // The removal has ended the invitation, which the region still knew.
      expect((await until([200, 403], cleo, node, `POST /${db}/_join`, { secret: 'code' })).status).toBe(403);
    }
  }
}, 120_000);

/** An invitation cannot be made twice, so each round has secrets of its own. */
const secretsOf = (round: number) => ['one', 'two', 'three', 'four'].map((word) => `${word}-${round}`);
const allSecrets = Array.from({ length: rounds }, (_, round) => secretsOf(round)).flat();

function drawChange(random: SeededRandom, names: readonly string[], { people }: Rights, round: number): Change {
  const managers = names.filter((name) => people[name] === 'manage');
  const [anybody, secret] = [random.pick(names), random.pick(secretsOf(round))];
  const by = random.chance(0.8) ? random.pick(managers) : anybody;
  const kind = random.pick(['invite', 'invite', 'join', 'join', 'join', 'set', 'set', 'withdraw'] as const);
  if (kind === 'set') return { kind, by, name: anybody, right: random.pick(rights) };
  if (kind !== 'invite') return { kind, by: kind === 'join' ? anybody : by, secret };
  return { kind, by, secret, right: random.pick(rights.slice(1)), uses: random.pick([1, 2]) };
}

function requestOf(db: string, change: Change): [line: string, body?: object] {
  if (change.kind === 'set') return [`PUT /${db}/_people/${change.name}`, { right: change.right }];
  const invitation = `/${db}/_invitations/${sha256(change.secret)}`;
  if (change.kind === 'invite') return [`PUT ${invitation}`, { right: change.right, uses: change.uses }];
  return change.kind === 'join' ? [`POST /${db}/_join`, { secret: change.secret }] : [`DELETE ${invitation}`];
}

type Shown = {
  public: boolean;
  people: { name: string; right: Right }[];
  invitations: { id: string; right: Right; uses: number }[];
};

async function rightsAt(node: TestNode, db: string): Promise<Rights> {
  // `_people` also answers without a leader. This read shows that the node has caught up.
  await until([200], 'root', node, 'GET /_users');
  const shown = (await until([200], 'root', node, `GET /${db}/_people`)).json as Shown;
  expect(shown.public).toBe(false);
  const secretOf = (id: string) => allSecrets.find((secret) => sha256(secret) === id);
  return {
    people: Object.fromEntries(shown.people.map(({ name, right }) => [name, right])),
    invitations: Object.fromEntries(shown.invitations.map((each) => [secretOf(each.id), each])),
  };
}

test(
  'random changes of rights at all nodes have one order, while leaders are killed and cut off',
  async () => {
    const random = new SeededRandom(rounds);
    const databases = await Promise.all(
      replicationStrategyNames.map(async (strategy) => {
        const names = ['a', 'b', 'c', 'd', 'e'].map((letter) => `auth:${strategy}-${letter}`);
        const start: Rights = { people: { [names[0]!]: 'manage' }, invitations: {} };
        return { db: await create(names[0]!, strategy), names, start, latest: start, steps: [] as Step[] };
      }),
    );
    let ticks = 0;
    for (let round = 0; round < rounds; round++) {
      const { leader } = await agreedLeader(cluster.nodes, viewOf);
      const others = cluster.nodes.filter((node) => node !== leader);
      const isKilled = round % 2 === 0;
      let [answersLeft, fault] = [random.pick([10, 20, 30]), undefined as Promise<void> | undefined];
      async function endLeader(): Promise<void> {
        if (isKilled) await leader.kill();
        else cluster.isolate(leader);
        await agreedLeader(others, viewOf);
        if (isKilled) await leader.start();
        else cluster.heal(leader);
      }
      const clients = databases.flatMap(({ db, latest, names, steps }) =>
        [1, 2, 3].map(async () => {
          const plan = Array.from({ length: 10 }, () => ({
            change: drawChange(random, names, latest, round),
            node: random.pick(cluster.nodes),
          }));
          for (const { change, node } of plan) {
            // A request to a dead node would only be one more with an unknown outcome.
            if (node === leader && isKilled && fault !== undefined) continue;
            const sent = ++ticks;
            const reply = await as(change.by, node, ...requestOf(db, change));
            if (--answersLeft === 0) fault = endLeader();
            const isUnjudged = reply === undefined || reply.status === 503 || reply.status === 429;
            if (isUnjudged && reply?.headers.get('tercet-write') === 'did_not_happen') continue;
            steps.push({ change, sent, answered: ++ticks, status: isUnjudged ? undefined : reply.status });
          }
        }),
      );
      await Promise.all(clients);
      await fault;
      for (const database of databases) {
        for (const node of cluster.nodes) {
          const sent = ++ticks;
          database.latest = await rightsAt(node, database.db);
          database.steps.push({ seen: database.latest, sent, answered: ++ticks });
          expect(Object.values(database.latest.people)).toContain('manage');
        }
      }
    }
    for (const { start, steps } of databases) expect(isExplained(start, steps), JSON.stringify(steps)).toBe(true);
    const all = databases.flatMap(({ steps }) => steps);
    expect(all.some((step) => 'seen' in step && Object.keys(step.seen.people).length > 1)).toBe(true);
  },
  rounds * 40_000,
);

test('the search finds no order for a lost change, or for an invitation that was used too often', () => {
  const start: Rights = { people: { a: 'manage' }, invitations: { one: { right: 'read', uses: 1 } } };
  const join = (by: string, sent: number, status?: number): Step => {
    return { change: { kind: 'join', by, secret: 'one' }, sent, answered: sent + 2, status };
  };
  const unchanged = { seen: start, sent: 8, answered: 9 };
  expect(isExplained(start, [join('b', 1, 200), join('c', 2, 200)])).toBe(false);
  expect(isExplained(start, [join('b', 1, 200), unchanged])).toBe(false);
  expect(isExplained(start, [join('b', 1, 403), join('c', 5, 200)])).toBe(false);
  expect(isExplained(start, [join('b', 1, 403), join('c', 2, 200)])).toBe(true);
  expect(isExplained(start, [join('b', 1), unchanged, join('c', 10, 403)])).toBe(true);
});
