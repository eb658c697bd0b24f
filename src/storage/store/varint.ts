/** Decodes LevelDB's variable-length integers, for the parsers that check its files for damage at a node's start. */

/** Each byte has seven bits, lowest first. Undefined when the bytes end too early. */
export function readVarint(
  bytes: Uint8Array,
  start: number,
): { readonly value: number; readonly end: number } | undefined {
  let value = 0;
  for (let at = start, scale = 1; at < start + 8; at += 1, scale *= 128) {
    const byte = bytes[at];
    if (byte === undefined) return undefined;
    value += (byte & 0x7f) * scale;
    if (byte < 128) return { value, end: at + 1 };
  }
  return undefined;
}
