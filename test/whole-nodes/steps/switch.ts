/** The operator gives a database another strategy, and sometimes takes that back. */

import { runSwitchStrategyCommand } from '../../../src/cli/switch.ts';
import { drawReplication, withFields } from '../layout.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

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
    const [{ code, said }] = await world.contact.disturb('change', () =>
      Promise.all([run(strategy, ...flags), cancelled]),
    );
    if (code === 0) endChange('succeeded');
    else if (/answers 412|is being switched to \S+ already|was taken back/.test(said)) endChange('refused');
  },
};
