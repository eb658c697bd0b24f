/** Parses JSON from requests. An error names the cause and the place, in CouchDB's shape. */

import { isUtf8 } from 'node:buffer';
import { limits } from '../../config/config.ts';
import { isLong } from '../../document/json/canonical-json.ts';
import { JsonFault } from '../../document/json/json-reader.ts';
import { readJsonText } from '../../document/json/json-text.ts';
import { isJsonObject, namesInOrder } from '../../document/json/json-values.ts';
import { decodeParts, EncodingFault, isWide, otherEncoding } from '../../document/text/text-encoding.ts';
import { failure } from '../../errors/errors.ts';
import { joinInTurns } from '../../runtime/join-in-turns.ts';
import { runInSlices, type Tenant } from '../../runtime/time-slices.ts';
import type { JsonObject } from '../../services/services.ts';
import { type JsonWeight, weighJson } from './json-weight.ts';
import { partBytes, readLongJson } from './long-json.ts';

/** No endpoint knows a tenth as many. */
const parametersMax = 1_000;
const byteOrderMark = Buffer.from('\ufeff');

/**
 * @param depthMax how many arrays and objects may be nested
 * @param contentType may name an encoding
 * @throws TercetError `bad_request`
 */
export function parseJson(bytes: Uint8Array, depthMax: number, contentType?: string): unknown {
  if (bytes.length === 0) throw failure('bad_request', 'Missing request body');
  try {
    return readJsonText(bytes, { depthMax, charset: charsetOf(contentType), ordered: '_attachments' });
  } catch (cause) {
    throw refusalFor(cause);
  }
}

export interface LongJsonRules {
  readonly depthMax: number;
  readonly contentType?: string | undefined;
  readonly tenant: Tenant;
  /** Hears the growing weight of the text before any of it is parsed, and throws to refuse it. */
  admit(weight: JsonWeight): void;
}

/** As parseJson, in time slices. @throws TercetError `bad_request`, and what `admit` throws */
export async function parseLongJson(bytes: Buffer, rules: LongJsonRules): Promise<unknown> {
  const charset = charsetOf(rules.contentType);
  const encoding = isWide(charset) || !isUtf8(bytes) ? otherEncoding(bytes, charset) : undefined;
  try {
    if (encoding === undefined) return await runInSlices(rules.tenant, weighAndRead(bytes, rules));
    const parts = await runInSlices(rules.tenant, utf8Parts(bytes, encoding, rules));
    return await runInSlices(rules.tenant, weighAndRead(await joinInTurns(parts.splice(0)), rules));
  } catch (cause) {
    throw refusalFor(cause);
  }
}

function* utf8Parts(bytes: Buffer, encoding: string, { admit }: LongJsonRules): Generator<void, Buffer[], void> {
  const parts: Buffer[] = [];
  let length = 0;
  for (const text of decodeParts(encoding, bytes, partBytes)) {
    parts.push(Buffer.from(text));
    length += parts.at(-1)!.length;
    // The parts and their joined copy exist at the same time.
    admit({ bytes: 2 * length, members: 0 });
    yield;
  }
  return parts;
}

function* weighAndRead(bytes: Buffer, { admit, depthMax }: LongJsonRules): Generator<void, unknown, void> {
  for (const weight of weighJson(bytes, depthMax)) yield admit(weight);
  if (bytes.length <= partBytes) return parseJson(bytes, depthMax);
  const isMarked = bytes.subarray(0, byteOrderMark.length).equals(byteOrderMark);
  return yield* readLongJson(bytes.subarray(isMarked ? byteOrderMark.length : 0), depthMax);
}

function refusalFor(cause: unknown): unknown {
  const isSyntax = cause instanceof EncodingFault || (cause instanceof JsonFault && cause.kind === 'syntax');
  // The message begins with CouchDB's words, because clients and people search for them.
  if (isSyntax) return failure('bad_request', `invalid UTF-8 JSON: ${cause.message}.`);
  return cause instanceof JsonFault ? failure('bad_request', cause.message) : cause;
}

/** `application/json; charset="ISO-8859-1"` names ISO-8859-1. */
function charsetOf(contentType: string | undefined): string | undefined {
  return contentType === undefined ? undefined : /;\s*charset\s*=\s*"?([^\s";]+)/i.exec(contentType)?.[1];
}

/** @throws TercetError `bad_request` if the value is not an object */
export function asObject(value: unknown, reason = 'Request body must be a JSON object'): JsonObject {
  if (!isJsonObject(value)) throw failure('bad_request', reason);
  return value;
}

/** An own member of the object: `__proto__` and inherited names get no special treatment. */
export function member(object: JsonObject, name: string): unknown {
  return Object.hasOwn(object, name) ? object[name] : undefined;
}

/** A value that is short enough to be looked at, copied and shown in one step. @throws TercetError `too_large` */
export function short<Value>(value: Value): Value {
  if (!isLong(value, limits.parameterBytesMax)) return value;
  const reason = `A key or the other parameters have more than ${limits.parameterBytesMax} bytes (parameterBytesMax).`;
  throw failure('too_large', reason, { limit: 'parameterBytesMax' });
}

/** The parameters in a body, without its `long` members, which have limits of their own. @throws as {@link short} */
export function shortBeside(body: JsonObject, long: readonly string[]): JsonObject {
  const names = namesInOrder(body);
  if (names.length > parametersMax)
    throw failure('too_large', `The request has more than ${parametersMax} parameters.`);
  return short(Object.fromEntries(names.flatMap((name) => (long.includes(name) ? [] : [[name, body[name]]]))));
}
