/**
 * Version 2 of an app renames `name` to `title`, and makes `count` a counter. Meanwhile the old app writes a name and takes 3 of 10 offline,
 * and sends that before or after its update. The new app ticks the item and takes 2. All edits must stay, without a conflict.
 * The old app also names an item that a client of version 2 has created, and the client writes its title later. That title must show,
 * also if the client lacks the upgrade and only the database's rule tells of the rename.
 */

import { connect, TercetError } from '../../../src/sdk/client/client.ts';
import { type DeviceDatabase, memoryStorage } from '../../../src/sdk/device/device.ts';
import { orError } from '../edits.ts';
import { drawReplication, withFields } from '../layout.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';
import { credentialsOf } from '../world.ts';

const upgrade = <Item extends object>({ name, ...item }: Item & { name?: string; title?: string }) =>
  ({ ...item, title: name ?? item.title }) as Item;

const eggs = { _id: 'eggs', name: 'eggs', count: 10 };
const edit = (set: object, count: number) => (list: DeviceDatabase<object>) =>
  list.patch('eggs', { set, increment: { count } });

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const [name, anna, ben] = [`rename-${random.hex(4)}`, memoryStorage(), memoryStorage()];
    // An `async` write that a new leader has missed comes back at an unknown time.
    const { ack: _ack, ...drawn } = withFields(drawReplication(random));
    const [rule, ofClient] = [random.pick(['latest', 'conflict']), random.pick([{ upgrade }, {}])];
    const fields = { '*': rule, ...(!('upgrade' in ofClient) && { 'name -> title': 'conflict' }) };
    const visitOld = deviceVisitsTo(world, random, name);
    const visitNew = deviceVisitsTo(world, random, name, { upgrade });

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}`, { replication: { ...drawn, fields } }, 412);
      await operator.untilCalm();
      const options = { credentials: credentialsOf('admin'), fetch: world.fetchOf('admin') };
      const client = connect(world.cluster.balancers(random), options).database<object>(name, ofClient);
      const writeTitle = async (title: string) => {
        await world.eventually('the cluster recovers', async () => {
          const result = await orError(client.update('tea', () => ({ title })));
          return result instanceof TercetError ? `${name}: ${result}` : undefined;
        });
        await operator.untilCalm();
      };
      await writeTitle('tea');
      await visitOld(ben, (list) => list.put(eggs));
      await visitOld(ben, (list) => list.patch('tea', { set: { name: 'black tea' } }), false);
      await visitOld(ben, edit({ name: 'brown eggs' }, -3), false);
      await world.insist('admin', `PUT /${name}/_replication`, { fields: { ...fields, count: 'counter' } });
      await operator.untilCalm();
      await writeTitle('green tea');
      await visitNew(anna);
      await visitNew(anna, edit({ done: true }, -2), false);
      const syncs = [() => visitNew(anna), () => random.pick([visitOld, visitNew])(ben)];
      for (const sync of random.sample(syncs, syncs.length)) await sync();
      await world.eventually('fields merge by their rules', async () => {
        const { json } = await world.insist('admin', `GET /${name}/eggs?conflicts=true`);
        const { _conflicts = [], count, done, title } = upgrade(json);
        const shown = String([title, done, count, ..._conflicts]);
        world.say(`${name} has ${shown}`);
        return shown === 'brown eggs,true,5' ? undefined : `${name} has ${shown}, but should have brown eggs,true,5`;
      });
      await world.eventually('fields merge by their rules', async () => {
        const { json } = await world.insist('admin', `GET /${name}/tea?open_revs=all`);
        const titles = json.flatMap(({ ok }: { ok: object }) => upgrade<{ title?: string }>(ok).title ?? []);
        return titles.includes('green tea') ? undefined : `${name} has the titles ${titles}, but no green tea`;
      });
    });
  },
};
