/** Eve and Cleo try the doors of a database. The world's `fetch` judges each answer by their rights. */

import type { Step } from '../steps.ts';

const requests: readonly (readonly [line: string, body?: object])[] = [
  ['GET /'],
  ['GET /one'],
  ['GET /_all_docs'],
  ['GET /_changes'],
  ['GET /_conflicts'],
  ['GET /_people'],
  ['POST /_find', { selector: {} }],
  ['POST /_sync', {}],
  ['POST /_bulk_get', { docs: [{ id: 'one' }] }],
  ['PUT /_local/mine', {}],
  ['POST /_bulk_docs', { docs: [] }],
];

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const { name } = random.pick(world.databases);
    for (const [line, body] of random.sample(requests, 4))
      await world.ask(
        random.pick(['eve', 'cleo']),
        random.pick(world.cluster.members),
        line.replace('/', `/${name}/`),
        body,
      );
  },
};
