/**
 * Encodes long documents as canonical JSON in time slices, for all writes of clients, so that other requests are
 * served in between. A document of 50 MB takes over a second, and a leader that is silent so long is taken for dead.
 */

import { bodyFieldNamesOf } from '../../core/document/document.ts';
import { canonicalJsonChunks, isLargeJsonValue } from '../../core/document/json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { concatBuffersYielding } from '../../core/runtime/concat-buffers.ts';
import { yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import type { Caller } from './caller.ts';

/** The parser throws the error, because it may refuse this document alone and not the whole request. */
export type CanonicalJsonBodyOrError = Uint8Array | TercetError;

/**
 * Undefined: the parser makes the body of this document itself.
 * @param mayExceedRequest the request had only a delta or a part of it, and so may be much shorter
 */
export function canonicalizeLargeDocument(
  caller: Caller,
  value: unknown,
  mayExceedRequest = false,
): Promise<CanonicalJsonBodyOrError> | undefined {
  if ((caller.hasShortArguments && !mayExceedRequest) || !isJsonObject(value) || !isLargeJsonValue(value))
    return undefined;
  return canonicalizeInSlices(caller, value);
}

/** Stops at the limit of a document's size, because the parser refuses such a body by its length alone. */
async function canonicalizeInSlices(
  { contentLimits, services, tenant }: Caller,
  document: JsonObject,
): Promise<CanonicalJsonBodyOrError> {
  const { jsonDepthMax } = services.http.limits;
  const pieces: Uint8Array[] = [];
  let length = 0;
  try {
    for (const part of canonicalJsonChunks(document, bodyFieldNamesOf(document), jsonDepthMax)) {
      pieces.push(Buffer.from(part));
      length += pieces.at(-1)!.length;
      if (length > contentLimits.documentBytesMax) break;
      await yieldIfTimeSliceOver(tenant);
    }
  } catch (cause) {
    if (cause instanceof TercetError) return cause;
    throw cause;
  }
  const body = await concatBuffersYielding(pieces);
  // The next step reads the whole body again.
  await yieldIfTimeSliceOver(tenant);
  return body;
}
