/** Somebody asks a view and an index. At the end, both equal a scan at every node. */

import type { Host } from '../machines/host.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import type { Revision } from '../model/documents.ts';
import type { Step } from '../steps.ts';
import { type Database, isOk, textOf, type World } from '../world.ts';

const view = { views: { n: { map: 'function (doc) { if (doc.n >= 0) emit(doc.n, doc._rev); }' } } };
const index = { index: { fields: ['n'] }, ddoc: 'mango', name: 'n' };
const find = { selector: { n: { $gte: 0 } }, sort: ['n'], limit: 1_000 };

function ask(world: World, { name }: Database, host: Host) {
  return Promise.all([
    world.ask('ben', host, `GET /${name}/_design/views/_view/n`),
    world.ask('ben', host, `POST /${name}/_find`, find),
  ]);
}

async function compare(world: World, database: Database, host: Host): Promise<string | undefined> {
  const [viewed, found] = await ask(world, database, host);
  const scanned = await world.ask('ben', host, `GET /${database.name}/_all_docs?include_docs=true`);
  const failed = [viewed, found, scanned].find((answer) => !isOk(answer));
  if (failed !== undefined) return textOf(failed);
  const line = ({ _id, _rev, n }: Revision) => `${n} ${_id} ${_rev}`;
  const documents: Revision[] = scanned.json.rows.map(({ doc }: { doc: Revision }) => doc);
  const wanted = documents
    .filter(({ n }) => n !== undefined)
    .map(line)
    .sort()
    .join(', ');
  const rows = viewed.json.rows.map(({ id, key, value }: Record<string, string>) => `${key} ${id} ${value}`);
  for (const shown of [rows.join(', '), found.json.docs.map(line).join(', ')])
    if (shown !== wanted) throw new BrokenPromise('indexes equal a scan', `${host.name} shows ${shown}, not ${wanted}`);
  return undefined;
}

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const database = random.pick(world.databases);
    const define = async () => {
      await world.insist('admin', `PUT /${database.name}/_design/views`, view, 409);
      await world.insist('admin', `POST /${database.name}/_index`, index, 409);
    };
    await world.keep(`indexes of ${database.name}`, () => {
      // A lost disk or a restore may have taken the definitions.
      world.endings.send.push(define);
      world.endings.check.push(async () => {
        for (const host of world.cluster.members)
          await world.eventually('indexes equal a scan', () => compare(world, database, host));
      });
      return define();
    });
    const [, found] = await ask(world, database, random.pick(world.cluster.members));
    for (const revision of found.json.docs ?? []) world.see(database, revision);
  },
};
