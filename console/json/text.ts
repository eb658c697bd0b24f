/** Works on the text of valid JSON, so that no value passes through a JavaScript number. */

/** Deeper levels are not indented further, so that the text grows by a bounded factor. */
const lineBreaks = Array.from({ length: 24 }, (_, depth) => `\n${'  '.repeat(depth)}`);

/** Calls `visit` for each bracket, comma and colon outside of strings, with the depth behind it. */
function eachSign(text: string, visit: (sign: string, at: number, depth: number) => void): void {
  let depth = 0;
  for (let at = 0; at < text.length; at += 1) {
    const sign = text[at]!;
    if (sign === '"') {
      for (at += 1; at < text.length && text[at] !== '"'; at += 1) if (text[at] === '\\') at += 1;
    } else if (sign === '{' || sign === '[') visit(sign, at, ++depth);
    else if (sign === '}' || sign === ']') visit(sign, at, --depth);
    else if (sign === ',' || sign === ':') visit(sign, at, depth);
  }
}

/** One member or item on each line. @param text without white space, as nodes send it */
export function indented(text: string): string {
  let result = '';
  let from = 0;
  eachSign(text, (sign, at, depth) => {
    const cut = sign === '}' || sign === ']' ? at : at + 1;
    const [left, right] = [text[cut - 1], text[cut]];
    if ((left === '{' && right === '}') || (left === '[' && right === ']')) return;
    result += text.slice(from, cut) + (sign === ':' ? ' ' : (lineBreaks[depth] ?? lineBreaks.at(-1)));
    from = cut;
  });
  return result + text.slice(from);
}

/** The members of an object, each with the text of its value. */
export function fieldTextsOf(text: string): Map<string, string> {
  const fields = new Map<string, string>();
  let name: string | undefined;
  let from = text.indexOf('{') + 1;
  eachSign(text, (sign, at, depth) => {
    if (depth > 1 || (depth === 1 && sign !== ':' && sign !== ',')) return;
    const piece = text.slice(from, at).trim();
    if (sign === ':') name = JSON.parse(piece);
    else if (name !== undefined) fields.set(name, piece);
    from = at + 1;
  });
  return fields;
}

export function objectText(fields: ReadonlyMap<string, string>): string {
  return `{${[...fields].map(([name, value]) => `${JSON.stringify(name)}:${value}`).join(',')}}`;
}
