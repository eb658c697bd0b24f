/**
 * The time at which a revision was made, by a hybrid logical clock: wall-clock time, and a counter for when the clock
 * stands still or goes back.
 *
 *     seen {1000, 0}   clock says  990  →  {1000, 1}      the clock went back: never below the highest time seen
 *     seen {1000, 1}   clock says 1005  →  {1005, 0}
 *
 * A stamp travels with its revision and is not part of the digest. So the same edit made in two places stays one
 * revision, which gets the lower of the two stamps. `last-write-wins` uses stamps, and they tell users who made each side
 * of a conflict.
 * Reference: Kulkarni et al., Logical Physical Clocks and Consistent Snapshots (2014), figure 5.
 */

import { isJsonObject } from './json/json-values.ts';

/** Ordered by time, then counter, then node, so that no two different stamps are equal. */
export interface Stamp {
  /** Wall-clock milliseconds since 1970, at most {@link stampMsMax}. */
  readonly ms: number;
  /** Distinguishes stamps of one millisecond; at most {@link stampCounterMax}. */
  readonly counter: number;
  /** The author of the revision: see {@link authorOf}. */
  readonly node: string;
}

/**
 * The author in a stamp. It is one text, which earlier builds read as the name of a node:
 *
 *     n1   n1/anna   >n1/anna     the last one: anna brought n1 a revision that was made elsewhere, at an unknown time
 */
export interface Author {
  readonly node: string;
  readonly user: string | undefined;
  /** Whether the stamp has the time at which the revision arrived, not the time at which it was made. */
  readonly isBringer: boolean;
}

/** The time of the highest stamp made or seen. */
export type StampTime = Pick<Stamp, 'ms' | 'counter'>;

/** The largest number of six bytes, in the year 10889. */
export const stampMsMax = 0xffff_ffff_ffff;
export const stampCounterMax = 0xffff;
const stampNodeLengthMax = 255;
/** A character with which no node's name begins. */
const bringerMark = '>';

export const beforeAllStamps: StampTime = { ms: 0, counter: 0 };

/** Negative when `a` is the earlier one. */
export function compareStamps(a: Stamp, b: Stamp): number {
  return compareStampTimes(a, b) || (a.node < b.node ? -1 : a.node > b.node ? 1 : 0);
}

export function compareStampTimes(a: StampTime, b: StampTime): number {
  return a.ms - b.ms || a.counter - b.counter;
}

/** The stamp of a revision of which two replicas know; undefined when neither has one. */
export function mergedStamp(a: Stamp | undefined, b: Stamp | undefined): Stamp | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return compareStamps(a, b) <= 0 ? a : b;
}

/** The next time after the highest one seen, when the wall clock says `nowMs`. */
export function nextStampTime(seen: StampTime, nowMs: number): StampTime {
  const ms = Math.min(Math.max(Math.floor(nowMs), 0), stampMsMax);
  if (ms > seen.ms) return { ms, counter: 0 };
  if (seen.counter < stampCounterMax) return { ms: seen.ms, counter: seen.counter + 1 };
  return { ms: seen.ms + 1, counter: 0 };
}

/** The higher of two times. */
export function laterStampTime(a: StampTime, b: StampTime): StampTime {
  return compareStampTimes(a, b) >= 0 ? a : b;
}

/** The author as a stamp names it. A user whose name is too long for a stamp is left out. */
export function stampedAuthor({ isBringer, node, user }: Author): string {
  const marked = isBringer ? bringerMark + node : node;
  if (user?.isWellFormed() !== true) return marked;
  const both = `${marked}/${encodeURIComponent(user)}`;
  return both.length <= stampNodeLengthMax ? both : marked;
}

export function authorOf({ node: text }: Stamp): Author {
  const isBringer = text.startsWith(bringerMark);
  const [node = '', ...rest] = (isBringer ? text.slice(bringerMark.length) : text).split('/');
  return { node, user: rest.length === 0 ? undefined : decodedName(rest.join('/')), isBringer };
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
export function isStamp({ ms, counter, node }: Stamp): boolean {
  return (
    isWhole(ms, stampMsMax) &&
    isWhole(counter, stampCounterMax) &&
    node.length <= stampNodeLengthMax &&
    isAscii(node)
  );
}

/** The stamp in a JSON value; undefined when it cannot be stored. */
export function stampFrom(value: unknown): Stamp | undefined {
  if (!isJsonObject(value)) return undefined;
  const { counter, ms, node } = value;
  if (typeof ms !== 'number' || typeof counter !== 'number' || typeof node !== 'string') return undefined;
  const stamp = { ms, counter, node };
  return isStamp(stamp) ? stamp : undefined;
}

/**
 * Limits a client's stamp to the present time. With a future time, the client's revision would win every conflict until
 * then.
 */
export function notAfterNow(stamp: Stamp, nowMs: number): Stamp {
  return stamp.ms > nowMs ? { ms: Math.floor(nowMs), counter: 0, node: stamp.node } : stamp;
}

function isWhole(value: number, max: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= max;
}

function isAscii(text: string): boolean {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) > 0x7f) return false;
  return true;
}
