/**
 * A developer pushes two versions of a config file, while Ben creates databases of its template. Afterwards each of them must have the
 * rules, the view and the validation of the second version at every node, and a further push must find nothing to do.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { databaseCreatorNameHashOf } from '../../../src/server/sharing/shared-database-names.ts';
import { runPushCommand } from '../../../src/tools/cli/push.ts';
import { drawReplication } from '../layout.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';
import { textOf } from '../world.ts';

const versions = [
  "fields: { count: 'latest' }",
  `fields: { count: 'counter' },
   views: { total: { map: (item, emit) => emit(null, item.count), reduce: '_sum' } },
   validate: (item) => (item?.count < 0 ? 'Too few.' : undefined)`,
];

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const [template, { strategy }] = [`app-${random.hex(4)}`, drawReplication(random)];
    const file = join(world.directory, `${template}.ts`);
    const push = (version: number) => {
      const definition = `{ strategy: '${strategy}', ${versions[version]} }`;
      writeFileSync(file, `export default { name: '${template}', templates: { '${template}': ${definition} } };`);
      return operator.insist(runPushCommand, random, '--config', file);
    };
    const names = ['a', 'b', 'c'].map((id) => `${template}-${databaseCreatorNameHashOf('ben')}-${id}`);
    const create = async (name: string) => {
      await world.time.wait(random.between(0, 60));
      await world.insist('ben', `PUT /${name}`, undefined, 412);
    };

    await withOwnDatabase(world, template, async () => {
      await push(0);
      await create(names[0]!);
      await Promise.all([push(1), ...names.slice(1).map(create)]);
      await operator.untilCalm();
      for (const name of names) {
        const { fields } = (await world.insist('admin', `GET /${name}/_replication`)).json;
        const refusal = await world.insist('ben', `PUT /${name}/less`, { count: -1 }, 403);
        if (fields?.count !== 'counter')
          throw new BrokenPromise(
            'fields merge by their rules',
            `${name} has the rules ${JSON.stringify(fields)} after a push`,
          );
        if (refusal.status !== 403)
          throw new BrokenPromise('validation holds', `${name} answers ${textOf(refusal)} after a push`);
        await world.insist('ben', `GET /${name}/_design/tercet/_view/total`);
      }
      await world.eventually('replicas agree', async () => {
        const { printed, said } = await operator.run(
          runPushCommand,
          random.pick(world.cluster.members),
          '--config',
          file,
          '--dry-run',
        );
        return printed.includes('Nothing to change') ? undefined : said + printed;
      });
    });
  },
};
