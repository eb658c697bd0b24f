/**
 * Hybrid logical clock (HLC) stamps, which say when and by whom a revision was made. The database stamps its writes
 * with them. A time is wall-clock milliseconds, and a counter for when the clock stands still or goes back:
 *
 *     seen {1000, 0}   clock says  990  →  {1000, 1}      the clock went back: never below the highest time seen
 *     seen {1000, 1}   clock says 1005  →  {1005, 0}
 *
 * A stamp travels with its revision and is not part of the digest. A revision that arrives at two nodes keeps the lower
 * stamp. The conflict rule `last-write-wins` compares stamps, and users see in them who made each side of a conflict.
 * Reference: Kulkarni et al., Logical Physical Clocks and Consistent Snapshots (2014), figure 5.
 */

import { isJsonObject } from './json/json-values.ts';

/** Ordered by time, then counter, then node, so that no two different stamps are equal. */
export interface HlcStamp {
  /** Wall-clock milliseconds since 1970, at most {@link hlcTimeMsMax}. */
  readonly ms: number;
  /** Distinguishes stamps of one millisecond; at most {@link hlcCounterMax}. */
  readonly counter: number;
  /** The author of the revision: see {@link parseHlcStampAuthor}. */
  readonly node: string;
}

/**
 * The author in a stamp. It is one text, which earlier builds read as the name of a node:
 *
 *     n1   n1/anna   >n1/anna     the last one: anna brought n1 a revision that was made elsewhere, at an unknown time
 *     n1/anna#document            anna deleted the whole document
 */
export interface HlcStampAuthor {
  readonly node: string;
  readonly user: string | undefined;
  /** Whether the stamp has the time at which the revision arrived, not the time at which it was made. */
  readonly isArrivalTime: boolean;
  /**
   * What a deletion under the rule `last-write-wins` was meant for. CouchDB's way to resolve a conflict is to delete the sides that
   * lose. Such a deletion is later than the side that its author wants to keep, and only its author's replica can tell it from that
   * of a document: it had another live side.
   */
  readonly deletes?: 'document' | 'side' | undefined;
  /** The time at which a device or a replication brought the deletion, which may be long after it was made. The age of a tombstone counts from then. */
  readonly arrivedMs?: number | undefined;
}

/** The time of the highest stamp made or seen. */
export type HlcTime = Pick<HlcStamp, 'ms' | 'counter'>;

/** The largest number of six bytes, in the year 10889. */
export const hlcTimeMsMax = 0xffff_ffff_ffff;
export const hlcCounterMax = 0xffff;
const stampNodeLengthMax = 255;
/** A character with which no node's name begins. */
const arrivalPrefix = '>';
/** Neither the name of a node nor the encoded one of a user has this character. */
const deletionSuffix = /#(document|side)(?:@(\d+))?$/;
/** Nodes whose clocks differ by more than this refuse each other. */
export const clockSkewMsMax = 60_000;

export const earliestHlcTime: HlcTime = { ms: 0, counter: 0 };

export function compareHlcStamps(a: HlcStamp, b: HlcStamp): number {
  return compareHlcTimes(a, b) || (a.node < b.node ? -1 : a.node > b.node ? 1 : 0);
}

export function compareHlcTimes(a: HlcTime, b: HlcTime): number {
  return a.ms - b.ms || a.counter - b.counter;
}

/** The stamp of a revision of which two replicas know; undefined when neither has one. */
export function mergeHlcStamps(a: HlcStamp | undefined, b: HlcStamp | undefined): HlcStamp | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  // The time at which a revision was made says more than that at which it arrived somewhere.
  const order = Number(a.node.startsWith(arrivalPrefix)) - Number(b.node.startsWith(arrivalPrefix));
  return (order || compareHlcStamps(a, b)) <= 0 ? a : b;
}

export function nextHlcTime(seen: HlcTime, nowMs: number): HlcTime {
  const ms = Math.min(Math.max(Math.floor(nowMs), 0), hlcTimeMsMax);
  if (ms > seen.ms) return { ms, counter: 0 };
  if (seen.counter < hlcCounterMax) return { ms: seen.ms, counter: seen.counter + 1 };
  return { ms: seen.ms + 1, counter: 0 };
}

export function laterHlcTime(a: HlcTime, b: HlcTime): HlcTime {
  return compareHlcTimes(a, b) >= 0 ? a : b;
}

