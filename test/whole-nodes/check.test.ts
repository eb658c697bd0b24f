/** `tercet check` finds each way in which a copy goes wrong in silence, names the odd node, and repairs it or says why not. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseNumberOfKey,
  documentIdOfKey,
} from '../../src/storage/store/keys.ts';
import type { StoreEntry } from '../../src/storage/store/store.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runCheckCommand } from '../../src/tools/cli/check.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { runSwitchStrategyCommand } from '../../src/tools/cli/switch.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import type { Layout } from './layout.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const loneNodes: Layout['regions'] = [undefined, undefined, undefined];
const oneRegion = ['east', 'east', 'east'];
const setups = [
  { strategy: 'single-leader', regions: loneNodes },
  { strategy: 'multi-leader', regions: loneNodes },
  { strategy: 'multi-leader', regions: oneRegion },
  { strategy: 'leaderless', regions: loneNodes },
];

/** The database `shop` of a test, and the records of its documents on the disks. */
class Shop {
  readonly world: World;
  readonly oddCopies: string;

  constructor(world: World) {
    this.world = world;
    this.oddCopies = join(world.directory, 'odd.jsonl');
  }

  static async create(world: World, query: string): Promise<Shop> {
    await world.insist('admin', `PUT /shop?${query}`);
    return new Shop(world);
  }

  /** @returns the new revision, once all replicas have it */
  async put(id: string, document: object, headers = ''): Promise<string> {
    const { json } = await this.world.insist('admin', `PUT /shop/${id}${headers}`, document);
    await this.world.time.wait(1_000);
    return json.rev;
  }

  async headAt(host: Host, id: string): Promise<StoreEntry> {
    const heads = (await host.records()).filter(({ key }) => isOfKind(key, databaseKeyKinds.head));
    return heads.find(({ key }) => documentIdOfKey(key) === id)!;
  }

  /** Replaces a text in the first record of this kind that has it, as a flipped bit on the way to the node would. */
  async changeBytes(host: Host, from: string, to: string, kind: number = databaseKeyKinds.head): Promise<void> {
    const has = ({ key, value }: StoreEntry) => isOfKind(key, kind) && Buffer.from(value).includes(from);
    const { key, value } = (await host.records()).find(has)!;
    const changed = Buffer.from(Buffer.from(value).toString('latin1').replace(from, to), 'latin1');
    await host.tamper([{ kind: 'put', key, value: changed }]);
  }

  /** The new replica is much younger than the others. */
  async empty(host: Host): Promise<void> {
    await host.stop();
    await this.world.time.wait(15_000);
    host.replaceDisk();
    await this.world.cluster.start(host);
    await this.world.time.wait(30_000);
  }

  check(...words: readonly string[]) {
    return Operator.of(this.world).run(runCheckCommand, this.world.cluster.members[0]!, ...words);
  }

  repair() {
    return this.check('--repair', '--odd-copies', this.oddCopies);
  }

  keptCopies(): readonly object[] {
    return readFileSync(this.oddCopies, 'utf8')
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
  }

  /** What a node shows by itself, without asking other replicas. */
  async shownAt(host: Host) {
    const ask = async (path: string) => (await this.world.ask('admin', host, `GET /shop${path}`)).json;
    const { results } = await ask('/_changes?include_docs=true&attachments=true&style=all_docs&consistency=eventual');
    const rows = results.map(({ changes, doc }: { changes: unknown; doc: unknown }) =>
      JSON.stringify({ changes, doc }),
    );
    const { doc_count, doc_del_count } = await ask('?consistency=eventual');
    const indexed = (await ask('/_design/shop/_view/prices?consistency=eventual')).rows;
    return { rows: rows.sort(), indexed, doc_count, doc_del_count };
  }
}

function isOfKind(key: Uint8Array, kind: number): boolean {
  return databaseNumberOfKey(key) !== undefined && databaseKeyKindOf(key) === kind;
}

