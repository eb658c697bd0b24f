/**
 * Decodes the bytes of an import file into text, for import-file.ts. It unpacks gzip, names the binary files that people
 * try, and tells UTF-8, UTF-16 and Korean Windows' CP949 apart. Other encodings look too much alike, so the person has to
 * name them.
 */

import { detectUtf16ByBom } from '../../core/document/charsets.ts';
import {
  type ByteStream,
  concatByteChunks,
  countLineFeeds,
  createEnoughBytesPredicate,
  iterateByteStream,
  peekAsyncIterator,
  withLineFeeds,
} from './byte-streams.ts';
import { ImportExportError, quoteForImportMessage } from './rows.ts';

/** Gives U+FFFD for bytes that the encoding does not have. A call without bytes ends the text. */
export type StreamingTextDecoder = (bytes?: Uint8Array) => string;
/** @param encoding its name in the Encoding Standard, such as `euc-kr`, which there means CP949 */
export type TextDecoderFactory = (encoding: string) => StreamingTextDecoder;

const sampleBytes = 65_536;
const replacement = /\ufffd/;
/** The Encoding Standard reads a byte that a code page of Windows leaves free as a control character, which no text has. */
const replacementOrFreeByte = /[\ufffd\x80-\x9f]/;
const signatureBytes = 16;

/** By their first bytes, in hexadecimal. */
const otherFiles: readonly (readonly [start: RegExp, what: string])[] = [
  [/^504b0304/, 'a ZIP archive or a workbook: unpack it, or save the sheet as CSV'],
  [/^d0cf11e0/, 'a workbook: save the sheet as CSV'],
  [/^fffe0000/, 'in UTF-32: save it as UTF-8'],
  [/^(?:28b52ffd|fd377a585a00|425a683.314159|377abcaf)/, 'packed with zstd, xz, bzip2 or 7-Zip: unpack it'],
  [/^53514c69746520666f726d6174203300/, 'a database of SQLite: export a table as JSON or CSV'],
  [/^5041523115/, 'in Parquet: convert it to JSON lines'],
  [/^(?:6de29981|.{6}00..5f696400)/, 'BSON, as mongodump writes it: use mongoexport, or convert it with bsondump'],
  // The seventh byte of a log is the type of its first record. UTF-16 may have that byte too.
  [
    /^(?!fffe|feff|00|..00).{12}0[12]/,
    "a log of LevelDB, such as Firestore's managed export: export the documents as JSON",
  ],
];

/** No part ends between the two halves of a CRLF. @throws ImportExportError */
export async function* decodeFileText(
  bytes: ByteStream,
  named: string | undefined,
  decoders: TextDecoderFactory = standardDecoder,
): AsyncGenerator<string> {
  let line = 1;
  let isFirst = true;
  let held = '';
  for await (const part of detectAndDecode(gunzipIfCompressed(iterateByteStream(bytes)), named, decoders)) {
    if (typeof part !== 'string') {
      if (held !== '') yield held;
      const at = line + held.length;
      throw new ImportExportError(`Line ${at} is not in ${part.notIn}. The file has another encoding.`, 'encoding');
    }
    if (part === '') continue;
    const whole = held + (isFirst ? part.replace(/^\ufeff/, '') : part);
    isFirst = false;
    held = whole.endsWith('\r') ? '\r' : '';
    const text = whole.slice(0, whole.length - held.length);
    line += countLineFeeds(withLineFeeds(text));
    yield text;
  }
  if (held !== '') yield held;
}

async function* gunzipIfCompressed(source: AsyncGenerator<Uint8Array>): AsyncGenerator<Uint8Array> {
  const { all, first } = await peekAsyncIterator(source, createEnoughBytesPredicate(2));
  const [one, two] = concatByteChunks(first);
  if (one !== 0x1f || two !== 0x8b) return yield* all;
  const { readable, writable } = new DecompressionStream('gzip');
  const writer = writable.getWriter();
  let unread: { readonly cause: unknown } | undefined;
  // Node's `pipeTo` would read thousands of chunks ahead. A failure of the writer also reaches the reader below.
  const feed = async () => {
    for await (const chunk of all) {
      const isTaken = await writer.write(chunk as Uint8Array<ArrayBuffer>).then(
        () => true,
        () => false,
      );
      if (!isTaken) return;
    }
    await writer.close().catch(() => undefined);
  };
  feed().catch((cause: unknown) => {
    unread = { cause };
    return writer.abort(cause).catch(() => undefined);
  });
  try {
    yield* iterateByteStream(readable);
  } catch {
    throw unread?.cause ?? new ImportExportError('The gzip file is damaged or incomplete.');
  }
}

type Decoded = string | { readonly notIn: string };

