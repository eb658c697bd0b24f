/** Each change of rights, admins, settings or members has exactly one line in the logs of all nodes, and a refusal has none. */

import { expect, it } from 'vitest';
import { sha256HexOfText } from '../../src/server/sharing/shared-database-names.ts';
import { expectToHold } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { credentialsOf, type Person, type World } from './world.ts';

const threeNodes = 6;
const address = '192.0.2.7';
const invitation = 'c'.repeat(32);
const shared = `audited-${sha256HexOfText('anna').slice(0, 32)}-list`;
const dora = '/_users/org.couchdb.user:dora';
const account = (name: string, fields: object) => ({
  _id: `org.couchdb.user:${name}`,
  name,
  type: 'user',
  roles: [],
  ...fields,
});

type Line = readonly [action: string, target: string, change?: object, actor?: object];

async function openClient(world: World) {
  const { json } = await world.insist('admin', 'GET /_cluster/nodes');
  const leader = world.cluster.members.find(({ name }) => name === json.leader)!;
  const follower = world.cluster.members.find((host) => host !== leader)!;
  let read = world.story.length;
  const newLines = () => {
    const told = world.story.slice(read);
    read = world.story.length;
    return told.flatMap((line) => /logs: audit (.*)/.exec(line)?.[1] ?? []).map((text) => JSON.parse(text));
  };
  async function send(
    who: Person | 'admin' | undefined,
    line: string,
    body?: unknown,
    headers = {},
    at: Host = follower,
  ) {
    const [method = '', path] = line.split(' ');
    const login = who && { authorization: `Basic ${btoa(Object.values(credentialsOf(who)).join(':'))}` };
    const init = { method, body: JSON.stringify(body), remoteAddress: address };
    const answer = await world.cluster.fetch(at.url + path, {
      ...init,
      headers: { 'content-type': 'application/json', ...login, ...headers },
    });
    return { status: answer.status, json: JSON.parse(await answer.text()) };
  }
  /** Sends the request to a follower. @returns the answer's JSON */
  async function expectLines(
    who: Person | 'admin',
    request: readonly [line: string, body?: unknown, headers?: object],
    ...lines: readonly Line[]
  ) {
    const { json, status } = await send(who, ...request);
    expect(status, `${request[0]}: ${JSON.stringify(json)}`).toBeLessThan(300);
    await world.time.wait(300);
    const client = { by: 'client', user: credentialsOf(who).name, address };
    expect(newLines(), request[0]).toEqual(
      lines.map(([audit, target, change = {}, actor = client]) => ({
        audit,
        outcome: 'done',
        target,
        change,
        ...actor,
      })),
    );
    return json;
  }
  return { expectLines, follower, leader, newLines, send };
}

const withClient = (work: (client: Awaited<ReturnType<typeof openClient>>, world: World) => Promise<void>) => () =>
  expectToHold({ seed: threeNodes, steps: [] }, { prelude: async (world) => work(await openClient(world), world) });