describe.each(setups)('$strategy, regions $regions', ({ regions, strategy }) => {
  it.each([0, 1, 2])('each kind of odd copy at node %i is named, kept and repaired', (place) =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      const odd = world.cluster.members[place]!;
      const right = world.cluster.members.filter((host) => host !== odd);
      const revs: Record<string, string> = {};
      for (const id of ['changed', 'deleted', 'lost', 'old', 'purged'])
        revs[id] = await shop.put(id, { price: `${id} 100` });
      revs.photo = await shop.put('photo', { _attachments: { scan: { data: btoa('pixels 100') } } });
      const earlier = await Promise.all(['deleted', 'old', 'purged'].map((id) => shop.headAt(odd, id)));
      await shop.put('old', { _rev: revs.old, price: 'new' });
      await shop.put('deleted', { _rev: revs.deleted, _deleted: true });
      await world.insist('admin', 'POST /shop/_purge', { purged: [revs.purged] });
      await Operator.of(world).untilCalm();
      expect(await shop.check()).toMatchObject({ code: 0, printed: expect.stringMatching(/^All replicas are equal/) });

      await odd.tamper(earlier.map((head) => ({ kind: 'put', ...head })));
      await odd.tamper([{ kind: 'delete', key: (await shop.headAt(odd, 'lost')).key }]);
      await shop.changeBytes(odd, 'changed 100', 'changed 900');
      await shop.changeBytes(odd, 'pixels 100', 'pixels 900', databaseKeyKinds.chunk);
      // The index is built from the odd copies.
      await shop.put('_design/shop', { views: { prices: { map: 'function (doc) { emit(doc.price); }' } } });
      await shop.shownAt(odd);
      const healthy = await shop.shownAt(right[0]!);
      expect(healthy.indexed).toHaveLength(4);
      const found = await shop.check();
      const faults = {
        changed: `has other bytes under revision ${revs.changed}`,
        deleted: `has revision ${revs.deleted}, although the document was deleted`,
        lost: `lacks revision ${revs.lost}`,
        old: `still has the replaced revision ${revs.old}`,
        photo: `cannot read revision ${revs.photo}, or has a damaged attachment of it`,
        purged: `has revision ${revs.purged}, although the document was deleted`,
      };
      const verdict = `Right: ${right.map(({ name }) => name).join(', ')}.`;
      expect(found.printed.trim().split('\n').sort()).toEqual([
        'The replicas of shop differ in 6 documents. "tercet check --repair" replaces the odd copies.',
        ...Object.entries(faults).map(([id, fault]) => `shop "${id}": ${odd.name} ${fault}. ${verdict}`),
      ]);
      expect(found.code).toBe(1);
      const status = async () => (await Operator.of(world).run(runStatusCommand, odd)).printed;
      expect(await status()).toMatch(`The replicas of shop differ, with odd copies on ${odd.name}.`);

      expect(await shop.repair()).toMatchObject({ code: 0, printed: expect.stringContaining('Repaired 6 documents') });
      expect(shop.keptCopies()).toHaveLength(5);
      expect(shop.keptCopies()).toContainEqual(
        expect.objectContaining({ id: 'changed', body: { price: 'changed 900' } }),
      );
      await Operator.of(world).untilCalm();
      for (const host of world.cluster.members) expect(await shop.shownAt(host)).toEqual(healthy);
      expect(await status()).toMatch(/^All is well.*All replicas were last found equal/s);
      expect((await world.insist('admin', 'GET /metrics')).json).toMatch(
        /^tercet_replicas_equal_timestamp_seconds \d+$/m,
      );
    }),
  );

  it('a repair does not guess between three different copies', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      // The id of a revision from elsewhere proves nothing about its bytes.
      await shop.put('lamp', { _rev: '1-abc', price: 'euros 100' }, '?new_edits=false');
      const { members } = world.cluster;
      await shop.changeBytes(members[1]!, 'euros 100', 'euros 200');
      await shop.changeBytes(members[2]!, 'euros 100', 'euros 300');
      const before = await Promise.all(members.map((host) => shop.shownAt(host)));
      const { code, printed } = await shop.repair();
      expect(printed).toContain('Which copy is right is not known.');
      expect(code).toBe(1);
      expect(await Promise.all(members.map((host) => shop.shownAt(host)))).toEqual(before);
      await shop.put('lamp', { _rev: '1-abc', price: 'euros 100' });
      expect((await shop.check()).code).toBe(0);
    }));

  it('the bytes from which the id follows beat a majority', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      await shop.put('lamp', { price: 'euros 100' });
      const [first, ...others] = world.cluster.members;
      const healthy = await shop.shownAt(first!);
      for (const host of others) await shop.changeBytes(host, 'euros 100', 'euros q00');
      expect(await shop.repair()).toMatchObject({
        code: 0,
        printed: expect.stringContaining(`Right: ${first!.name}.`),
      });
      for (const host of others) expect(await shop.shownAt(host)).toEqual(healthy);
    }));

  it('a repaired design document or account is in force at once', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      const [healthy, odd] = world.cluster.members;
      await shop.put('lamp', { price: 100, shade: 'red' });
      await shop.put('_design/shop', { views: { prices: { map: 'function (doc) { emit(doc.price); }' } } });
      const byColour = { map: { fields: { colour: 'asc' } }, options: { def: { fields: ['colour'] } } };
      await shop.put('_design/find', { language: 'query', views: { by: byColour } });
      const account = { name: 'ida', password: 'secret', roles: ['guest'], type: 'user' };
      await world.insist('admin', 'PUT /_users/org.couchdb.user:ida', account);
      await Operator.of(world).untilCalm();
      await shop.changeBytes(odd!, 'doc.price', 'doc.shade');
      await shop.changeBytes(odd!, '"colour":', '"colors":');
      await shop.changeBytes(odd!, '"guest"', '"owner"');
      const inForceAt = async (host: Host) => ({
        rows: (await shop.shownAt(host)).indexed,
        indexes: (await world.ask('admin', host, 'GET /shop/_index?consistency=eventual')).json,
        roles: (await world.ask('admin', host, 'POST /_session', account)).json.roles,
      });
      const right = await inForceAt(healthy!);
      for (const [part, shown] of Object.entries(await inForceAt(odd!))) expect(right).not.toHaveProperty(part, shown);
      expect((await shop.repair()).code).toBe(0);
      await Operator.of(world).untilCalm();
      expect(await inForceAt(odd!)).toEqual(right);
    }));

  it('an attachment with another type is repaired from the majority', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      await shop.put('photo', { _attachments: { scan: { content_type: 'image/png', data: btoa('pixels') } } });
      const [odd, healthy] = world.cluster.members;
      await shop.changeBytes(odd!, 'image/png', 'image/gif');
      expect(await shop.repair()).toMatchObject({ code: 0, printed: expect.stringContaining('Right: n2, n3.') });
      expect(await shop.shownAt(odd!)).toEqual(await shop.shownAt(healthy!));
    }));

  it('a node that has bootstrapped does not help the odd node to outvote the right one', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      await shop.put('lamp', { _rev: '1-abc', price: 'euros 100' }, '?new_edits=false');
      const [odd, right, emptied] = world.cluster.members as [Host, Host, Host];
      const healthy = await shop.shownAt(right);
      await shop.changeBytes(odd, 'euros 100', 'euros 900');
      await shop.empty(emptied);
      // The bootstrap chooses its source, so it may have taken the right bytes.
      if (!(await shop.shownAt(emptied)).rows[0].includes('euros 900'))
        await shop.changeBytes(emptied, 'euros 100', 'euros 900');
      expect(await shop.repair()).toMatchObject({
        code: 1,
        printed: expect.stringContaining('is not known. n3 has no vote'),
      });
      expect(await shop.shownAt(right)).toEqual(healthy);
      await shop.put('lamp', { _rev: '1-abc', price: 'euros 100' });
      expect((await shop.check()).code).toBe(0);
    }));

  it('such a node votes once a check has found the replicas equal', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      await shop.put('lamp', { _rev: '1-abc', price: 'euros 100' }, '?new_edits=false');
      await shop.empty(world.cluster.members[2]!);
      expect((await shop.check()).code).toBe(0);
      await shop.changeBytes(world.cluster.members[0]!, 'euros 100', 'euros 900');
      expect(await shop.repair()).toMatchObject({ code: 0, printed: expect.stringContaining('Right: n2, n3.') });
    }));

  it('a backup names an odd replica that it reads', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      await shop.put('lamp', { price: 'euros 100' });
      const [odd, right] = world.cluster.members as [Host, Host];
      await shop.changeBytes(odd, 'euros 100', 'euros 900');
      await shop.check();
      const backUpAt = (host: Host, file: string) =>
        Operator.of(world).run(runBackupCommand, host, join(world.directory, file));
      expect(await backUpAt(odd, 'odd')).toMatchObject({ code: 3 });
      expect(await backUpAt(right, 'right')).toMatchObject({ code: 0 });
      await shop.repair();
      await Operator.of(world).untilCalm();
      expect(await backUpAt(odd, 'repaired')).toMatchObject({ code: 0 });
    }));

  it('a switch finds an odd copy by itself, and goes on after the repair', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      await shop.put('lamp', { price: 'euros 100' });
      const first = world.cluster.members[0]!;
      const to = strategy === 'single-leader' ? 'leaderless' : 'single-leader';
      const run = (...words: readonly string[]) =>
        Operator.of(world).run(runSwitchStrategyCommand, first, 'shop', to, ...words);
      await shop.changeBytes(first, 'euros 100', 'euros 900');
      const refusal = expect.stringContaining('The replicas differ, with odd copies on n1.');
      expect(await run()).toMatchObject({ code: 1, said: refusal });
      expect(await run('--dry-run')).toMatchObject({ printed: refusal });
      expect((await shop.repair()).code).toBe(0);
      await Operator.of(world).untilCalm();
      expect((await run()).code).toBe(0);
      expect((await world.ask('admin', first, 'GET /shop/lamp')).json.price).toBe('euros 100');
    }));

  it('a silent node is a gap, and prevents a repair', () =>
    expectToHoldOn(regions, async (world) => {
      const shop = await Shop.create(world, `strategy=${strategy}`);
      await shop.put('lamp', { price: 'euros 100' });
      const [, second, third] = world.cluster.members;
      await third!.stop();
      await world.time.wait(5_000);
      const gap = expect.stringMatching(/^Not compared in .*shop.*: n3: It does not answer\./m);
      expect(await shop.check()).toMatchObject({ code: 3, printed: gap });
      await shop.changeBytes(second!, 'euros 100', 'euros 900');
      expect(await shop.repair()).toMatchObject({ code: 1, printed: expect.stringContaining('needs every replica') });
      await world.cluster.start(third!);
      await world.time.wait(5_000);
      expect((await shop.repair()).code).toBe(0);
    }));
});

