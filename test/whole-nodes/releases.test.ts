/** The cluster remembers the releases of its members, so a feature neither waits for a node that is down nor overlooks an old one. */

import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { packageVersion } from '../../src/core/runtime/version.ts';
import { MemberReleases } from '../../src/replication/cluster/member-releases.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { peerMessageRegistry } from '../../src/replication/peers/messages.ts';
import { PeerLink, PeerRequestError } from '../../src/replication/peers/peer-link.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const three = [undefined, undefined, undefined];
const recordPath = '/_users/_local/tercet-releases';
const withFields = { replication: { strategy: 'multi-leader', fields: { votes: 'counter' } } };

afterEach(() => void vi.restoreAllMocks());

/** Starts a node that tells its release as an earlier one does, and records nothing as a leader. */
async function startAs(world: World, host: Host, release: '0.4.0' | '0.5.0'): Promise<void> {
  const { handleRequest } = PeerInbox.prototype;
  const answer = () => (release === '0.5.0' ? {} : undefined);
  const spies = [
    vi.spyOn(MemberReleases.prototype, 'start').mockReturnValue(),
    vi.spyOn(PeerInbox.prototype, 'handleRequest').mockImplementation(function (this: never, message, handler) {
      handleRequest.call(
        this,
        message,
        message.kind === peerMessageRegistry.release.kind ? (answer as never) : handler,
      );
    }),
  ];
  await world.cluster.start(host);
  for (const spy of spies) spy.mockRestore();
  await Operator.of(world).untilCalm();
}

async function leaderOf(world: World): Promise<Host> {
  const { leader } = (await world.askUntil(({ json }) => json.has_quorum, 'admin', 'GET /_cluster')).json;
  return world.cluster.members.find(({ name }) => name === leader)!;
}

/** Kills all nodes, and starts all but one again. So only the log knows anything of that one. */
async function restartWithout(world: World, away: Host): Promise<Host> {
  const { members } = world.cluster;
  await Promise.all(members.map((host) => host.serving && host.kill()));
  await Promise.all(members.map((host) => host !== away && world.cluster.start(host)));
  return leaderOf(world);
}

async function rememberedOf(world: World, { name }: Host): Promise<string | undefined> {
  return (await world.ask('admin', await leaderOf(world), `GET /_cluster/nodes/${name}`)).json.release;
}

async function createWithFields(world: World, name = 'board') {
  const { json, status } = await world.ask('admin', await leaderOf(world), `PUT /${name}`, withFields);
  return status === 201 ? 'created' : json.reason;
}

it('the first `fields` work while the former leader is down, after all nodes have restarted', () =>
  expectToHoldOn(three, async (world) => {
    const away = await leaderOf(world);
    await restartWithout(world, away);
    expect([await createWithFields(world), await rememberedOf(world, away)]).toEqual(['created', packageVersion]);
    await world.cluster.start(away);
  }));

it('`restore --replace` sets a database with `fields` back while a node is down', () =>
  expectToHoldOn(three, async (world) => {
    const [operator, file, away] = [Operator.of(world), join(world.directory, 'backup'), await leaderOf(world)];
    await createWithFields(world);
    await world.insist('admin', 'PUT /board/kept', {});
    await operator.untilCalm();
    expect((await operator.run(runBackupCommand, away, file)).code).toBe(0);
    await world.insist('admin', 'PUT /board/later', {});
    const leader = await restartWithout(world, away);
    expect((await operator.run(runRestoreCommand, leader, file, '--database', 'board', '--replace')).code).toBe(0);
    expect((await world.ask('admin', leader, 'GET /board/_all_docs')).json.rows).toMatchObject([{ id: 'kept' }]);
    await world.cluster.start(away);
  }));

it('the record follows a node that is rolled back, replaced and upgraded', () =>
  expectToHoldOn(three, async (world) => {
    const node = world.cluster.members[2]!;
    await node.stop();
    node.replaceDisk();
    await startAs(world, node, '0.4.0');
    expect(world.story.join()).toContain('has gone back to an earlier release');
    await restartWithout(world, node);
    expect(await createWithFields(world)).toContain(`upgrade ${node.name}`);

    await startAs(world, node, '0.5.0');
    await restartWithout(world, node);
    expect([await createWithFields(world), await rememberedOf(world, node)]).toEqual(['created', '0.5.0']);

    await startAs(world, node, '0.4.0');
    expect(await createWithFields(world, 'second')).toContain(`upgrade ${node.name}`);
  }));

it('a single-leader database gets `merge` and `text` only once no member runs 0.5.0', () =>
  expectToHoldOn(three, async (world) => {
    const node = world.cluster.members[2]!;
    await node.stop();
    await startAs(world, node, '0.5.0');
    await world.insist('admin', 'PUT /board', { replication: { strategy: 'multi-leader', resolver: 'merge' } });
    await world.insist('admin', 'PUT /plain');
    const ask = async (request: string, body: object) =>
      (await world.ask('admin', await leaderOf(world), request, body)).json;
    const askAll = async () => [
      await ask('PUT /new', { replication: { resolver: 'merge' } }),
      await ask('PUT /plain/_replication', { resolver: 'text' }),
      await ask('PUT /_templates/_design/list', { replication: { resolver: 'merge' } }),
    ];
    const inherited = async () =>
      (await ask('PUT /board/_replication', { strategy: 'single-leader', dry_run: true })).to.resolver;
    for (const { reason } of await askAll()) expect(reason).toContain(`upgrade ${node.name}`);
    expect(await inherited()).toBeUndefined();

    await node.stop();
    await world.cluster.start(node);
    await Operator.of(world).untilCalm();
    expect(await askAll()).toMatchObject([{ ok: true }, { ok: true }, { ok: true }]);
    expect(await inherited()).toBe('merge');
  }));