it(
  'logs changes of databases, users, admins and shared databases once, with the client and without secrets',
  withClient(async ({ expectLines, newLines, send }, world) => {
    const admin = expectLines.bind(undefined, 'admin');
    const byNode = { by: 'node', user: null, address: null };
    for (const strategy of ['single-leader', 'multi-leader', 'leaderless']) {
      await admin([`PUT /orders?strategy=${strategy}`], ['database.create', 'orders']);
      const people = [{ name: 'eve\n"', from: 'none', to: 'admin' }];
      await admin(
        ['PUT /orders/_security', { admins: { names: ['eve\n"'] } }],
        ['security.set', 'orders', { public: true, people }],
      );
      await admin(['PUT /orders/_revs_limit', 50], ['database.settings', 'orders', { revs_limit: 50 }]);
      const { rev } = await admin(['PUT /orders/one', {}]);
      await admin(['POST /orders/_purge', { one: [rev], none: [rev] }], ['database.purge', 'orders', { documents: 1 }]);
      for (const who of ['eve', undefined] as const)
        for (const line of [
          'DELETE /orders',
          'PUT /orders/_security',
          'PUT /_node/_local/_config/admins/eve',
          `PUT ${dora}`,
        ])
          expect((await send(who, line, {})).status).toBeGreaterThanOrEqual(400);
      const proxied = { by: 'client', user: 'root', address, forwarded_for: '198.51.100.1' };
      await admin(
        ['DELETE /orders', undefined, { 'x-forwarded-for': '198.51.100.1' }],
        ['database.delete', 'orders', {}, proxied],
      );
    }
    await admin(['PUT /carts?strategy=single-leader'], ['database.create', 'carts']);
    await admin(['PUT /carts/_replication', { ack: 'async' }], ['database.replication', 'carts', { ack: 'async' }]);
    await admin(['PUT /carts/_replication', { strategy: 'leaderless', dry_run: true }]);
    await admin(
      ['PUT /carts/_replication', { strategy: 'leaderless' }],
      ['database.switch', 'carts', { strategy: 'leaderless' }],
    );

    await admin(['PUT /_node/_local/_config/admins/bela', 'hunter2'], ['admin.set', 'bela']);
    await admin(['DELETE /_node/_local/_config/admins/bela'], ['admin.delete', 'bela']);
    await admin(
      ['PUT /_users/_local/tercet-settings', { admins: { mole: 'hunter2' }, own: { key: 'hunter2' } }],
      ['admin.set', 'mole'],
      ['config.set', 'own/key'],
    );
    for (const name of ['enable', 'delete_dbs'])
      await admin(
        [`PUT /_node/_local/_config/couch_peruser/${name}`, 'true'],
        ['config.set', `couch_peruser/${name}`, { from: null, to: 'true' }],
      );

    const roles = (from: string[], to: string[]) => ({ roles: { from, to } });
    let { rev } = await admin(
      [`PUT ${dora}`, account('dora', { password: 'hunter2', roles: ['a'] })],
      ['user.create', 'dora', roles([], ['a'])],
    );
    ({ rev } = await admin([`PUT ${dora}`, account('dora', { _rev: rev, roles: ['a'], city: 'Pécs' })]));
    const docs = [account('dora', { _rev: rev, roles: ['b'] }), account('anna', { roles: ['in conflict'] })];
    [{ rev }] = await admin(['POST /_users/_bulk_docs', { docs }], ['user.change', 'dora', roles(['a'], ['b'])]);
    const replaced = { docs: [account('dora', { _rev: rev, password: 'hunter2!' })] };
    [{ rev }] = await admin(
      ['POST /_users/_transact', replaced],
      ['user.change', 'dora', { ...roles(['b'], []), new_password: true }],
    );
    const restored = [
      'POST /_users/_restore',
      { docs: [account('finn', { _rev: `1-${'a'.repeat(32)}`, roles: ['c'] })] },
    ] as const;
    await admin(restored, ['user.create', 'finn', roles([], ['c'])]);
    await admin(restored);
    await admin(
      [`DELETE ${dora}?rev=${rev}`],
      ['user.delete', 'dora'],
      ['database.delete', 'userdb-646f7261', {}, byNode],
    );
    await admin(
      [`PUT ${dora}`, account('dora', { password: 'hunter2' })],
      ['user.create', 'dora', { was_deleted: true }],
    );

    await world.insist('admin', 'PUT /_templates', undefined, 412);
    newLines();
    await admin(
      ['PUT /_templates/_design/audited', { bytes_max: 99_000 }],
      ['template.set', '_design/audited', { fields: ['bytes_max'], bytes_max: 99_000 }],
    );
    await expectLines('anna', [`PUT /${shared}`], ['database.create', shared]);
    const invitations = (uses: number) => [{ right: 'read', expires: expect.any(String), uses }];
    const ben = (from: string, to: string) => [{ name: 'ben', from, to }];
    await expectLines(
      'anna',
      [`PUT /${shared}/_invitations/${sha256HexOfText(invitation)}`, { right: 'read' }],
      ['security.invite', shared, { invitations: invitations(1) }],
    );
    await expectLines(
      'ben',
      [`POST /${shared}/_join`, { secret: invitation }],
      ['security.join', shared, { people: ben('none', 'read'), invitations: invitations(0) }],
    );
    await expectLines(
      'anna',
      [`PUT /${shared}/_people/ben`, { right: 'manage' }],
      ['security.right', shared, { people: ben('read', 'manage') }],
    );
    await expectLines(
      'ben',
      [`PUT /${shared}/_people/ben`, { right: 'none' }],
      ['security.right', shared, expect.objectContaining({ people: ben('manage', 'none') })],
    );
    await expectLines(
      'anna',
      [`PUT /${shared}/_title`, { title: 'Divorce' }],
      ['security.title', shared, { title: 'changed' }],
    );
    await expectLines('anna', [`DELETE /${shared}`], ['database.delete', shared]);

    const logs = world.story.filter((line) => line.includes('logs: audit')).join();
    for (const hidden of ['hunter2', 'pbkdf2', 'Divorce', invitation, sha256HexOfText(invitation)])
      expect(logs).not.toContain(hidden);
  }),
);

