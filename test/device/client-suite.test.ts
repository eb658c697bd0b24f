/** The client's cases against a device. The others are about deadlines, transactions, sessions and rights, which need a node. */

import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import type { Database, Settings } from '../../src/sdk/client/client.ts';
import { type Device, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { cases } from '../client/cases.ts';
import { type Fault, FaultyLine } from '../client/faulty-line.ts';
import { admin, collect, type Item, Scene } from '../client/scene.ts';

class DeviceScene extends Scene {
  readonly device: Device;
  readonly names: string[] = [];

  constructor() {
    const fetch = new FaultyLine().to(node.fetch);
    super([{ fetch }]);
    this.device = openDevice('http://localhost', { fetch, credentials: admin, storage: memoryStorage() });
  }

  override async database(settings?: Settings) {
    const { name } = await super.database(settings);
    this.names.push(name);
    return { name, items: this.device.database<Item>(name) as unknown as Database<Item> };
  }

  /** The faults meet the sync, if the work causes one. */
  override async despite<Result>(name: string, faults: readonly Fault[], work: () => Promise<Result>): Promise<Result> {
    await this.order({ path: `/${name}`, faults });
    const result = await work();
    await this.expectEqual(name);
    await this.order({ path: `/${name}` });
    return result;
  }

  override async post(path: string, body: object): Promise<void> {
    const name = path.split('/')[1]!;
    await this.expectEqual(name);
    await super.post(path, body);
    await this.expectEqual(name);
  }

  async expectEqual(name: string): Promise<void> {
    const revisions = async (of: Pick<Database<object>, 'all'>) =>
      (await collect(of.all())).map(({ _id, _rev }) => _id + _rev);
    await this.device.database(name).sent();
    await expect
      .poll(() => revisions(this.device.database(name)))
      .toEqual(await revisions(this.connect({}, node).database(name)));
  }
}

let node: TercetNode;
let scene: DeviceScene;

beforeAll(async () => {
  node = await openNode({
    passwordIterations: 10,
    admins: { [admin.name]: admin.password },
    logLevel: 'error',
    memory: true,
    listen: false,
  });
});
afterEach(() => scene.device.close());
afterAll(() => node.close());

it.each([
  'stores each write once, wherever the line breaks',
  'sends no id and no name that leads elsewhere',
  'counts each update once',
  'gives whole lists, also while others write',
  'keeps the result of a live query current',
  'settles no side unseen',
  'transfers whole files',
])('a device %s', async (name) => {
  scene = new DeviceScene();
  await cases[name]!(scene);
  for (const database of scene.names) await scene.expectEqual(database);
});

it('a device answers queries as a node does, goes on at a checkpoint, and refuses what needs a node', async () => {
  scene = new DeviceScene();
  const { items, name } = await scene.database();
  const remote = scene.tercet.database<Item>(name);
  await remote.bulk([{ n: 9 }, ...['tea', 'Tee', '차', 'Äpfel', 'tea'].map((text, n) => ({ n, text }))]);
  await remote.createIndex(['text']);
  await scene.expectEqual(name);
  for (const query of [
    { sort: [{ text: 'desc' }] },
    { selector: { text: { $regex: '(?i)^T' } }, sort: ['text'] },
  ] as const)
    expect(await collect(items.find(query))).toEqual(await collect(remote.find(query)));
  for (const length of [4, 2, 0])
    expect(await collect(items.changes({ checkpoint: 'mailer', limit: 4 }))).toHaveLength(length);
  const refused = [
    items.transact(() => 1),
    items.setAccess({ members: {} }),
    items.add({ n: 1 }, { w: 1 }),
    items.add({ n: 1, _secret: 1 } as Item),
    items.find({ selector: { n: { $near: 1 } } as object }).page(),
  ];
  expect(await Promise.allSettled(refused)).toMatchObject(
    refused.map(() => ({ reason: { name: 'RequestError', status: 400 } })),
  );
});
