/** What goes wrong on real nodes is named by status, the metrics and an alert, at every node, and for no longer than it lasts. */

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { HealthProblemCause } from '../../src/core/overview/health-findings.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { alertsOfCause } from '../support/alert-rules.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { createShared } from './setup.ts';
import type { World } from './world.ts';

const apart = [undefined, undefined, undefined];
const strategies = ['single-leader', 'multi-leader', 'leaderless'] as const;

const statusAt = (world: World, host: Host) => Operator.of(world).run(runStatusCommand, host);
const metricsAt = async (world: World, host: Host): Promise<string> =>
  (await world.ask('admin', host, 'GET /metrics')).json;

interface Finding {
  readonly cause: HealthProblemCause;
  /** The further label of its sample. */
  readonly label?: string;
  readonly says: string;
  readonly alert: string;
}

async function untilNamed(world: World, { alert, cause, label, says }: Finding, isNamed = true): Promise<void> {
  const sample = `tercet_finding{cause="${cause}"${label ? `,${label}` : ''}} 1`;
  expect(alertsOfCause(cause)).toEqual([alert]);
  for (const host of world.cluster.members) {
    await world.eventually('the cluster recovers', async () => {
      const [{ code, printed }, metrics] = [await statusAt(world, host), await metricsAt(world, host)];
      const isSo = printed.includes(says) === isNamed && metrics.includes(sample) === isNamed && code === 0;
      return isSo ? undefined : `${printed}${metrics.match(/^tercet_finding.*/gm)}`;
    });
  }
}

const untilGone = (world: World, finding: Finding) => untilNamed(world, finding, false);

it('a node that fails /readyz is named', () =>
  expectToHoldOn(apart, async (world) => {
    const { leader } = (await world.insist('admin', 'GET /_cluster')).json;
    const away = world.cluster.members.find(({ name }) => name !== leader)!;
    const ends = [`${leader}.test`, `${away.name}.test`];
    const finding: Finding = {
      ...{ cause: 'notReady', label: `member="${away.name}"`, alert: 'TercetNodeNotReady' },
      says: `${away.name} is not ready for a load balancer: no leader is known`,
    };
    await Operator.of(world).fault(async () => {
      const heal = world.network.cut((...link) => ends.every((end) => link.includes(end)));
      await world.time.wait(10_000);
      expect((await world.ask('admin', away, 'GET /readyz')).status).toBe(503);
      const third = world.cluster.members.find(({ name }) => name !== leader && name !== away.name)!;
      expect((await statusAt(world, third)).printed).toContain(finding.says);
      expect(await metricsAt(world, third)).toContain(`tercet_finding{cause="notReady",${finding.label}} 1`);
      heal();
    });
    await untilGone(world, finding);
  }));

it('an edit in quarantine is named until an admin discards it', () =>
  expectToHoldOn(apart, async (world) => {
    await world.insist('admin', 'PUT /carts?strategy=leaderless');
    const { rev } = (await world.insist('admin', 'PUT /carts/one', {})).json;
    await world.insist('admin', `DELETE /carts/one?rev=${rev}`);
    const host = world.cluster.members[1]!;
    while ((await world.ask('admin', host, 'GET /carts')).json.doc_del_count !== 0) {
      world.time.jump(100 * 86_400_000);
      await world.time.wait(5_000);
    }
    const docs = [{ _id: 'one', _revisions: { start: 2, ids: ['b'.repeat(32), rev.slice(2)] } }];
    await world.ask('admin', host, 'POST /carts/_bulk_docs', { docs, new_edits: false });
    const finding: Finding = {
      ...{ cause: 'quarantine', label: 'database="carts"', alert: 'TercetEditsInQuarantine' },
      says: 'Edits wait in the quarantine of carts. All databases take writes.',
    };
    await untilNamed(world, finding);
    expect((await world.insist('admin', 'GET /carts/_refusals')).json.quarantined).toMatchObject({ [host.name]: 1 });
    const discard = [{ id: 'one', rev: `2-${'b'.repeat(32)}` }];
    for (const each of world.cluster.members) await world.ask('admin', each, 'POST /carts/_quarantine', { discard });
    await untilGone(world, finding);
  }));

