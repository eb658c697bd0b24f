/**
 * Derives the key of each edit from the idempotency key of its caller. A client whose response was lost may
 * send the request again, to any node, and it takes effect once.
 *
 * The key enters the ids of the revisions that the request makes (database/writing/edited-revision.ts), and generated ids of documents,
 * so a repetition finds its earlier result. Each user has separate keys: an equal key of another user has no effect. Requests
 * that do not write documents ignore the header.
 *
 * Source: draft-ietf-httpapi-idempotency-key-header, without its status 422 for a key that is reused for another request. Such
 * a request makes other revisions, and is checked like any write.
 */

import { failure } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { Caller } from './caller.ts';

const keyLengthMax = 255;

/**
 * The key of an edit of this request. Undefined: the client sent none.
 * @param editIndex the position of the edit, if the request has several
 * @throws TercetError `bad_request`
 */
export function idempotencyKeyOf(caller: Caller, editIndex = 0): string | undefined {
  const sent = caller.idempotencyKey;
  if (sent === undefined) return undefined;
  // The key should have quotes, but many clients leave them out.
  const key = /^"(.*)"$/.exec(sent)?.[1] ?? sent;
  if (key === '' || key.length > keyLengthMax || !/^[\x20-\x7e]+$/.test(key))
    throw failure('bad_request', `Idempotency-Key must be 1 to ${keyLengthMax} printable ASCII characters.`);
  return idempotencyKeyOfEdit(caller, key, editIndex);
}

export function idempotencyKeyOfEdit(caller: Caller, key: string, editIndex: number): string {
  const parts = JSON.stringify([caller.principal.name ?? null, key, editIndex]);
  return sha256Digest128(Buffer.from(parts));
}
