/**
 * Local documents (`_local/…`). They have no history and are never replicated. Replications keep their checkpoints in
 * them.
 */

import { failure } from '../errors/errors.ts';
import { unlessLost } from '../store/changed-on-disk.ts';
import type { DatabaseKeys } from '../store/keys.ts';
import { keyKinds, textOf } from '../store/keys.ts';
import type { Store } from '../store/store.ts';
import type { AllDocumentsQuery } from './model.ts';
import { idRange } from './reading/all-documents.ts';
import type { Turn } from './writing/turn.ts';
import type { LocalWrite } from './writing/writes.ts';

export interface LocalDocument {
  readonly id: string;
  /** `0-1`, `0-2`, …: the number of times that it was written. */
  readonly revision: string;
  /** A canonical JSON object in UTF-8. */
  readonly body: Uint8Array;
}

export type LocalDocumentsQuery = Pick<
  AllDocumentsQuery,
  'startKey' | 'endKey' | 'inclusiveEnd' | 'descending' | 'skip' | 'limit'
>;

const countMax = 0xffff_ffff;
/**
 * The greatest count that is taken over from another replica. No document was really written more often, and a greater
 * count would soon leave no new revision to change to.
 */
const countKnownMax = 0x7fff_ffff;

type LocalVersion = Omit<LocalDocument, 'body'> & { readonly body: Uint8Array | undefined };

interface LocalContext {
  readonly store: Store;
  readonly keys: DatabaseKeys;
}

export function readLocal({ store, keys }: LocalContext, id: string): LocalDocument | undefined {
  const record = store.get(keys.ofText(keyKinds.local, id));
  return record === undefined ? undefined : decodeLocal(id, record);
}

/**
 * Writes a local document within a turn, or deletes it when there is no body. Returns the new revision.
 *
 * @throws TercetError `conflict` when `base` is not the current revision, or is impossible; `not_found` when there is
 * nothing to delete
 */
export function applyLocal(turn: Turn, context: LocalContext, write: LocalWrite): string {
  const key = context.keys.ofText(keyKinds.local, write.id);
  const current = inTurn(turn, context, write.id);
  if (write.body === undefined && current === undefined) throw failure('not_found', 'missing');
  if (write.replaces !== 'anything' && current?.revision !== write.base) throw failure('conflict');
  if (write.body === undefined) {
    turn.add({ kind: 'delete', key });
    return '0-0';
  }
  // The client may know a later revision from another replica. The new one must be later than that too.
  const [before, known] = [current?.revision, write.base].map((one) => (one === undefined ? 0 : countOf(one)));
  if (known! > Math.max(before!, countKnownMax)) throw failure('conflict');
  const count = Math.min(Math.max(before!, known!) + 1, countMax);
  turn.add({ kind: 'put', key, value: encodeLocal(count, write.body) });
  return `0-${count}`;
}

/** Writes or deletes as another replica decided, without checking the present revision. */
export function putLocal(turn: Turn, { keys }: LocalContext, { body, id, revision }: LocalVersion): void {
  const key = keys.ofText(keyKinds.local, id);
  if (body === undefined) turn.add({ kind: 'delete', key });
  else turn.add({ kind: 'put', key, value: encodeLocal(countOf(revision), body) });
}

/** Takes over another replica's version, or its deletion, if that is later than the one here. */
export function keepLaterLocal(turn: Turn, context: LocalContext, version: LocalVersion): void {
  if (isLaterLocal(version, inTurn(turn, context, version.id))) putLocal(turn, context, version);
}

/** The version that was written more often is later. Of two that were written equally often, it is the one with the greater text. */
export function isLaterLocal(version: LocalVersion, present: LocalDocument | undefined): boolean {
  if (present === undefined && version.body === undefined) return false;
  const [count, countHere] = [countOf(version.revision), present === undefined ? 0 : countOf(present.revision)];
  const isGreater = version.body === undefined || Buffer.compare(version.body, present?.body ?? noBytes) > 0;
  return count > countHere || (count === countHere && isGreater);
}

export function revisionBefore(revision: string): string {
  return `0-${Math.min(countOf(revision) - 1, countKnownMax)}`;
}

const noBytes = new Uint8Array(0);

/** The document with the changes of earlier work in this turn. */
function inTurn(turn: Turn, { keys, store }: LocalContext, id: string): LocalDocument | undefined {
  const key = keys.ofText(keyKinds.local, id);
  const pending = turn.added(key);
  // A document that the disk lost is replaced like one that never existed.
  const committed = pending === undefined ? unlessLost(() => store.get(key)) : undefined;
  const stored = pending?.kind === 'put' ? pending.value : committed;
  return stored === undefined ? undefined : decodeLocal(id, stored);
}

function countOf(revision: string): number {
  return Number(revision.slice(2));
}

export async function* localDocuments(
  { store, keys }: LocalContext,
  query: LocalDocumentsQuery,
): AsyncIterable<readonly LocalDocument[]> {
  let skip = query.skip ?? 0;
  let left = query.limit ?? Number.POSITIVE_INFINITY;
  if (left <= 0) return;
  const range = idRange(keys, keyKinds.local, query);
  for await (const entries of store.scan(range, { reverse: query.descending === true })) {
    const skipped = Math.min(skip, entries.length);
    skip -= skipped;
    const documents = entries
      .slice(skipped, skipped + Math.min(left, entries.length))
      .map(({ key, value }) => decodeLocal(textOf(key), value));
    left -= documents.length;
    if (documents.length > 0) yield documents;
    if (left === 0) return;
  }
}

function encodeLocal(count: number, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(4 + body.length);
  new DataView(bytes.buffer).setUint32(0, count);
  bytes.set(body, 4);
  return bytes;
}

export function decodeLocal(id: string, record: Uint8Array): LocalDocument {
  const count = new DataView(record.buffer, record.byteOffset).getUint32(0);
  return { id, revision: `0-${count}`, body: record.subarray(4) };
}
