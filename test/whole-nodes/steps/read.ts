/** A read of a database that was always single-leader has every write that was acknowledged before it began. */

import { ids } from '../edits.ts';
import type { Revision } from '../model/documents.ts';
import type { Step } from '../steps.ts';
import { isOk } from '../world.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const database = random.pick(world.databases);
    const { documents, name } = database;
    const [id, beganAtMs] = [random.pick(ids), world.time.monotonic()];
    const answer = await world.ask('ben', random.pick(world.cluster.members), `GET /${name}/${id}?open_revs=all`);
    if (!isOk(answer)) return;
    const leaves = (answer.json as { ok: Revision }[]).map(({ ok }) => ok).filter(({ _deleted }) => !_deleted);
    for (const leaf of leaves) world.see(database, leaf);
    if (documents.isLinearizable) documents.judge(leaves, beganAtMs, id);
  },
};
