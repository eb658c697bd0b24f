/** Decodes an attachment's base64 piece by piece from a JSON request body, for exchange/attachment-spooler.ts. */

const groups = /^[A-Za-z0-9+/]*={0,2}$/;
/** An incomplete escape at the end of a piece: `\`, or `\u00`. */
const begunEscape = /\\(?:u[0-9A-Fa-f]{0,3})?$/;

export class StreamingBase64Decoder {
  #rest = '';
  #isOver = false;

  /** The bytes of all complete groups. JSON escapes and line breaks may occur. Undefined: the text is no base64. */
  read(piece: Uint8Array, isLast: boolean): Buffer | undefined {
    const text = this.#rest + Buffer.from(piece.buffer, piece.byteOffset, piece.length).toString('latin1');
    const begun = text.includes('\\') ? (begunEscape.exec(text)?.[0].length ?? 0) : 0;
    const plain = unescaped(text.slice(0, text.length - begun));
    if (plain === undefined || (isLast && begun > 0)) return undefined;
    const characters = groups.test(plain) ? plain : plain.replace(/\s+/g, '');
    const groupsEnd = characters.length - (characters.length % 4);
    const isMore = this.#isOver && characters !== '';
    if (isMore || !groups.test(characters) || (isLast && groupsEnd < characters.length)) return undefined;
    this.#isOver = characters.slice(0, groupsEnd).endsWith('=');
    this.#rest = characters.slice(groupsEnd) + text.slice(text.length - begun);
    return Buffer.from(characters.slice(0, groupsEnd), 'base64');
  }
}

function unescaped(text: string): string | undefined {
  if (!text.includes('\\')) return text;
  try {
    return JSON.parse(`"${text}"`) as string;
  } catch {
    return undefined;
  }
}
