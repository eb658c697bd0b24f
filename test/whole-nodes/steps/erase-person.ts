/**
 * A person comes, stores data, and is erased as the manual says. A day after the end of the run, no store has that data. Two people
 * have the person's text open meanwhile: one stays and types afterwards, and the other one is away and returns.
 */

import { drawReplication } from '../layout.ts';
import { Operator } from '../operator.ts';
import { PersonalData } from '../personal-data.ts';
import { passErasureTime, requireErased } from '../remains.ts';
import type { Step } from '../steps.ts';
import { openEditor } from './edit-live.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const person = new PersonalData(world, random, [drawReplication(random)]);
    await person.createDatabases(drawReplication(random));
    await person.write();
    await operator.untilCalm();
    await person.buildIndexes();
    const database = { name: person.databases[1]! };
    const open = () => openEditor({ world, database, host: random.pick(world.cluster.members) }, 'admin', random);
    const [stayer, returner] = [open(), open()];
    await world.time.wait(1_000);
    returner.provider.disconnect();
    // A lost disk may take a request with it that no other node had yet.
    for (let losses = -1; losses !== operator.losses; await operator.untilCalm()) {
      ({ losses } = operator);
      await person.erase();
    }
    world.say(`${person.name} is erased`);
    stayer.text.insert(0, 'More ');
    returner.provider.connect();
    await world.time.wait(3_000);
    for (const { leave } of [stayer, returner]) leave();
    world.endings.send.push(() => Operator.of(world).deleteNodeLocalCopies(person.databases));
    const markers = world.keep('erased texts', () => {
      const all: string[] = [];
      world.endings.check.push(async () => {
        await passErasureTime(world);
        await requireErased(world, all);
        await operator.untilWell();
      });
      return all;
    });
    markers.push(...person.markers);
  },
};
