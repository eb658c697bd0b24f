/** Cleo's account is deleted. Somebody else then takes the name, and must not inherit her databases. */

import { Operator } from '../operator.ts';
import { createAccount } from '../setup.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const [host, path] = [random.pick(world.cluster.members), '/_users/org.couchdb.user:cleo'];
    const account = await world.ask('admin', host, `GET ${path}`);
    if (!isOk(account)) return;
    const notes = world.databases.map(({ rights }) => rights.revoke('cleo'));
    const deleted = await world.ask('admin', host, `DELETE ${path}?rev=${account.json._rev}`);
    world.say(`the account of cleo is deleted: ${textOf(deleted)}`);
    if (isOk(deleted)) for (const note of notes) note('ending');
    await world.time.wait(random.pick([1, 3_000]));
    await createAccount(world, 'cleo');
    await Operator.of(world).untilCalm();
    if (isOk(deleted)) for (const note of notes) note('none');
  },
};
