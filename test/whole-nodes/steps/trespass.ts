/**
 * Eve and Cleo try the doors of a database. The world's `fetch` judges each answer by their rights. Eve also shows a token of
 * the identity provider, which names her only if it has the required claims.
 */

import type { SeededRandom } from '../../../simulation/random.ts';
import { provider } from '../machines/cluster.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { textOf, type World } from '../world.ts';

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

/** 401 refuses the token, and 403 the person whom it names. */
const tokens: readonly (readonly [claims: Record<string, unknown>, status: number])[] = [
  [{ hd: 'acme.example' }, 403],
  [{}, 401],
  [{ hd: 'other.example' }, 401],
  [{ hd: 'acme.example', sts: 'pending' }, 401],
];

async function showToken(world: World, random: SeededRandom, name: string): Promise<void> {
  const [claims, status] = random.pick(tokens);
  const authorization = `Bearer ${provider.tokenFor('eve', [], claims)}`;
  // The token ends when days pass.
  const hadFaults = Operator.of(world).faultsSince();
  const answer = await world.ask(
    'eve',
    random.pick(world.cluster.members),
    `GET /${name}/one`,
    undefined,
    authorization,
  );
  if ([401, 403].includes(answer.status) && answer.status !== status && !(status === 403 && hadFaults()))
    throw new BrokenPromise('rights hold', `A token with ${JSON.stringify(claims)} gets ${textOf(answer)}`);
}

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
    await showToken(world, random, name);
  },
};
