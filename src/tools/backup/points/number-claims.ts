/**
 * Keeps point-writer.ts from overwriting a manifest in a store without conditional writes. A look before the write would not do:
 * a writer may stall between the two, and its late manifest would break a chain that another writer has long extended.
 *
 * So an attempt first writes a claim under a name of its own, and then lists the claims. Of two attempts, the one that lists later
 * sees the other's claim. So at most one attempt ever writes the manifest of a number, if lists show all finished writes.
 *
 * Nobody can tell whether the owner of a claim is dead or slow. Its number therefore stays taken, and the next point is a full one.
 */

import type { ObjectRequestOptions, ObjectStore } from '../../../storage/objects/object-store.ts';
import type { PointManifest } from './manifest.ts';
import { listPointObjects, pointObjectNames } from './object-names.ts';

/** @returns undefined if this attempt may write its manifest, and otherwise the highest number that other attempts have taken */
export async function claimPointNumber(
  store: ObjectStore,
  point: Pick<PointManifest, 'id' | 'number'>,
  request: ObjectRequestOptions,
): Promise<number | undefined> {
  const own = pointObjectNames.claim(point);
  await store.put(own, new Uint8Array(), request);
  const listed = await listPointObjects(store, point.number, request);
  return listed.findLast(({ kind, name }) => kind === 'manifest' || (kind === 'claim' && name !== own))?.number;
}
