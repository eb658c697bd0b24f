/** The operator gives a database another strategy, and sometimes takes that back. */

import { runSwitchStrategyCommand } from '../../../src/tools/cli/switch.ts';
import { drawReplication, withFields } from '../layout.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { quarantineOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf, type World } from '../world.ts';

const law = 'a switch ends';
/** After this time, the operator looks why a switch has not ended. */
const patienceMs = 30_000;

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
  const patientUntilMs = world.time.ranMs + patienceMs;
  const look = async () => {
    if (complaint !== undefined && world.time.ranMs > patientUntilMs) await discardQuarantine(world, name);
    return complaint;
  };
  world.eventually(law, look).catch(world.fail);
  return command.finally(() => {
    complaint = undefined;
  });
}

async function expectNoSwitch(world: World, name: string): Promise<void> {
  for (const host of world.cluster.members)
    await world.eventually(law, async () => {
      const answer = await world.ask('admin', host, `GET /${name}/_replication`);
      if (isOk(answer) && answer.json.switch === undefined) return undefined;
      await discardQuarantine(world, name);
      return `${host.name} shows ${textOf(answer)}`;
    });
}

/** A switch waits for an admin to decide on these revisions, because only a leaderless replica can keep them. */
async function discardQuarantine(world: World, name: string): Promise<void> {
  const { documents } = world.databases.find((each) => each.name === name)!;
  for (const revision of await quarantineOf(world, name)) {
    documents.seeInQuarantine(revision);
    const discard = [{ id: revision._id, rev: revision._rev }];
    for (const host of world.cluster.members) await world.ask('admin', host, `POST /${name}/_quarantine`, { discard });
  }
}
