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

/** The audit log must have no line for these. `{db}` stands for the database. */
const changes: typeof requests = [
  ['DELETE /{db}'],
  ['PUT /{db}/_security', { admins: { names: ['eve'] } }],
  ['PUT /{db}/_people/eve', { right: 'manage' }],
  ['POST /{db}/_join', { secret: 'e'.repeat(32) }],
  ['PUT /{db}/_replication', { strategy: 'leaderless' }],
  ['POST /{db}/_purge', { one: ['1-a'] }],
  ['PUT /_node/_local/_config/admins/eve', {}],
  ['PUT /_users/org.couchdb.user:mole', { name: 'mole', type: 'user', roles: ['staff'], password: 'a long password' }],
  ['DELETE /_cluster/nodes/n1'],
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
    const [line, body] = random.pick(changes);
    await world.ask('eve', random.pick(world.cluster.members), line.replace('{db}', name), body);
  },
};
