/**
 * Every route is tried by every kind of person, in each strategy. A refused request goes to all nodes, changes nothing and shows
 * nothing. Each other request succeeds, which also shows that the refused ones were valid. No shared cache may store any answer.
 * The requests that a client may send over its socket go through that door too.
 */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { socketOperationOf } from '../../src/core/calls/socket-protocol.ts';
import type { ReplicationStrategyName } from '../../src/core/config/strategies.ts';
import type { TercetNode } from '../../src/node.ts';
import type { EndpointsByMethod, HttpRouteTable } from '../../src/server/http/request/router.ts';
import { httpRoutes } from '../../src/server/http/routes.ts';
import { casesOfRun } from '../runner/cases.ts';
import { callOverSocket } from '../socket/raw-socket.ts';
import {
  markerWord,
  type Need,
  needs,
  type Row,
  removalOfNode,
  rev,
  rows,
  secrets,
  stock,
} from './sharing-route-rows.ts';
import { databaseName, openSharingWorld, type SharingWorld, sha256 } from './sharing-world.ts';

const kinds = {
  'somebody who is not signed in': 'nothing',
  'a stranger': 'login',
  'a removed manager': 'login',
  'a reader': 'read',
  'a writer': 'write',
  'a manager': 'manage',
  'an admin of the database': 'admin',
  'a server admin': 'server',
} as const satisfies Record<string, Need>;
type Kind = keyof typeof kinds;
/** Rights are decided alike under all strategies, which differ in the way of a request. So a usual run tries all kinds in one. */
const fewerKinds = casesOfRun<Kind>(
  ['a removed manager', 'a reader', 'a manager'],
  ['somebody who is not signed in', 'a stranger', 'a writer', 'an admin of the database', 'a server admin'],
);

const rowsByDoor = {
  HTTP: rows,
  'a socket': rows.filter(([line]) => {
    const [method = '', path = ''] = line.split(/ \/|\?/);
    return socketOperationOf(method, path.split('/')) !== undefined;
  }),
};
type Door = keyof typeof rowsByDoor;
/** A node may leave these rows to HTTP. */
const declinable = /\?(?!rev=)|_design/;

/** With four nodes, one has no replica of a leaderless database. Regions change only the way of multi-leader writes. */
const layouts = [
  [
    'without regions',
    [undefined, undefined, undefined, undefined],
    casesOfRun(['single-leader', 'leaderless'], ['multi-leader']),
  ],
  ['with regions', ['east', 'east', 'east', 'west'], ['multi-leader']],
] as const;

test('every method of every route has a row', () => {
  const at = (path: string, methods: EndpointsByMethod<unknown>) =>
    [...methods.keys()].map((method) => `^${method} ${path}(\\?|$)`);
  const below = (start: string, table: ReadonlyMap<string, EndpointsByMethod<unknown>>) =>
    [...table].flatMap(([name, methods]) => at(`${start}/${name}(/[^?]*)?`, methods));
  const patterns: Record<Exclude<keyof HttpRouteTable, 'open' | 'signUp'>, readonly string[]> = {
    root: at('/', httpRoutes.root),
    server: below('', httpRoutes.server),
    unlessDatabase: below('', httpRoutes.unlessDatabase),
    databaseName: at('/(db|{own})', httpRoutes.databaseName),
    database: at('/db', httpRoutes.database),
    inDatabase: below('/db', httpRoutes.inDatabase),
    document: at('/db/[a-z]+', httpRoutes.document),
    attachment: at('/db/[a-z]+/file', httpRoutes.attachment),
    inDesign: below('/db/_design/app', httpRoutes.inDesign),
  };
  const all = Object.values(patterns).flat();
  expect(all.filter((pattern) => !rows.some(([line]) => line.match(pattern)))).toEqual([]);
});

