/** A node misses more revisions of a document than `_revs_limit`, and then its deletion. */

import { expect, it } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { knownDefect } from '../support/known-defect.ts';
import { expectToHoldOn } from './expect-to-hold.ts';

const rules = [undefined, { n: 'counter' }];

it.each(replicationStrategyNames.flatMap((strategy) => rules.map((fields) => ({ strategy, fields }))))(
  'a document stays deleted when the node returns: %j',
  (replication) =>
    expectToHoldOn(Array(3).fill(undefined), async (world) => {
      const { cluster, time } = world;
      const [writer, away] = [cluster.members[0]!, cluster.members[2]!];
      await world.insist('admin', 'PUT /busy', { replication });
      await world.insist('admin', 'PUT /busy/_revs_limit', 8);
      let { rev } = (await world.insist('admin', 'PUT /busy/counter', { n: 0 })).json;
      await time.wait(5_000);
      await away.stop();
      await time.wait(5_000);
      for (let n = 0; n < 12; n++)
        ({ rev } = (await world.ask('admin', writer, 'PATCH /busy/counter', { increment: { n: 1 } })).json);
      expect(rev).toMatch(/^13-/);
      expect((await world.ask('admin', writer, `DELETE /busy/counter?rev=${rev}`)).status).toBe(200);
      await cluster.start(away);
      await time.wait(30_000);
      const answers = await Promise.all(cluster.members.map((host) => world.ask('admin', host, 'GET /busy/counter')));
      const expectDeleted = () =>
        expect(answers.map(({ json }) => json.reason)).toEqual(['deleted', 'deleted', 'deleted']);
      if (replication.strategy === 'single-leader' || replication.fields) expectDeleted();
      else knownDefect(expectDeleted);
    }),
);