it('a revision that is a deletion at only one replica has no right copy', () =>
  expectToHoldOn(loneNodes, async (world) => {
    const shop = await Shop.create(world, 'strategy=multi-leader');
    await shop.put('lamp', { _rev: '1-abc', _deleted: true }, '?new_edits=false');
    const third = world.cluster.members[2]!;
    const tombstone = await shop.headAt(third, 'lamp');
    for (const host of world.cluster.members) await host.tamper([{ kind: 'delete', key: tombstone.key }]);
    await shop.put('lamp', { _rev: '1-abc', price: 100 }, '?new_edits=false');
    await third.tamper([{ kind: 'put', ...tombstone }]);
    const { code, printed } = await shop.check();
    expect(printed).toMatch(
      /n3 has other bytes under revision 1-abc\. Which copy is right is not known.*save it again/s,
    );
    expect(code).toBe(1);
    await world.ask('admin', world.cluster.members[0]!, 'PUT /shop/lamp', { _rev: '1-abc', price: 100 });
    expect((await shop.check()).code).toBe(0);
  }));

it.each([true, false])('nodes form their region only when an odd copy is repaired (checked: %s)', (isChecked) =>
  expectToHoldOn(loneNodes, async (world) => {
    const shop = await Shop.create(world, 'strategy=multi-leader');
    await shop.put('lamp', { price: 'euros 100' });
    const { cluster } = world;
    await shop.changeBytes(cluster.members[0]!, 'euros 100', 'euros 900');
    if (isChecked) expect((await shop.check()).code).toBe(1);
    for (const host of cluster.members) {
      await host.stop();
      await cluster.start(Object.assign(host, { region: 'east' }));
      await world.time.wait(15_000);
    }
    const status = async () => (await Operator.of(world).run(runStatusCommand, cluster.members[0]!)).printed;
    expect(await status()).toMatch('The replicas of shop differ, with odd copies on n1.');
    expect(await shop.repair()).toMatchObject({ code: 0, printed: expect.stringContaining('Right: n2, n3.') });
    await world.time.wait(15_000);
    expect(await status()).toMatch(/^Region east/m);
    expect((await world.insist('admin', 'GET /shop/lamp')).json.price).toBe('euros 100');
  }),
);

