/** Two hours pass, so that nodes sweep attachments while others write. In the end each disk has exactly those that its leaves name. */

import { attachmentStubsOfKeyValuePair } from '../../../src/storage/database/storage/compaction.ts';
import { decodeDocumentHead } from '../../../src/storage/database/storage/records.ts';
import {
  blobDigestOfKey,
  DatabaseKeyBuilder,
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseNumberOfKey,
  documentIdOfKey,
  storeKeyToString,
} from '../../../src/storage/store/keys.ts';
import type { Host } from '../machines/host.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';
import type { World } from '../world.ts';

export const step: Step = {
  weight: 2,
  async run(world) {
    world.keep('sweep', () => world.endings.check.push(() => check(world)));
    await Operator.of(world).fault(() => passTwoHours(world));
  },
};

async function passTwoHours(world: World): Promise<void> {
  world.say('two hours pass');
  for (let hours = 0; hours < 2; hours += 1) {
    world.time.jump(3_600_000);
    await world.time.wait(4_000);
  }
}

async function check(world: World): Promise<void> {
  await passTwoHours(world);
  for (const host of world.cluster.members) {
    await world.eventually('deleting makes room', async () => {
      const { named, stored } = await contentsAt(host);
      return stored === named ? undefined : `${host.name} has ${stored}, but its leaves name ${named}`;
    });
  }
}

async function contentsAt(host: Host): Promise<{ readonly named: string; readonly stored: string }> {
  const records = (await host.records()).filter(({ key }) => databaseNumberOfKey(key) !== undefined);
  const ofKind = (kind: number) => records.filter(({ key }) => databaseKeyKindOf(key) === kind);
  const leafKeys = ofKind(databaseKeyKinds.head).flatMap(({ key, value }) => {
    const { graph, id } = decodeDocumentHead(documentIdOfKey(key), value);
    const keys = new DatabaseKeyBuilder(databaseNumberOfKey(key)!);
    return graph.leaves.map(({ revision }) => storeKeyToString(keys.body(id, revision)));
  });
  const named = records
    .filter(({ key }) => databaseKeyKindOf(key) !== databaseKeyKinds.body || leafKeys.includes(storeKeyToString(key)))
    .flatMap((record) => attachmentStubsOfKeyValuePair(record).map(({ blob }) => nameOf(record.key, blob)));
  const stored = ofKind(databaseKeyKinds.blob).map(({ key }) => nameOf(key, blobDigestOfKey(key)));
  return { named: `[${[...new Set(named)].sort()}]`, stored: `[${stored.sort()}]` };
}

function nameOf(key: Uint8Array, blob: string): string {
  return `${databaseNumberOfKey(key)}/${blob.slice(0, 8)}`;
}
