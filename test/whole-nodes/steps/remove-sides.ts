/** A replicator brings a new document with two sides. Once all nodes know both, somebody removes it, and no side may stay. */

import { deviceOf } from '../devices.ts';
import { clientOf, orError, outcomeOf } from '../edits.ts';
import type { Revision } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import { isOk } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = random.pick(world.databases);
    const { documents, name } = database;
    const _id = `sides-${random.hex(4)}`;
    const device = random.chance(0.5) ? deviceOf(world, random, 'ben', database) : undefined;
    const sides = [0, 1].map(() => documents.begin('edit', { _id }));
    const docs = sides.map(({ token }, n) => ({ _id, _rev: `1-${random.hex(16)}`, n, [token]: true }));
    const host = random.pick(world.cluster.members);
    const answer = await world.ask('anna', host, `POST /${name}/_bulk_docs`, { docs, new_edits: false });
    if (!isOk(answer) || answer.json.length > 0) return;
    for (const side of sides) documents.end(side, 'acknowledged');
    await Operator.of(world).untilCalm();

    const calls = device?.replica ?? clientOf(world, random, 'ben').tercet.database(name);
    const read = await orError<Revision | undefined>(calls.get(_id) as Promise<Revision | undefined>);
    if (read instanceof Error || read === undefined) return;
    // Somebody may have resolved the conflict meanwhile, and the deletion has then seen that edit too.
    const deletion = (device ?? documents).begin('deletion', Object.assign({}, ...docs, read));
    deletion.endsAllSides = true;
    const result = await orError(calls.remove({ ...read, _rev: read._rev! }));
    if (device === undefined || result instanceof Error) documents.end(deletion, outcomeOf(result));
    else device.expectSynced(deletion);
    world.say(`${device?.who ?? 'ben'} removes ${name}/${_id} by ${deletion.token}: ${JSON.stringify(result)}`);
  },
};
