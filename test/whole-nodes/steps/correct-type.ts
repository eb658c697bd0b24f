/**
 * Two offline devices give one file a content type each, and the same bytes. Different types must conflict. A device then writes a
 * caption and chooses a side, and all nodes must have the chosen type.
 */

import { ConflictError, type DeviceDatabase, memoryStorage } from '../../../src/sdk/device/device.ts';
import { drawReplication, withFields } from '../layout.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';

type Album = DeviceDatabase<object>;
type Side = { readonly _attachments?: Readonly<Record<string, { readonly content_type: string }>> };

const law = 'contents stay as written';
const typeOf = (side: Side) => side._attachments?.photo?.content_type;
const attaching = (type: string) => async (album: Album) =>
  album.attach((await album.get('cat'))!, 'photo', new Blob(['cat'], { type }));

async function sidesIn(album: Album) {
  const { _conflicts = [], _rev } = (await album.get('cat', { conflicts: true }))!;
  return Promise.all([_rev, ..._conflicts].map(async (rev) => (await album.get('cat', { rev }))!));
}

async function keepType(album: Album, type: string): Promise<void> {
  for await (const conflict of album.conflicts()) {
    const side = conflict.sides.find(({ document }) => typeOf(document) === type)!;
    // A `merged` that names no files keeps those of the first side.
    await album.settle(conflict, side === conflict.sides[0] ? { merged: { caption: 'Tom' } } : { keep: side.rev });
  }
}

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const [name, anna, ben] = [`photos-${random.hex(4)}`, memoryStorage(), memoryStorage()];
    // An `async` write that a new leader has missed comes back at an unknown time.
    const { ack: _ack, ...drawn } = drawReplication(random);
    const replication = drawn.resolver === 'last-write-wins' ? withFields(drawn) : drawn;
    const merges = replication.resolver === 'merge';
    const types = ['image/png', random.pick(['image/jpeg', 'image/jpeg', 'image/png'])] as const;
    const chosen = random.pick(types);
    const visit = deviceVisitsTo(world, random, name);

    async function choose(album: Album): Promise<void> {
      const shown = (await sidesIn(album)).map(typeOf);
      if (String([...new Set(shown)].sort()) !== String([...new Set(types)].sort()))
        throw new BrokenPromise(law, `${name}/cat got the types ${types}, and has ${shown}.`);
      await album.update('cat', (now) => ({ ...now, caption: 'Tom' }));
      // The first choice is refused if it would drop the caption, or if the merge of that write has changed the sides.
      await keepType(album, chosen).catch((error) =>
        error instanceof ConflictError ? keepType(album, chosen) : Promise.reject(error),
      );
    }

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}`, { replication }, 412);
      await Operator.of(world).untilCalm();
      await visit(anna, (album) => album.put({ _id: 'cat' }));
      if (random.chance(0.7)) await visit(anna, attaching('text/plain'));
      await visit(ben);
      await visit(anna, attaching(types[0]), false);
      await visit(ben, attaching(types[1]), false);
      await visit(anna);
      await visit(ben);
      const chooser = random.pick([anna, ben]);
      await visit(chooser);
      await visit(chooser, choose, random.chance(0.5));
      await visit(chooser);
      await world.eventually(law, async () => {
        const { json } = await world.insist('admin', `GET /${name}/cat?conflicts=true`);
        const shown = `${name}/cat is ${JSON.stringify(json)}`;
        world.say(shown);
        // Without a merge, the caption belongs to one side, which the person may give up.
        const isRight = typeOf(json) === chosen && !json._conflicts && (!merges || json.caption === 'Tom');
        return isRight ? undefined : `${shown}, but should have ${chosen}${merges ? ' and the caption' : ''}`;
      });
    });
  },
};
