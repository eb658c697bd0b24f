/**
 * A database is lost, and an app writes its first documents again. Plain requests give them the revisions that the backup has edited
 * and deleted. A plain restore must leave them, and bring back the document that nobody has written again.
 */

import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { takeBackup } from '../backups.ts';
import { drawReplication } from '../layout.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import type { Revision } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import { withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const name = `samples-${random.hex(4)}`;
    // A new leader may miss an `async` write.
    const { ack: _ack, ...replication } = drawReplication(random);
    const write = (id: string, body: object) => world.insist('admin', `PUT /${name}/${id}`, body, 409);
    const change = async (id: string, body: object) =>
      write(id, { ...(await world.insist('admin', `GET /${name}/${id}`)).json, ...body });

    async function createWith(...ids: readonly string[]) {
      await world.insist('admin', `PUT /${name}`, { replication }, 412);
      await operator.untilCalm();
      for (const id of ids) await write(id, { n: 0 });
      await operator.untilCalm();
    }

    await withOwnDatabase(world, name, async () => {
      await createWith('deleted', 'edited', 'lost');
      await change('deleted', { _deleted: true });
      for (const id of ['edited', 'lost']) await change(id, { n: 1 });
      await operator.untilCalm();
      const backup = await takeBackup(world, random);
      if (backup === undefined) return;
      await world.insist('admin', `DELETE /${name}`, undefined, 404);
      await operator.untilCalm();
      await createWith('deleted', 'edited');
      for (let restores = random.between(1, 2); restores > 0; restores -= 1) {
        await operator.insist(runRestoreCommand, random, backup.file, '--database', name);
        await operator.untilCalm();
      }
      // Under `last-write-wins`, equal writes at two nodes have different revisions, so the backup's may stand beside the new one.
      for (const [id, n] of Object.entries({ deleted: 0, edited: 0, lost: 1 })) {
        const { json } = await world.insist('admin', `GET /${name}/${id}?open_revs=all`);
        const values = json.flatMap(({ ok }: { readonly ok: Revision }) => (ok._deleted ? [] : ok.n));
        const shown = `${name}/${id} has n in [${values}] after a restore`;
        world.say(shown);
        if (!values.includes(n)) throw new BrokenPromise('acknowledged writes stay', `${shown}, and lacks ${n}`);
      }
    });
  },
};
