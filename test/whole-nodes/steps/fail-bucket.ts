/** The bucket fails for a while, for all nodes or for one. People go on attaching large files. */

import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { step as attach } from './attach.ts';

export const step: Step = {
  weight: 3,
  needsBucket: true,
  async run(world, random) {
    const hosts = random.chance(0.3) && [random.pick(world.cluster.members).name];
    const fault = { kind: random.pick(['down', 'silent', 'lossy', 'refusing'] as const), ...(hosts && { hosts }) };
    const fail = async () => {
      await world.time.wait(random.between(0, 100));
      world.say(`the bucket is ${fault.kind} for ${hosts || 'all nodes'}`);
      world.bucket.faults.add(fault);
      await Promise.all([attach.run(world, random.fork('during')), world.time.wait(random.pick([500, 8_000, 20_000]))]);
      world.bucket.faults.delete(fault);
      world.say('the bucket is back');
    };
    await Promise.all([attach.run(world, random.fork('before')), Operator.of(world).fault(fail)]);
  },
};
