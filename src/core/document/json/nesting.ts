/**
 * Checks the nesting depth of JSON bytes without parsing them. Merges, live editors, the stream between leaders and the
 * embedded API use it to keep documents within the depth limit.
 */

const [quote, backslash, openArray, closeArray, openObject, closeObject] = [0x22, 0x5c, 0x5b, 0x5d, 0x7b, 0x7d];

/** Whether valid JSON in UTF-8 has more than `depthMax` arrays and objects within each other. */
export function exceedsJsonDepth(json: Uint8Array, depthMax: number): boolean {
  if (json.length <= 2 * depthMax) return false;
  let depth = 0;
  let isInText = false;
  for (let at = 0; at < json.length && depth <= depthMax; at += 1) {
    const byte = json[at];
    if (byte === backslash) at += 1;
    else if (byte === quote) isInText = !isInText;
    else if (isInText) continue;
    else if (byte === openArray || byte === openObject) depth += 1;
    else if (byte === closeArray || byte === closeObject) depth -= 1;
  }
  return depth > depthMax;
}