it.each(strategies)('a %s database is named while it is at its quota, and not for one huge write', (strategy) =>
  expectToHoldOn(apart, async (world) => {
    const replication = { strategy, resolver: strategy === 'leaderless' ? 'siblings' : 'keep' } as const;
    const layout = { replication, hasValidation: false, isShared: true, quotaBytes: 500_000 };
    const name = await createShared(world, 'home', layout);
    const host = world.cluster.members[2]!;
    const upload = (id: string, bytes: number) => {
      const photo = { content_type: 'image/png', data: Buffer.alloc(bytes, id).toString('base64') };
      return world.ask('ben', host, `PUT /${name}/${id}`, { _attachments: { photo } });
    };
    const label = `database="${name}"`;
    const says = `The quota of ${name} is used up, and refuses writes. Databases with room take writes.`;
    const full: Finding = { cause: 'quotaReached', label, says, alert: 'TercetQuotaReached' };
    await Operator.of(world).untilCalm();
    expect((await upload('huge', 600_000)).status).toBe(507);
    await untilNamed(world, { cause: 'writesRefused', label, says: 'Note: Writes to', alert: 'TercetWritesRefused' });
    await untilGone(world, full);

    let count = 0;
    while ((await upload(`photo-${count}`, 38_000)).status === 201) count += 1;
    await untilNamed(world, full);
    const { quota, rows } = (await world.insist('admin', `GET /${name}/_refusals`)).json;
    expect(quota.bytes_max).toBe(500_000);
    expect(Math.floor(quota.bytes_used / 38_000)).toBe(count);
    expect(rows[0]).toMatchObject({ by: 'quota', error: 'quota_exceeded' });

    const template = (await world.insist('admin', 'GET /_templates/_design/home')).json;
    const { rev } = (await world.insist('admin', 'PUT /_templates/_design/home', { ...template, bytes_max: 1e6 })).json;
    await untilGone(world, full);
    await world.insist('admin', 'PUT /_templates/_design/home', { ...template, _rev: rev });
    await untilNamed(world, full);
    for (const id of ['photo-0', 'photo-1', 'photo-2'])
      await world.insist(
        'ben',
        `DELETE /${name}/${id}?rev=${(await world.insist('ben', `GET /${name}/${id}`)).json._rev}`,
      );
    await untilGone(world, full);
  }),
);

it.each(strategies)('the refusals of a function in a %s database are listed without their contents', (strategy) =>
  expectToHoldOn(apart, async (world) => {
    const { members } = world.cluster;
    await world.insist('admin', `PUT /diary?strategy=${strategy}`);
    await world.insist('admin', 'PUT /diary/_security', { members: { names: ['ben'] } });
    const validation = 'function (doc) { if (doc.text) throw { forbidden: "No " + doc.text }; }';
    await world.insist('admin', 'PUT /diary/_design/rules', { validate_doc_update: validation });
    await Operator.of(world).untilCalm();
    const text = 'a secret of Ben';
    await world.ask('ben', members[0]!, 'POST /diary/_may_write', { _id: 'asked', text });
    expect((await world.ask('ben', members[0]!, 'PUT /diary/edited', { text })).json.reason).toContain(text);
    await world.time.wait(1_000);
    const docs = [{ _id: 'pushed', _rev: `1-${'a'.repeat(32)}`, text }];
    await world.ask('ben', members[1]!, 'POST /diary/_bulk_docs', { docs, new_edits: false });
    const ids = ['pushed', 'edited'];
    if (strategy === 'single-leader') {
      await world.ask('ben', members[2]!, 'POST /diary/_transact', { docs: [{ _id: 'fine' }, { _id: 'joint', text }] });
      ids.push('joint');
    }

    const finding: Finding = {
      ...{ cause: 'writesRefused', label: 'database="diary"', alert: 'TercetWritesRefused' },
      says: 'Note: Writes to diary were refused',
    };
    await untilNamed(world, finding);
    const refusal = { at: expect.any(String), by: 'validation', error: 'forbidden', user: 'ben', count: 1 };
    for (const host of members) {
      const { rows } = (await world.ask('admin', host, 'GET /diary/_refusals')).json;
      expect(rows).toHaveLength(ids.length);
      for (const id of ids) expect(rows).toContainEqual({ ...refusal, id, node: expect.any(String) });
    }
    expect(world.story.join()).toContain('refused a write');
    expect(world.story.join()).not.toContain(text);
    world.time.jump(900_000);
    await untilGone(world, finding);

    await world.insist('admin', 'DELETE /diary');
    await world.insist('admin', 'PUT /diary');
    await Operator.of(world).untilCalm();
    expect((await world.insist('admin', 'GET /diary/_refusals')).json.rows).toEqual([]);
  }),
);

