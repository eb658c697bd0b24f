import { expect, test } from 'vitest';
import { PointTarget } from '../../../../test/support/point-targets.ts';
import { createMemoryObjectStore } from '../../../storage/objects/memory-object-store.ts';
import type { ObjectStore } from '../../../storage/objects/object-store.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { namesInRetainedPoints } from './retained-contents.ts';

const location = 's3://files';

/** Two points, which refer to a hundred contents. `stale` is a copy that has only the first point. */
async function twoPoints() {
  const target = new PointTarget();
  const command = await target.start();
  const names = Array.from({ length: 100 }, () => target.random.hex(16));
  const copies = [];
  for (const some of [names.slice(0, 99), names.slice(99)]) {
    for (const name of some)
      target.write('a', JSON.stringify({ attachments: [{ name: 'photo', bucket: { name, location } }] }));
    await target.addPoint(command);
    copies.push(new Map(target.objects));
  }
  const made_at = new Date(target.clock.now()).toISOString();
  const read = async (stores: readonly ObjectStore[], known = ['memory'], state = { cluster: 'first', location }) => {
    const node = { json: async () => ({ targets: known.map((name) => ({ target: name, made_at })) }) };
    const found = new Set<string>();
    for await (const name of namesInRetainedPoints(
      node as unknown as RunningNodeClient,
      { stores, forgotten: ['gone'] },
      state,
    ))
      found.add(name);
    return found;
  };
  return { target, read, names: new Set(names), stale: copies[0]! };
}

test('names the contents that points refer to without reading a piece, also under another path or of a former owner', async () => {
  const { names, read, target } = await twoPoints();
  target.changeByte(target.names(/\.data-/)[0]!);
  expect(await read([target.store])).toEqual(names);
  expect(await read([target.store], ['/mounted/elsewhere'])).toEqual(names);
  expect(await read([target.store], [], { cluster: 'second', location })).toEqual(names);
  expect(await read([], ['gone'])).toEqual(new Set());
});

test('refuses backups that are missing, empty, stale, foreign or damaged', async () => {
  const { read, stale, target } = await twoPoints();
  await expect(read([])).rejects.toThrow('add --backups memory');
  await expect(read([target.store], ['memory', 'second'])).rejects.toThrow('add --backups second');
  await expect(read([createMemoryObjectStore()])).rejects.toThrow('has no points');
  await expect(read([createMemoryObjectStore(stale)])).rejects.toThrow('is a stale copy');
  await expect(read([createMemoryObjectStore(stale, 'copy')])).rejects.toThrow('no --backups has it');
  await expect(read([target.store], [], { cluster: 'second', location: 's3://other' })).rejects.toThrow(
    'another cluster',
  );
  target.changeByte(target.names(/manifest/)[0]!);
  await expect(read([target.store])).rejects.toThrow('is damaged');
});

test('the refusal of a damaged chain names a way out, after which sweeps go on', async () => {
  const { names, read, target } = await twoPoints();
  target.changeByte(target.names(/manifest/)[0]!);
  await expect(read([target.store])).rejects.toThrow('with --full, and then delete the objects of the points 1 to 2.');
  await target.addPoint(await target.start({ beginsChain: true }));
  for (const name of target.names(/0[12]\./)) target.objects.delete(name);
  expect(await read([target.store])).toEqual(names);
});