/** A user whose name is too long for a stamp is left out. */
export function encodeHlcStampAuthor({ arrivedMs, deletes, isArrivalTime, node, user }: HlcStampAuthor): string {
  const prefixed = isArrivalTime ? arrivalPrefix + node : node;
  const end = deletes === undefined ? '' : `#${deletes}${arrivedMs === undefined ? '' : `@${arrivedMs}`}`;
  if (user?.isWellFormed() !== true) return prefixed + end;
  const both = `${prefixed}/${encodeURIComponent(user)}${end}`;
  return both.length <= stampNodeLengthMax ? both : prefixed + end;
}

export function parseHlcStampAuthor({ node: text }: HlcStamp): HlcStampAuthor {
  const isArrivalTime = text.startsWith(arrivalPrefix);
  const [names = '', deletes, arrived] = text.slice(isArrivalTime ? arrivalPrefix.length : 0).split(deletionSuffix);
  const [node = '', ...rest] = names.split('/');
  const user = rest.length === 0 ? undefined : decodedName(rest.join('/'));
  const arrivedMs = arrived === undefined ? undefined : Number(arrived);
  return { node, user, isArrivalTime, deletes: deletes as HlcStampAuthor['deletes'], arrivedMs };
}

/** The time at which a revision was made. Undefined when only that of its arrival is known, or none. */
export function editTimeOfHlcStamp(stamp: HlcStamp | undefined): number | undefined {
  return stamp === undefined || stamp.node.startsWith(arrivalPrefix) ? undefined : stamp.ms;
}

/**
 * The stamp of a device's edit, or of a client's retry. The sender tells how long ago it made the edit, and the node counts back on its
 * own clock. So it does no harm if the sender's clock is wrong, unless somebody has set it since the edit.
 *
 *     arrived at 1000, 300 ago    made from an edit of 500    →  700
 *                                 made from an edit of 710    →  just after 710: the clocks of nodes differ a little
 *     arrived a day after the edit that it was made from, two days ago    →  the stamp of the arrival
 *
 * @param arrival the stamp that the revision has without an age
 * @param before the stamps of revisions from which the edit was made
 */
export function backdateHlcStamp(
  arrival: HlcStamp,
  { ageMs, deleted }: { readonly ageMs: number; readonly deleted: boolean },
  before: readonly HlcStamp[],
): HlcStamp {
  const seen = before
    .filter((stamp) => !parseHlcStampAuthor(stamp).isArrivalTime)
    .reduce(laterHlcTime, earliestHlcTime);
  const madeMs = arrival.ms - ageMs;
  if (ageMs < 0 || madeMs < seen.ms - clockSkewMsMax) return arrival;
  const author = parseHlcStampAuthor(arrival);
  const deletion = deleted && { deletes: author.deletes ?? 'document', arrivedMs: arrival.ms };
  const node = encodeHlcStampAuthor({ ...author, isArrivalTime: false, ...deletion });
  return { ...nextHlcTime(seen, madeMs), node };
}

/** Other products may write names that are not encoded. */
function decodedName(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** Whether a stamp from another system can be stored. */
export function isValidHlcStamp({ ms, counter, node }: HlcStamp): boolean {
  return (
    isIntegerUpTo(ms, hlcTimeMsMax) &&
    isIntegerUpTo(counter, hlcCounterMax) &&
    node.length <= stampNodeLengthMax &&
    /^\p{ASCII}*$/u.test(node)
  );
}

/** The stamp in a JSON value; undefined when it cannot be stored. */
export function parseHlcStamp(value: unknown): HlcStamp | undefined {
  if (!isJsonObject(value)) return undefined;
  const { counter, ms, node } = value;
  if (typeof ms !== 'number' || typeof counter !== 'number' || typeof node !== 'string') return undefined;
  const stamp = { ms, counter, node };
  return isValidHlcStamp(stamp) ? stamp : undefined;
}

/** With a future time, a client's revision would win every conflict until then. */
export function clampHlcStampToNow(stamp: HlcStamp, nowMs: number): HlcStamp {
  return stamp.ms > nowMs ? { ms: Math.floor(nowMs), counter: 0, node: stamp.node } : stamp;
}

function isIntegerUpTo(value: number, max: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= max;
}