async function* detectAndDecode(
  source: AsyncGenerator<Uint8Array>,
  named: string | undefined,
  decoders: TextDecoderFactory,
): AsyncGenerator<Decoded> {
  const { all, first } = await peekAsyncIterator(source, createEnoughBytesPredicate(signatureBytes));
  const start = concatByteChunks(first).subarray(0, signatureBytes);
  const hex = Array.from(start, (byte) => byte.toString(16).padStart(2, '0')).join('');
  // UTF-16 without a byte-order mark can begin with any bytes.
  const other = named?.includes('16') ? undefined : otherFiles.find(([begin]) => begin.test(hex));
  if (other !== undefined) throw new ImportExportError(`The file is ${other[1]}.`);
  const bomEncoding = hex.startsWith('efbbbf') ? 'utf-8' : detectUtf16ByBom(start);
  const known = bomEncoding ?? (named === undefined ? wideEncoding(start) : standardName(named));
  if (known !== undefined) return yield* decodeAs(known, all, decoders);
  // ASCII is the same in the remaining encodings, and the first other letter may come late in the file.
  const ascii = new TextDecoder();
  for await (const chunk of all) {
    const end = chunk.findIndex((byte) => byte > 0x7f);
    yield ascii.decode(end < 0 ? chunk : chunk.subarray(0, end));
    if (end < 0) continue;
    const rest = await peekAsyncIterator(prepend(chunk.subarray(end), all), createEnoughBytesPredicate(sampleBytes));
    const sample = concatByteChunks(rest.first).subarray(0, sampleBytes);
    yield* decodeAs(isKorean(sample) ? 'euc-kr' : 'utf-8', rest.all, decoders);
  }
}

async function* prepend(first: Uint8Array, rest: AsyncGenerator<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield first;
  yield* rest;
}

async function* decodeAs(
  encoding: string,
  source: AsyncGenerator<Uint8Array>,
  decoders: TextDecoderFactory,
): AsyncGenerator<Decoded> {
  const isUnicode = encoding.startsWith('utf-');
  const decode = isUnicode ? standardDecoder(encoding) : decoders(encoding);
  // Unicode can hold U+FFFD itself, so there only a strict decoder tells whether it stands for a fault.
  const strict = isUnicode ? standardDecoder(encoding, true) : undefined;
  const fault = encoding.startsWith('windows-') ? replacementOrFreeByte : replacement;
  function* step(bytes?: Uint8Array): Generator<Decoded> {
    const text = decode(bytes);
    const isValid = strict === undefined ? !fault.test(text) : accepts(strict, bytes);
    if (isValid) return yield text;
    yield text.slice(0, text.search(fault));
    yield { notIn: encoding === 'euc-kr' ? 'CP949' : encoding.toUpperCase() };
  }
  for await (const chunk of source) yield* step(chunk);
  yield* step();
}

/** It keeps U+FEFF, because it may begin in the middle of a file, where that is a letter of the text. */
function standardDecoder(encoding: string, fatal = false): StreamingTextDecoder {
  const decoder = new TextDecoder(encoding, { fatal, ignoreBOM: true });
  return (bytes) => decoder.decode(bytes, { stream: bytes !== undefined });
}

function accepts(strict: StreamingTextDecoder, bytes: Uint8Array | undefined): boolean {
  try {
    strict(bytes);
    return true;
  } catch {
    // A strict decoder throws only for bytes that are not in its encoding.
    return false;
  }
}

function standardName(name: string): string {
  try {
    return new TextDecoder(name.replace(/^(?:cp|ms)-?949$/i, 'euc-kr')).encoding;
  } catch {
    throw new ImportExportError(`${quoteForImportMessage(name)} is no known encoding.`, 'encoding');
  }
}

/** UTF-16 without a byte-order mark has a zero beside each ASCII letter. */
function wideEncoding([first, second]: Uint8Array): string | undefined {
  if (first === 0) return second === 0 ? undefined : 'utf-16be';
  return second === 0 ? 'utf-16le' : undefined;
}

/**
 * Korean text consists mostly of the 2,350 common syllables, which lie in one block of CP949. The bytes of Western, Chinese
 * and Japanese text mostly lie outside of it.
 */
function isKorean(sample: Uint8Array): boolean {
  if (accepts(standardDecoder('utf-8', true), sample)) return false;
  let common = 0;
  let others = 0;
  for (let at = 0; at < sample.length; at += 1) {
    const lead = sample[at]!;
    if (lead <= 0x7f) continue;
    at += 1;
    const isHigh = (sample[at] ?? 0) >= 0xa1;
    const isPunctuation = isHigh && lead >= 0xa1 && lead < 0xb0;
    if (isHigh && lead >= 0xb0 && lead <= 0xc8) common += 1;
    else if (!isPunctuation) others += 1;
  }
  return common >= 2 && common > 2 * others;
}