it('a replica that lacks many pages of documents is compared to the end', () =>
  expectToHoldOn(loneNodes, async (world) => {
    const shop = await Shop.create(world, 'strategy=single-leader');
    // In UTF-8 the emoji follows the other letter, and in UTF-16 it comes first.
    const ids = Array.from({ length: 9_000 }, (_, at) => `${['a', '\uff21', '🍵'][at % 3]} ${at}`);
    await world.insist('admin', 'POST /shop/_bulk_docs', { docs: ids.map((_id) => ({ _id })) });
    await world.time.wait(2_000);
    expect((await shop.check('--database', 'shop')).printed).toContain('9,000 documents in 1 database');
    const first = world.cluster.members[0]!;
    const lost = new Set(ids.slice(2));
    const heads = (await first.records()).filter(({ key }) => isOfKind(key, databaseKeyKinds.head));
    await first.tamper(heads.flatMap(({ key }) => (lost.has(documentIdOfKey(key)) ? { kind: 'delete', key } : [])));
    const { code, printed } = await shop.repair();
    expect(printed.match(/: n1 lacks revision/g)).toHaveLength(lost.size);
    expect(code).toBe(0);
  }));

it.each([0, 1])('an emptied leaderless replica takes the right copy after a check has named node %i', (place) =>
  expectToHoldOn(loneNodes, async (world) => {
    const shop = await Shop.create(world, 'strategy=leaderless');
    await shop.put('lamp', { _rev: '1-abc', price: 'euros 100' }, '?new_edits=false');
    const [odd, emptied] = [world.cluster.members[place]!, world.cluster.members[2]!];
    await shop.changeBytes(odd, 'euros 100', 'euros 900');
    expect((await shop.check()).code).toBe(1);
    await shop.empty(emptied);
    expect((await shop.shownAt(emptied)).rows).toEqual([expect.stringContaining('euros 100')]);
    await shop.empty(odd);
    expect((await shop.check()).code).toBe(0);
  }),
);

