/**
 * Matches the regular expressions of Mango's `$regex` operator in linear time, for selectors on nodes and devices.
 *
 * A client's filter runs on a node that all clients share. JavaScript's own RegExp tries one path through the pattern after the
 * other, and `(a+)+$` can take years. So this code follows all paths at once (Ken Thompson's method): a set of states (indexes of
 * instructions) moves along the text, and contains no state twice. The work is at most length of the program × length of the text,
 * and a node does long work in a thread with a time limit. The result only tells whether there is a match, not where.
 *
 * A look-around is a program of its own, which passes over the text once and records where it matches. For a look-ahead it is
 * written and run backwards, so that its matches end where the look-ahead begins.
 */

import { failure } from '../errors/errors.ts';
import {
  parseRegex,
  type RegexAssertion,
  type RegexCharacterClassNode,
  type RegexCharacterSet,
  type RegexSyntaxNode,
  regexWordCharacters,
} from './regex-parser.ts';

/** Most instructions and character ranges together: this limits the work for each character of the text. */
const programWeightMax = 1_000;
/** A longer text repays the making of an automaton, which serves only that text. */
const plainTextLengthMax = 65_536;

/** The repetitions of a set share one test, which keeps its last result. So a character is looked up once for each set. */
interface SetTest {
  readonly kind: 'set';
  readonly node: RegexCharacterClassNode;
  code: number;
  isAccepted: boolean;
}

type Instruction =
  | SetTest
  | { readonly kind: 'look'; readonly program: Program; readonly negated: boolean }
  | { readonly kind: 'assertion'; readonly assertion: RegexAssertion }
  /** Continue at all of these states. */
  | { readonly kind: 'fork'; readonly to: readonly number[] }
  /** Continue at the next state and at `end`, a single state that is filled in later. */
  | { readonly kind: 'option'; readonly end: readonly number[] }
  | { readonly kind: 'match' };

interface Program {
  readonly instructions: Instruction[];
  readonly isBackwards: boolean;
  /** Shared by all programs of a pattern. */
  readonly total: { weight: number; readonly tests: Map<RegexCharacterClassNode, SetTest> };
}

/**
 * The result tells whether a text contains a match.
 * @param work gets the most steps for each character of a text added
 * @throws TercetError `bad_arg` when the pattern is malformed, too long or unsupported
 */
export function compileRegex(pattern: string, work = { steps: 0 }): (text: string) => boolean {
  const program = programOf(parseRegex(pattern), { isBackwards: false, total: { weight: 0, tests: new Map() } });
  work.steps += program.total.weight;
  const mayCache = !hasLookAround(program);
  return (text) => {
    const automaton =
      mayCache && text.length > plainTextLengthMax ? new LazyAutomaton(program.instructions) : undefined;
    return automaton?.matches(text) ?? search(program, text, () => true);
  };
}

/** A look-around depends on the whole text, so no automaton can remember where a character leads. */
function hasLookAround({ instructions }: Program): boolean {
  return instructions.some(({ kind }) => kind === 'look');
}

/**
 * As {@link compileRegex}, for a device that searches all its documents with one pattern. It remembers where each character has led
 * (a lazy DFA, as in RE2), so most characters cost one lookup. A node has many selectors at once, and cannot give each this memory.
 */
export function compileCachingRegex(pattern: string): (text: string) => boolean {
  const program = programOf(parseRegex(pattern), { isBackwards: false, total: { weight: 0, tests: new Map() } });
  if (hasLookAround(program)) return compileRegex(pattern);
  const automaton = new LazyAutomaton(program.instructions);
  const start = startOf(program);
  return (text) => start.test(text) && (automaton.matches(text) ?? search(program, text, () => true));
}

/**
 * The first characters of every match, for the engine's own RegExp, which rules out most texts faster than any code here. It has no
 * repetition, so it is linear. It lists the characters of one byte, with which an engine can skip through a text. It accepts all others,
 * where the engine has other rules for case.
 */
function startOf({ instructions }: Program): RegExp {
  let source = '';
  for (const instruction of instructions.slice(0, 8)) {
    if (instruction.kind === 'assertion') continue;
    if (instruction.kind !== 'set') break;
    source += '[\\u{100}-\\u{10ffff}';
    for (let code = 0; code < 256; code++) if (accepts(instruction.node, code)) source += `\\u{${code.toString(16)}}`;
    source += ']';
  }
  return new RegExp(source, 'u');
}

/** Each set of states that a pass has reached gets a number of one byte, as long as there are numbers. */
const [unknownSet, matchedSet, failedSet, firstSet, lastSet] = [0, 1, 2, 3, 255];
const rareTransitionsMax = 50_000;
/** In place of a code point. */
const endOfText = 0x110000;

class LazyAutomaton {
  readonly #instructions: readonly Instruction[];
  /** By set and ASCII character. */
  readonly #common = new Uint8Array((lastSet + 1) * 128);
  readonly #rare = new Map<number, number>();
  readonly #numbers = new Map<string, number>();
  readonly #sets: (readonly number[])[] = [[], [], [], [0]];

