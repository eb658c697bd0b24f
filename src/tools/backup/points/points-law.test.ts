/**
 * The law of points: whatever happens to commands and to the store's requests, each time within `--keep` restores to the cluster as
 * the last manifest before it has captured it. After damage a restore gives the same, or names a point that does.
 */

import { createHash } from 'node:crypto';
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { dayMs, minuteMs, PointTarget } from '../../../../test/support/point-targets.ts';
import { newBucketContentIdentity, writeBucketContent } from '../../../storage/objects/content-objects.ts';
import { ObjectStoreError } from '../../../storage/objects/object-store.ts';
import type { ContinuousBackup } from './continuous-backup.ts';
import { AnotherPointWriterError } from './point-writer.ts';

const seeds = Array.from({ length: sizeOfRun(8, 500) }, (_, index) => index + 1);
const keepMs = 10 * dayMs;
const outage = new ObjectStoreError('unavailable', 'The store is down.');

function changeCluster(target: PointTarget): void {
  const { databases, random } = target;
  for (let count = random.between(0, 3); count > 0; count -= 1) {
    const name = random.pick(['a', 'b', 'c', 'd']);
    if (random.chance(0.25)) databases.delete(name);
    if (random.chance(0.8)) target.write(name);
  }
}

/** Fails all requests from the chosen one on. That one may take effect first. */
function failFrom(target: PointTarget, halfSteps: number): void {
  let left = halfSteps;
  target.fault = () => {
    if (left-- <= 0) throw outage;
  };
}

async function expectRestores(target: PointTarget, atMs: number, mayBeDamaged = false): Promise<void> {
  const expected = target.points.findLast((point) => point.atMs <= atMs);
  if (expected === undefined) return;
  const restored = await target.restore(atMs).catch((error: Error) => error);
  if (!(restored instanceof Error)) {
    // Nothing tells that the last manifests of a chain have existed.
    const point = mayBeDamaged ? target.points.find((each) => each.atMs === restored.atMs) : expected;
    return expect(restored).toEqual(point);
  }
  if (!mayBeDamaged) throw restored;
  const named = /last whole point before it is (\S+):/.exec(restored.message)?.[1];
  if (named === undefined) return expect(restored.message).toMatch(/No earlier point is whole|has no point/);
  expect(await target.restore(Date.parse(named))).toEqual(
    target.points.find((each) => each.atMs === Date.parse(named)),
  );
}

test.each(seeds.flatMap((seed) => [false, true].map((overwrites) => ({ seed, overwrites }))))(
  'each time within --keep restores, after failures, restarts and second commands: seed $seed, overwrites $overwrites',
  async ({ overwrites, seed }) => {
    const target = Object.assign(new PointTarget(seed), { overwrites });
    const { clock, random } = target;
    const options = { keepMs: seed % 4 === 0 ? undefined : keepMs };
    const commands: (ContinuousBackup | undefined)[] = [];
    for (let step = 0; step < 40; step += 1) {
      changeCluster(target);
      const which = random.chance(0.15) ? 1 : 0;
      if (random.chance(0.3)) failFrom(target, random.between(0, 40));
      try {
        commands[which] ??= await target.start({ ...options, beginsChain: random.chance(0.2) });
        await target.addPoint(commands[which], random.pick([minuteMs, dayMs, 3 * dayMs]));
      } catch (error) {
        if (error !== outage && !(error instanceof AnotherPointWriterError)) throw error;
        if (error !== outage || random.chance(0.5)) commands[which] = undefined;
      }
      target.fault = undefined;
      for (const agoMs of [0, keepMs, random.between(0, keepMs)]) await expectRestores(target, clock.now() - agoMs);
    }
    await target.addPoint(await target.start(options));
    const { chains } = await target.verify();
    expect(chains.flatMap(({ damage }) => damage)).toEqual([]);
    if (options.keepMs === undefined) expect(target.requests.filter(({ method }) => method === 'delete')).toEqual([]);
    else expect(chains.filter(({ chain }) => chain.firstAtMs <= clock.now() - keepMs)).toHaveLength(1);
  },
);

