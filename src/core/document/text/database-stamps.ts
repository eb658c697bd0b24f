/**
 * Lets a node recognise a live editor whose database was replaced while the editor was away, as by `tercet restore --replace`. Its
 * edits look like those that a lagging replica lacks, and the protocol has no field for a database. So the node writes two stamps
 * into the editor's Yjs document: one for the address, and one for the database that is there. Each has an author of its own, so
 * the state vector names them.
 *
 *     the editor has                  it comes from
 *     both stamps                     this database
 *     only the stamp of the address   a database that this one has replaced
 *     no stamp of the address         nowhere, or another cluster, which may replicate with this one
 *
 * A stamp is no edit, and a node takes none from an editor. A stored state has some if a device has saved the editor's document.
 */

import { Doc, decodeStateVector, encodeStateAsUpdate, encodeStateVector } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { findUnusedYjsClientId, yjsAuthorCategoryOf } from './yjs-snapshots.ts';

const stampsName = 'tercet:databases';

/** The numbers of the two authors. */
export interface DatabaseStamps {
  readonly address: number;
  readonly database: number;
}

/** The place is a cluster or a node. The origin differs for each database that has had the name there. */
export function databaseStampsOf(
  { name, origin, place }: Readonly<Record<'name' | 'origin' | 'place', string>>,
  digest: DigestFunction,
): DatabaseStamps {
  const authorOf = (...parts: readonly string[]) =>
    findUnusedYjsClientId(new Doc(), digest(new TextEncoder().encode(parts.join())), 'stamp');
  return { address: authorOf(place, name), database: authorOf(origin) };
}

export function encodeDatabaseStamps({ address, database }: DatabaseStamps): Uint8Array {
  const doc = new Doc();
  for (const author of [address, database]) {
    doc.clientID = author;
    doc.getMap(stampsName).set(String(author), true);
  }
  return encodeStateAsUpdate(doc);
}

/** @param authors those of an editor's state vector, or the stamps of another node */
export function isOfReplacedDatabase(authors: readonly number[], { address, database }: DatabaseStamps): boolean {
  return authors.includes(address) && !authors.includes(database);
}

export function isDatabaseStamp(author: number): boolean {
  return yjsAuthorCategoryOf(author) === 'stamp';
}

/** Takes the stamps out of an editor's state vector, because two texts that share only these have nothing in common. */
export function splitOffDatabaseStamps(stateVector: Uint8Array): {
  readonly known: Uint8Array;
  readonly stamps: readonly number[];
} {
  const clocks = decodeStateVector(stateVector);
  const stamps = [...clocks.keys()].filter(isDatabaseStamp);
  for (const author of stamps) clocks.delete(author);
  return { known: encodeStateVector(clocks), stamps };
}