it('a check leaves a database without anti-entropy stale, and calls that no difference', () =>
  expectToHoldOn(loneNodes, async (world) => {
    const shop = await Shop.create(world, 'strategy=leaderless&preset=voldemort');
    await shop.put('lamp', { price: 100 });
    const third = world.cluster.members[2]!;
    await third.tamper([{ kind: 'delete', key: (await shop.headAt(third, 'lamp')).key }]);
    expect(await shop.check()).toMatchObject({ code: 3, printed: expect.stringContaining('anti_entropy=false') });
    expect(await shop.headAt(third, 'lamp')).toBeUndefined();
  }));

it('the leader compares by itself an hour after its start, and then once a day', () =>
  expectToHoldOn(loneNodes, async (world) => {
    const equalAfter = async (hours: number) => {
      world.time.jump(hours * 3_600_000);
      await world.time.wait(90_000);
      return (await world.insist('admin', 'GET /_check')).json.equal_at;
    };
    expect(await equalAfter(0)).toBeUndefined();
    const first = await equalAfter(1);
    expect(first).toBeDefined();
    expect(await equalAfter(22)).toBe(first);
    expect(Date.parse(await equalAfter(2)) - Date.parse(first)).toBeGreaterThanOrEqual(24 * 3_600_000);
  }));
