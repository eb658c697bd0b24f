/**
 * A slow but exact JSON parser for request bodies and imported files. It keeps numbers that JavaScript would change,
 * remembers the order of fields, and explains a syntax error with its position. lossless-json.ts falls back to it where
 * JSON.parse is not enough.
 *
 * It accepts any white space of Unicode, because a space that was copied from a web page does not change the meaning.
 */

import { formatLineAndColumn } from '../charsets.ts';
import { doublePrecisionDigitsMax, ExactNumber, fitsDoubleExactly, truncateNumberLiteral } from './exact-number.ts';
import { rememberKeyOrder } from './json-values.ts';

export class JsonParseError extends Error {
  override readonly name = 'JsonParseError';
  /** `syntax`: the text is not JSON; `limit`: it is JSON, but more than a node can store. */
  readonly kind: 'syntax' | 'limit';

  constructor(kind: 'syntax' | 'limit', message: string) {
    super(message);
    this.kind = kind;
  }
}

const whiteSpace = /\s*/y;
// biome-ignore lint/suspicious/noControlCharactersInRegex: JSON strings may contain control characters only as escapes.
const notPlain = /[\\\u0000-\u001f]/;
const fourDigits = /^[0-9a-fA-F]{4}$/;
const space = 0x20;
const quote = 0x22;
const nine = 0x39;
const backslash = 0x5c;
const lastOfAscii = 0x7f;
const number = /-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?/y;
const word = /[\p{L}\p{N}_$.+-]+/uy;
const indexName = /^(?:0|[1-9][0-9]{0,9})$/;
const typographicQuotes = '“”„‟″«»‘’‚‛′´';
const literals: ReadonlyMap<string, unknown> = new Map([
  ['true', true],
  ['false', false],
  ['null', null],
]);

const controls: ReadonlyMap<number, string> = new Map([
  [0x09, 'a tab'],
  [0x0a, 'a line break'],
  [0x0d, 'a line break'],
]);

/** Error messages for words without quotes that are no JSON values, such as `None` and `NaN`. */
const wordFaults: readonly (readonly [RegExp, (word: string) => string])[] = [
  [/^(?:true|false|null|none|nil)$/i, () => 'JSON writes true, false and null, in small letters'],
  [/^[+-]?(?:nan|inf(?:inity)?)$/i, (found) => `${found} is no number in JSON; null may stand for it`],
  [/^undefined$/, () => 'undefined is no value in JSON; null may stand for it'],
  [/^-?0[0-9]+$/, (found) => `the number ${truncateNumberLiteral(found)} begins with a zero too many`],
  [
    /^-?0(?:x[0-9a-f]+|o[0-7]+|b[01]+)$/i,
    (found) => `the number ${truncateNumberLiteral(found)} must be written in decimal`,
  ],
  [/^\+[0-9.]+$/, () => 'a number has no plus sign in JSON'],
  [/^-?(?:\.[0-9]+|[0-9]+\.)$/, () => 'a decimal point needs a digit on both sides'],
  // The message does not repeat the word: it may be a password, and the message may end up in a log.
  [/[\p{L}\p{N}]/u, () => 'a text stands in double quotes'],
];

/** JavaScript lists fields with such names before all others, sorted as numbers. */
export function isArrayIndexKey(name: string): boolean {
  return name.charCodeAt(0) <= nine && indexName.test(name);
}

export class LosslessJsonParser {
  readonly #text: string;
  readonly #describePosition: (index: number) => string;
  #at = 0;

  /** @param describePosition describes a position for error messages; needed when the text is a part of a longer one */
  constructor(text: string, describePosition = (index: number) => formatLineAndColumn(text, index)) {
    this.#text = text;
    this.#describePosition = describePosition;
  }

