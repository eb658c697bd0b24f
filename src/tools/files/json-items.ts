/**
 * Cuts a stream of JSON into documents, for imports and exports: the items of arrays, objects that follow each other,
 * or the items of one list. The tokenizer only finds where an item begins and ends. The node's own parser then reads
 * it, because that keeps long numbers and explains mistakes.
 */

import { Tokenizer, TokenizerError, TokenType } from '@streamparser/json';
import { formatLineAndColumn } from '../../core/document/charsets.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { JsonParseError } from '../../core/document/json/lossless-json-parser.ts';
import { concatByteChunks } from './byte-streams.ts';
import {
  ImportExportError,
  importRowBytesMax,
  quoteForImportMessage,
  type RawImportRowOrDiagnostic,
  rejectedImportRow,
} from './rows.ts';

/** The names and positions that lead from the outermost value to another one. */
export type JsonPath = readonly (string | number)[];
export type JsonItem = RawImportRowOrDiagnostic & { readonly path: JsonPath };
/** Is asked as each value begins, in the order of the file. Only a value with a bracket can be entered. */
export type JsonItemSelector = (path: JsonPath, bracket: '{' | '[' | undefined) => 'take' | 'enter' | 'skip';

/** No node can be set to take more, and the functions that walk a value call themselves. */
const depthMax = 1_000;
const lineFeed = 0x0a;
const namedFieldsMax = 10;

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

/**
 * @param list the path of the array or object that has the items, such as `shop.users` or `shop/users`. It begins in each
 * outermost object, also in those of an outermost array, and `.` is that object itself.
 * @throws ImportExportError
 */
export async function* parseJsonItemStream(source: AsyncIterable<Uint8Array>, list?: string): AsyncGenerator<JsonItem> {
  const wanted = list?.replaceAll('/', '.');
  const otherFields = new Set<string>();
  let hasList = false;
  let listDepth = Number.POSITIVE_INFINITY;
  yield* selectJsonItems(source, (path, bracket) => {
    if (path.length === 0 && bracket === '[') return 'enter';
    if (wanted === undefined || path.length > listDepth) return 'take';
    listDepth = Number.POSITIVE_INFINITY;
    if (bracket === undefined) return 'skip';
    const name = formatJsonListPath(path);
    if (name === wanted) {
      hasList = true;
      listDepth = path.length;
    } else if (!isOutermost(path) && !wanted.startsWith(`${name}.`)) {
      if (otherFields.size < namedFieldsMax) otherFields.add(quoteForImportMessage(name));
      return 'skip';
    }
    return 'enter';
  });
  const others = otherFields.size > 0 ? `: it has ${[...otherFields].join(', ')}` : '';
  if (list !== undefined && !hasList)
    throw new ImportExportError(`The file has no list named ${quoteForImportMessage(list)}${others}.`);
}

/** The path as the option `list` names it. */
export function formatJsonListPath(path: JsonPath): string {
  if (isOutermost(path)) return '.';
  return (typeof path[0] === 'number' ? path.slice(1) : path).join('.').replaceAll('/', '.');
}

function isOutermost(path: JsonPath): boolean {
  return path.length === (typeof path[0] === 'number' ? 1 : 0);
}

/** @throws ImportExportError */
export async function* selectJsonItems(
  source: AsyncIterable<Uint8Array>,
  select: JsonItemSelector,
): AsyncGenerator<JsonItem> {
  const splitter = new JsonItemSplitter(select);
  for await (const chunk of source) yield* splitter.take(chunk);
  yield* splitter.take(undefined);
}

class JsonItemSplitter {
  readonly #tokenizer = new Tokenizer();
  readonly #select: JsonItemSelector;
  /** The bytes from `#offset` on, which lies in `#line`. Inside an item, they begin with that item. */
  #held: Uint8Array[] = [];
  #offset = 0;
  #line = 1;
  #length = 0;
  /** For each value that was entered, the place of the present value in it. Undefined: an object waits for a name. */
  readonly #path: (string | number | undefined)[] = [];
  /** The unfinished name or value, with the number of its open brackets. Without brackets, it ends at the next token. */
  #open: { readonly role: 'name' | 'take' | 'skip'; depth: number } | undefined;
  #found: JsonItem[] = [];

  constructor(select: JsonItemSelector) {
    this.#select = select;
    this.#tokenizer.onToken = ({ offset, token }) => this.#onToken(token, offset);
  }

  /** @param chunk undefined at the end */
  *take(chunk: Uint8Array | undefined): Generator<JsonItem> {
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
    if (this.#open?.role === 'take' && this.#open.depth > 0) throw this.#syntaxError();
    if (this.#path.length > 0 || this.#open?.depth)
      throw new ImportExportError(`The JSON is incomplete: it ends after line ${this.#line}.`);
    this.#tokenizer.end();
    if (this.#open !== undefined) this.#finish(this.#length);
  }

  #onToken(token: TokenType, offset: number): void {
    const bracket = token === TokenType.LEFT_BRACE ? '{' : token === TokenType.LEFT_BRACKET ? '[' : undefined;
    const closes = token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET;
    if (this.#open?.depth === 0) this.#finish(offset);
    if (this.#open?.role !== 'take') this.#cut(offset);
    if (this.#open !== undefined) {
      this.#open.depth += closes ? -1 : bracket ? 1 : 0;
      if (this.#open.depth === 0) this.#finish(offset + 1);
    } else if (closes) {
      if (this.#path.length === 0) throw new ImportExportError(`Line ${this.#line} closes a bracket that is not open.`);
      this.#path.pop();
      this.#passValue();
    } else if (token !== TokenType.COMMA && token !== TokenType.COLON) this.#begin(token, bracket);
  }

  #begin(token: TokenType, bracket: '{' | '[' | undefined): void {
    const isName = this.#path.length > 0 && this.#path.at(-1) === undefined;
    if (isName && token !== TokenType.STRING) throw this.#syntaxError();
    const role = isName ? 'name' : this.#select(this.#path as JsonPath, bracket);
    if (role === 'enter' && bracket) this.#path.push(bracket === '[' ? 0 : undefined);
    else this.#open = { role: role === 'enter' ? 'skip' : role, depth: bracket ? 1 : 0 };
  }

  #finish(end: number): void {
    const { role } = this.#open!;
    const line = this.#line;
    const bytes = this.#cut(end);
    this.#open = undefined;
    const read = role === 'skip' ? undefined : parseJsonImportRow(bytes, line);
    if (role === 'name') {
      if (read?.kind !== 'value') throw this.#syntaxError();
      this.#path[this.#path.length - 1] = read.value as string;
      return;
    }
    if (read !== undefined) this.#found.push({ ...read, path: [...this.#path] as JsonPath });
    this.#passValue();
  }

  #passValue(): void {
    if (this.#path.length === 0) return;
    const place = this.#path.pop();
    this.#path.push(typeof place === 'number' ? place + 1 : undefined);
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
    if (this.#open?.role !== 'take' || this.#open.depth === 0)
      return new ImportExportError(`The JSON is broken after line ${this.#line}.`);
    const read = parseJsonImportRow(concatByteChunks(this.#held), this.#line);
    const cause = read.kind === 'value' ? '.' : `: ${read.text}`;
    return new ImportExportError(`The JSON is broken in the row that begins in line ${this.#line}${cause}`);
  }
}
