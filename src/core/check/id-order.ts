/** The order in which a replica stores its documents, and a comparison walks through them: that of the ids' bytes in UTF-8. */

/** JavaScript's own order differs, because it puts the surrogates of an emoji below the characters from U+E000 on. */
export function compareDocumentIds(a: string, b: string): number {
  for (let at = 0; at < a.length && at < b.length; at++)
    if (a.charCodeAt(at) !== b.charCodeAt(at)) return a.codePointAt(at)! - b.codePointAt(at)!;
  return a.length - b.length;
}
