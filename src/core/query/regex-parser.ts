/**
 * Parses the pattern of Mango's `$regex` for the matcher in regex.ts: the part of PCRE that runs in linear time.
 *
 * In: literals, `.`, classes, POSIX classes, `\d \w \s \b \p{…}` and their opposites, `^ $ \A \Z \z`, groups with and without
 * names, look-around, alternatives, greedy and lazy repetition, and the options `i`, `m` and `s`. Out, and refused: back
 * references, possessive repetition, atomic groups, conditions, recursion.
 */

import { failure, type TercetError } from '../errors/errors.ts';

export interface RegexCharacterSet {
  readonly negated: boolean;
  /** First and last code point of each range. */
  readonly ranges: readonly (readonly [number, number])[];
  /** Tests one character for a Unicode property or a POSIX class. Such a set has no ranges. */
  readonly property?: RegExp;
}

export interface RegexCharacterClassNode {
  readonly kind: 'set';
  readonly sets: readonly RegexCharacterSet[];
  readonly negated: boolean;
  readonly ignoreCase: boolean;
}

export type RegexAssertion =
  'text_start' | 'text_end' | 'last_line_end' | 'line_start' | 'line_end' | 'word_edge' | 'no_word_edge';

export type RegexSyntaxNode =
  | RegexCharacterClassNode
  | { readonly kind: 'look'; readonly part: RegexSyntaxNode; readonly isAhead: boolean; readonly negated: boolean }
  | { readonly kind: 'assertion'; readonly assertion: RegexAssertion }
  | { readonly kind: 'sequence'; readonly parts: readonly RegexSyntaxNode[] }
  | { readonly kind: 'alternatives'; readonly parts: readonly RegexSyntaxNode[] }
  | { readonly kind: 'repeat'; readonly part: RegexSyntaxNode; readonly min: number; readonly max: number };

export const regexPatternLengthMax = 512;
const repeatMax = 1_000;