  /** Reads the whole text as one value. @throws JsonParseError */
  read(): unknown {
    this.#skipSpace();
    if (this.#at === this.#text.length) throw new JsonParseError('syntax', 'there is no text');
    const value = this.#value();
    this.#skipSpace();
    if (this.#at < this.#text.length) throw this.#unexpected('after the end of the value');
    return value;
  }

  #value(): unknown {
    const next = this.#text[this.#at];
    if (next === '{') return this.#object();
    if (next === '[') return this.#array();
    if (next === '"') return this.#string();
    if (next === '-' || (next !== undefined && next >= '0' && next <= '9')) return this.#number();
    const start = this.#at;
    const found = this.#match(word);
    if (literals.has(found)) return literals.get(found);
    throw this.#notValue(start);
  }

  #object(): object {
    const start = this.#at;
    const object = {};
    const names: string[] = [];
    let isReordered = false;
    this.#at += 1;
    this.#skipSpace();
    if (this.#take('}')) return object;
    do {
      const comma = this.#at - 1;
      this.#skipSpace();
      if (this.#text[this.#at] !== '"') throw this.#notName(comma);
      const name = this.#string();
      this.#skipSpace();
      if (!this.#take(':')) throw this.#unexpected('where a colon should follow the name of a field', start);
      this.#skipSpace();
      setOwnProperty(object, name, this.#value());
      names.push(name);
      isReordered ||= isArrayIndexKey(name);
      this.#skipSpace();
    } while (this.#take(','));
    if (!this.#take('}')) throw this.#unexpected('where a comma or } should follow', start);
    // V8 turns an object that grows field by field into a hash table. Its copy needs a fraction of that memory.
    const compact = names.length > 16 && names.length < 128 ? Object.fromEntries(Object.entries(object)) : object;
    if (isReordered) rememberKeyOrder(compact, [...new Set(names)]);
    return compact;
  }

  #array(): unknown[] {
    const start = this.#at;
    const items: unknown[] = [];
    this.#at += 1;
    this.#skipSpace();
    if (this.#take(']')) return items;
    do {
      const comma = this.#at - 1;
      this.#skipSpace();
      if (this.#text[this.#at] === ']') throw this.#commaTooMany(comma);
      items.push(this.#value());
      this.#skipSpace();
    } while (this.#take(','));
    if (!this.#take(']')) throw this.#unexpected('where a comma or ] should follow', start);
    // An array that has grown keeps capacity for more items, and its copy does not.
    return items.slice();
  }

  #string(): string {
    const start = this.#at;
    const inner = this.#text.slice(start + 1, this.#text.indexOf('"', start + 1));
    // Nearly every string has no escapes, so it is the text between its quotes.
    if (!notPlain.test(inner) && this.#text[start + 1 + inner.length] === '"') {
      this.#at = start + inner.length + 2;
      return inner;
    }
    this.#at += 1;
    for (let code = this.#code(); code !== quote; code = this.#code()) {
      if (code === backslash) this.#at += this.#escapeLength();
      else if (code >= space) this.#at += 1;
      else if (Number.isNaN(code)) throw this.#fault('the string that begins here has no end', start);
      else throw this.#fault(describeControlCharacter(code));
    }
    this.#at += 1;
    return JSON.parse(this.#text.slice(start, this.#at)) as string;
  }

  #escapeLength(): number {
    const next = this.#text[this.#at + 1] ?? '';
    if (next !== '' && '"\\/bfnrt'.includes(next)) return 2;
    if (next === 'u' && fourDigits.test(this.#text.slice(this.#at + 2, this.#at + 6))) return 6;
    throw this.#fault('a backslash in a string is written \\\\');
  }

  #number(): number | ExactNumber {
    const start = this.#at;
    const text = this.#match(number);
    // When more letters or digits follow, the word is no number: 01, 1abc.
    if (text === '' || this.#match(word) !== '') throw this.#notValue(start);
    if (text.length <= doublePrecisionDigitsMax && !/[eE]/.test(text)) return Number(text);
    if (fitsDoubleExactly(text)) return Number(text);
    // Whole numbers may have any length, as in CouchDB. Larger numbers with a fraction or an exponent cannot be read by
    // CouchDB either.
    if (!Number.isFinite(Number(text)) && /[.eE]/.test(text)) {
      throw new JsonParseError(
        'limit',
        `${this.#describePosition(start)}: the number ${truncateNumberLiteral(text)} is too large; up to 1.7e308 can be read everywhere.`,
      );
    }
    return new ExactNumber(text);
  }

  #notValue(at: number): JsonParseError {
    this.#at = at;
    const found = this.#match(word);
    const fault = wordFaults.find(([pattern]) => pattern.test(found));
    this.#at = at;
    if (fault !== undefined) return this.#fault(fault[1](found));
    return this.#unexpected('where a value should be');
  }

  #notName(comma: number): JsonParseError {
    if (this.#text[this.#at] === '}') return this.#commaTooMany(comma);
    const at = this.#at;
    const found = this.#match(word);
    this.#at = at;
    if (found !== '')
      return this.#fault(`the name of a field stands in double quotes: ${JSON.stringify(found.slice(0, 40))}`);
    return this.#unexpected('where the name of a field should be');
  }

  #commaTooMany(at: number): JsonParseError {
    return this.#fault('nothing follows this comma; JSON has none behind the last one', at);
  }

  /** @param begun the start of the unfinished object or array */
  #unexpected(where: string, begun?: number): JsonParseError {
    const code = this.#text.codePointAt(this.#at);
    if (code === undefined) {
      const inside = begun === undefined ? '' : `, inside of what begins at ${this.#describePosition(begun)}`;
      return this.#fault(`the text ends ${where}${inside}`);
    }
    const found = String.fromCodePoint(code);
    if (this.#text.startsWith('```', this.#at)) return this.#fault('the ``` around it are no part of JSON');
    if (found === "'" || found === '`')
      return this.#fault('strings and names stand in double quotes, not in single ones');
    if (typographicQuotes.includes(found)) {
      return this.#fault(`the quotation mark ${found} is a typographic one; JSON needs the plain "`);
    }
    if (found === '#' || /^\/[/*]/.test(this.#text.slice(this.#at, this.#at + 2))) {
      return this.#fault('JSON has no comments');
    }
    if (code === 0) {
      return this.#fault('there is a zero byte; UTF-16 is understood with a byte-order mark in front');
    }
    return this.#fault(`there is ${formatCharacter(code)} ${where}`);
  }

  #fault(cause: string, at = this.#at): JsonParseError {
    return new JsonParseError('syntax', `${this.#describePosition(at)}: ${cause}`);
  }

  #take(character: string): boolean {
    if (this.#text[this.#at] !== character) return false;
    this.#at += 1;
    return true;
  }

  #skipSpace(): void {
    const code = this.#code();
    if (code <= space || code > lastOfAscii) this.#match(whiteSpace);
  }

  /** The code of the next character; NaN at the end. */
  #code(): number {
    return this.#text.charCodeAt(this.#at);
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text)?.[0] ?? '';
    this.#at += found.length;
    return found;
  }
}

function describeControlCharacter(code: number): string {
  const escaped = JSON.stringify(String.fromCharCode(code)).slice(1, -1);
  return `${controls.get(code) ?? formatCharacter(code)} in a string is written ${escaped}`;
}

export function setOwnProperty(object: object, name: string, value: unknown): void {
  // An assignment to `__proto__` would set the prototype instead of a field.
  if (name === '__proto__') {
    Object.defineProperty(object, name, { value, configurable: true, enumerable: true, writable: true });
  } else (object as Record<string, unknown>)[name] = value;
}

function formatCharacter(code: number): string {
  const name = `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
  return code > 0x20 && code < 0x7f ? String.fromCodePoint(code) : name;
}
