/**
 * Encodes the strings in index keys (sort-key.ts) by Unicode's root collation, as bytes that sort in CouchDB's order.
 *
 *     a   6c 00                 B   6e 01 01 08 00        ä   6c 01 02 0d 00
 *
 * The bytes have three levels, separated by a 1: first the letters, then their accents, then upper and lower case. Common
 * values at the end of a level are left out. A 0 ends the text, so a text sorts before its continuations. An ASCII character
 * takes one byte on the first level. Texts that look alike but are encoded differently (é as one character or as two) have the
 * same bytes.
 *
 * The rules are those of Unicode Technical Standard 10. Ideographs sort by radical and strokes, as in ICU.
 */

/** The output of scripts/make-collation.mjs. */
export interface UnicodeCollationTable {
  /** A character, or several that sort as one, with three weights for each element. */
  readonly weights: readonly (readonly [characters: string, weights: readonly number[]])[];
  /** Ideographs in their order; `一-丆` is a range. */
  readonly ideographs: string;
}

/** Bytes by level; a common accent or case is {@link usual}. */
interface Element {
  readonly letters: readonly number[];
  readonly accents: readonly number[];
  readonly cases: readonly number[];
}

/** These end a text or a level, so they are lower than all other bytes in a key. */
const endOfText = 0;
const endOfLevel = 1;
const usual = 2;
const firstLetter = 3;
/** Second bytes that are available for letters with the same first byte. */
const sharingMax = 250;
const accentsOfOneByte = 200;

/** An ideograph has two elements, which encode its code point. */
const firstImplicit = 0xfb40;
const lastImplicit = 0xfbff;
/** U+FFFE and U+FFFF sort before and after everything. */
const firstSpecial = 0xfffd;

/** Scripts with very many characters, which sort by code point. They are in order here, and ideographs come after them. */
const vastScripts: readonly (readonly [from: number, to: number])[] = [
  [0x17000, 0x187ff],
  [0x18d00, 0x18d7f],
  [0x18800, 0x18aff],
  [0x18d80, 0x18dff],
  [0x1b170, 0x1b2ff],
  [0x18b00, 0x18cff],
];
const ideographGroup = firstLetter + vastScripts.length;
const unassignedGroup = ideographGroup + 1;

const isCombiningCharacter = /^\p{M}$/u;
const isAssigned = /^\P{Cn}$/u;

/**
 * Most texts need a few of the thirty thousand elements and no ideograph, so both are computed when a text needs them: the first
 * query of a node waits for this table.
 */
export class TextCollationEncoder {
  readonly #data: UnicodeCollationTable;
  readonly #weights: ReadonlyMap<string, readonly number[]>;
  readonly #letters: ReadonlyMap<number, readonly number[]>;
  readonly #accents: ReadonlyMap<number, readonly number[]>;
  readonly #elements = new Map<string, Element>();
  /** By the first character: the most characters that may sort as one. */
  readonly #longest = new Map<string, number>();
  #ranks: ReadonlyMap<number, number> | undefined;
  /** By code unit: the letter's byte, 0 for a character without weight, -1 for one that needs more than a byte. */
  readonly #plainLetters = new Int16Array(128).fill(-1);
  readonly #plainCases = new Uint8Array(128);
  /** First byte of characters without weights of their own. */
  readonly #implicitLetter: number;

  constructor(data: UnicodeCollationTable) {
    const { weights } = data;
    this.#data = data;
    this.#weights = new Map(weights);
    const { implicitLetter, letters } = letterBytes(weights);
    this.#implicitLetter = implicitLetter;
    this.#letters = letters;
    this.#accents = accentBytes(weights);
    for (const [characters] of weights) {
      if (characters.length === 1) continue;
      const [first = '', ...rest] = characters;
      const longest = this.#longest.get(first) ?? 0;
      if (rest.length > 0) this.#longest.set(first, Math.max(longest, rest.length + 1));
    }
    this.#readPlain();
  }

