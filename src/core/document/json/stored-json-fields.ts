/**
 * Finds fields in the text of a stored document without parsing their values, so that a write batch can look into a document of any
 * size. Stored JSON is canonical: it has no spaces, and two values are equal if their texts are.
 */

type Path = readonly string[];

export interface StoredField {
  readonly path: Path;
  readonly text: string;
}

export interface StoredFieldSearch {
  /** For each pattern. Incomplete if the steps exceed their limit. */
  readonly found: readonly StoredField[][];
  /** A step follows one pattern by one name. */
  readonly steps: number;
}

const [quote, backslash, comma, openArray, closeArray, openObject, closeObject] = Array.from('"\\,[]{}', (character) =>
  character.charCodeAt(0),
);

/** False only if the document has no field at this pattern. It costs far less than a search. */
export function mayHaveStoredField(json: string, pattern: Path): boolean {
  return pattern.every((name) => /^(\*|\d+)$/.test(name) || json.includes(`${JSON.stringify(name)}:`));
}

/** In a pattern, `*` is any name. The items of a list are named by their indexes. A value is read once, however many patterns lead into it. */
export function findStoredFields(json: string, patterns: readonly Path[], stepsMax: number): StoredFieldSearch {
  const found = patterns.map((): StoredField[] => []);
  let steps = 0;
  const visit = (text: string, path: Path, matching: readonly number[]) => {
    const nextNameOf = (at: number) => patterns[at]![path.length];
    const names = new Set<string>();
    for (const at of matching) {
      const name = nextNameOf(at);
      if (name === undefined) found[at]!.push({ path, text });
      else names.add(name);
    }
    if (names.size === 0) return;
    for (const [name, value] of membersOf(text)) {
      if (!names.has('*') && !names.has(name)) continue;
      const inner = matching.filter((at) => nextNameOf(at) === name || nextNameOf(at) === '*');
      steps += inner.length;
      if (steps > stepsMax) return;
      visit(value, [...path, name], inner);
    }
  };
  visit(json, [], [...patterns.keys()]);
  return { found, steps };
}

function* membersOf(text: string): Generator<readonly [name: string, value: string]> {
  const isObject = text[0] === '{';
  if (!isObject && text[0] !== '[') return;
  for (let [start, index] = [1, 0]; start < text.length - 1; index++) {
    const valueStart = isObject ? endOfString(text, start) + 2 : start;
    const name = isObject ? text.slice(start + 1, valueStart - 2) : `${index}`;
    const end = endOfValue(text, valueStart);
    yield [name.includes('\\') ? JSON.parse(`"${name}"`) : name, text.slice(valueStart, end)];
    start = end + 1;
  }
}

/** The closing quote of the string whose opening one is at `start`. */
function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text.charCodeAt(at) !== quote) at += text.charCodeAt(at) === backslash ? 2 : 1;
  return at;
}

/** The comma or bracket behind the value. */
function endOfValue(text: string, start: number): number {
  let depth = 0;
  let at = start;
  for (; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) at = endOfString(text, at);
    else if (depth === 0 && (code === comma || code === closeObject || code === closeArray)) break;
    else if (code === openArray || code === openObject) depth++;
    else if (code === closeArray || code === closeObject) depth--;
  }
  return at;
}
