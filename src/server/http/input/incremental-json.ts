/**
 * Parses a long JSON request body in short steps for request-json.ts, so that other requests are served in between:
 * JSON.parse cannot be interrupted, and takes a second for 50 MB. Every long array, object or string is cut into parts,
 * however deep it lies, and a placeholder stands for it in the text around it:
 *
 *     {"new_edits":false,"docs":[{…},{…},{…},{…}]}      the text
 *                               [{…},{…},0]             the first part of the array
 *                                     [0,{…},{…}]       its last part
 *     {"new_edits":false,"docs":"<placeholder>"}        the rest
 *
 * A filler stands on the other side of each comma at which a part is cut. So the whole text is valid exactly when all parts are,
 * and a fault in a part is described as it would be in the whole.
 */

import { randomBytes } from 'node:crypto';
import { limits } from '../../../core/config/config.ts';
import { CharsetDecodingError } from '../../../core/document/charsets.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { keysInSourceOrder, rememberKeyOrder } from '../../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { JsonParseError, setOwnProperty } from '../../../core/document/json/lossless-json-parser.ts';

/** A part of this size takes a few milliseconds to parse, whatever is in it. */
export const jsonParseChunkBytes = 65_536;
/** Only white space, digits or nonsense make a part much longer, and no document has more of them than this. */
const partBytesMax = limits.documentBytesMax;

const [lineFeed, carriageReturn, quote, comma, backslash, letterU] = [0x0a, 0x0d, 0x22, 0x2c, 0x5c, 0x75];
const [arrayBegins, arrayEnds, objectBegins, objectEnds] = [0x5b, 0x5d, 0x7b, 0x7d];
/** Stands for an offset in the message of a fault, until the lines before it are counted. */
const offsetPlaceholder = /\0(\d+)\0/g;

interface Piece {
  /** Start of the piece in the whole text. */
  readonly from: number;
  readonly bytes: Uint8Array;
  /** Whether the bytes were added and do not occur in the whole text. */
  readonly isSynthetic?: boolean;
}

/** An array or object whose end has not come yet, or the whole text. */
interface OpenContainer {
  readonly start: number;
  /** Start of the text that is neither parsed nor in `pieces`. */
  from: number;
  /** Text that waits to be parsed, with placeholders for its long values. */
  pieces: Piece[] | undefined;
  /** The values of its earlier parts. */
  parsedParts: ParsedParts | undefined;
}

interface ParsedParts {
  readonly items: unknown[];
  readonly fields: object;
  /** Kept, because Object.keys takes half a second for a million fields. */
  readonly names: string[];
}

/** The bytes are UTF-8 without a byte-order mark. @throws JsonParseError, CharsetDecodingError */
export function* parseJsonIncrementally(bytes: Buffer, depthMax: number): Generator<void, unknown, void> {
  try {
    return yield* new IncrementalJsonParser(bytes, depthMax).read();
  } catch (fault) {
    if (!(fault instanceof JsonParseError || fault instanceof CharsetDecodingError)) throw fault;
    for (const [placeholder, at] of fault.message.matchAll(offsetPlaceholder))
      fault.message = fault.message.replace(placeholder, yield* lineAndColumn(bytes, Number(at)));
    throw fault;
  }
}

class IncrementalJsonParser {
  readonly #bytes: Buffer;
  readonly #depthMax: number;
  readonly #open: OpenContainer[] = [openContainer(0)];
  /** The sender cannot know it, so none of his strings is taken for a placeholder or a filler. */
  readonly #filler = randomBytes(16).toString('hex');
  readonly #byPlaceholder = new Map<unknown, unknown>();

  constructor(bytes: Buffer, depthMax: number) {
    this.#bytes = bytes;
    this.#depthMax = depthMax;
  }

