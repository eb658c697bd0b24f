/**
 * Decodes request bodies, imported files, backups and configuration files as UTF-8, or as UTF-16 with a byte-order
 * mark. The sender must name any other encoding, because a wrong one would silently change names and passwords.
 */

/** Windows-1252 from 0x80 to 0x9f, where Latin-1 has control characters. Some engines' decoders confuse the two. */
const windowsLetters = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ';
const strict = new TextDecoder('utf-8', { fatal: true });
const encoder = new TextEncoder();

/** The text is not UTF-8 and its encoding is unknown, or the named encoding is wrong. */
export class CharsetDecodingError extends Error {
  override readonly name = 'CharsetDecodingError';
}

export interface DecodedText {
  readonly text: string;
  /** Whether the bytes are the UTF-8 of the text, possibly with a byte-order mark. */
  readonly isUtf8: boolean;
}

/**
 * @param charset the encoding that the sender names. UTF-8 is tried first, because many tools name another encoding and
 * send UTF-8
 * @param describePosition describes a position for the error message; needed when the text is a part of a longer one
 * @throws CharsetDecodingError which names the first byte that is not UTF-8
 */
export function decodeTextWithCharset(
  bytes: Uint8Array,
  charset?: string,
  describePosition?: (index: number) => string,
): DecodedText {
  // ASCII text in UTF-16 is also valid UTF-8: the same letters with zeros between them. So a named UTF-16 is used at once.
  const text = isUtf16Charset(charset) ? undefined : asUtf8(bytes);
  if (text !== undefined) return { text, isUtf8: true };
  const encoding = detectNonUtf8Charset(bytes, charset);
  if (encoding === undefined) throw new CharsetDecodingError(describeInvalidUtf8(bytes, describePosition));
  return { text: [...decodeCharsetInChunks(encoding, bytes, bytes.length)].join(''), isUtf8: false };
}

export function isUtf16Charset(charset = ''): boolean {
  return /^utf-?16/i.test(charset);
}

function asUtf8(bytes: Uint8Array): string | undefined {
  try {
    return strict.decode(bytes);
  } catch {
    // The decoder throws for only one reason: the bytes are not UTF-8.
    return undefined;
  }
}

/** The encoding of a text that is not UTF-8, if its byte-order mark or its sender names one. */
export function detectNonUtf8Charset(bytes: Uint8Array, charset: string | undefined): string | undefined {
  return detectUtf16ByBom(bytes) ?? (/^utf-?8$/i.test(charset ?? '') ? undefined : charset);
}

export function detectUtf16ByBom([first, second]: Uint8Array): 'utf-16le' | 'utf-16be' | undefined {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  return first === 0xfe && second === 0xff ? 'utf-16be' : undefined;
}

/** Decodes `partBytes` at a time. @throws CharsetDecodingError */
export function* decodeCharsetInChunks(encoding: string, bytes: Uint8Array, partBytes: number): Generator<string> {
  try {
    const decoder = new TextDecoder(encoding, { fatal: true });
    for (let at = 0; at < bytes.length; at += partBytes) {
      const part = bytes.subarray(at, at + partBytes);
      const stream = at + partBytes < bytes.length;
      // By Latin-1, browsers and most other programs mean Windows-1252.
      const text = decoder.encoding === 'windows-1252' ? fromWindows(part) : decoder.decode(part, { stream });
      // Node reads the first byte of a syllable that CP949 adds to EUC-KR as a control character, and the second as a letter.
      if (decoder.encoding === 'euc-kr' && /[\x80-\x9f]/.test(text)) throw new TypeError('a syllable of CP949');
      yield text;
    }
  } catch (cause) {
    // RangeError: no decoder has this name. TypeError: the bytes are not in this encoding.
    const why = cause instanceof RangeError ? 'is no encoding that is known here' : 'is not what the text is in';
    throw new CharsetDecodingError(`${JSON.stringify(encoding.slice(0, 40))} ${why}`);
  }
}

/** For example `line 3, column 12: the byte 0xE9 is not UTF-8 (in Windows-1252 it is "é")`. */
function describeInvalidUtf8(bytes: Uint8Array, describePosition?: (index: number) => string): string {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
  let at = 0;
  for (let index = text.indexOf('\ufffd'); index >= 0; index = text.indexOf('\ufffd', index + 1)) {
    at += encoder.encode(text.slice(index === 0 ? 0 : text.lastIndexOf('\ufffd', index - 1) + 1, index)).length;
    // The text may contain the replacement character itself, which is no fault.
    const isWritten = bytes[at] === 0xef && bytes[at + 1] === 0xbf && bytes[at + 2] === 0xbd;
    if (!isWritten) return describeByte(bytes, at, describePosition?.(index) ?? formatLineAndColumn(text, index));
    at += 3;
  }
  throw new Error('invariant broken: text that is not UTF-8 has a byte that is none');
}

function fromWindows(bytes: Uint8Array): string {
  const text = new TextDecoder('latin1').decode(bytes);
  return text.replace(/[\x80-\x9f]/g, (letter) => windowsLetters[letter.charCodeAt(0) - 0x80]!);
}

function describeByte(bytes: Uint8Array, at: number, position: string): string {
  const hex = `0x${bytes[at]!.toString(16).toUpperCase().padStart(2, '0')}`;
  const inWindows = fromWindows(bytes.subarray(at, at + 1));
  return `${position}: the byte ${hex} is not UTF-8 (in Windows-1252 it is "${inWindows}")`;
}

const lineFeed = 0x0a;
const carriageReturn = 0x0d;

/** For example `line 3, column 8`, both counted from 1. A column is one character, also for an emoji. */
export function formatLineAndColumn(text: string, index: number): string {
  let line = 1;
  let column = 1;
  for (let at = 0; at < index; at += 1) {
    const code = text.charCodeAt(at);
    if (code === lineFeed || (code === carriageReturn && text.charCodeAt(at + 1) !== lineFeed)) {
      line += 1;
      column = 1;
    } else if ((code & 0xfc00) !== 0xdc00) {
      column += 1;
    }
  }
  return `line ${line}, column ${column}`;
}
