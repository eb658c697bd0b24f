/**
 * Splits a Yjs update from an editor into its smallest updates, one for each inserted piece and each deleted range, so
 * that a live document can apply it in time slices. Yjs cannot pause within an update, and a crafted one takes minutes.
 * One step passes over the text once at most.
 */

import { createDecoder, hasContent, readVarUint, readVarUint8Array } from 'lib0/decoding';
import { createEncoder, toUint8Array, writeVarUint, writeVarUint8Array } from 'lib0/encoding';
import {
  type AbstractStruct,
  ContentDoc,
  ContentFormat,
  ContentString,
  ContentType,
  createSnapshot,
  decodeUpdate,
  encodeSnapshot,
  ID,
  Item,
  mergeDeleteSets,
  Skip,
  UpdateEncoderV1,
} from 'yjs';
import { isDatabaseStamp } from './database-stamps.ts';
import { readTextEditProvenance, type TextEditProvenance } from './text-provenance.ts';

const depthMax = 256;
/** Yjs makes several objects for each embedded map or list, and many for an embedded document. */
const valuesOfType = 3;
const valuesOfDocument = 50;
/** The fields of a large object take much longer to read and to write. */
const [largeObjectFieldsMin, valuesOfField] = [1_000, 10];

export interface YjsUpdateFragment {
  readonly author: number;
  /** The number of values in a piece that is no text, such as a picture, a format or the entry of a map. */
  readonly values: number;
  readonly update: Uint8Array;
}

export interface YjsUpdateFragments {
  /** For {@link iterateYjsUpdateFragments}. Bytes pass between threads much faster than objects. */
  readonly steps: Uint8Array;
  /** The size of the updates before they were cut. */
  readonly bytes: number;
  /** The number of pieces and of their values. */
  readonly pieces: number;
  /** A snapshot that a text includes if it has all these edits. */
  readonly snapshot: Uint8Array;
  readonly provenance: TextEditProvenance;
  /** The state vector of the authors whose pieces were left out. */
  readonly leftOut: ReadonlyMap<number, number>;
}

/** Undefined when some of the bytes are no edits. */
export function fragmentYjsUpdates(
  updates: readonly Uint8Array[],
  isLeftOut: (author: number) => boolean = () => false,
): YjsUpdateFragments | undefined {
  try {
    return split(updates, isLeftOut);
  } catch {
    // Yjs throws errors of all kinds for bytes that it cannot read.
    return undefined;
  }
}

export function fragmentYjsUpdatesOfEditor(updates: readonly Uint8Array[]): YjsUpdateFragments | undefined {
  return fragmentYjsUpdates(updates, isDatabaseStamp);
}

/** A piece comes after the pieces that it refers to. */
export function* iterateYjsUpdateFragments({ steps }: YjsUpdateFragments): Generator<YjsUpdateFragment> {
  const decoder = createDecoder(steps);
  while (hasContent(decoder))
    yield { author: readVarUint(decoder), values: readVarUint(decoder), update: readVarUint8Array(decoder) };
}

function split(encoded: readonly Uint8Array[], isLeftOut: (author: number) => boolean): YjsUpdateFragments {
  const updates = encoded.map((update) => decodeUpdate(update));
  const all = updates.flatMap(({ structs }) => structs).filter((piece) => !(piece instanceof Skip));
  const pieces = all.filter(({ id }) => !isLeftOut(id.client));
  const leftOut = new Map(
    all.flatMap(({ id, length }) => (isLeftOut(id.client) ? [[id.client, id.clock + length]] : [])),
  );
  const deletions = mergeDeleteSets(updates.map(({ ds }) => ds));
  for (const author of deletions.clients.keys()) if (isLeftOut(author)) deletions.clients.delete(author);
  const clocks = new Map<number, number>();
  const steps = createEncoder();
  let count = pieces.length;
  // An update is a list of authors with their pieces, and then a list of authors with their deleted ranges.
  const addStep = (author: number, numbers: readonly number[], piece?: AbstractStruct) => {
    const values = piece instanceof Item ? countValuesOfYjsItem(piece) : 0;
    count += values;
    const update = new UpdateEncoderV1();
    for (const number of numbers) writeVarUint(update.restEncoder, number);
    if (piece !== undefined) {
      piece.write(update, 0, 0);
      writeVarUint(update.restEncoder, 0);
    }
    writeVarUint(steps, author);
    writeVarUint(steps, values);
    writeVarUint8Array(steps, update.toUint8Array());
  };
  for (const piece of inOrder(pieces)) {
    const { client, clock } = piece.id;
    addStep(client, [1, 1, client, clock], piece);
    clocks.set(client, Math.max(clock + piece.length, clocks.get(client) ?? 0));
  }
  for (const [client, ranges] of deletions.clients)
    for (const { clock, len } of ranges) addStep(client, [0, 1, client, 1, clock, len]);
  const snapshot = encodeSnapshot(createSnapshot(deletions, clocks));
  const bytes = encoded.reduce((sum, { length }) => sum + length, 0);
  const provenance = readTextEditProvenance(pieces.filter((piece) => piece instanceof Item));
  return { steps: toUint8Array(steps), bytes, pieces: count, snapshot, provenance, leftOut };
}

function* inOrder(pieces: readonly AbstractStruct[]): Generator<AbstractStruct> {
  /** The pieces of each author that are not yielded yet, the earliest last. */
  const left = new Map<number, AbstractStruct[]>(pieces.map(({ id }) => [id.client, []]));
  for (const piece of pieces.toReversed()) left.get(piece.id.client)!.push(piece);
  const isLeft = (id: unknown): id is ID =>
    id instanceof ID && (left.get(id.client)?.at(-1)?.id.clock ?? Number.POSITIVE_INFINITY) <= id.clock;
  for (const own of left.values()) {
    const path: AbstractStruct[] = [];
    while (path.length > 0 || own.length > 0) {
      const piece = path.pop() ?? own.pop()!;
      const needed = piece instanceof Item && [piece.origin, piece.rightOrigin, piece.parent].find(isLeft);
      if (needed) path.push(piece, left.get(needed.client)!.pop()!);
      else yield piece;
    }
  }
}

export function countValuesOfYjsItem({ content }: Item): number {
  if (content instanceof ContentString) return 0;
  if (content instanceof ContentType) return valuesOfType;
  if (content instanceof ContentDoc) return valuesOfDocument + valuesIn([content.opts]);
  return valuesIn(content instanceof ContentFormat ? [content.value] : content.getContent());
}

/** @throws RangeError for values that are nested so deeply that Yjs might read them and then fail to write them */
function valuesIn(values: readonly unknown[], depth = 0): number {
  if (depth > depthMax) throw new RangeError('the values are nested too deeply');
  let count = values.length;
  for (const value of values) {
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) continue;
    const fields = Object.values(value);
    count += valuesIn(fields, depth + 1);
    if (!Array.isArray(value) && fields.length >= largeObjectFieldsMin) count += fields.length * valuesOfField;
  }
  return count;
}