it('damage that --verify finds is named through later points, until it finds none', () =>
  expectToHoldOn(apart, async (world) => {
    const target = join(world.directory, 'backups');
    const backUp = async (...flags: string[]) =>
      (await Operator.of(world).run(runBackupCommand, world.cluster.members[1]!, `${target}/`, ...flags)).code;
    expect(await backUp()).toBe(0);
    const points = join(target, 'points');
    const object = join(points, (await readdir(points)).find((each) => each.includes('.data-'))!);
    const bytes = await readFile(object);
    await writeFile(object, 'other bytes');
    expect(await backUp('--verify')).toBe(1);
    expect(await backUp()).toBe(0);
    const says = `The backup in ${target} was found damaged`;
    const finding: Finding = { cause: 'backupDamaged', says, alert: 'TercetBackupDamaged' };
    await untilNamed(world, finding);
    await writeFile(object, bytes);
    expect(await backUp('--verify')).toBe(0);
    await untilGone(world, finding);
    expect((await statusAt(world, world.cluster.members[0]!)).printed).toContain('--verify found no damage');
  }));

it.each([
  ['without regions', apart],
  ['in one region', ['east', 'east', 'east']],
  ['in regions of two sizes', ['east', 'west', 'west']],
] as const)('a node acknowledges with as many disks as it says: %s', (_, regions) =>
  expectToHoldOn(regions, async (world) => {
    const { members } = world.cluster;
    const settings = {
      journal: 'strategy=multi-leader',
      ledger: 'ack=sync',
      orders: 'strategy=single-leader',
      carts: 'strategy=leaderless',
      clicks: 'strategy=leaderless&w=1',
    };
    for (const [name, query] of Object.entries(settings)) await world.insist('admin', `PUT /${name}?${query}`);
    await Operator.of(world).untilCalm();
    const { printed } = await statusAt(world, members[0]!);
    const lines = [...printed.matchAll(/^An acknowledged write is on (\d) disks?: (.*) \(.*?(?:, through (.*))?\)/gm)];
    const disksOf = (name: string, host: Host) =>
      lines
        .filter(([, , names, nodes = host.name]) => names!.includes(name) && nodes.includes(host.name))
        .map(([, disks]) => Number(disks));
    expect(['ledger', 'orders', 'carts'].map((name) => disksOf(name, members[0]!))).toEqual([[3], [2], [2]]);
    expect(printed).toMatch(/^All is well.*\nNote: One lost disk can take acknowledged writes of .*clicks/);
    expect(await metricsAt(world, members[0]!)).toContain('disks{strategy="single-leader",disks="3"} 1');

    await Operator.of(world).fault(async () => {
      const heal = world.network.cut((...ends) =>
        ends.every((end) => members.some(({ name }) => end === `${name}.test`)),
      );
      const writes = Object.keys(settings).flatMap((name) =>
        members.map(async (host) => {
          const { status } = await world.ask('admin', host, `PUT /${name}/${host.name}`, {});
          expect([name, host.name, status === 201]).toEqual([name, host.name, disksOf(name, host)[0] === 1]);
        }),
      );
      await Promise.all(writes);
      heal();
    });
  }),
);