  *read(): Generator<void, unknown, void> {
    const bytes = this.#bytes;
    for (let at = 0; at < bytes.length; yield) {
      const until = Math.min(bytes.length, at + jsonParseChunkBytes);
      at = this.#scan(at, until);
      if (at < until) at = bytes[at] === quote ? yield* this.#readString(at) : this.#readPart(at);
    }
    // The parser says what an unfinished array or object lacks.
    const value = this.#parse(this.#takeUnparsed(this.#open.at(-1)!, bytes.length));
    return this.#byPlaceholder.get(value) ?? value;
  }

  /** Stops early at the beginning of a long string, and at the comma or bracket that ends a part. */
  #scan(from: number, until: number): number {
    const [bytes, open] = [this.#bytes, this.#open];
    let inner = open.at(-1)!;
    let at = from;
    for (; at < until; at += 1) {
      const byte = bytes[at];
      if (byte === quote) {
        const end = findJsonStringEndBefore(bytes, at + 1, at + jsonParseChunkBytes);
        if (end >= at + jsonParseChunkBytes) return at;
        at = end;
      } else if (byte === arrayBegins || byte === objectBegins) {
        inner = openContainer(at);
        if (open.push(inner) > this.#depthMax + 1)
          throw new JsonParseError('limit', `The JSON is nested deeper than ${this.#depthMax} levels.`);
      } else if ((byte === comma || byte === arrayEnds || byte === objectEnds) && open.length > 1) {
        if (inner.pieces !== undefined || at - inner.from >= jsonParseChunkBytes) return at;
        if (byte === comma) continue;
        if (inner.parsedParts !== undefined) return at;
        open.pop();
        inner = open.at(-1)!;
      }
    }
    return at;
  }

  /** Reads the innermost array or object up to the comma or bracket at `at`. Returns where to go on. */
  #readPart(at: number): number {
    const inner = this.#open.at(-1)!;
    const isArray = this.#bytes[inner.start] === arrayBegins;
    const isLast = this.#bytes[at] !== comma;
    const pieces = this.#takeUnparsed(inner, at + 1);
    if (!isLast) pieces.push(syntheticPiece(at, isArray ? `"${this.#filler}"]` : `"${this.#filler}":0}`));
    inner.parsedParts ??= { items: [], fields: {}, names: [] };
    const { items, fields, names } = inner.parsedParts;
    if (isArray) {
      for (const item of this.#parse(pieces) as unknown[])
        if (item !== this.#filler) items.push(this.#resolvePlaceholder(item));
    } else {
      // The parser keeps the order of attachments, and any long object may be that of the attachments.
      const wrapped = this.#parse([
        syntheticPiece(inner.start, '{"_attachments":'),
        ...pieces,
        syntheticPiece(at, '}'),
      ]);
      const part = (wrapped as { _attachments: JsonObject })._attachments;
      for (const written of keysInSourceOrder(part)) {
        if (written === this.#filler) continue;
        const name = this.#resolvePlaceholder(written) as string;
        if (!Object.hasOwn(fields, name)) names.push(name);
        setOwnProperty(fields, name, this.#resolvePlaceholder(part[written]));
      }
    }
    inner.from = at;
    if (isLast) {
      this.#open.pop();
      if (!isArray) rememberKeyOrder(fields, names);
      this.#replaceWithPlaceholder(isArray ? items : fields, { from: inner.start, until: at + 1 });
    }
    return at + 1;
  }

  /** Reads the string whose quote is at `start`. Returns where to go on. */
  *#readString(start: number): Generator<void, number, void> {
    const bytes = this.#bytes;
    let text = '';
    for (let from = start + 1; ; yield) {
      const until = endOfStringPart(bytes, from);
      const end = until < bytes.length ? [syntheticPiece(until, '"')] : [];
      text += this.#parse([syntheticPiece(start, '"'), { from, bytes: bytes.subarray(from, until) }, ...end]) as string;
      from = until;
      if (bytes[until] !== quote) continue;
      this.#replaceWithPlaceholder(text, { from: start, until: until + 1 });
      return until + 1;
    }
  }

  #replaceWithPlaceholder(value: unknown, { from, until }: { readonly from: number; readonly until: number }): void {
    const outer = this.#open.at(-1)!;
    const placeholder = `${this.#filler}${this.#byPlaceholder.size}`;
    this.#byPlaceholder.set(placeholder, value);
    outer.pieces = [...this.#takeUnparsed(outer, from), syntheticPiece(from, `"${placeholder}"`)];
    outer.from = until;
  }

  #resolvePlaceholder(value: unknown): unknown {
    return typeof value === 'string' && value.startsWith(this.#filler) ? this.#byPlaceholder.get(value) : value;
  }

  /** Takes the text that is not parsed yet. It begins with a bracket, and with a filler if a part went before. */
  #takeUnparsed(open: OpenContainer, until: number): Piece[] {
    const { from, parsedParts, start } = open;
    const begin = this.#bytes[start] === arrayBegins ? `["${this.#filler}"` : `{"${this.#filler}":0`;
    const pieces = open.pieces ?? (parsedParts === undefined ? [] : [syntheticPiece(start, begin)]);
    open.pieces = undefined;
    pieces.push({ from, bytes: this.#bytes.subarray(from, until) });
    return pieces;
  }

  #parse(pieces: readonly Piece[]): unknown {
    if (pieces.reduce((sum, { bytes }) => sum + bytes.length, 0) > partBytesMax)
      throw new JsonParseError('limit', `The JSON has more than ${partBytesMax} bytes without a comma or a string.`);
    const place = (index: number) => `\0${byteOf(pieces, index) ?? this.#bytes.length}\0`;
    return parseLosslessJson(Buffer.concat(pieces.map(({ bytes }) => bytes)), { ordered: '_attachments', place });
  }
}

function openContainer(start: number): OpenContainer {
  return { start, from: start, pieces: undefined, parsedParts: undefined };
}

function syntheticPiece(from: number, text: string): Piece {
  return { from, bytes: Buffer.from(text), isSynthetic: true };
}

/** The position of the quote that ends a string. If there is none before `until`, a position from there on at which to go on. */
export function findJsonStringEndBefore(bytes: Uint8Array, from: number, until: number): number {
  const last = Math.min(until, bytes.length);
  let at = from;
  while (at < last && bytes[at] !== quote) at += bytes[at] === backslash ? 2 : 1;
  return at;
}

/** Where a string ends or can be cut: not inside of an escape, and not between the bytes of a character. */
function endOfStringPart(bytes: Buffer, from: number): number {
  const until = Math.min(bytes.length, from + jsonParseChunkBytes);
  let at = from;
  while (at < until && bytes[at] !== quote) at += bytes[at] !== backslash ? 1 : bytes[at + 1] === letterU ? 6 : 2;
  for (let more = 0; more < 3 && isContinuation(bytes[at]); more += 1) at += 1;
  return Math.min(at, bytes.length);
}

function isContinuation(byte = 0): boolean {
  return (byte & 0xc0) === 0x80;
}

/** Converts an index in the text of the pieces into a position in the whole text. */
function byteOf(pieces: readonly Piece[], index: number): number | undefined {
  let left = index;
  for (const { bytes, from, isSynthetic = false } of pieces) {
    const text = Buffer.from(bytes).toString();
    if (left < text.length) return isSynthetic ? from : from + Buffer.byteLength(text.slice(0, left));
    left -= text.length;
  }
  return undefined;
}

/** As `formatLineAndColumn`, for a position in bytes. */
function* lineAndColumn(bytes: Buffer, until: number): Generator<void, string, void> {
  let line = 1;
  let column = 1;
  for (let at = 0; at < until; at += 1) {
    const byte = bytes[at];
    if (byte === lineFeed || (byte === carriageReturn && bytes[at + 1] !== lineFeed)) {
      line += 1;
      column = 1;
    } else if (!isContinuation(byte)) column += 1;
    if (at % jsonParseChunkBytes === 0) yield;
  }
  return `line ${line}, column ${column}`;
}