test('a command stops when the number of its full point is free only because that point has expired', async () => {
  const target = new PointTarget();
  const [stalled, running] = [await target.start(), await target.start({ keepMs })];
  for (const _ of [1, 2, 3]) await target.addPoint(running, 2 * keepMs);
  expect(target.names(/01\.manifest/)).toEqual([]);
  await expect(target.addPoint(stalled)).rejects.toThrow(AnotherPointWriterError);
});

test.each(seeds)(
  'commands that race and stall in a store without conditional writes overwrite no manifest: seed %i',
  async (seed) => {
    const target = Object.assign(new PointTarget(seed), { overwrites: true });
    const { random } = target;
    target.fault = async () => {
      for (let ticks = random.chance(0.05) ? 100 : random.between(0, 2); ticks > 0; ticks -= 1) await nextTick();
      if (random.chance(0.01)) throw outage;
    };
    const run = async (everyMs: number | undefined) => {
      let command: ContinuousBackup | undefined;
      for (let step = 0; step < 25; step += 1) {
        // The model's capture is no snapshot, so the cluster only grows.
        target.write('a');
        try {
          command ??= await target.start({ everyMs });
          await target.addPoint(command);
        } catch (error) {
          if (error !== outage && !(error instanceof AnotherPointWriterError)) throw error;
          if (error !== outage) command = undefined;
        }
      }
    };
    await Promise.all([minuteMs, minuteMs, undefined].map(run));
    target.fault = undefined;
    await target.addPoint(await target.start());
    expect(target.names(/manifest/)).toHaveLength(target.points.length);
    expect((await target.verify()).chains.flatMap(({ damage }) => damage)).toEqual([]);
    expect((await target.restore()).content).toEqual(target.content);
  },
);

test('a command that stalls before its manifest breaks no chain, and then stops', async () => {
  const target = Object.assign(new PointTarget(), { overwrites: true });
  const stalled = await target.start();
  await target.addPoint(stalled);
  target.fault = async ({ method, name }) => {
    if (method !== 'put' || !name.endsWith('.manifest')) return;
    target.fault = undefined;
    const other = await target.start();
    for (const _ of [1, 2]) await target.addPoint(other);
  };
  await target.addPoint(stalled);
  expect(target.printed).toContain(
    'An interrupted attempt or another command has claimed point 2. A full point begins a new chain.',
  );
  await expect(target.addPoint(stalled)).rejects.toThrow(AnotherPointWriterError);
  expect((await target.verify()).chains.map(({ whole }) => whole.map(({ number }) => number))).toEqual([
    [1, 2],
    [3, 4],
  ]);
});

test('the data of a first point that was only claimed expires with the first chain', async () => {
  const target = Object.assign(new PointTarget(), { overwrites: true });
  target.write('a');
  const command = await target.start({ keepMs });
  target.fault = ({ name }) => {
    if (name.endsWith('.manifest')) throw outage;
  };
  await expect(target.addPoint(command)).rejects.toBe(outage);
  target.fault = undefined;
  for (const _ of [1, 2, 3]) await target.addPoint(command, keepMs);
  expect(target.names(/0[12]\./)).toEqual([]);
});

test('a command that dies at any request of a point and its expiry leaves whole points, and the next one clears up', async () => {
  for (let halfSteps = 0, isDone = false; !isDone; halfSteps += 1) {
    const target = new PointTarget();
    const command = await target.start({ keepMs });
    for (const days of [0, 1, 7, 1]) {
      target.write('a', target.random.hex(150));
      await target.addPoint(command, days * dayMs);
    }
    target.write('b', target.random.hex(300));
    failFrom(target, halfSteps);
    isDone = await target.addPoint(command, keepMs).then(
      () => true,
      (error: unknown) => (error === outage ? false : Promise.reject(error)),
    );
    target.fault = undefined;
    for (const agoMs of [0, keepMs]) await expectRestores(target, target.clock.now() - agoMs);
    expect((await target.verify()).chains.flatMap(({ damage }) => damage)).toEqual([]);

    await target.addPoint(await target.start({ keepMs }));
    const kept = (await target.verify()).chains.flatMap(({ whole }) => whole);
    expect(kept[0]!.number).toBe(3);
    expect(target.names(/manifest|data|expired/)).toHaveLength(
      kept.reduce((sum, { objects }) => sum + 1 + objects.length, 0),
    );
  }
});

