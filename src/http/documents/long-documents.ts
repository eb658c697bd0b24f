/**
 * Makes the canonical bodies of long documents in turns, so that other requests are served in between. A document of 50 MB
 * takes more than a second, and a leader that is silent for so long would be taken for dead.
 */

import { bodyNames } from '../../document/document.ts';
import { canonicalParts, isLong } from '../../document/json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../../document/json/json-values.ts';
import { TercetError } from '../../errors/errors.ts';
import { joinInTurns } from '../../runtime/join-in-turns.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { Exchange } from '../exchange/exchange.ts';

/** Shorter requests have no long documents. */
const requestBytesMin = 262_144;

/** The parser throws the error, because it may refuse this document alone and not the whole request. */
export type MadeBody = Uint8Array | TercetError;

/** Undefined: the parser makes the body of this document itself. */
export function longBody(exchange: Exchange, value: unknown): Promise<MadeBody> | undefined {
  const { headers } = exchange.request;
  const isShort =
    Number(headers['content-length'] ?? requestBytesMin) < requestBytesMin && !headers['content-encoding'];
  if (isShort || !isJsonObject(value) || !isLong(value)) return undefined;
  return makeBody(exchange, value);
}

/** Stops at the limit of a document's size, because the parser refuses such a body by its length alone. */
async function makeBody({ contentLimits, services, tenant }: Exchange, document: JsonObject): Promise<MadeBody> {
  const { jsonDepthMax } = services.http.limits;
  const pieces: Uint8Array[] = [];
  let length = 0;
  try {
    for (const part of canonicalParts(document, bodyNames(document), jsonDepthMax)) {
      pieces.push(Buffer.from(part));
      length += pieces.at(-1)!.length;
      if (length > contentLimits.documentBytesMax) break;
      await yieldIfDue(tenant);
    }
  } catch (cause) {
    if (cause instanceof TercetError) return cause;
    throw cause;
  }
  const body = await joinInTurns(pieces);
  // The next step reads the whole body again.
  await yieldIfDue(tenant);
  return body;
}
