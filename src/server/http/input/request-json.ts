/** Parses the JSON bodies of HTTP requests for all endpoints, large ones in time slices, with CouchDB's errors. */

import { isUtf8 } from 'node:buffer';
import {
  CharsetDecodingError,
  decodeCharsetInChunks,
  detectNonUtf8Charset,
  isUtf16Charset,
} from '../../../core/document/charsets.ts';
import { parseLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { JsonParseError } from '../../../core/document/json/lossless-json-parser.ts';
import { failure } from '../../../core/errors/errors.ts';
import { concatBuffersYielding } from '../../../core/runtime/concat-buffers.ts';
import { runInTimeSlices, type Tenant } from '../../../core/runtime/time-slices.ts';
import { jsonParseChunkBytes, parseJsonIncrementally } from './incremental-json.ts';
import { estimateJsonMemory, type JsonMemoryEstimate } from './json-memory-estimate.ts';

const byteOrderMark = Buffer.from('\ufeff');

/**
 * @param depthMax how many arrays and objects may be nested
 * @param contentType may name an encoding
 * @throws TercetError `bad_request`
 */
export function parseRequestJson(bytes: Uint8Array, depthMax: number, contentType?: string): unknown {
  if (bytes.length === 0) throw failure('bad_request', 'Missing request body');
  try {
    return parseLosslessJson(bytes, { depthMax, charset: charsetOf(contentType), ordered: '_attachments' });
  } catch (cause) {
    throw refusalFor(cause);
  }
}

export interface LargeJsonParseOptions {
  readonly depthMax: number;
  readonly contentType?: string | undefined;
  readonly tenant: Tenant;
  /** Gets the growing memory estimate of the text before any of it is parsed, and throws to refuse it. */
  admit(estimate: JsonMemoryEstimate): void;
}

/** As parseRequestJson, in time slices. @throws TercetError `bad_request`, and what `admit` throws */
export async function parseLargeRequestJson(bytes: Buffer, options: LargeJsonParseOptions): Promise<unknown> {
  const charset = charsetOf(options.contentType);
  const encoding = isUtf16Charset(charset) || !isUtf8(bytes) ? detectNonUtf8Charset(bytes, charset) : undefined;
  try {
    if (encoding === undefined) return await runInTimeSlices(options.tenant, estimateAndParse(bytes, options));
    const parts = await runInTimeSlices(options.tenant, utf8Parts(bytes, encoding, options));
    return await runInTimeSlices(
      options.tenant,
      estimateAndParse(await concatBuffersYielding(parts.splice(0)), options),
    );
  } catch (cause) {
    throw refusalFor(cause);
  }
}

function* utf8Parts(
  bytes: Buffer,
  encoding: string,
  { admit }: LargeJsonParseOptions,
): Generator<void, Buffer[], void> {
  const parts: Buffer[] = [];
  let length = 0;
  for (const text of decodeCharsetInChunks(encoding, bytes, jsonParseChunkBytes)) {
    parts.push(Buffer.from(text));
    length += parts.at(-1)!.length;
    // The parts and their joined copy exist at the same time.
    admit({ bytes: 2 * length, widestObjectFields: 0 });
    yield;
  }
  return parts;
}

function* estimateAndParse(bytes: Buffer, { admit, depthMax }: LargeJsonParseOptions): Generator<void, unknown, void> {
  for (const estimate of estimateJsonMemory(bytes, depthMax)) yield admit(estimate);
  if (bytes.length <= jsonParseChunkBytes) return parseRequestJson(bytes, depthMax);
  const hasBom = bytes.subarray(0, byteOrderMark.length).equals(byteOrderMark);
  return yield* parseJsonIncrementally(bytes.subarray(hasBom ? byteOrderMark.length : 0), depthMax);
}

function refusalFor(cause: unknown): unknown {
  const isSyntax =
    cause instanceof CharsetDecodingError || (cause instanceof JsonParseError && cause.kind === 'syntax');
  // The message begins with CouchDB's words, because clients and people search for them.
  if (isSyntax) return failure('bad_request', `invalid UTF-8 JSON: ${cause.message}.`);
  return cause instanceof JsonParseError ? failure('bad_request', cause.message) : cause;
}

/** `application/json; charset="ISO-8859-1"` names ISO-8859-1. */
function charsetOf(contentType: string | undefined): string | undefined {
  return contentType === undefined ? undefined : /;\s*charset\s*=\s*"?([^\s";]+)/i.exec(contentType)?.[1];
}
