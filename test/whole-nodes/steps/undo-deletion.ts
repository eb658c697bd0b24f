/**
 * Somebody deletes a document that has an attachment, and takes that back. The model hears only of the attachment, which counts as
 * acknowledged with the undo. So it has to be there in the end. The model hears of the deletion only if the undo fails.
 */

import type { SeededRandom } from '../../../simulation/random.ts';
import { deviceOf } from '../devices.ts';
import { clientOf, orError } from '../edits.ts';
import type { Write } from '../model/documents.ts';
import { contentOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import type { Database, World } from '../world.ts';

async function undo(world: World, random: SeededRandom, database: Database, write: Write): Promise<void> {
  const { id: _id, token } = write;
  const pause = () => world.time.wait(random.pick([1, 50, 2_000]));
  const device = random.chance(0.5) ? deviceOf(world, random, 'anna', database) : undefined;
  const calls = device?.replica ?? clientOf(world, random, 'anna').tercet.database(database.name);
  await calls.attach(await calls.put({ _id }), token, contentOf(token));
  await pause();
  const seen = await calls.get(_id);
  if (seen?._attachments === undefined) return;
  try {
    await calls.remove(seen);
    await pause();
    if (device !== undefined) await device.replica.save(seen, {});
    else await calls.put({ _id, _attachments: seen._attachments });
  } catch (error) {
    database.documents.begin('deletion', seen);
    throw error;
  }
  if (device !== undefined) device.expectSynced(write);
  else database.documents.end(write, 'acknowledged');
}

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = random.pick(world.databases);
    const write = database.documents.begin('edit', { _id: `undone-${random.hex(4)}` });
    const error = await orError(undo(world, random, database, write));
    world.say(
      `anna deletes ${database.name}/${write.id} with ${write.token}, and undoes it: ${error ?? write.outcome}`,
    );
  },
};
