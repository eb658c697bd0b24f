/**
 * Lets a node recognise a live editor with the text of a database that was replaced, as by `tercet restore --replace`. Its edits look
 * like those that a lagging replica lacks, and the protocol has no field for a database. So the node writes a stamp into each editor's
 * Yjs document. The stamp then goes wherever that state goes, as into the other tabs of a browser.
 *
 * The number of a stamp's author has two parts: the address of the database, and its origin. So a state vector tells both.
 *
 *     the stamp has                                       its text comes from
 *     this address and this origin                        this database
 *     this address and another origin                     a database that this one has replaced
 *     this name in the cluster of a restored backup       the same, in another cluster
 *     any other address                                   a database that may replicate with this one, or from which an app copies
 *
 * A second stamp has the document as its address, and its erasures as its origin. An old tab gets the record of an erasure from a new
 * one (text-erasures.ts), and only this stamp then shows that its text is older.
 *
 * If an editor has no edits that this database lacks, the node retires the stamps of replaced ones, by a second entry of their authors.
 * A stamp is no edit, so neither a node nor `SharedText` stores one. An app or a device of 0.5.0 may do so.
 */

import { Doc, decodeStateVector, encodeStateAsUpdate, encodeStateVector } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';

const stampsName = 'tercet:databases';
/** The two parts fill the 52 bits below the highest one of a safe integer. */
const [addressDigits, originDigits] = [6, 7];
const firstStamp = 2 ** 52;
/** Each one takes a transaction, and an editor may make up any number. */
const retiredAtOnceMax = 16;

/** The place is a cluster or a node. The origin differs for each database that has had the name there. */
export function databaseStampOf(
  { name, origin, place }: Readonly<Record<'name' | 'origin' | 'place', string>>,
  digest: DigestFunction,
): number {
  const digitsOf = (text: string, length: number) => digest(new TextEncoder().encode(text)).slice(0, length);
  return firstStamp + Number.parseInt(digitsOf(`${place},${name}`, addressDigits) + digitsOf(origin, originDigits), 16);
}

export function isDatabaseStamp(author: number): boolean {
  return author >= firstStamp;
}

/** Whether the stamps are of two databases that have had one address. */
export function areRivalDatabaseStamps(one: number, other: number): boolean {
  const addressOf = (stamp: number) => Math.floor(stamp / 16 ** originDigits);
  return one !== other && addressOf(one) === addressOf(other);
}

export interface DatabaseStamps {
  readonly own: number;
  /** Has the database's address in the other cluster whose backup was restored, or else the own one. */
  readonly source: number;
  /** The second stamp. */
  readonly erasures: number;
}

/** Leaves out the retired ones. @param clocks a state vector */
export function findReplacedStamps(
  clocks: ReadonlyMap<number, number>,
  { erasures, own, source }: DatabaseStamps,
): readonly number[] {
  const isReplaced = (stamp: number) => [own, source, erasures].some((each) => areRivalDatabaseStamps(stamp, each));
  return [...clocks].flatMap(([author, clock]) => (clock === 1 && isReplaced(author) ? author : []));
}

/** An update that gives an editor the present stamps, and retires replaced ones. */
export function encodeDatabaseStamps({ erasures, own }: DatabaseStamps, replaced: readonly number[]): Uint8Array {
  const doc = new Doc();
  for (const author of [own, erasures, ...replaced.slice(0, retiredAtOnceMax)]) {
    doc.clientID = author;
    doc.getMap(stampsName).set(String(author), true);
    if (replaced.includes(author)) doc.getMap(stampsName).set(`${author} retired`, true);
  }
  return encodeStateAsUpdate(doc);
}

/** Takes the stamps out of a state vector, because two texts that share only these have nothing in common. */
export function splitOffDatabaseStamps(stateVector: Uint8Array): {
  readonly known: Uint8Array;
  readonly stamps: Map<number, number>;
} {
  const clocks = decodeStateVector(stateVector);
  const stamps = new Map([...clocks].filter(([author]) => isDatabaseStamp(author)));
  for (const author of stamps.keys()) clocks.delete(author);
  return { known: encodeStateVector(clocks), stamps };
}
