/**
 * Cuts a stream of JSON into documents, for imports and exports: the items of arrays, objects that follow each other,
 * or the items of one field. The tokenizer only finds where an item begins and ends. The node's own parser then reads
 * it, because that keeps long numbers and explains mistakes.
 */

import { Tokenizer, TokenizerError, TokenType } from '@streamparser/json';
import { formatLineAndColumn } from '../document/charsets.ts';
import { parseLosslessJson } from '../document/json/lossless-json.ts';
import { JsonParseError } from '../document/json/lossless-json-parser.ts';
import { concatByteChunks } from './byte-streams.ts';
import {
  ImportExportError,
  importRowBytesMax,
  quoteForImportMessage,
  type RawImportRowOrDiagnostic,
  rejectedImportRow,
} from './rows.ts';

/** No node can be set to take more, and the functions that walk a value call themselves. */
const depthMax = 1_000;
const lineFeed = 0x0a;

/** @param line the line of the file in which the bytes begin */
export function parseJsonImportRow(bytes: Uint8Array, line: number): RawImportRowOrDiagnostic {
  const place = (index: number) => {
    const inRow = formatLineAndColumn(new TextDecoder().decode(bytes), index);
    return inRow.replace(/\d+/, (own) => String(line + Number(own) - 1));
  };
  try {
    return { kind: 'value', line, value: parseLosslessJson(bytes, { depthMax, place }) };
  } catch (error) {
    if (!(error instanceof JsonParseError)) throw error;
    return rejectedImportRow(line, error.message.replace(`line ${line}, `, '').replace(/\.?$/, '.'));
  }
}

export function importRowTooLongError(line: number): ImportExportError {
  return new ImportExportError(
    `The row in line ${line} has more than ${importRowBytesMax / 1e6} MB. It may be a list of documents.`,
    'list',
  );
}

/** @param list the field of the outermost object that has the items @throws ImportExportError */
export async function* parseJsonItemStream(
  source: AsyncIterable<Uint8Array>,
  list?: string,
): AsyncGenerator<RawImportRowOrDiagnostic> {
  const splitter = new JsonItemSplitter(list);
  for await (const chunk of source) yield* splitter.take(chunk);
  yield* splitter.take(undefined);
}

class JsonItemSplitter {
  readonly #tokenizer = new Tokenizer();
  readonly #list: string | undefined;
  /** The bytes from `#offset` on, which lies in `#line`. Inside an item, they begin with that item. */
  #held: Uint8Array[] = [];
  #offset = 0;
  #line = 1;
  #length = 0;
  #depth = 0;
  /** The depth of the items, while their array is open. */
  #itemsDepth: number | undefined;
  /** The depth at which the unfinished item began. */
  #openDepth: number | undefined;
  #lastValue: unknown;
  #hasList = false;
  #found: RawImportRowOrDiagnostic[] = [];

  constructor(list: string | undefined) {
    this.#list = list;
    this.#tokenizer.onToken = ({ offset, token, value }) => this.#onToken(token, value, offset);
  }

  /** @param chunk undefined at the end */
  *take(chunk: Uint8Array | undefined): Generator<RawImportRowOrDiagnostic> {
    let fault: ImportExportError | undefined;
    try {
      if (chunk === undefined) this.#end();
      else this.#write(chunk);
    } catch (error) {
      if (!(error instanceof TokenizerError || error instanceof ImportExportError)) throw error;
      fault = error instanceof ImportExportError ? error : this.#syntaxError();
    }
    yield* this.#found.splice(0);
    if (fault !== undefined) throw fault;
  }

  #write(chunk: Uint8Array): void {
    this.#held.push(chunk);
    this.#length += chunk.length;
    this.#tokenizer.write(chunk);
    if (this.#length - this.#offset > importRowBytesMax) throw importRowTooLongError(this.#line);
  }

  #end(): void {
    if (this.#depth > 0 && this.#openDepth !== undefined) throw this.#syntaxError();
    if (this.#depth > 0) throw new ImportExportError(`The JSON is incomplete: it ends after line ${this.#line}.`);
    this.#tokenizer.end();
    if (this.#list !== undefined && !this.#hasList)
      throw new ImportExportError(`The file has no list named ${quoteForImportMessage(this.#list)}.`);
  }

  #onToken(token: TokenType, value: unknown, offset: number): void {
    if (token === TokenType.COMMA || token === TokenType.COLON) return;
    const opens = token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET;
    const closes = token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET;
    if (closes) this.#depth -= 1;
    if (this.#openDepth === undefined) {
      this.#cut(offset);
      if (this.#depth < 0) throw new ImportExportError(`Line ${this.#line} closes a bracket that is not open.`);
      if (closes) this.#itemsDepth = undefined;
      else this.#onValueStart(token, opens);
      this.#lastValue = value;
    } else if (closes && this.#depth === this.#openDepth) {
      const line = this.#line;
      this.#found.push(parseJsonImportRow(this.#cut(offset + 1), line));
      this.#openDepth = undefined;
    }
    if (opens) this.#depth += 1;
  }

  /** A value begins outside of all items. */
  #onValueStart(token: TokenType, opens: boolean): void {
    const isTop = this.#list === undefined && this.#depth === 0;
    const isListed = this.#list !== undefined && this.#depth === 1 && this.#lastValue === this.#list;
    if (this.#itemsDepth === undefined && token === TokenType.LEFT_BRACKET && (isTop || isListed)) {
      this.#itemsDepth = this.#depth + 1;
      this.#hasList = true;
    } else if (isTop || this.#depth === this.#itemsDepth) {
      if (opens) this.#openDepth = this.#depth;
      // Every value without brackets is refused alike, as no object.
      else this.#found.push({ kind: 'value', line: this.#line, value: null });
    }
  }

  /** Takes the bytes before `offset` out of those that are held. */
  #cut(offset: number): Uint8Array {
    const parts: Uint8Array[] = [];
    while (this.#offset < offset) {
      const chunk = this.#held[0]!;
      const part = chunk.subarray(0, offset - this.#offset);
      if (part.length === chunk.length) this.#held.shift();
      else this.#held[0] = chunk.subarray(part.length);
      for (let at = part.indexOf(lineFeed); at >= 0; at = part.indexOf(lineFeed, at + 1)) this.#line += 1;
      this.#offset += part.length;
      parts.push(part);
    }
    return concatByteChunks(parts);
  }

  /** Nobody can tell where the next item begins. */
  #syntaxError(): ImportExportError {
    if (this.#openDepth === undefined) return new ImportExportError(`The JSON is broken after line ${this.#line}.`);
    const read = parseJsonImportRow(concatByteChunks(this.#held), this.#line);
    const cause = read.kind === 'value' ? '.' : `: ${read.text}`;
    return new ImportExportError(`The JSON is broken in the row that begins in line ${this.#line}${cause}`);
  }
}