  constructor(instructions: readonly Instruction[]) {
    this.#instructions = instructions;
  }

  /** Undefined if the text leads to a set without a number. To name ever new sets would be slower than a plain pass. */
  matches(text: string): boolean | undefined {
    const common = this.#common;
    // `$` also holds before a line break that ends the text, so that one has no cached transition.
    const end = text.length - Number(text.charCodeAt(text.length - 1) === 10);
    let set = firstSet;
    for (let index = 0; index < end; index++) {
      const unit = text.charCodeAt(index);
      const known = unit < 128 ? common[(set << 7) | unit]! : unknownSet;
      set = known || this.#transition(set, text, index);
      if (set === matchedSet) return true;
      if (set === unknownSet) return undefined;
      if (unit >= 0xd800 && text.codePointAt(index)! > 0xffff) index++;
    }
    if (end < text.length) set = this.#follow(set, text, end);
    if (set === unknownSet) return undefined;
    return set === matchedSet || this.#transition(set, text, text.length) === matchedSet;
  }

  #transition(set: number, text: string, index: number): number {
    const code = index < text.length ? text.codePointAt(index)! : endOfText;
    const key = (code << 8) | set;
    const known = this.#rare.get(key);
    if (known) return known;
    const next = this.#follow(set, text, index);
    if (code < 128) this.#common[(set << 7) | code] = next;
    else if (this.#rare.size < rareTransitionsMax) this.#rare.set(key, next);
    return next;
  }