test.each(seeds)(
  'after any object is lost or changed, no restore gives wrong data, and --verify ends the chain: seed %i',
  async (seed) => {
    const target = new PointTarget(seed);
    const { random } = target;
    const command = await target.start();
    for (let step = 0; step < 12; step += 1) {
      changeCluster(target);
      await target.addPoint(command, random.pick([minuteMs, 2 * dayMs]));
    }
    // Without --keep, the data of an abandoned attempt stays, and no point needs it.
    const ids = (await target.verify()).chains.flatMap(({ whole }) => whole.map(({ id }) => id));
    const name = random.pick(target.names(new RegExp(['manifest', ...ids].join('|'))));
    const isLost = random.chance(0.5);
    if (isLost) target.objects.delete(name);
    else target.changeByte(name);
    for (const { atMs } of target.points) await expectRestores(target, atMs, true);

    const damage = (await target.verify()).chains.flatMap((chain) => chain.damage.map(({ message }) => message));
    if (damage.length > 0 || !(isLost && name.endsWith('.manifest')))
      expect(damage).toEqual([`${name} ${isLost ? 'is missing' : 'has changed'}.`]);
    await target.addPoint(command);
    expect((await target.restore()).content).toEqual(target.content);
  },
);

test('--verify ends a chain whose only manifest has changed', async () => {
  const target = new PointTarget();
  const command = await target.start();
  target.write('a', target.random.hex(5_000));
  for (const _ of [1, 2]) await target.addPoint(command, 8 * dayMs);
  target.changeByte(target.names(/manifest/).at(-1)!);
  await target.verify();
  await target.addPoint(command);
  expect((await target.restore()).content).toEqual(target.content);
});

test('--verify finds each line that a restore cannot read, wherever objects and frames end', async () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const target = new PointTarget(seed);
    const command = await target.start({ objectBytes: target.random.pick([3, 200, 5_000]) });
    const planted: string[] = [];
    for (let point = 0; point < 4; point += 1) {
      for (let line = 0; line < 10; line += 1) {
        const [database, id] = [target.random.pick(['a', 'b', 'c']), `"${point}-${line}"`];
        const value = target.random.pick(['100', '100', 'q00', `"${'long'.repeat(40_000)}"`]);
        target.write(
          database,
          `{"doc":{"_id":${id},"_rev":"1-a","_revisions":{"start":1,"ids":["a"]},"euros":${value}}}`,
        );
        if (value === 'q00') planted.push(`The document ${id} of ${database} cannot be read`);
      }
      await target.addPoint(command);
    }
    const found = (await target.verify()).chains.flatMap(({ unreadable }) =>
      unreadable.map((each) => each.split(',')[0]),
    );
    expect(found.sort()).toEqual(planted.sort());
  }
});

test('--verify compares attachments with their digests, in the point and in a bucket', async () => {
  const target = new PointTarget();
  const command = await target.start();
  const stub = { length: 4, digest: `md5-${createHash('md5').update('paid').digest('base64')}` };
  for (const text of ['paid', 'laid']) {
    const content = await writeBucketContent(target.store, newBucketContentIdentity(target.random), [
      Buffer.from(text),
    ]);
    const attachments = [
      { ...stub, name: 'far', bucket: { ...content, location: 'memory' } },
      { ...stub, name: 'near' },
    ];
    const doc = { _id: text, _rev: '1-a', _revisions: { start: 1, ids: ['a'] } };
    for (const line of [{ attachments }, { doc }, ...Array.from(text, (letter) => ({ data: btoa(letter) }))])
      target.write('bills', JSON.stringify(line));
  }
  await target.addPoint(command);
  const finding = (name: string) => [
    expect.stringContaining(`"${name}" of the document "laid" of bills does not match`),
  ];
  expect(await target.verify()).toMatchObject({
    chains: [{ unreadable: finding('near') }],
    lostAttachments: finding('far'),
  });
});