const digits = setOfRanges([48, 57]);
export const regexWordCharacters = setOfRanges([48, 57], [65, 90], [95, 95], [97, 122]);
const spaces = setOfRanges([9, 13], [32, 32]);
const classEscapes: ReadonlyMap<string, RegexCharacterSet> = new Map([
  ['d', digits],
  ['w', regexWordCharacters],
  ['s', spaces],
  ['D', { ...digits, negated: true }],
  ['W', { ...regexWordCharacters, negated: true }],
  ['S', { ...spaces, negated: true }],
]);
const characterEscapes: ReadonlyMap<string, number> = new Map([
  ['n', 10],
  ['r', 13],
  ['t', 9],
  ['f', 12],
  ['v', 11],
  ['e', 27],
]);
const assertionEscapes: ReadonlyMap<string, RegexAssertion> = new Map([
  ['b', 'word_edge'],
  ['B', 'no_word_edge'],
  ['A', 'text_start'],
  ['z', 'text_end'],
  ['Z', 'last_line_end'],
]);
const posixClasses: ReadonlyMap<string, RegExp> = new Map([
  ['alnum', /[0-9A-Za-z]/],
  ['alpha', /[A-Za-z]/],
  ['ascii', /\p{ASCII}/u],
  ['blank', /[ \t]/],
  ['cntrl', /[^ -~\P{ASCII}]/u],
  ['digit', /\d/],
  ['graph', /[!-~]/],
  ['lower', /[a-z]/],
  ['print', /[ -~]/],
  ['punct', /[!-/:-@[-`{-~]/],
  ['space', /[ \t-\r]/],
  ['upper', /[A-Z]/],
  ['word', /\w/],
  ['xdigit', /[0-9A-Fa-f]/],
]);
const optionsPattern = /^\(\?([ims]*)(?:-([ims]+))?\)/;
const groupOptionsPattern = /^\?([ims]*)(?:-([ims]+))?:/;
const groupNamePattern = /^\?(?:P?<\w+>|'\w+')/;
const lookPattern = /^\?(<?)([=!])/;
const posixPattern = /^\[:(\^?)([a-z]+):\]/;
const propertyPattern = /^([pP])(?:([A-Z])|\{(\^?)(\w+)\})/;
const repeatPattern = /^\{(\d{1,4})(,(\d{0,4}))?\}/;
const hexPattern = /^(?:x\{([0-9a-fA-F]{1,6})\}|x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4}))/;
const letterOrDigit = /[0-9A-Za-z]/;

/** @throws TercetError `bad_arg` for a malformed pattern or an unsupported construct */
export function parseRegex(pattern: string): RegexSyntaxNode {
  if (pattern.length > regexPatternLengthMax)
    throw badPatternError(pattern, `it is longer than ${regexPatternLengthMax} characters`);
  const reader: PatternReader = { pattern, offset: 0, options: [] };
  const root = readAlternatives(reader);
  if (reader.offset < pattern.length) throw badPatternError(pattern, 'a parenthesis is not opened');
  return root;
}

interface PatternReader {
  readonly pattern: string;
  offset: number;
  /** The letters of the options that hold at this offset. */
  options: readonly string[];
}

function badPatternError(pattern: string, why: string): TercetError {
  return failure('bad_arg', `Bad argument for operator $regex: ${JSON.stringify(pattern.slice(0, 80))}: ${why}`);
}

function peek(reader: PatternReader): string {
  return reader.pattern[reader.offset] ?? '';
}

/** Reads a construct if the pattern goes on with it. */
function take(reader: PatternReader, construct: RegExp): RegExpExecArray | undefined {
  const match = construct.exec(reader.pattern.slice(reader.offset)) ?? undefined;
  reader.offset += match?.[0].length ?? 0;
  return match;
}

/** Returns whether the pattern goes on with options. They hold until their group ends. */
function takeOptions(reader: PatternReader, construct: RegExp): boolean {
  const [, on, off = ''] = take(reader, construct) ?? [];
  if (on === undefined) return false;
  reader.options = [...reader.options, ...on].filter((letter) => !off.includes(letter));
  return true;
}

function readAlternatives(reader: PatternReader): RegexSyntaxNode {
  const parts = [readSequence(reader)];
  while (peek(reader) === '|') {
    reader.offset++;
    parts.push(readSequence(reader));
  }
  return parts.length === 1 ? parts[0]! : { kind: 'alternatives', parts };
}

function readSequence(reader: PatternReader): RegexSyntaxNode {
  const parts: RegexSyntaxNode[] = [];
  while (reader.offset < reader.pattern.length && peek(reader) !== '|' && peek(reader) !== ')') {
    if (!takeOptions(reader, optionsPattern)) parts.push(readRepeated(reader, readAtom(reader)));
  }
  return { kind: 'sequence', parts };
}

function readRepeated(reader: PatternReader, part: RegexSyntaxNode): RegexSyntaxNode {
  const range = readRange(reader);
  if (range === undefined) return part;
  // Greedy and lazy repetition match the same texts; possessive repetition does not.
  if (peek(reader) === '?') reader.offset++;
  else if (peek(reader) === '+') throw badPatternError(reader.pattern, 'possessive repetition is not offered');
  if (range.min > range.max) throw badPatternError(reader.pattern, 'a repetition ends before it begins');
  const repeated: RegexSyntaxNode = { kind: 'repeat', part, ...range };
  if (readRange(reader) !== undefined) throw badPatternError(reader.pattern, 'there is nothing to repeat');
  return repeated;
}

function readRange(reader: PatternReader): { min: number; max: number } | undefined {
  const sign = peek(reader);
  if (sign === '*' || sign === '+' || sign === '?') {
    reader.offset++;
    return { min: sign === '+' ? 1 : 0, max: sign === '?' ? 1 : Number.POSITIVE_INFINITY };
  }
  const match = sign === '{' ? take(reader, repeatPattern) : undefined;
  if (match === undefined) return undefined;
  const min = Number(match[1]);
  const max = match[2] === undefined ? min : match[3] === '' ? Number.POSITIVE_INFINITY : Number(match[3]);
  if (min > repeatMax || (max > repeatMax && max !== Number.POSITIVE_INFINITY)) {
    throw badPatternError(reader.pattern, `a repetition of more than ${repeatMax}`);
  }
  return { min, max };
}

function readAtom(reader: PatternReader): RegexSyntaxNode {
  const sign = peek(reader);
  switch (sign) {
    case '(':
      return readGroup(reader);
    case '[':
      return readClass(reader);
    case '\\':
      return readEscape(reader);
    case '*':
    case '+':
    case '?':
      throw badPatternError(reader.pattern, 'there is nothing to repeat');
    case '.':
      reader.offset++;
      return setNode(reader, reader.options.includes('s') ? [] : [character(10)], true);
    case '^':
      reader.offset++;
      return { kind: 'assertion', assertion: reader.options.includes('m') ? 'line_start' : 'text_start' };
    case '$':
      reader.offset++;
      return { kind: 'assertion', assertion: reader.options.includes('m') ? 'line_end' : 'last_line_end' };
    default:
      return setNode(reader, [character(readCodePoint(reader))]);
  }
}

function setOfRanges(...ranges: RegexCharacterSet['ranges']): RegexCharacterSet {
  return { negated: false, ranges };
}

function character(code: number): RegexCharacterSet {
  return setOfRanges([code, code]);
}

function setNode(
  { options }: PatternReader,
  sets: readonly RegexCharacterSet[],
  negated = false,
): RegexCharacterClassNode {
  return { kind: 'set', sets, negated, ignoreCase: options.includes('i') };
}

function readCodePoint(reader: PatternReader): number {
  const code = reader.pattern.codePointAt(reader.offset)!;
  reader.offset += code > 0xffff ? 2 : 1;
  return code;
}

function readGroup(reader: PatternReader): RegexSyntaxNode {
  reader.offset++;
  const { options } = reader;
  const look = take(reader, lookPattern);
  if (look === undefined && peek(reader) === '?') {
    const isKnown = take(reader, groupNamePattern) !== undefined || takeOptions(reader, groupOptionsPattern);
    const start = reader.pattern.slice(reader.offset, reader.offset + 2);
    if (!isKnown) throw badPatternError(reader.pattern, `(${start} is not offered`);
  }
  const inner = readAlternatives(reader);
  if (peek(reader) !== ')') throw badPatternError(reader.pattern, 'a parenthesis is not closed');
  reader.offset++;
  reader.options = options;
  return look === undefined ? inner : { kind: 'look', part: inner, isAhead: look[1] === '', negated: look[2] === '!' };
}

function readEscape(reader: PatternReader): RegexSyntaxNode {
  const sign = reader.pattern[reader.offset + 1] ?? '';
  const assertion = assertionEscapes.get(sign);
  if (assertion !== undefined) {
    reader.offset += 2;
    return { kind: 'assertion', assertion };
  }
  const escaped = readEscapedCharacter(reader);
  return setNode(reader, [typeof escaped === 'number' ? character(escaped) : escaped]);
}

/** An escape with the same meaning inside and outside of a class: a character, or a set of them. */
function readEscapedCharacter(reader: PatternReader): number | RegexCharacterSet {
  reader.offset++;
  const hex = take(reader, hexPattern);
  if (hex !== undefined) return Number.parseInt((hex[1] ?? hex[2] ?? hex[3])!, 16);
  const property = take(reader, propertyPattern);
  if (property !== undefined) return propertySet(reader, property);
  const sign = peek(reader);
  const known = classEscapes.get(sign) ?? characterEscapes.get(sign);
  if (known === undefined && (sign === '' || letterOrDigit.test(sign))) {
    throw badPatternError(reader.pattern, `\\${sign} is not offered`);
  }
  if (known === undefined) return readCodePoint(reader);
  reader.offset++;
  return known;
}

/** A general category, such as `Lu`, or a script, such as `Hangul`. */
function propertySet({ pattern }: PatternReader, [, sign, letter, not, word]: RegExpExecArray): RegexCharacterSet {
  const name = (letter ?? word)!;
  const kind = /^[CLMNPSZ][a-z]?$/.test(name) ? 'General_Category' : 'Script';
  try {
    return { negated: (sign === 'P') !== (not === '^'), ranges: [], property: new RegExp(`\\p{${kind}=${name}}`, 'u') };
  } catch {
    throw badPatternError(pattern, `${name} is no category or script of Unicode`);
  }
}

function posixSet(reader: PatternReader): RegexCharacterSet {
  const [, not, name = ''] = take(reader, posixPattern) ?? [];
  const isAnyCase = reader.options.includes('i') && (name === 'lower' || name === 'upper');
  const property = posixClasses.get(isAnyCase ? 'alpha' : name);
  if (property === undefined) throw badPatternError(reader.pattern, 'a POSIX class is unknown');
  return { negated: not === '^', ranges: [], property };
}

function readClass(reader: PatternReader): RegexSyntaxNode {
  reader.offset++;
  const negated = peek(reader) === '^';
  if (negated) reader.offset++;
  const sets: RegexCharacterSet[] = [];
  // A `]` at the start of a class is an ordinary character: `[]a]` has two.
  for (let isFirst = true; isFirst || peek(reader) !== ']'; isFirst = false) {
    const from = readClassItem(reader);
    if (typeof from !== 'number') {
      sets.push(from);
      continue;
    }
    const isRange = peek(reader) === '-' && (reader.pattern[reader.offset + 1] ?? ']') !== ']';
    if (isRange) reader.offset++;
    const to = isRange ? readClassItem(reader) : from;
    if (typeof to !== 'number' || to < from)
      throw badPatternError(reader.pattern, 'a range of characters is out of order');
    sets.push(setOfRanges([from, to]));
  }
  reader.offset++;
  return setNode(reader, sets, negated);
}

function readClassItem(reader: PatternReader): number | RegexCharacterSet {
  const sign = peek(reader);
  if (sign === '') throw badPatternError(reader.pattern, 'a bracket is not closed');
  if (sign === '\\') {
    if (reader.pattern[reader.offset + 1] !== 'b') return readEscapedCharacter(reader);
    reader.offset += 2;
    return 8;
  }
  const next = reader.pattern[reader.offset + 1] ?? '';
  if (sign === '[' && (next === ':' || next === '.' || next === '=')) return posixSet(reader);
  return readCodePoint(reader);
}
