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

import type { DocumentEdit } from '../../database/model.ts';
import { parseRevision } from '../../document/graph/revision.ts';
import { failure } from '../../errors/errors.ts';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { HttpExchange } from '../exchange/exchange.ts';

const keyLengthMax = 255;
/** Applications do not choose such a key by chance, as they might choose one that merely ends with a revision. */
const followingKeyPattern = /^[0-9a-f]{32}\.follows\.(\d{1,16}-[0-9a-f]{32})$/;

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
  return keyOfEdit(exchange, key, editIndex);
}

function keyOfEdit(exchange: HttpExchange, key: string, editIndex: number): string {
  const parts = JSON.stringify([exchange.principal.name ?? null, key, editIndex]);
  return sha256Digest128(Buffer.from(parts));
}

/**
 * Adds the earlier write that the key of the typed client names (client/previous-writes.ts). The id of the revision covers
 * the key, so all nodes that make the revision know the same earlier write.
 */
export function withFollowedWrite(exchange: HttpExchange, edits: readonly DocumentEdit[]): readonly DocumentEdit[] {
  const named = edits.length === 1 ? followingKeyPattern.exec(exchange.header('idempotency-key') ?? '') : null;
  return named ? [{ ...edits[0]!, follows: parseRevision(named[1]!) }] : edits;
}

/**
 * A client that coordinates has each replica make its edit, and under `fields` each would count. Its parameter `write_key` makes
 * them one revision. Other databases ignore the parameter, because equal edits are one revision there.
 * @throws TercetError `bad_request`
 */
export function withCoordinatorKey(exchange: HttpExchange, edit: DocumentEdit, editIndex: number): DocumentEdit {
  if (edit.idempotencyKey !== undefined) return edit;
  const key = exchange.query.get('write_key');
  if (key) return { ...edit, idempotencyKey: keyOfEdit(exchange, key, editIndex) };
  throw failure(
    'bad_request',
    'In a database with `fields`, an edit with coordinator=client needs an Idempotency-Key.',
  );
}