it(
  'logs changes of members, what a program does, and a change whose outcome is unknown',
  withClient(async ({ expectLines, follower, leader, newLines, send }, world) => {
    const { cluster, network, time } = world;
    const admin = expectLines.bind(undefined, 'admin');
    const added = cluster.newHost(undefined);
    await cluster.start(added, { join: leader.url });
    await time.wait(2_000);
    await admin(
      ['POST /_cluster/nodes', { name: 'n4', url: added.url }],
      ['member.add', 'n4', { host: 'n4.test:5984', kind: 'learner' }],
    );
    await time.wait(5_000);
    await admin(['POST /_cluster/nodes/n4/promote'], ['member.promote', 'n4']);
    await admin(['DELETE /_cluster/nodes/n4?dry_run=true']);
    await admin(['DELETE /_cluster/nodes/n4?force=true'], ['member.remove', 'n4', { force: true }]);
    await added.stop();
    await admin(['POST /_cluster/promote', { node: follower.name, dry_run: true }]);

    const { databases } = follower.serving!.node;
    await (await databases.create('own')).setSecurity({
      admins: { names: [], roles: [] },
      members: { names: [], roles: ['staff'] },
    });
    await databases.delete('own');
    expect(newLines().map(({ audit, by }) => `${audit} by ${by}`)).toEqual(
      ['database.create', 'security.set', 'database.delete'].map((action) => `${action} by program`),
    );

    // The leader has the entry, and no follower confirms it.
    await admin(['PUT /orders'], ['database.create', 'orders']);
    const heal = network.cut((from, to) => [from, to].includes(new URL(leader.url).hostname));
    const { json } = await send('admin', 'DELETE /orders', undefined, {}, leader);
    expect(json.error).toBe('write_outcome_unknown');
    expect(newLines()).toMatchObject([{ audit: 'database.delete', outcome: 'unknown', user: 'root', address }]);
    heal();
    await Operator.of(world).untilCalm();

    // A follower loses the leader while that waits for its disk. Its lines name what the leader's would have named.
    const next = await openClient(world);
    await next.expectLines('admin', ['PUT /carts'], ['database.create', 'carts']);
    const { _rev } = (await world.insist('admin', 'GET /_users/org.couchdb.user:eve')).json;
    for (const host of cluster.members) host.extraSyncMs = 1_000;
    const lost = Promise.all([
      next.send('admin', 'PUT /carts/_security', {}),
      next.send('admin', 'PUT /_node/_local/_config/admins/bela', 'hunter2'),
      next.send('admin', `DELETE /_users/org.couchdb.user:eve?rev=${_rev}`),
      // It changes no account, and so gets no line.
      next.send('admin', 'PUT /_users/_local/note', {}),
    ]);
    await time.wait(20);
    await next.leader.kill();
    for (const { json } of await lost) expect(json.error).toBe('write_outcome_unknown');
    expect(
      next
        .newLines()
        .map((line) => `${line.audit} ${line.target} ${line.outcome} ${line.address}`)
        .toSorted(),
    ).toEqual(
      ['admin.set bela', 'security.set carts', 'user.delete eve'].map((change) => `${change} unknown ${address}`),
    );
    for (const host of cluster.members) host.extraSyncMs = 0;
    await cluster.start(next.leader);
  }),
);

it(
  'neither refuses nor hides a new database when the leader hands over before it has repeated the rule for older nodes',
  withClient(async ({ follower, leader, newLines, send }, world) => {
    for (const host of world.cluster.members) host.extraSyncMs = 100;
    const [created] = await Promise.all([
      send('admin', 'PUT /orders?strategy=multi-leader&resolver=merge', undefined, {}, leader),
      world.time.wait(3).then(() => send('admin', 'POST /_cluster/transfer', { node: follower.name }, {}, leader)),
    ]);
    expect((await world.insist('admin', 'GET /orders/_replication')).json.resolver).toBe('merge');
    expect(created.json).toEqual({ error: 'write_outcome_unknown', reason: expect.stringContaining('_replication') });
    expect(newLines()).toContainEqual(expect.objectContaining({ audit: 'database.create', outcome: 'unknown' }));
  }),
);
