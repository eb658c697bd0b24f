/**
 * Finds the base64 contents of attachments in a JSON request body while it arrives, without parsing the rest, so that
 * exchange/attachment-spooler.ts can stream them to the disk:
 *
 *   {"_id":"x","_attachments":{"photo.jpg":{"content_type":"image/jpeg","data":"/9j/4AAQ…"}}}
 *                                                                               └ content ┘
 *
 * The ordinary reader gets everything but the contents, and checks whether the text is valid JSON. A name that is written with
 * escapes is not recognised; its content then simply stays in the text.
 */

/** Where a body has documents: it is one itself, or an object with a list of them, `docs`. */
export type RequestBodyDocumentShape = 'document' | 'documents';

export type AttachmentScanSegment =
  | { readonly kind: 'text'; readonly bytes: Uint8Array }
  /** The bytes between the quotation marks, undecoded. */
  | { readonly kind: 'content'; readonly bytes: Uint8Array; readonly isLast: boolean };

const code = (character: string): number => character.charCodeAt(0);
const quote = code('"');
const backslash = code('\\');
const [openObject, closeObject, openArray, closeArray] = [...'{}[]'].map(code);
const [colon, comma] = [...':,'].map(code);

/** The path to a content. Undefined stands for any name. */
const paths: Readonly<Record<RequestBodyDocumentShape, readonly (string | undefined)[]>> = {
  document: ['_attachments', undefined, 'data'],
  documents: ['docs', undefined, '_attachments', undefined, 'data'],
};
const levelsMax = paths.documents.length;
const nameBytesMax = 16;

interface Level {
  readonly isObject: boolean;
  name: string;
}

export class InlineAttachmentScanner {
  readonly #path: readonly (string | undefined)[];
  /** Only the outermost levels are kept. */
  readonly #levels: Level[] = [];
  #depth = 0;
  #inside: 'structure' | 'name' | 'string' | 'content' = 'structure';
  #isNameNext = false;
  /** The last byte of the string so far is a backslash that escapes the next byte. */
  #isEscaping = false;

  constructor(shape: RequestBodyDocumentShape) {
    this.#path = paths[shape];
  }

  *scan(bytes: Buffer): Generator<AttachmentScanSegment> {
    let textFrom = 0;
    let at = 0;
    while (at < bytes.length) {
      if (this.#inside === 'structure') {
        at = this.#skipToString(bytes, at);
        continue;
      }
      const isContent = this.#inside === 'content';
      if (isContent && at > textFrom) yield { kind: 'text', bytes: bytes.subarray(textFrom, at) };
      const end = this.#endOfString(bytes, at);
      const isLast = end < bytes.length;
      if (this.#inside === 'name') this.#addToName(bytes.subarray(at, end));
      if (isContent) {
        yield { kind: 'content', bytes: bytes.subarray(at, end), isLast };
        textFrom = end;
      }
      at = end;
      if (isLast) {
        // The quotation mark itself belongs to the text.
        this.#inside = 'structure';
        at += 1;
      }
    }
    if (textFrom < bytes.length) yield { kind: 'text', bytes: bytes.subarray(textFrom) };
  }

  /** Moves through objects and arrays to the next string. Returns the offset after its quotation mark. */
  #skipToString(bytes: Buffer, from: number): number {
    for (let at = from; at < bytes.length; at += 1) {
      switch (bytes[at]) {
        case quote:
          this.#inside = this.#isNameNext ? 'name' : this.#isContentNext() ? 'content' : 'string';
          if (this.#isNameNext) this.#setName('');
          return at + 1;
        case openObject:
        case openArray:
          this.#open(bytes[at] === openObject);
          break;
        case closeObject:
        case closeArray:
          this.#depth = Math.max(0, this.#depth - 1);
          if (this.#levels.length > this.#depth) this.#levels.pop();
          this.#isNameNext = false;
          break;
        case colon:
          this.#isNameNext = false;
          break;
        case comma:
          this.#isNameNext = this.#levels[this.#depth - 1]?.isObject === true;
          break;
      }
    }
    return bytes.length;
  }

  #open(isObject: boolean): void {
    this.#depth += 1;
    if (this.#depth <= levelsMax) this.#levels.push({ isObject, name: '' });
    this.#isNameNext = isObject && this.#depth <= levelsMax;
  }

  #isContentNext(): boolean {
    if (this.#depth !== this.#path.length) return false;
    return this.#path.every((name, level) => name === undefined || this.#levels[level]?.name === name);
  }

  #setName(name: string): void {
    const level = this.#levels[this.#depth - 1];
    if (level !== undefined) level.name = name;
  }

  #addToName(bytes: Buffer): void {
    const known = this.#levels[this.#depth - 1]?.name ?? '';
    this.#setName(known + bytes.toString('latin1', 0, nameBytesMax - known.length));
  }

  /** The offset of the quotation mark that ends the string, or the end of the bytes. */
  #endOfString(bytes: Buffer, start: number): number {
    let from = start;
    for (;;) {
      const found = bytes.indexOf(quote, from);
      const end = found < 0 ? bytes.length : found;
      const isEscaped = this.#endsInEscape(bytes, from, end);
      if (found < 0 || !isEscaped) {
        this.#isEscaping = found < 0 && isEscaped;
        return end;
      }
      this.#isEscaping = false;
      from = found + 1;
    }
  }

  #endsInEscape(bytes: Buffer, from: number, end: number): boolean {
    let at = end;
    while (at > from && bytes[at - 1] === backslash) at -= 1;
    const backslashes = end - at + (at === from && this.#isEscaping ? 1 : 0);
    return backslashes % 2 === 1;
  }
}
