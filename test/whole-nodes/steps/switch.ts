/** The operator gives a database another strategy, and sometimes takes that back. */

import { runSwitchStrategyCommand } from '../../../src/tools/cli/switch.ts';
import { drawReplication, withFields } from '../layout.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf, type World } from '../world.ts';

const law = 'a switch ends';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const { documents, name, replication: first } = random.pick(world.databases);
    const drawn = drawReplication(random);
    const replication = first.fields === undefined ? drawn : withFields(drawn);
    // A switch keeps `fields` by itself.
    const { fields: _fields, strategy, ...settings } = replication;
    const flags = Object.entries(settings).flatMap(([key, value]) => ['--set', `${key}=${value}`]);
    const run = (...words: string[]) =>
      Operator.of(world).run(runSwitchStrategyCommand, random.pick(world.cluster.members), name, ...words);
    const endChange = documents.settings.change(replication);
    const cancelled = random.chance(0.2) && world.time.wait(random.between(1, 500)).then(() => run('--cancel'));
    const beganAtMs = world.time.monotonic();
    const switching = world.contact.disturb('change', () => Promise.all([run(strategy, ...flags), cancelled]));
    const [{ code, said }] = await inTime(world, name, switching);
    // The switch itself is one disturbance.
    if (code !== 0 && !cancelled && world.contact.kindsSince(beganAtMs).length <= 1)
      throw new BrokenPromise(law, `No fault explains this: ${said}`);
    if (code === 0) endChange('succeeded');
    else if (/answers 412|is being switched to \S+ already|was taken back/.test(said)) endChange('refused');
    // A switch outlives a command that has lost its node.
    world.keep(`switch of ${name}`, () => world.endings.send.unshift(() => expectNoSwitch(world, name)));
  },
};

/** The command waits for as long as its switch takes. */
function inTime<Result>(world: World, name: string, command: Promise<Result>): Promise<Result> {
  let complaint: string | undefined = `tercet switch ${name} does not end`;
  world.eventually(law, async () => complaint).catch(world.fail);
  return command.finally(() => {
    complaint = undefined;
  });
}

async function expectNoSwitch(world: World, name: string): Promise<void> {
  for (const host of world.cluster.members)
    await world.eventually(law, async () => {
      const answer = await world.ask('admin', host, `GET /${name}/_replication`);
      return isOk(answer) && answer.json.switch === undefined ? undefined : `${host.name} shows ${textOf(answer)}`;
    });
}
