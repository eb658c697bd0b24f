/** Lifecycle rules archive old objects: all of them, or as Amazon does by default, only the large ones. */

import { describe, expect, test } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { dayMs, minuteMs, PointTarget } from '../../../../test/support/point-targets.ts';
import { formatPointList, formatPointsVerification } from '../../cli/output/points-text.ts';
import { readBucketReferences } from './bucket-references.ts';
import { listPoints } from './list-points.ts';
import { PointArchive } from './point-archive.ts';

const weekMs = 7 * dayMs;
const listOf = async (target: PointTarget) =>
  formatPointList(await listPoints(target.store, target.progress), target.clock.now());
const archive = (target: PointTarget, pattern: RegExp) => {
  for (const name of target.names(pattern)) target.archived.add(name);
};

/** Each chain has a full point and a second one: 1 and 2, 3 and 4, and so on. */
async function targetWithChains(count: number): Promise<PointTarget> {
  const target = new PointTarget();
  const command = await target.start();
  for (let index = 0; index < 2 * count; index += 1) {
    target.write('a', target.random.hex(1_000));
    await target.addPoint(command, index % 2 === 0 ? weekMs : minuteMs);
  }
  return target;
}

describe.each([
  { rule: 'all objects', archives: /./ },
  { rule: 'only data', archives: /data/ },
])('with $rule archived', ({ archives }) => {
  const seeds = Array.from({ length: sizeOfRun(4, 200) }, (_, index) => index + 1);

  test.each(seeds)('points go on, and --keep holds each time within it and little more: seed %i', async (seed) => {
    const target = new PointTarget(seed);
    const { clock, random } = target;
    const [keepMs, ageMs] = [random.between(5, 40) * dayMs, random.between(12, 30) * dayMs];
    const writtenAtMs = new Map<string, number>();
    let command = await target.start({ keepMs });
    for (let step = 0; step < 50; step += 1) {
      target.write('a');
      if (random.chance(0.3)) command = await target.start({ keepMs, beginsChain: random.chance(0.3) });
      await target.addPoint(command, random.between(1, 3) * dayMs);
      for (const name of target.names(archives)) {
        if (!writtenAtMs.has(name)) writtenAtMs.set(name, clock.now());
        if (clock.now() - writtenAtMs.get(name)! > ageMs) target.archived.add(name);
      }
      expect(await target.restore()).toEqual(target.points.at(-1));
      expect(await listOf(target)).not.toContain('damaged');

      const atMs = clock.now() - random.pick([keepMs, random.between(0, keepMs)]);
      const expected = target.points.findLast((point) => point.atMs <= atMs);
      if (expected === undefined) continue;
      const restored = await target.restore(atMs).catch((error: Error) => error);
      if (!(restored instanceof Error)) expect(restored).toEqual(expected);
      else {
        const [first, last] = /objects of the points (\d+) to (\d+)/.exec(restored.message)!.slice(1).map(Number);
        const isNamed = (name: string) => first! <= Number(name.slice(7, 17)) && Number(name.slice(7, 17)) <= last!;
        const fetched = [...target.archived].filter((name) => isNamed(name) && target.archived.delete(name));
        expect(await target.restore(atMs)).toEqual(expected);
        for (const name of fetched) target.archived.add(name);
      }
    }
    expect((await target.verify()).chains.flatMap(({ damage }) => damage)).toEqual([]);
    target.archived.clear();
    const { chains } = await target.verify();
    expect(chains.filter(({ chain }) => chain.firstAtMs <= clock.now() - keepMs)).toHaveLength(1);
  });

  test('a new chain follows an archived one, which is whole again when it comes back', async () => {
    const target = await targetWithChains(1);
    archive(target, archives);
    const command = await target.start();
    for (let count = 0; count < 20; count += 1) await target.addPoint(command);
    expect(target.printed.filter((line) => line.startsWith('The last chain is archived: '))).toHaveLength(1);
    expect(await target.restore()).toEqual(target.points.at(-1));
    expect(formatPointsVerification(await target.verify())).toContain('point 1 has archived objects');
    target.archived.clear();
    expect(await listOf(target)).toContain('22 points in 2 chains');
  });

  test.each([
    { problem: 'has a known damage', note: 'points/0000000005.damage', unread: [] },
    { problem: 'has no whole chain after it', note: undefined, unread: ['a'] },
  ])('--keep does not rely on an archived chain that $problem', async ({ note, unread }) => {
    const target = await targetWithChains(3);
    if (note !== undefined) target.objects.set(note, new Uint8Array());
    archive(target, archives);
    target.unread = unread;
    await target.addPoint(await target.start({ keepMs: dayMs }), weekMs);
    expect(target.names(/3\.manifest/)).toHaveLength(1);
  });
});

test('--list shows archived chains with their times, and asks for few of their manifests', async () => {
  const target = await targetWithChains(1);
  const command = await target.start();
  for (let count = 0; count < 500; count += 1) await target.addPoint(command);
  archive(target, /./);
  await target.addPoint(command, weekMs);
  target.requests.length = 0;
  expect(await listOf(target)).toMatch(/2027-01-08T00:00:00.000Z +502 +archived\n.*full\n.*Archived: 502 more points/s);
  expect(target.requests.length).toBeLessThan(40);
});

test('archived chains whose times no name has expire together, and only after the next one has passed the cutoff', async () => {
  const target = await targetWithChains(3);
  for (const name of target.names(/began/)) target.objects.delete(name);
  archive(target, /[1-5]\./);
  await target.addPoint(await target.start({ keepMs: 10 * dayMs }));
  expect(target.names(/manifest/)).toHaveLength(7);
  await target.addPoint(await target.start({ keepMs: 10 * dayMs }), 11 * dayMs);
  expect(target.printed).toContain('Expired: 4 points in an archive.');
});

test('a sweep cannot know the attachments of an archived chain, and does not take them for none', async () => {
  const target = await targetWithChains(2);
  archive(target, /[12]\./);
  await expect(readBucketReferences(await PointArchive.open(target.store)).next()).rejects.toThrow(
    'memory is archived',
  );
});