it('the rules for `_deleted` and for a moved field are refused while a member runs 0.5.0', () =>
  expectToHoldOn(three, async (world) => {
    const node = world.cluster.members[2]!;
    await node.stop();
    await startAs(world, node, '0.5.0');
    for (const [fields, subject] of [
      [{ _deleted: 'latest' }, 'The rule for `_deleted`'],
      [{ 'name -> title': 'conflict' }, 'A rule for a moved field'],
    ]) {
      const { json } = await world.ask('admin', await leaderOf(world), 'PUT /list', { replication: { fields } });
      expect(json.reason).toBe(`${subject} needs 0.6.0 on all nodes: upgrade ${node.name}.`);
    }
  }));

it("a template's indexes and a database's quota are refused while a member runs 0.5.0", () =>
  expectToHoldOn(three, async (world) => {
    const node = world.cluster.members[2]!;
    await node.stop();
    await startAs(world, node, '0.5.0');
    await world.insist('admin', 'PUT /_templates', undefined, 412);
    for (const [line, body] of [
      ['PUT /_templates/_design/indexed', { indexes: [['due']] }],
      ['PUT /_node/_local/_config/database_bytes_max/news', '1000'],
      ['PUT /_node/_local/_config/chttpd/require_valid_user', 'true'],
    ] as const) {
      const { json } = await world.ask('admin', await leaderOf(world), line, body);
      expect(json.reason).toContain(`needs 0.6.0 on all nodes: upgrade ${node.name}.`);
    }
  }));

it('a node that was rolled back and has led counts as old, although the record still has its later release', () =>
  expectToHoldOn(three, async (world) => {
    const node = world.cluster.members[2]!;
    await node.stop();
    await startAs(world, node, '0.4.0');
    await world.insist('admin', 'POST /_cluster/transfer', { node: node.name });
    const { _rev, releases } = (await world.ask('admin', node, `GET ${recordPath}`)).json;
    const outdated = Object.fromEntries(Object.keys(releases).map((id) => [id, packageVersion]));
    expect((await world.ask('admin', node, `PUT ${recordPath}`, { _rev, releases: outdated })).status).toBe(201);
    await node.kill();
    expect(await createWithFields(world)).toContain(`upgrade ${node.name}`);
    await world.cluster.start(node);
  }));

it('a node whose release nobody has heard holds up only the first `fields`', () =>
  expectToHoldOn(three, async (world) => {
    const away = world.cluster.members[2]!;
    const forget = async () => {
      const leader = await restartWithout(world, away);
      const { _rev } = (await world.ask('admin', leader, `GET ${recordPath}`)).json;
      expect((await world.ask('admin', leader, `PUT ${recordPath}`, { _rev, releases: {} })).status).toBe(201);
    };
    await forget();
    expect(await createWithFields(world)).toContain(`no answer from ${away.name}`);
    await world.cluster.start(away);
    await Operator.of(world).untilCalm();
    expect(await createWithFields(world)).toBe('created');
    await forget();
    expect([await createWithFields(world, 'second'), await rememberedOf(world, away)]).toEqual(['created', undefined]);
    await world.cluster.start(away);
  }));

it('a peer that is too busy to tell its release does not pass for an old one, and is asked again', () =>
  expectToHoldOn(three, async (world) => {
    const node = world.cluster.members[2]!;
    await node.stop();
    const { request } = PeerLink.prototype;
    const busy = vi.spyOn(PeerLink.prototype, 'request').mockImplementation(function (this: never, kind, ...rest) {
      if (kind !== peerMessageRegistry.release.kind) return request.call(this, kind, ...rest);
      return Promise.reject(new PeerRequestError('refused', 'not_delivered', 'it has too much to do'));
    });
    await startAs(world, node, '0.5.0');
    expect(await rememberedOf(world, node)).toBe(packageVersion);
    busy.mockRestore();
    await Operator.of(world).untilCalm();
    expect(await rememberedOf(world, node)).toBe('0.5.0');
  }));

it('the record outlasts a deletion of `_users`, and stays out of backups', () =>
  expectToHoldOn(three, async (world) => {
    const away = world.cluster.members[2]!;
    const leader = await restartWithout(world, away);
    expect((await world.ask('admin', leader, 'GET /_backup')).json).not.toContain('tercet-releases');
    await world.insist('admin', 'DELETE /_users');
    await world.insist('admin', 'PUT /_users', undefined, 412);
    await world.insist('admin', `GET ${recordPath}`);
    await restartWithout(world, away);
    expect(await rememberedOf(world, away)).toBe(packageVersion);
    await world.cluster.start(away);
  }));

it('no version of an app is retired while a node of 0.5.0 would go on serving it', () =>
  expectToHoldOn(three, async (world) => {
    const leader = await leaderOf(world);
    const old = world.cluster.members.find((host) => host !== leader)!;
    await old.kill();
    await startAs(world, old, '0.5.0');
    const ask = (method: string) =>
      world.ask(
        'admin',
        leader,
        `${method} /_node/_local/_config/app_version_min/shop`,
        method === 'PUT' ? 2 : undefined,
      );
    expect((await ask('PUT')).json.reason).toBe(`\`app_version_min\` needs 0.6.0 on all nodes: upgrade ${old.name}.`);
    expect((await ask('DELETE')).status).toBe(200);
  }));
