/**
 * Makes the canonical bodies of long documents in turns, so that other requests are served in between. A document of 50 MB
 * takes more than a second, and a leader that is silent for so long would be taken for dead.
 */

import { canonicalParts, isLong } from '../../document/canonical-json.ts';
import { bodyNames } from '../../document/document.ts';
import { isJsonObject, type JsonObject } from '../../document/json-values.ts';
import { TercetError } from '../../errors.ts';
import { joinInTurns } from '../../runtime/join-in-turns.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { afterRow, nextTurn } from '../input/turns.ts';

/** Shorter requests have no long documents. */
const requestBytesMin = 262_144;
/** Characters that are encoded at once. */
const encodedLength = 262_144;

/** Undefined: the parser makes the body of this document itself. */
export function longBody(exchange: Exchange, value: unknown): Promise<Uint8Array | undefined> | undefined {
  const { headers } = exchange.request;
  const isShort =
    Number(headers['content-length'] ?? requestBytesMin) < requestBytesMin && !headers['content-encoding'];
  if (isShort || !isJsonObject(value) || !isLong(value)) return undefined;
  return makeBody(value, exchange.services.http.limits.jsonDepthMax);
}

async function makeBody(document: JsonObject, depthMax: number): Promise<Uint8Array | undefined> {
  const pieces: Uint8Array[] = [];
  let text = '';
  const encode = () => {
    pieces.push(Buffer.from(text));
    text = '';
  };
  try {
    for (const part of canonicalParts(document, bodyNames(document), depthMax)) {
      text += part;
      if (text.length < encodedLength) continue;
      encode();
      const turn = afterRow(pieces.length);
      if (turn !== undefined) await turn;
    }
  } catch (cause) {
    // The parser reports errors of the document, because it may refuse this document alone and not the whole request.
    if (cause instanceof TercetError) return undefined;
    throw cause;
  }
  encode();
  const body = await joinInTurns(pieces);
  // The next step reads the whole body again.
  await nextTurn();
  return body;
}
