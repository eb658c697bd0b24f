import { setImmediate as nextTick } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { dayMs, minuteMs, PointTarget } from '../../../../test/support/point-targets.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { ObjectStoreError, objectBytesMax } from '../../../storage/objects/object-store.ts';
import { NodeAdminRequestError } from '../../admin/running-node-client.ts';
import { formatPointList, formatPointsVerification } from '../../cli/output/points-text.ts';
import type { ContinuousBackupOptions } from './continuous-backup.ts';
import { listPoints } from './list-points.ts';

const fullPointsOf = ({ printed }: PointTarget) => printed.filter((line) => line.includes(': full point')).length;
const listOf = async (target: PointTarget) =>
  formatPointList(await listPoints(target.store, target.progress), target.clock.now());

/** Makes a point with a write to `a` after each of these waits. */
async function targetWithPoints(waitsMs: readonly number[], options: Partial<ContinuousBackupOptions> = {}) {
  const target = new PointTarget();
  const command = await target.start(options);
  for (const waitMs of waitsMs) {
    target.write('a');
    await target.addPoint(command, waitMs);
  }
  return { target, command };
}

describe('costs', () => {
  test('an idle point is one small manifest, and no reader reads all manifests of a long chain', async () => {
    const { command, target } = await targetWithPoints([0]);
    target.requests.length = 0;
    for (let count = 1; count < 1_005; count += 1) await target.addPoint(command);
    const puts = target.requests.filter(({ method }) => method === 'put');
    // The others are the summaries, and the name that dates the chain.
    expect(puts).toHaveLength(1_004 + 10 + 1);
    expect(puts.reduce((sum, { bytes }) => sum + bytes, 0) / 1_004).toBeLessThan(300);
    expect(target.requests.length / 1_004).toBeLessThan(2.3);
    for (const read of [() => target.start(), () => target.restore(), () => listOf(target)]) {
      target.requests.length = 0;
      await read();
      expect(target.requests.length).toBeLessThan(25);
    }
  });

  test('many databases share objects, and restoring one reads only its ranges', async () => {
    const count = sizeOfRun(3_000, 300_000);
    const target = new PointTarget();
    for (let index = 0; index < count; index += 1) target.write(`db-${index}`);
    const command = await target.start({ objectBytes: objectBytesMax });
    await target.addPoint(command);
    expect(target.objects.size).toBeLessThan(3 + count / 10_000);
    expect(target.objects.get(target.names(/manifest/)[0]!)!.length).toBeLessThan(30_000);
    for (const name of ['db-7', 'db-8']) target.write(name);
    await target.addPoint(await target.start());
    expect(target.printed.at(-1)).toContain('changes of 2 databases');

    target.requests.length = 0;
    expect((await target.restore(undefined, 'db-7')).content).toEqual({ 'db-7': target.content['db-7'] });
    const dataReads = target.requests.filter(({ name }) => name.includes('.data-'));
    expect(dataReads.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(25_000);
    target.requests.length = 0;
    expect((await target.restore()).content).toEqual(target.content);
    expect(target.requests.length).toBeLessThan(15 + count / 10_000);
  }, 300_000);

  test('a piece of several frames keeps its lines', async () => {
    const target = new PointTarget();
    for (const line of ['가'.repeat(300_000), 'b', target.random.hex(200_000), 'd']) target.write('a', line);
    await target.addPoint(await target.start({ objectBytes: 50_000 }));
    expect((await target.restore()).content).toEqual(target.content);
  });
});

describe('damage', () => {
  test('the next point after a lost object begins a new chain', async () => {
    const { command, target } = await targetWithPoints([0, minuteMs, minuteMs]);
    const [name] = target.names(/2\.data/);
    target.objects.delete(name!);
    await target.addPoint(command);
    expect(target.printed.at(-2)).toBe(
      `The last chain is damaged: ${name} is missing. A full point begins a new chain.`,
    );
    expect(await target.restore()).toEqual(target.points.at(-1));
    expect(await listOf(target)).toMatch(/ 2 +damaged\. .* is missing/);
    expect(await listOf(target)).toContain('is damaged, and has lost 2 more points');
  });

  test('the running command finds a changed byte by itself', async () => {
    const { command, target } = await targetWithPoints([0]);
    target.write('b', target.random.hex(20_000));
    await target.addPoint(command);
    for (const name of target.names(/2\.data/)) target.changeByte(name);
    for (let count = 0; count < 12; count += 1) await target.addPoint(command);
    expect(fullPointsOf(target)).toBe(2);
  });

  test('a manifest and its summary stand in for each other', async () => {
    const { target } = await targetWithPoints(Array(202).fill(minuteMs));
    for (const name of target.names(/050\.manifest|200\.summary/)) target.changeByte(name);
    expect(await target.restore()).toEqual(target.points.at(-1));
    expect(formatPointsVerification(await target.verify())).toMatch(
      /050.manifest has changed.\n.*200.summary has changed.\n202 of 202 points are whole.\nAll restores still work/,
    );
  });

  test('--verify without the right to write says what to do', async () => {
    const { target } = await targetWithPoints([0, minuteMs]);
    target.changeByte(target.names(/2\.data/)[0]!);
    target.fault = ({ method }) => {
      if (method === 'put') throw new ObjectStoreError('refused', 'No right.');
    };
    expect(formatPointsVerification(await target.verify())).toContain(
      'The last whole point is 2027-01-01T00:00:00.000Z.\nRun the backup with --full now',
    );
  });

  test('points of a later format are refused', async () => {
    const { target } = await targetWithPoints([0]);
    const packed = gzipSync('{"tercet_points":2}');
    target.objects.set(target.names(/manifest/)[0]!, Buffer.concat([packed, Buffer.from(sha256Digest128(packed))]));
    await expect(target.start()).rejects.toThrow('A newer version of Tercet wrote the points in memory (format 2)');
  });
});

describe('expiry', () => {
  const chainsOf = async (target: PointTarget) => (await target.verify()).chains.map(({ chain }) => chain.first);
  const week = 7 * dayMs;

  test('keeps a whole chain while the chains after it are damaged or incomplete', async () => {
    const { command, target } = await targetWithPoints([0, week]);
    target.unread = ['a'];
    target.write('b');
    for (let count = 0; count < 3; count += 1) await target.addPoint(command, week);
    target.changeByte(target.names(/5\.data/)[0]!);
    await target.addPoint(await target.start({ keepMs: dayMs }), week);
    // 2 is whole, 4 is the last that can be restored, 5 covers the cutoff, and 6 is the newest.
    expect(await chainsOf(target)).toEqual([2, 4, 5, 6]);
    target.unread = [];
    const next = await target.start({ keepMs: dayMs, beginsChain: true });
    await target.addPoint(next);
    await target.addPoint(next, dayMs);
    expect(await chainsOf(target)).toEqual([7]);
  });

  test('leaves foreign objects alone, and trusts no single clock', async () => {
    const { target } = await targetWithPoints([0, week, week]);
    const foreign = ['notes.txt', 'points/0000000001.txt', 'points/0000000001.manifest.bak'];
    for (const name of foreign) target.objects.set(name, Buffer.from('mine'));
    target.skewMs = 400 * dayMs;
    await target.addPoint(await target.start({ keepMs: 30 * dayMs }));
    expect(await chainsOf(target)).toEqual([1, 2, 3, 4]);
    await target.addPoint(await target.start({ keepMs: 0 }));
    expect(await chainsOf(target)).toEqual([3, 4]);
    expect(foreign.filter((name) => target.objects.has(name))).toEqual(foreign);
  });
});

test('points stay in order when the clock steps back, and get their true times after a long step', async () => {
  const { command, target } = await targetWithPoints([0]);
  const startMs = target.clock.now();
  const timeAfter = async (skewMs: number) => {
    target.skewMs = skewMs;
    await target.addPoint(command);
    return (await target.restore()).atMs - startMs;
  };
  expect(await timeAfter(-5 * minuteMs)).toBe(1);
  expect(await timeAfter(dayMs)).toBe(dayMs + 2 * minuteMs);
  expect(await timeAfter(0)).toBe(3 * minuteMs);
  expect(await timeAfter(-900 * dayMs)).toBe(-900 * dayMs + 4 * minuteMs);
  expect((await target.restore(startMs + minuteMs)).atMs).toBeLessThanOrEqual(startMs + minuteMs);
  expect((await target.restore(startMs + minuteMs)).atMs).toBeGreaterThanOrEqual(startMs);
});

test('another cluster goes on in a target only with --full', async () => {
  const { command, target } = await targetWithPoints([0]);
  target.cluster = 'second';
  await expect(target.addPoint(command)).rejects.toThrow('now belongs to another cluster');
  await expect(target.start()).rejects.toThrow('has the points of another cluster (first; this one is second)');
  await target.addPoint(await target.start({ beginsChain: true }));
  await target.addPoint(await target.start());
  expect((await target.verify()).chains.map(({ whole }) => whole.length)).toEqual([1, 2]);
});

test('a cluster that was founded anew with the same uuid goes on in a target only with --full', async () => {
  const { command, target } = await targetWithPoints([0]);
  for (const founding of ['old disks', undefined]) {
    target.founding = founding;
    await target.addPoint(command);
  }
  target.founding = 'new disks';
  target.databases.clear();
  for (const each of [command, await target.start()])
    await expect(target.addPoint(each)).rejects.toThrow(/founded anew.*--full/);
  expect((await target.restore()).content).toHaveProperty('a');
  await target.addPoint(await target.start({ beginsChain: true }));
  await target.addPoint(await target.start());
  expect((await target.verify()).chains.map(({ whole }) => whole.length)).toEqual([3, 2]);
});

test('a lasting command goes on after single points, and expires the chain that one has ended', async () => {
  const { command, target } = await targetWithPoints([0], { keepMs: dayMs });
  for (const beginsChain of [false, true]) {
    target.write('a');
    await target.addPoint(await target.start({ everyMs: undefined, beginsChain }));
    target.write('b');
    await target.addPoint(command, 2 * dayMs);
    expect((await target.restore()).content).toEqual(target.content);
  }
  expect((await target.verify()).chains.map(({ chain }) => [chain.first, chain.last])).toEqual([[4, 5]]);
});

test('of two commands, the one that comes second to a number stops', async () => {
  const { command, target } = await targetWithPoints([0]);
  const other = await target.start();
  target.fault = async ({ method }) => {
    if (method !== 'put') return;
    target.fault = undefined;
    await target.addPoint(other);
  };
  await expect(target.addPoint(command)).rejects.toThrow('Another command has added a point to memory');
  expect(target.points).toHaveLength(2);
});

test('a running command outlasts its store, its node and a refused expiry, but not a refusal of its first point', async () => {
  const target = new PointTarget();
  const stop = new AbortController();
  const failures: unknown[] = [];
  const capture: typeof target.capturer.capture = (options) =>
    failures.length > 0 ? Promise.reject(failures.shift()) : target.capturer.capture(options);
  const run = async () =>
    (await target.start({ capturer: { ...target.capturer, capture }, keepMs: dayMs })).runUntilAborted(
      minuteMs,
      stop.signal,
    );
  failures.push(new ObjectStoreError('refused', 'Wrong key.'));
  await expect(run()).rejects.toThrow('Wrong key.');

  const running = run();
  const pass = async (ms: number) => {
    target.clock.jump(ms);
    await nextTick();
  };
  await pass(0);
  failures.push(new ObjectStoreError('refused', 'Wrong key.'), new NodeAdminRequestError('No node.'));
  target.fault = ({ method }) => {
    if (method === 'delete') throw new ObjectStoreError('refused', 'No right to delete.');
  };
  for (const ms of [minuteMs, minuteMs, 7 * dayMs, dayMs, minuteMs]) await pass(ms);
  target.fault = undefined;
  await pass(60 * minuteMs);
  stop.abort();
  await running;
  expect(target.printed.filter((line) => !line.startsWith('2027'))).toEqual([
    'No point at 2027-01-01T00:01:00.000Z, and the command goes on. Wrong key.',
    'No point at 2027-01-01T00:02:00.000Z, and the command goes on. No node.',
    'The last chain is a week old. A full point begins a new chain.',
    'Old points have not expired, and the command tries again in an hour. No right to delete.',
  ]);
  expect(target.names(/001\./)).toEqual([]);
});

test('--list condenses many points, and shows gaps and incomplete points', async () => {
  const { command, target } = await targetWithPoints([0, ...Array(50).fill(minuteMs), 300 * minuteMs, minuteMs]);
  target.unread = ['a'];
  for (let count = 0; count < 2; count += 1) await target.addPoint(command);
  target.clock.jump(10 * minuteMs);
  expect((await listOf(target)).replace(/[\d.]+ K?B/g, 'SIZE').replace(/ +/g, ' ')).toBe(`From To Points Size
2027-01-01T00:00:00.000Z 1 SIZE full
2027-01-01T00:01:00.000Z 2027-01-01T00:50:00.000Z 50 SIZE
 gap of 5 hours
2027-01-01T05:50:00.000Z 2027-01-01T05:51:00.000Z 2 SIZE
2027-01-01T05:52:00.000Z 2027-01-01T05:53:00.000Z 2 SIZE incomplete: lacks data
 gap of 10 minutes until now

55 points in 1 chain, SIZE.
Incomplete: 2. A restore of such a point names the data that it lacks.
A gap is more than 3 times the interval between points. Only --verify reads the data.
`);
});

test('--list expects the interval of --every after a single point, and that of cron after several', async () => {
  const { target } = await targetWithPoints([0, minuteMs]);
  const addSinglePoint = async (afterMs: number) =>
    target.addPoint(await target.start({ everyMs: undefined }), afterMs);
  const gaps = async () => (await listOf(target)).match(/gap of .*/g);
  await addSinglePoint(600 * minuteMs);
  target.clock.jump(60 * minuteMs);
  expect(await gaps()).toEqual(['gap of 10 hours', 'gap of 60 minutes until now']);
  await addSinglePoint(0);
  await addSinglePoint(60 * minuteMs);
  expect(await gaps()).toEqual(['gap of 10 hours']);
});

test('a point of which the cluster has not heard is no success if a sweep could delete its attachments', async () => {
  const target = new PointTarget();
  const command = await target.start({ capturer: { ...target.capturer, report: async () => 'No leader.' } });
  target.write('a');
  expect(await command.runOnce()).toBe(true);
  target.write('a', JSON.stringify({ attachments: [{ name: 'photo', bucket: { name: 'x' } }] }));
  expect(await command.runOnce()).toBe(false);
});
