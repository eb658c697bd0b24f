/** A bad deploy changes, deletes and adds orders while `tercet backup --every` runs. One command goes back, and a device follows. */

import { readdir } from 'node:fs/promises';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { openHarness } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

const credentials = { name: 'root', password: 'secret' };
const soon = { timeout: 30_000, interval: 200 };

interface Order {
  readonly total: number;
}

test('a restore goes back to the minute before a bad deploy, and a device follows by ordinary sync', async () => {
  const node = await harness.startNode({ flags: ['--admin', 'root:secret'] });
  const [points, temporary] = [await harness.temporaryDirectory(), await harness.temporaryDirectory()];
  const environment = { TERCET_ADMIN: 'root:secret', TERCET_URL: node.url, TMPDIR: temporary, TZ: 'Asia/Seoul' };
  const tercet = async (...words: readonly string[]) => {
    const command = harness.run(words, { environment });
    expect(await command.exited, command.output()).toBe(0);
    return command.output();
  };
  const client = connect(node.url, { credentials });
  await client.createDatabase('orders', { strategy: 'multi-leader', fields: { total: 'counter' } });
  const orders = client.database<Order>('orders');
  const device = openDevice(node.url, { storage: memoryStorage(), credentials });
  onTestFinished(() => device.close());
  const totals = async (source: { all(): AsyncIterable<Order & { _id: string }> }) =>
    (await collect(source.all())).map(({ _id, total }) => `${_id} ${total}`).join();
  /** The time of the first point that began after the call. */
  const nextPoint = async () => {
    const now = new Date().toISOString();
    const find = async () =>
      (await tercet('backup', points, '--list')).match(/\d{4}-\S+Z/g)?.find((time) => time > now);
    await expect.poll(find, soon).toBeDefined();
    return (await find())!;
  };

  await orders.bulk(Array.from({ length: 1_200 }, (_, total) => ({ _id: `order-${total}`, total })));
  const good = await totals(orders);
  await tercet('backup', points);
  harness.run(['backup', points, '--every', '1s'], { environment });
  const before = await nextPoint();

  const all = await collect(orders.all());
  await orders.bulk([
    ...all.slice(0, 1_000).map((order) => ({ ...order, total: -1 })),
    ...all.slice(1_100).map((order) => ({ ...order, _deleted: true })),
    { _id: 'wrong', total: 1 },
  ]);
  const bad = await totals(orders);
  await expect.poll(() => totals(device.database<Order>('orders')), soon).toBe(bad);
  await nextPoint();

  const inSeoul = new Date(Date.parse(before) + 9 * 3_600_000).toISOString().slice(0, -1).replace('T', ' ');
  const words = ['restore', points, '--at', inSeoul, '--database', 'orders', '--overwrite'];
  const counts = /orders: 100 brought back.*; 1,000 set back.*; 1 deleted.*; 100 there already/;
  expect(await tercet(...words, '--dry-run')).toMatch(counts);
  const said = await tercet(...words);
  for (const part of ['local time in Asia/Seoul', `the point of ${before}`, counts, 'To undo', 'with new keys'])
    expect(said).toMatch(part);
  expect(await totals(orders)).toBe(good);
  await expect.poll(() => totals(device.database<Order>('orders')), soon).toBe(good);
  expect(await readdir(temporary)).toEqual([]);
}, 120_000);