  /**
   * Writes a text's bytes and returns their end.
   * @param out must have {@link collationKeyBytesMax} free bytes
   */
  write(out: Uint8Array, at: number, text: string): number {
    const start = at;
    let lastCapital = -1;
    for (let index = 0; index < text.length; index++) {
      const unit = text.charCodeAt(index);
      const letter = unit < 128 ? this.#plainLetters[unit]! : -1;
      if (letter < 0) return this.#writeAny(out, start, text);
      if (letter === 0) continue;
      if (this.#plainCases[unit] !== usual) lastCapital = index;
      out[at++] = letter;
    }
    if (lastCapital >= 0) {
      out[at++] = endOfLevel;
      out[at++] = endOfLevel;
      for (let index = 0; index <= lastCapital; index++) {
        const unit = text.charCodeAt(index);
        if (this.#plainLetters[unit] !== 0) out[at++] = this.#plainCases[unit]!;
      }
    }
    out[at++] = endOfText;
    return at;
  }

  #writeAny(out: Uint8Array, start: number, text: string): number {
    const characters = [...text.normalize('NFD')];
    const accents: number[] = [];
    const cases: number[] = [];
    let at = start;
    for (let index = 0; index < characters.length;) {
      const { element, taken } = this.#elementAt(characters, index);
      for (const byte of element.letters) out[at++] = byte;
      accents.push(...element.accents);
      cases.push(...element.cases);
      index += taken;
    }
    const accentsEnd = usualFrom(accents);
    const casesEnd = usualFrom(cases);
    if (accentsEnd > 0 || casesEnd > 0) out[at++] = endOfLevel;
    for (let index = 0; index < accentsEnd; index++) out[at++] = accents[index]!;
    if (casesEnd > 0) out[at++] = endOfLevel;
    for (let index = 0; index < casesEnd; index++) out[at++] = cases[index]!;
    out[at++] = endOfText;
    return at;
  }

  /** The element of the longest run of characters that sort as one. Later combining marks that belong to it are removed from the text. */
  #elementAt(characters: string[], index: number): { readonly element: Element; readonly taken: number } {
    const first = characters[index]!;
    const longest = this.#longest.get(first) ?? 1;
    let best = first;
    let taken = 1;
    let run = first;
    for (let length = 2; length <= longest && index + length <= characters.length; length++) {
      run += characters[index + length - 1];
      if (this.#weights.has(run)) [best, taken] = [run, length];
    }
    if (longest > 1) best = this.#withCombiningCharacters(best, characters, index + taken);
    return { element: this.#element(best) ?? this.#implicitElement(first), taken };
  }

  /** A combining mark joins the character before it, even if other marks are in between, unless one of them has the same position. */
  #withCombiningCharacters(characters: string, all: string[], from: number): string {
    let joined = characters;
    let before = '';
    for (let index = from; index < all.length && isReorderedByNormalization(all[index]!);) {
      const combining = all[index]!;
      const isBlocked = before !== '' && (combining + before).normalize('NFD') === combining + before;
      if (!isBlocked && this.#weights.has(joined + combining)) {
        joined += combining;
        all.splice(index, 1);
      } else {
        before = combining;
        index += 1;
      }
    }
    return joined;
  }

  /** Undefined: the characters have no weights of their own. */
  #element(characters: string): Element | undefined {
    const known = this.#elements.get(characters);
    const weights = this.#weights.get(characters);
    if (known !== undefined || weights === undefined) return known;
    const element = {
      letters: this.#lettersOf(weights),
      accents: levelOf(weights, 1).flatMap((weight) => this.#accents.get(weight) ?? []),
      cases: levelOf(weights, 2),
    };
    this.#elements.set(characters, element);
    return element;
  }

  #implicitElement(character: string): Element {
    return { letters: this.#implicit(character.codePointAt(0)!), accents: [usual], cases: [usual] };
  }

  #implicit(codePoint: number): readonly number[] {
    this.#ranks ??= ranksOf(this.#data.ideographs);
    const rank = this.#ranks.get(codePoint);
    const script = vastScripts.findIndex(([from, to]) => codePoint >= from && codePoint <= to);
    const isOfScript = script >= 0 && isAssigned.test(String.fromCodePoint(codePoint));
    const group = rank === undefined ? (isOfScript ? firstLetter + script : unassignedGroup) : ideographGroup;
    const position = rank ?? codePoint;
    const sevenBits = (shift: number) => firstLetter + ((position >> shift) & 127);
    return [this.#implicitLetter, group, sevenBits(14), sevenBits(7), sevenBits(0)];
  }

  #lettersOf(elements: readonly number[]): readonly number[] {
    const bytes: number[] = [];
    for (let at = 0; at < elements.length; at += 3) {
      const weight = elements[at]!;
      if (weight === 0) continue;
      if (weight >= firstImplicit && weight <= lastImplicit) {
        at += 3;
        bytes.push(...this.#implicit(((weight & 63) << 15) | (elements[at]! & 0x7fff)));
      } else if (weight >= firstSpecial) bytes.push(255, weight & 255);
      else bytes.push(...this.#letters.get(weight)!);
    }
    return bytes;
  }

  #readPlain(): void {
    for (let unit = 0; unit < 128; unit++) {
      const element = this.#element(String.fromCharCode(unit));
      if (element === undefined || element.letters.length > 1) continue;
      this.#plainLetters[unit] = element.letters[0] ?? 0;
      this.#plainCases[unit] = element.cases[0] ?? 0;
    }
  }
}

/** Most bytes that a text can take: normalisation makes at most four characters of a code unit. */
export function collationKeyBytesMax(text: string): number {
  return text.length * 4 * 8 + 4;
}

/** Whether normalisation may reorder this combining mark among others. Other characters start a new element. */
function isReorderedByNormalization(character: string): boolean {
  const [lowest, highest] = ['\u0334', '\u0345'];
  if (!isCombiningCharacter.test(character)) return false;
  return [character + lowest, highest + character].some((pair) => pair.normalize('NFD') !== pair);
}

function levelOf(elements: readonly number[], level: 1 | 2): number[] {
  return elements.filter((weight, at) => at % 3 === level && weight !== 0);
}

/** The index from which a level has only common values. */
function usualFrom(bytes: readonly number[]): number {
  return bytes.findLastIndex((byte) => byte !== usual) + 1;
}

/**
 * Converts the weights of letters into bytes of the same order. Letters that sort between two ASCII characters share first
 * bytes.
 */
function letterBytes(weights: UnicodeCollationTable['weights']): {
  readonly letters: ReadonlyMap<number, readonly number[]>;
  readonly implicitLetter: number;
} {
  const known = new Set<number>();
  const ofAscii = new Set<number>();
  for (const [characters, elements] of weights) {
    for (let at = 0; at < elements.length; at += 3) {
      const weight = elements[at]!;
      if (weight >= firstImplicit && weight <= lastImplicit) at += 3;
      else if (weight !== 0 && weight < firstSpecial) known.add(weight);
    }
    if (characters.length === 1 && characters < '\u007f' && elements.length === 3) ofAscii.add(elements[0]!);
  }
  const letters = new Map<number, readonly number[]>();
  let first = firstLetter;
  let sharing = 0;
  for (const weight of [...known].sort((a, b) => a - b)) {
    const isPlain = ofAscii.has(weight);
    if (sharing > 0 && (isPlain || sharing === sharingMax)) {
      first += 1;
      sharing = 0;
    }
    letters.set(weight, isPlain ? [first] : [first, firstLetter + sharing]);
    if (isPlain) first += 1;
    else sharing += 1;
  }
  return { letters, implicitLetter: first + 1 };
}

function accentBytes(weights: UnicodeCollationTable['weights']): ReadonlyMap<number, readonly number[]> {
  const known = new Set<number>();
  for (const [, elements] of weights) {
    for (let at = 1; at < elements.length; at += 3) if (elements[at] !== 0) known.add(elements[at]!);
  }
  return new Map(
    [...known]
      .sort((a, b) => a - b)
      .map((weight, position) => {
        const beyond = position - accentsOfOneByte;
        const bytes =
          beyond < 0
            ? [usual + position]
            : [usual + accentsOfOneByte + Math.floor(beyond / accentsOfOneByte), usual + (beyond % accentsOfOneByte)];
        return [weight, bytes] as const;
      }),
  );
}

function ranksOf(ideographs: string): ReadonlyMap<number, number> {
  const ranks = new Map<number, number>();
  const characters = [...ideographs];
  for (let at = 0; at < characters.length; at++) {
    const from = characters[at]!.codePointAt(0)!;
    const isRange = characters[at + 1] === '-';
    const to = isRange ? characters[at + 2]!.codePointAt(0)! : from;
    if (isRange) at += 2;
    for (let codePoint = from; codePoint <= to; codePoint++) ranks.set(codePoint, ranks.size);
  }
  return ranks;
}