  #follow(set: number, text: string, index: number): number {
    const instructions = this.#instructions;
    const pass: Pass = { instructions, text, reached: new Int32Array(instructions.length).fill(-1), looks: [] };
    const waiting = enterAll(pass, [...this.#sets[set]!], index);
    if (pass.reached[instructions.length - 1] === index) return matchedSet;
    const code = text.codePointAt(index);
    if (code === undefined) return failedSet;
    const states = advanceStates(instructions, waiting, code).sort((a, b) => a - b);
    // Assertions ask for the kind of the character before them.
    const name = `${code === 10 ? 'line' : isWord(code)} ${states}`;
    if (this.#numbers.has(name)) return this.#numbers.get(name)!;
    if (this.#sets.length > lastSet) return unknownSet;
    this.#numbers.set(name, this.#sets.length);
    return this.#sets.push(states) - 1;
  }
}

function programOf(root: RegexSyntaxNode, settings: Omit<Program, 'instructions'>): Program {
  const program: Program = { ...settings, instructions: [] };
  emit(program, root);
  push(program, { kind: 'match' });
  return program;
}

/** Returns the index of the instruction. */
function push(program: Program, instruction: Instruction): number {
  program.total.weight += 1 + (instruction.kind === 'set' ? instruction.node.sets.length : 0);
  if (program.total.weight > programWeightMax) {
    throw failure('bad_arg', 'Bad argument for operator $regex: the pattern is too complex');
  }
  return program.instructions.push(instruction) - 1;
}

function emit(program: Program, node: RegexSyntaxNode): void {
  switch (node.kind) {
    case 'set':
      push(program, testOf(program, node));
      return;
    case 'assertion':
      push(program, node);
      return;
    case 'look': {
      const inner = programOf(node.part, { isBackwards: node.isAhead, total: program.total });
      push(program, { kind: 'look', program: inner, negated: node.negated });
      return;
    }
    case 'sequence':
      for (const part of program.isBackwards ? node.parts.toReversed() : node.parts) emit(program, part);
      return;
    case 'alternatives':
      emitAlternatives(program, node.parts);
      return;
    case 'repeat':
      emitRepeat(program, node);
  }
}

function testOf({ total: { tests } }: Program, node: RegexCharacterClassNode): SetTest {
  const test = tests.get(node) ?? { kind: 'set', node, code: -1, isAccepted: false };
  tests.set(node, test);
  return test;
}

function emitAlternatives(program: Program, parts: readonly RegexSyntaxNode[]): void {
  const starts: number[] = [];
  const end: number[] = [];
  push(program, { kind: 'fork', to: starts });
  for (const part of parts) {
    starts.push(program.instructions.length);
    emit(program, part);
    push(program, { kind: 'fork', to: end });
  }
  end.push(program.instructions.length);
}

function emitRepeat(program: Program, { part, min, max }: RegexSyntaxNode & { readonly kind: 'repeat' }): void {
  const { instructions } = program;
  for (let i = 0; i < min; i++) {
    const start = instructions.length;
    emit(program, part);
    // An empty group stays empty however often it is repeated. Without this check, nested empty groups would take for ever.
    if (instructions.length === start) return;
  }
  const end: number[] = [];
  if (max === Number.POSITIVE_INFINITY) {
    const start = push(program, { kind: 'option', end });
    emit(program, part);
    push(program, { kind: 'fork', to: [start] });
  } else {
    for (let i = min; i < max; i++) {
      push(program, { kind: 'option', end });
      emit(program, part);
    }
  }
  end.push(instructions.length);
}

/** One pass of a program over a text. */
interface Pass {
  readonly instructions: readonly Instruction[];
  readonly text: string;
  /** By state: the last index of the text at which the state was entered, so that it is entered once there. */
  readonly reached: Int32Array;
  /** By state of a look-around: the result of {@link matchEnds}. */
  readonly looks: (Uint8Array | undefined)[];
}

/** Calls `isEnough` with each index at which a match ends. Returns true as soon as that does. */
function search({ instructions, isBackwards }: Program, text: string, isEnough: (index: number) => boolean): boolean {
  const pass: Pass = { instructions, text, reached: new Int32Array(instructions.length).fill(-1), looks: [] };
  let states = [0];
  for (let index = isBackwards ? text.length : 0; ;) {
    const waiting = enterAll(pass, states, index);
    const isMatch = pass.reached[instructions.length - 1] === index;
    if (isMatch && isEnough(index)) return true;
    const code = isBackwards ? codePointBefore(text, index) : text.codePointAt(index);
    if (code === undefined) return false;
    states = advanceStates(instructions, waiting, code);
    index += (code > 0xffff ? 2 : 1) * (isBackwards ? -1 : 1);
  }
}

/** Has a 1 for each index of the text at which a match ends. */
function matchEnds(program: Program, text: string): Uint8Array {
  const ends = new Uint8Array(text.length + 1);
  search(program, text, (index) => {
    ends[index] = 1;
    return false;
  });
  return ends;
}

function codePointBefore(text: string, index: number): number | undefined {
  const pair = text.codePointAt(index - 2) ?? 0;
  return pair > 0xffff ? pair : text.codePointAt(index - 1);
}

/** Follows forks and assertions from the given states. Returns the states that wait for the next character. */
function enterAll({ instructions, looks, reached, text }: Pass, stack: number[], index: number): readonly number[] {
  const waiting: number[] = [];
  while (stack.length > 0) {
    const state = stack.pop()!;
    if (reached[state] === index) continue;
    reached[state] = index;
    const instruction = instructions[state]!;
    switch (instruction.kind) {
      case 'match':
        break;
      case 'set':
        waiting.push(state);
        break;
      case 'assertion':
        if (holds(instruction.assertion, text, index)) stack.push(state + 1);
        break;
      case 'look':
        looks[state] ??= matchEnds(instruction.program, text);
        if ((looks[state][index] === 1) !== instruction.negated) stack.push(state + 1);
        break;
      case 'fork':
        for (const next of instruction.to) stack.push(next);
        break;
      case 'option':
        stack.push(state + 1, instruction.end[0]!);
    }
  }
  return waiting;
}

function holds(assertion: RegexAssertion, text: string, index: number): boolean {
  const before = text.codePointAt(index - 1);
  const after = text.codePointAt(index);
  switch (assertion) {
    case 'text_start':
      return before === undefined;
    case 'text_end':
      return after === undefined;
    case 'last_line_end':
      return after === undefined || (after === 10 && index === text.length - 1);
    case 'line_start':
      return before === undefined || before === 10;
    case 'line_end':
      return after === undefined || after === 10;
    case 'word_edge':
      return isWord(before) !== isWord(after);
    case 'no_word_edge':
      return isWord(before) === isWord(after);
  }
}

function isWord(code: number | undefined): boolean {
  return code !== undefined && contains(regexWordCharacters, code);
}

/** The states behind those that accept a character, and the first state, because a match may begin anywhere. */
function advanceStates(instructions: readonly Instruction[], waiting: readonly number[], code: number): number[] {
  const states = [0];
  for (const state of waiting) {
    const test = instructions[state] as SetTest;
    if (test.code !== code) {
      test.code = code;
      test.isAccepted = accepts(test.node, code);
    }
    if (test.isAccepted) states.push(state + 1);
  }
  return states;
}

function accepts({ ignoreCase, negated, sets }: RegexCharacterClassNode, code: number): boolean {
  // As in PCRE, the option `i` leaves properties alone.
  const isIn = sets.some((set) =>
    !ignoreCase || set.property !== undefined
      ? contains(set, code)
      : caseForms(code).some((form) => contains(set, form)),
  );
  return isIn !== negated;
}

function contains({ negated, property, ranges }: RegexCharacterSet, code: number): boolean {
  const isIn = property?.test(String.fromCodePoint(code)) ?? ranges.some(([from, to]) => code >= from && code <= to);
  return isIn !== negated;
}

/** Many sets ask for the forms of one character in a row. */
let lastForms: readonly number[] = [];

function caseForms(code: number): readonly number[] {
  if (lastForms[0] === code) return lastForms;
  const character = String.fromCodePoint(code);
  lastForms = [code, character.toLowerCase().codePointAt(0)!, character.toUpperCase().codePointAt(0)!];
  return lastForms;
}
