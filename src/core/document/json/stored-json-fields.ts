/**
 * Finds fields in the text of a stored document without parsing their values, so that a write batch can look into a document of any
 * size. Stored JSON is canonical: it has no spaces, and two values are equal if their texts are.
 */

type Path = readonly string[];

export interface StoredField {
  readonly path: Path;
  readonly text: string;
}

const [quote, backslash, comma, openArray, closeArray, openObject, closeObject] = Array.from('"\\,[]{}', (character) =>
  character.charCodeAt(0),
);

/** The first `countMax` fields at each pattern, in which `*` is any name. An object is read once, however many patterns lead into it. */
export function findStoredFields(json: string, patterns: readonly Path[], countMax: number): StoredField[][] {
  const found = patterns.map((): StoredField[] => []);
  const visit = (text: string, path: Path, matching: readonly number[]) => {
    const nextNameOf = (at: number) => patterns[at]![path.length];
    const names = new Set<string>();
    for (const at of matching) {
      const name = nextNameOf(at);
      if (name === undefined) found[at]!.push({ path, text });
      else names.add(name);
    }
    if (names.size === 0 || text[0] !== '{') return;
    for (let start = 1; start < text.length - 1; ) {
      const colon = endOfString(text, start) + 1;
      const [quoted, end] = [text.slice(start + 1, colon - 1), endOfValue(text, colon + 1)];
      const name: string = quoted.includes('\\') ? JSON.parse(`"${quoted}"`) : quoted;
      if (names.has('*') || names.has(name)) {
        const inner = matching.filter(
          (at) => found[at]!.length < countMax && (nextNameOf(at) === name || nextNameOf(at) === '*'),
        );
        if (inner.length > 0) visit(text.slice(colon + 1, end), [...path, name], inner);
      }
      start = end + 1;
    }
  };
  visit(json, [], [...patterns.keys()]);
  return found;
}

/** The closing quote of the string whose opening one is at `start`. */
function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text.charCodeAt(at) !== quote) at += text.charCodeAt(at) === backslash ? 2 : 1;
  return at;
}

/** The comma or brace behind the value. */
function endOfValue(text: string, start: number): number {
  let depth = 0;
  let at = start;
  for (; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) at = endOfString(text, at);
    else if (depth === 0 && (code === comma || code === closeObject)) break;
    else if (code === openArray || code === openObject) depth++;
    else if (code === closeArray || code === closeObject) depth--;
  }
  return at;
}