describe.each(layouts)('%s', (_, regions, strategies) => {
  let world: SharingWorld;
  beforeAll(async () => {
    world = await openSharingWorld(regions);
  });
  afterAll(() => world.close());

  /** A new database with its content, and a person of this kind. */
  async function stage(strategy: ReplicationStrategyName, kind: Kind, door: Door) {
    const [maker, other] = [world.person(), world.person()];
    const db = await world.create(maker, strategy);
    const invite = (secret: string, right: string) =>
      world.must(maker, `PUT /${db}/_invitations/${sha256(secret)}`, { right, uses: 9 });
    const has = kinds[kind];
    const who = has === 'nothing' ? undefined : has === 'server' ? 'root' : world.person([has]);
    await world.must('root', `POST /${db}/_bulk_docs`, stock);
    await world.setRight('root', db, other, 'write');
    if (kind === 'a removed manager') {
      await invite(secrets.ended, 'manage');
      await world.must(who, `POST /${db}/_join`, { secret: secrets.ended });
      for (const node of world.nodes) await world.must(who, `GET /${db}`, undefined, node);
      await world.setRight(maker, db, who!, 'none');
    } else if (has === 'admin') {
      await world.setRight('root', db, who!, 'manage');
      await world.caughtUp();
      const security = await world.must('root', `GET /${db}/_security`);
      await world.must('root', `PUT /${db}/_security`, { ...security, admins: { roles: [has] } });
    } else if (has === 'read' || has === 'write' || has === 'manage') await world.setRight('root', db, who!, has);
    for (const secret of [secrets.open, secrets.withdrawn]) await invite(secret, 'read');
    await world.caughtUp();
    const ids = new Set(stock.docs.map(({ _id }) => _id));
    for (const node of world.nodes) {
      const info = () => world.must('root', `GET /${db}`, undefined, node);
      await expect.poll(info).toMatchObject({ doc_count: ids.size, open_conflicts: 1 });
      for (const id of ['kept', 'deleted'])
        await world.must('root', `PUT /${db}/_local/${id}`, { text: markerWord }, node);
    }
    const words: Record<string, string> = {
      db,
      id: `t${db.slice(-8)}`,
      own: databaseName(strategy, who ?? ''),
      self: encodeURIComponent(who ?? 'nobody'),
      other: encodeURIComponent(other),
    };
    const fill = (text: string) => text.replace(/{(\w+)}/g, (_, word) => words[word]!);

    async function send([line, , , { body, headers } = {}]: Row, node: TercetNode) {
      const [method = '', path = ''] = fill(line.replace(' /db', ' /{db}')).split(' ');
      if (door === 'a socket') {
        const called = await callOverSocket(node, `${method} ${path}`, body, who && world.loginOf(who));
        if (called !== undefined) return called;
        expect(line + JSON.stringify(body)).toMatch(declinable);
      }
      const answer = await node.fetch(path, {
        method,
        redirect: 'manual',
        headers: { 'content-type': 'application/json', ...headers, ...(who && world.loginOf(who)) },
        ...(body !== undefined && { body: fill(JSON.stringify(body)) }),
      });
      const text = await answer.text();
      const cachePolicy = answer.headers.get('cache-control');
      expect(cachePolicy, line).toMatch(/^private, (no-store(, no-transform)?|no-cache)$/);
      // A browser may keep only what it can revalidate.
      if (cachePolicy!.includes('no-cache')) expect([line, answer.headers.has('etag')]).toEqual([line, true]);
      // Some endpoints refuse in the body of a successful answer.
      const isDenied = answer.ok && /"error":"forbidden"|"allowed":false/.test(text);
      return { status: isDenied ? 403 : answer.status, shown: JSON.stringify([...answer.headers]) + text };
    }

    const hidden = [markerWord, btoa(markerWord), rev, JSON.stringify(maker), JSON.stringify(other)];
    return { db, send, hidden };
  }

  /** All that a request could change, as each node has it. */
  function stateOf(db: string): Promise<unknown> {
    const ofDatabase = ['_all_docs?include_docs=true&conflicts=true', '_security', '_revs_limit'];
    const paths = [
      ...[...ofDatabase, '_purged_infos_limit', '_purged_infos'].map((path) => `/${db}/${path}`),
      ...['/_all_dbs', '/_templates/_all_docs', '/_node/_local/_config', '/_membership'],
    ];
    const ofNode = async (node: TercetNode) => {
      const get = (path: string) => world.must('root', `GET ${path}`, undefined, node);
      // A node without a replica shows the local documents of one owner, and not always of the same one.
      const { owners = [node.name] } = await get(`/${db}/_replication`);
      const locals: { id: string }[] = owners.includes(node.name)
        ? (await get(`/${db}/_local_docs?include_docs=true`)).rows
        : [];
      // Nodes write their checkpoints at any time.
      const ofClients = locals.filter(({ id }) => !/^_local\/[0-9a-f]{32}$/.test(id));
      return [ofClients, ...(await Promise.all(paths.map(get)))];
    };
    return Promise.all(world.nodes.map(ofNode));
  }

  /** A node that has to pass a write on, where there is one. */
  async function farthestNode(db: string): Promise<TercetNode> {
    const { owners } = await world.must('root', `GET /${db}/_replication`);
    const { leader } = await world.must('root', 'GET /_cluster');
    return world.nodes.find(({ name }) => !(owners ?? [leader]).includes(name))!;
  }

  describe.each(strategies)('in a %s database', (strategy) => {
    const tried = strategy === 'single-leader' ? (Object.keys(kinds) as Kind[]) : fewerKinds;
    const cases = tried.flatMap((kind) => (Object.keys(rowsByDoor) as Door[]).map((door) => [kind, door] as const));
    test.each(cases)('%s gets what the right allows over %s, and no more', async (kind, door) => {
      const { db, hidden, send } = await stage(strategy, kind, door);
      const has = (need: Need) => needs.indexOf(kinds[kind]) >= needs.indexOf(need);
      const secret = [...(has('read') ? [] : hidden), ...(has('manage') ? [] : [sha256(secrets.open)])];
      const wrong: string[] = [];
      async function check(row: Row, node: TercetNode, expected: number, unseen: readonly string[]) {
        const { shown, status } = await send(row, node);
        const leaks = unseen.filter((word) => shown.includes(word));
        if (status !== expected || leaks.length > 0)
          wrong.push(`${row[0]} at ${node.name}: ${status} for ${expected} ${leaks} ${shown.slice(-150)}`);
      }

      const before = await stateOf(db);
      for (const row of rowsByDoor[door].filter(([, need]) => !has(need))) {
        // As in CouchDB, a request for server admins gets 401 also from a signed-in person.
        // Only the body tells a switch from a change of settings, which is for the admins of the database.
        const need = row[0] === 'PUT /db/_replication' && !has('admin') ? 'admin' : row[1];
        const refusal = need === 'server' || !has('login') ? 401 : 403;
        const unseen = [...secret, markerWord, btoa(markerWord)];
        await Promise.all(world.nodes.map((node) => check(row, node, refusal, unseen)));
      }
      expect(await stateOf(db)).toEqual(before);

      const node = await farthestNode(db);
      for (const row of rowsByDoor[door].filter((row) => has(row[1]) && row !== removalOfNode)) {
        const [, , status, { only = strategy } = {}] = row;
        await check(row, node, only === strategy ? status : 400, secret);
      }
      expect(wrong).toEqual([]);
    });
  });

  test('a server admin removes the node that nobody else could remove', async () => {
    expect(await world.status('root', removalOfNode[0], undefined, world.nodes[0])).toBe(removalOfNode[2]);
  });
});
