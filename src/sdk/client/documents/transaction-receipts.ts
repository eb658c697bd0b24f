/**
 * The receipts by which `update` and `transact` with a key of the program count once (transaction.ts). A program that repeats such a
 * call reads other revisions, and so sends another request, which no node could recognise. So the call writes one more document, its
 * receipt. A receipt is deleted from the start: no list or query shows it, and a second deletion of it is a conflict, which stops the
 * whole repeat.
 *
 *     update('anna'), key K     idempotency-key:K         the first call with a key takes the id that all releases look for
 *     update('ben'), key K      idempotency-key:K§b3f…    another call has a receipt of its own
 *     transact(…), key K        idempotency-key:K§transact
 *
 * A repeat may write other things than the first run did, so writes do not tell two calls apart. Receipts stay after a purge of
 * their documents, so they name ids only by digests.
 */

import { invalidCallError, RequestError, undefinedIfNotFound } from '../client-errors.ts';
import { sha256Hex } from '../ids/sha256.ts';
import { documentUrlPath } from '../requests/url-paths.ts';
import type { CallOptionsWithDeadline } from '../requests/waiting.ts';
import type { DatabaseNameAndCallExecutor } from './document-lists.ts';

export interface KeyedCall extends DatabaseNameAndCallExecutor {
  readonly idempotencyKey?: string | undefined;
  /** The document of an `update`. Undefined for `transact`. */
  readonly updatedId?: string | undefined;
  readonly work: (transaction: never) => unknown;
  readonly left: () => CallOptionsWithDeadline;
}

export interface TransactionReceipt<Result> {
  readonly _id: string;
  readonly _deleted: true;
  readonly result?: Result;
  /** `transact`, or the digest of the id that `update` got. Clients up to 0.5.0 write neither this field nor those below. */
  readonly call?: string;
  /** For `transact`: digests of the first ids that its function read or replaced. */
  readonly documents?: readonly string[];
  /** Beside `documents`: the digest of the function's source text. */
  readonly code?: string;
}

export type ReceiptLookup<Result> =
  | { readonly kind: 'found'; readonly receipt: TransactionReceipt<Result> }
  | { readonly kind: 'absent'; readonly id: string };

const receiptPrefix = 'idempotency-key:';
/** One common document shows a repeat, so a few keep the receipt small. */
const namedDocumentsMax = 16;

/** Undefined for a call without a key. */
export async function lookUpReceipt<Result>(keyed: KeyedCall): Promise<ReceiptLookup<Result> | undefined> {
  const { idempotencyKey } = keyed;
  if (idempotencyKey === undefined) return undefined;
  if (!/^[ -~]{1,255}$/.test(idempotencyKey))
    throw invalidCallError('idempotencyKey must be 1 to 255 printable ASCII characters.');
  const call = callOf(keyed);
  // No key has this character.
  const [firstId, ownId] = [receiptPrefix + idempotencyKey, `${receiptPrefix}${idempotencyKey}§${call}`];
  const [first, own] = await Promise.all([firstId, ownId].map((id) => readReceipt<Result>(keyed, id)));
  // In a receipt of an earlier client, only a result shows which call it was.
  const firstCall = first?.call ?? (first?.result === undefined ? call : 'transact');
  const receipt = own ?? (firstCall === call ? first : undefined);
  return receipt ? { kind: 'found', receipt } : { kind: 'absent', id: first ? ownId : firstId };
}

/** @param namedIds the ids that the function has read or replaced */
export function buildReceipt<Result>(
  keyed: KeyedCall,
  _id: string,
  { namedIds, result }: { readonly namedIds: readonly string[]; readonly result: Result },
): TransactionReceipt<Result> {
  const documents = keyed.updatedId === undefined ? namedIds.slice(0, namedDocumentsMax).map(digestOf) : [];
  const fingerprint = documents.length > 0 && { documents, code: digestOf(String(keyed.work)) };
  return { _id, _deleted: true, result, call: callOf(keyed), ...fingerprint };
}

/**
 * Other documents alone do not show another transaction, because a repeat may choose its documents by the date, or by a query. Nor does
 * other code alone, because a repeat may follow a deployment. With both, the call is refused. It is not stored and its outcome is
 * unknown, because even then it must not count twice. @throws RequestError 422
 */
export function checkRepeatedTransaction(
  { database, work }: KeyedCall,
  { code, documents }: TransactionReceipt<unknown>,
  namedIds: readonly string[],
): void {
  if (!documents || namedIds.length === 0 || namedIds.some((id) => documents.includes(digestOf(id)))) return;
  const reason = 'A transaction on other documents has used this idempotencyKey, so this call wrote nothing.';
  if (code !== digestOf(String(work))) throw new RequestError(422, 'idempotency_key_reused', reason, 'unknown');
  // An error has a stack, which shows the call. The key may be a secret.
  console.warn(new Error(`Tercet, database "${database}": ${reason} Unless it is a repeat, give it a key of its own.`));
}

async function readReceipt<Result>({ calls, database, left }: KeyedCall, id: string) {
  const reading = calls.json<{ ok?: TransactionReceipt<Result> }[]>({
    ...left(),
    database,
    path: `/${documentUrlPath(id)}`,
    query: { open_revs: 'all' },
  });
  // A live document with this id is somebody's own. The receipt is then in conflict with it, and nothing is written.
  return (await undefinedIfNotFound(reading, true))?.find(({ ok }) => ok?._deleted)?.ok;
}

function callOf({ updatedId }: KeyedCall): string {
  return updatedId === undefined ? 'transact' : digestOf(updatedId);
}

function digestOf(text: string): string {
  return sha256Hex(new TextEncoder().encode(text)).slice(0, 24);
}
