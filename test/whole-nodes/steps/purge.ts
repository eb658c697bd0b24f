/** The operator purges the leaves of a document that one node shows. */

import { ids } from '../edits.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const { documents, name } = random.pick(world.databases);
    const [host, id] = [random.pick(world.cluster.members), random.pick(ids)];
    const read = await world.ask('admin', host, `GET /${name}/${id}?open_revs=all`);
    if (!isOk(read)) return;
    const leaves = read.json.map(({ ok }: { ok: { _rev: string } }) => ok._rev);
    const readAtMs = world.time.monotonic();
    documents.purged.add(id);
    documents.mayLose(
      'the document was purged (multi-leader.md)',
      (write) => write.id === id && write.beganAtMs <= readAtMs,
    )();
    const answer = await world.ask('admin', host, `POST /${name}/_purge`, { [id]: leaves });
    world.say(`purge ${name}/${id} at ${host.name}: ${textOf(answer)}`);
  },
};
