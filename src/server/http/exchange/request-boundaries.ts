/**
 * Finds where an HTTP request may end in a client's bytes, so that client-connection.ts gives the parser no byte of the
 * next one. Node's parser alone says what the bytes mean: a cut too many costs only time.
 */

const carriageReturn = 13;
const lineFeed = 10;
const blankLine = Buffer.from('\n\r\n');

/** The end of the first blank line, or of all bytes. A line break at the start may complete one that began earlier. */
export function findEndOfHttpHead(bytes: Buffer): number {
  if (bytes[0] === lineFeed) return 1;
  if (bytes[0] === carriageReturn && bytes[1] === lineFeed) return 2;
  const at = bytes.indexOf(blankLine);
  return at < 0 ? bytes.length : at + blankLine.length;
}

/** A body in chunks ends with a blank line too. The parser skips line breaks after a request, so a run of them needs no cut. */
export function findPossibleEndOfChunkedBody(bytes: Buffer): number {
  let end = findEndOfHttpHead(bytes);
  while (isLineBreakByte(bytes[end])) end += 1;
  return end;
}

export function endsWithBlankLine(bytes: Buffer): boolean {
  return bytes.includes(blankLine, -blankLine.length);
}

export function isLineBreakByte(byte: number | undefined): boolean {
  return byte === carriageReturn || byte === lineFeed;
}
