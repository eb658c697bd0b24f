/** Makes the document that a program gets of an entry, for a device's `get` and for the rows of its queries. */

import type { Doc, ReadOptions, Rev } from '../../client/types/client-types.ts';
import { type DeviceDocumentEntry, deviceEntryLiveLeaves, findRevisionInDeviceEntry } from '../core/document-entry.ts';
import { distinctSidesOf } from '../core/equal-sides.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';

/** The value of `_conflicts`. */
export function conflictingRevisionsOf<Body>(
  database: OpenedDeviceDatabase<Body>,
  entry: DeviceDocumentEntry,
): readonly Rev[] {
  const [, ...others] = distinctSidesOf(entry, database.link.replica.pages.facts);
  return others.map(({ rev }) => rev);
}

export function readDeviceDocument<Body>(
  database: OpenedDeviceDatabase<Body>,
  entry: DeviceDocumentEntry,
  { conflicts, rev }: Pick<ReadOptions, 'conflicts' | 'rev'> = {},
): Doc<Body> | undefined {
  const { id } = entry;
  const version = rev ? findRevisionInDeviceEntry(entry, rev) : deviceEntryLiveLeaves(entry)[0];
  const _conflicts = conflicts ? conflictingRevisionsOf(database, entry) : [];
  const isSide = rev || _conflicts.length > 0;
  if (isSide) database.sideReads.noteSides(id, rev);
  if (!version) return undefined;
  const plain = database.parseDocument(id, version);
  const document = _conflicts.length > 0 ? { ...plain, _conflicts } : plain;
  database.reads.set(document, version);
  if (conflicts) database.shownSides.set(document, deviceEntryLiveLeaves(entry));
  return isSide ? document : database.sideReads.noteWhole(document);
}
