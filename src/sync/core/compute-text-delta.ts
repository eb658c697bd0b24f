/**
 * Computes the delta between two texts (text-delta.ts), for whoever sends a revision or a position. It takes linear time, and
 * so does not promise the shortest delta.
 *
 * It walks both texts while they are equal. After a difference it looks for the nearest place at which they agree again: it widens a window
 * on both sides, and remembers the hashes of the base's pieces in it. So the work follows the size of the difference.
 */

import type { TextDelta } from './text-delta.ts';

/** A shorter match saves no bytes, and is often chance. */
const anchorLength = 12;
/** In a wider window only every 64th piece of the base is remembered. So texts that share nothing need little memory. */
const denseWindowLength = 4_096;
const sparseStep = 64;
/** Equal stretches are compared in pieces of this length, which the engine does faster than a loop. */
const strideLength = 256;

export function computeTextDelta(base: string, text: string): TextDelta {
  const delta: (number | string)[] = [];
  const tail = commonSuffixLength(base, text, commonPrefixLength(base, 0, text, 0));
  const [before, after] = [base.slice(0, base.length - tail), text.slice(0, text.length - tail)];
  for (let [from, at] = [0, 0]; ; ) {
    const equal = commonPrefixLength(before, from, after, at);
    [from, at] = [from + equal, at + equal];
    if (from === before.length && at === after.length) return delta;
    const [skipped, inserted] = findNextAnchor(before, from, after, at);
    delta.push(...[equal, -skipped, after.slice(at, at + inserted)].filter(Boolean));
    [from, at] = [from + skipped, at + inserted];
  }
}

/** How much of each text precedes the next place at which they agree. Without such a place, the rest of both. */
function findNextAnchor(base: string, from: number, text: string, at: number): readonly [number, number] {
  const [baseOffsets, textOffsets] = [new Map<number, number>(), new Map<number, number>()];
  const [baseLeft, textLeft] = [base.length - from, text.length - at];
  const [nextOfBase, nextOfText] = [rollingHash(base, from), rollingHash(text, at)];
  const anchorAt = (skipped: number | undefined, inserted: number | undefined) => {
    if (skipped === undefined || inserted === undefined || splitsPair(text, at + inserted)) return undefined;
    if (commonPrefixLength(base, from + skipped, text, at + inserted, anchorLength) < anchorLength) return undefined;
    const back = commonSuffixLength(base.slice(from, from + skipped), text.slice(at, at + inserted), 0);
    return [skipped - back, inserted - back] as const;
  };
  for (let offset = 0; offset + anchorLength <= Math.max(baseLeft, textLeft); offset++) {
    const [ofBase, ofText] = [nextOfBase(), nextOfText()];
    if (offset < denseWindowLength || offset % sparseStep === 0) {
      if (!baseOffsets.has(ofBase)) baseOffsets.set(ofBase, offset);
      if (!textOffsets.has(ofText)) textOffsets.set(ofText, offset);
    }
    const anchor = anchorAt(baseOffsets.get(ofText), offset) ?? anchorAt(offset, textOffsets.get(ofBase));
    if (anchor) return anchor;
  }
  return [baseLeft, textLeft];
}

/** Each call gives the hash of the next piece of `anchorLength`, beginning at `start`. */
function rollingHash(text: string, start: number): () => number {
  // Each step shifts the hash, so a code unit has left its 30 bits after `anchorLength` steps at the latest.
  const add = (hash: number, at: number) => ((hash << 3) + Math.imul(text.charCodeAt(at), 0x9e3779b1)) & 0x3fffffff;
  let [hash, end] = [0, start];
  while (end < start + anchorLength - 1) hash = add(hash, end++);
  return () => {
    hash = add(hash, end++);
    return hash;
  };
}

function commonPrefixLength(base: string, from: number, text: string, at: number, wanted = Infinity): number {
  const most = Math.min(base.length - from, text.length - at, wanted + 1);
  const piece = (whole: string, start: number) => whole.slice(start, start + strideLength);
  let length = 0;
  while (length + strideLength <= most && piece(base, from + length) === piece(text, at + length))
    length += strideLength;
  while (length < most && base.charCodeAt(from + length) === text.charCodeAt(at + length)) length++;
  return length > 0 && splitsPair(text, at + length) ? length - 1 : length;
}

/** @param kept so much of the beginning of each text is left out */
function commonSuffixLength(base: string, text: string, kept: number): number {
  const most = Math.min(base.length, text.length) - kept;
  const piece = (whole: string, end: number) => whole.slice(whole.length - end - strideLength, whole.length - end);
  let length = 0;
  while (length + strideLength <= most && piece(base, length) === piece(text, length)) length += strideLength;
  while (length < most && base.charCodeAt(base.length - 1 - length) === text.charCodeAt(text.length - 1 - length))
    length++;
  return length > 0 && splitsPair(text, text.length - length) ? length - 1 : length;
}

/** The JSON parsers of other languages refuse or replace half a surrogate pair. */
function splitsPair(text: string, at: number): boolean {
  return (text.codePointAt(at - 1) ?? 0) > 0xffff;
}
