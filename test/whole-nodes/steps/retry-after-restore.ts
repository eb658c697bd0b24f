/**
 * A restore takes a photo away. An editor's device, which never fetched it, retries an edit before the author's device returns. The edit
 * must arrive, and so must the photo unless the editor gives it up. The model excuses what a restore takes, so the step has its own database.
 */

import { type DeviceDatabase, memoryStorage } from '../../../src/sdk/device/device.ts';
import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { takeBackup } from '../backups.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';
import { textOf } from '../world.ts';

const law = 'acknowledged writes stay';
const settings = ['single-leader', 'multi-leader', 'multi-leader&resolver=merge', 'leaderless&resolver=merge'];

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const [name, author, editor] = [`album-${random.hex(4)}`, memoryStorage(), memoryStorage()];
    const givesUp = random.chance(0.3);
    const use = deviceVisitsTo(world, random, name);

    const retry = async (album: DeviceDatabase<object>) => {
      for (const refused of album.sync.refused.filter(({ error }) => error === 'missing_stub')) {
        if ((await (await album.refusedAttachment(refused, 'receipt'))?.text()) !== 'paid')
          throw new BrokenPromise(law, `A refused edit in ${name} lacks its own file.`);
        await album.retry(refused, { withoutMissingAttachments: givesUp });
      }
    };

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}?strategy=${random.pick(settings)}`, undefined, 412);
      await operator.untilCalm();
      await use(author, (album) => album.put({ _id: 'a' }));
      const backup = await takeBackup(world, random);
      if (backup === undefined) return;
      await use(author, async (album) => album.attach((await album.get('a'))!, 'photo', new Blob(['cat'])));
      await use(editor);
      await use(editor, async (album) => album.attach((await album.get('a'))!, 'receipt', new Blob(['paid'])), false);
      await operator.insist(runRestoreCommand, random, backup.file, '--database', name, '--replace');
      await operator.untilCalm();
      await use(editor, retry);
      await use(author);
      await use(editor, retry);
      const answer = await world.insist('admin', `GET /${name}/a?conflicts=true`);
      const { _attachments = {}, _conflicts } = answer.json;
      const files = String(Object.keys(_attachments).sort());
      world.say(`${name}/a has ${files} after a restore`);
      if (_conflicts || files !== (givesUp ? 'receipt' : 'photo,receipt'))
        throw new BrokenPromise(law, `${name}/a is ${textOf(answer)}`);
    });
  },
};
