/**
 * The operator purges the leaves of a document that one node shows. No replica may have them at the end, or an ancestor as its leaf.
 * Sometimes the document is a new one, which a client then writes again as the very same revision. That one must stay.
 */

import type { SeededRandom } from '../../../simulation/random.ts';
import { ids } from '../edits.ts';
import type { Host } from '../machines/host.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { historyOf, type LeafWithHistory as Leaf } from '../model/documents.ts';
import { agreedLeaves } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { type Database, isOk, textOf, type World } from '../world.ts';

/** @returns the leaves that the node says it has purged */
async function purge(world: World, { documents, name }: Database, host: Host, id: string): Promise<readonly Leaf[]> {
  const read = await world.ask('admin', host, `GET /${name}/${id}?open_revs=all&revs=true`);
  if (!isOk(read)) return [];
  const leaves: Leaf[] = read.json.map(({ ok }: { ok: Leaf }) => ok);
  const endPurge = documents.beginPurge(leaves);
  const answer = await world.ask('admin', host, `POST /${name}/_purge`, { [id]: leaves.map(({ _rev }) => _rev) });
  world.say(`purge ${name}/${id} at ${host.name}: ${textOf(answer)}`);
  const purged = isOk(answer) ? leaves.filter(({ _rev }) => answer.json.purged[id].includes(_rev)) : [];
  const isUnknown = answer.status === 0 || answer.json.error === 'write_outcome_unknown';
  endPurge(isUnknown ? leaves : purged);
  return purged;
}

async function expectGone(world: World, database: Database, purged: readonly Leaf[]): Promise<void> {
  for (const gone of purged) {
    const [{ _id, _rev }, line] = [gone, historyOf(gone)];
    await world.eventually('purged revisions are gone', async () => {
      const back = (await agreedLeaves(world, database)).find((leaf) => leaf._id === _id && line.includes(leaf._rev!));
      if (back !== undefined) return `${database.name}/${_id} has ${back._rev}, although ${_rev} was purged`;
      for (const host of world.cluster.members) {
        const { status } = await world.ask('admin', host, `GET /${database.name}/${_id}?rev=${_rev}`);
        if (status !== 404) return `${host.name} answers ${status} for ${database.name}/${_id} ${_rev}`;
      }
      return undefined;
    });
  }
}

/** @returns the request that makes its first revision */
async function writeNewDocument(world: World, random: SeededRandom, host: Host, path: string) {
  const create = () => world.ask('anna', host, `PUT ${path}`, { a: 0, b: 0 });
  const { rev } = (await create()).json;
  await world.time.wait(random.pick([1, 500]));
  if (rev !== undefined && random.chance(0.5)) await world.ask('anna', host, `PUT ${path}`, { _rev: rev, a: 1, b: 0 });
  await world.time.wait(random.pick([1, 500, 3_000]));
  return create;
}

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const [database, host] = [random.pick(world.databases), random.pick(world.cluster.members)];
    const { documents, name } = database;
    const id = random.pick([...ids, `purged-${random.hex(4)}`, `purged-${random.hex(4)}`]);
    const create = ids.includes(id) ? undefined : await writeNewDocument(world, random, host, `/${name}/${id}`);
    // The model tells whether a lost disk or a restore may have undone these requests.
    const change = documents.begin('change', { _id: id });
    const purged = await purge(world, database, host, id);
    const again = purged.length > 0 && random.chance(0.6) ? await create?.() : undefined;
    documents.end(change, 'acknowledged');
    if (again !== undefined) world.say(`anna writes ${name}/${id} again at ${host.name}: ${textOf(again)}`);
    world.endings.check.push(async () => {
      if (change.excuse !== undefined) return;
      if (again === undefined && documents.oldRevisionsComeFrom.size === 0) await expectGone(world, database, purged);
      if (again?.status === 201 && !(await agreedLeaves(world, database)).some(({ _id }) => _id === id))
        throw new BrokenPromise(
          'acknowledged writes stay',
          `${name}/${id} was written again after its purge, and is gone`,
        );
    });
  },
};
