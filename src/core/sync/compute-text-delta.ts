/**
 * Computes the delta between two texts (text-delta.ts), for whoever sends a revision or a position. It does not promise the shortest
 * delta, and so needs little more time than a comparison of the texts.
 *
 * It walks both texts while they are equal. After a difference it looks for an *anchor*: the nearest piece that both have. The parts before
 * the anchor are then compared with shorter anchors. Long ones come first, because in a list of similar records a short one would pair
 * each record with its neighbour.
 *
 * Invariants:
 * 1. Replacements follow each other within the base, and do not overlap. A delta cannot go back: a negative number skips forward.
 */

import { assert } from '../errors/errors.ts';
import type { TextDelta } from './text-delta.ts';

interface Replacement {
  /** In the base. */
  readonly start: number;
  readonly skipped: number;
  readonly inserted: string;
}

/** The search for anchors may take so many more steps. */
interface Budget {
  steps: number;
}

/** A node's thread would otherwise wait long for two large texts that share little. The rest then counts as replaced. */
const searchStepsMax = 100_000;
/** A shorter match saves no bytes. */
const anchorLengths = [1_024, 96, 12];
/** Further from the difference, only every 64th piece is remembered. So texts that share nothing need little memory. */
const denseWindowLength = 1_024;
const sparseStep = 64;
/** The engine compares equal pieces of this length faster than a loop does. */
const strideLength = 256;
const hashFactor = 0x01000193;

export function computeTextDelta(base: string, text: string): TextDelta {
  let end = 0;
  return [...findReplacements(base, text, 0, anchorLengths, { steps: searchStepsMax })].flatMap(
    ({ inserted, skipped, start }) => {
      const copied = start - end;
      end = start + skipped;
      assert(copied >= 0 && end <= base.length, 'text delta invariant 1: replacements are in order');
      return [copied, -skipped, inserted].filter(Boolean);
    },
  );
}

/** @param start of this part of the base */
function* findReplacements(
  base: string,
  text: string,
  start: number,
  [anchorLength, ...shorter]: readonly number[],
  budget: Budget,
): Iterable<Replacement> {
  if (anchorLength === undefined) return yield { start, skipped: base.length, inserted: text };
  const tail = commonSuffixLength(base, text, commonPrefixLength(base, 0, text, 0));
  const [before, after] = [base.slice(0, base.length - tail), text.slice(0, text.length - tail)];
  for (let [from, at] = [0, 0]; ;) {
    const equal = commonPrefixLength(before, from, after, at);
    [from, at] = [from + equal, at + equal];
    if (from === before.length && at === after.length) return;
    const [skipped, inserted] = findAnchor(before.slice(from), after.slice(at), anchorLength, budget);
    const [removed, added] = [before.slice(from, from + skipped), after.slice(at, at + inserted)];
    yield* findReplacements(removed, added, start + from, shorter, budget);
    [from, at] = [from + skipped, at + inserted];
  }
}

/** How much of each text precedes the first anchor. Without one, all of both. */
function findAnchor(base: string, text: string, length: number, budget: Budget): readonly [number, number] {
  if (Math.min(base.length, text.length) < length) return [base.length, text.length];
  const [baseOffsets, textOffsets] = [new Map<number, number>(), new Map<number, number>()];
  const [nextOfBase, nextOfText] = [rollingHash(base, length), rollingHash(text, length)];
  const isAnchor = (from: number, at: number) =>
    at + length <= text.length && !splitsPair(text, at) && base.startsWith(text.slice(at, at + length), from);
  const last = Math.max(base.length, text.length) - length;
  for (let offset = 0; offset <= last && budget.steps-- > 0; offset++) {
    const [ofBase, ofText] = [nextOfBase(), nextOfText()];
    if (offset < denseWindowLength || offset % sparseStep === 0) {
      if (!baseOffsets.has(ofBase)) baseOffsets.set(ofBase, offset);
      if (!textOffsets.has(ofText)) textOffsets.set(ofText, offset);
    }
    const [from, at] = [baseOffsets.get(ofText), textOffsets.get(ofBase)];
    if (from !== undefined && isAnchor(from, offset)) return [from, offset];
    if (at !== undefined && isAnchor(offset, at)) return [offset, at];
  }
  return [base.length, text.length];
}

/** Each call gives the hash of the piece that begins one code unit later (Rabin and Karp). Past the end, code units count as 0. */
function rollingHash(text: string, length: number): () => number {
  let [hash, weight, start] = [0, 1, 0];
  for (let at = 0; at < length; at++) {
    hash = (Math.imul(hash, hashFactor) + text.charCodeAt(at)) | 0;
    weight = Math.imul(weight, hashFactor);
  }
  return () => {
    const present = hash;
    const [leaving, entering] = [text.charCodeAt(start) | 0, text.charCodeAt(start + length) | 0];
    hash = (Math.imul(hash, hashFactor) - Math.imul(leaving, weight) + entering) | 0;
    start++;
    // A key of 30 bits needs no memory of its own.
    return present >> 2;
  };
}

function commonPrefixLength(base: string, from: number, text: string, at: number): number {
  const most = Math.min(base.length - from, text.length - at);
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
