/**
 * Reads the HTTP header `Idempotency-Key` for the endpoints that write documents. A client whose response was lost may
 * send the request again, to any node, and it takes effect once.
 *
 * The key enters the ids of the revisions that the request makes (database/writing/edited-revision.ts), and generated ids of documents,
 * so a repetition finds its earlier result. Each user has separate keys: an equal key of another user has no effect. Requests
 * that do not write documents ignore the header.
 *
 * Source: draft-ietf-httpapi-idempotency-key-header, without its status 422 for a key that is reused for another request. Such
 * a request makes other revisions, and is checked like any write.
 */

import { failure } from '../../../core/errors/errors.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { HttpExchange } from '../exchange/exchange.ts';

const keyLengthMax = 255;

/**
 * The key of an edit of this request. Undefined: the client sent none.
 * @param editIndex the position of the edit, if the request has several
 * @throws TercetError `bad_request`
 */
export function idempotencyKeyOf(exchange: HttpExchange, editIndex = 0): string | undefined {
  const header = exchange.header('idempotency-key');
  if (header === undefined) return undefined;
  // The header's string should have quotes, but many clients leave them out.
  const key = /^"(.*)"$/.exec(header)?.[1] ?? header;
  if (key === '' || key.length > keyLengthMax || !/^[\x20-\x7e]+$/.test(key))
    throw failure('bad_request', `Idempotency-Key must be 1 to ${keyLengthMax} printable ASCII characters.`);
  return idempotencyKeyOfEdit(exchange, key, editIndex);
}

export function idempotencyKeyOfEdit(exchange: HttpExchange, key: string, editIndex: number): string {
  const parts = JSON.stringify([exchange.principal.name ?? null, key, editIndex]);
  return sha256Digest128(Buffer.from(parts));
}
