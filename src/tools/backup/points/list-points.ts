/** Describes all points of a target from their manifests and the list of objects, for `tercet backup --list`. It reads no data. */

import type { ObjectStore } from '../../../storage/objects/object-store.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { openArchiveWithPoints } from './find-point.ts';
import {
  ArchivedPointError,
  type ChainDamageNote,
  DamagedPointError,
  type PointManifest,
  readPointRecord,
  resultOrPointDamage,
} from './manifest.ts';
import { pointObjectNames } from './object-names.ts';
import type { PointArchive, PointChain } from './point-archive.ts';

export interface ListedChain {
  readonly chain: PointChain;
  /** The points before the first damage that is known. */
  readonly points: readonly { readonly manifest: PointManifest; readonly bytes: number }[];
  /** Why the later points of the chain are left out. Without damage, they are archived. */
  readonly damage: string | undefined;
}

/** @throws OptionsError for a target without points, and ObjectStoreError */
export async function listPoints(store: ObjectStore, progress: CliProgressReporter): Promise<ListedChain[]> {
  const archive = await openArchiveWithPoints(store);
  const listed: ListedChain[] = [];
  for (const chain of archive.chains) {
    if (chain.last - chain.first > 1_000) progress.show(`Chain ${listed.length + 1} of ${archive.chains.length}`);
    listed.push(await listChain(archive, chain));
  }
  return listed;
}

async function listChain(archive: PointArchive, chain: PointChain): Promise<ListedChain> {
  const { damage, manifests } = await archive.readChain(chain);
  const note = await readDamageNote(archive, chain.first);
  const points: { manifest: PointManifest; bytes: number }[] = [];
  for (const manifest of manifests) {
    const { number, objects } = manifest;
    if (number === note?.from) return { chain, points, damage: `An earlier check has found: ${note.reason}` };
    let bytes = archive.objects.get(pointObjectNames.manifest(number))?.bytes ?? 0;
    for (const [index, [expected]] of objects.entries()) {
      const name = pointObjectNames.data(manifest, index);
      const found = archive.objects.get(name)?.bytes;
      if (found !== expected) {
        const { message } = DamagedPointError.ofObject(number, name, found === undefined ? 'missing' : 'changed');
        return { chain, points, damage: message };
      }
      bytes += expected;
    }
    points.push({ manifest, bytes });
  }
  if (!(damage instanceof ArchivedPointError)) return { chain, points, damage: damage?.message };
  return { chain, points, damage: note?.from === undefined ? undefined : `An earlier check has found: ${note.reason}` };
}

async function readDamageNote({ objects, store }: PointArchive, number: number): Promise<ChainDamageNote | undefined> {
  const name = pointObjectNames.damage(number);
  if (!objects.has(name)) return undefined;
  const note = await resultOrPointDamage(readPointRecord<ChainDamageNote>(store, { name, number }, {}));
  return note instanceof DamagedPointError ? { from: number, reason: note.message } : note;
}
