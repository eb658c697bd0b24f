/**
 * Remembers that a device has sent edits while it was too full to record that in their entries. Such a replica must not make its
 * edits again under new rules, because a node would count them twice (core/unruled-edits.ts).
 *
 * A note says so, but pages and workers have separate notes. So they share a record of two pages too, which is written while there is
 * room. An unrecorded offer removes the second page. A full storage takes that, in Firefox only right after it has refused a write.
 *
 * A page of 0.5.0 sets only the note. So the first page lists the notes that the record may lack, and a missing record stands for
 * the replica's own note. Until a page has read them, a worker cannot tell.
 */

import { isFrozen } from '../core/push-offers.ts';
import { type DevicePageScanOptions, StorageFullError } from '../ports/storage.ts';
import type { DeviceReplica } from './device-replica.ts';

/** Whether the entries of a replica tell all offers of their edits. Only a worker gets `unknown`. */
export type OfferState = 'recorded' | 'unrecorded' | 'unknown';

interface OfferRecord {
  readonly isStored: boolean;
  readonly hasUnrecordedOffer: boolean;
  readonly unreadNotes: readonly string[];
}

/** The browser may delete notes and record, while the memory keeps the edits. */
const withUnrecordedOffer = new WeakSet<DeviceReplica>();

const keyOf = ({ space }: DeviceReplica) => `offered ${space}`;
const isWorker = ({ options }: DeviceReplica) => Boolean(options.storage.notes.load);

export async function readOfferState(replica: DeviceReplica): Promise<OfferState> {
  return stateOf(replica, await transact(replica, 'read'));
}

/** Call it before the first edit. It runs again before each write until it has found room, and while the replica has no page. */
export async function prepareOfferRecord(replica: DeviceReplica): Promise<void> {
  const again = () => prepareOfferRecord(replica);
  replica.beforeWrite = again;
  let needsPage = false;
  const hasSucceeded = await changeUnlessFull(replica, 'relaxed', (record) => {
    const state = stateOf(replica, record);
    // A note matters only while an edit could be made again. The edits for an inherited note may still be on their way.
    needsPage = state === 'unknown' && (record.isStored || !replica.pending().every(isFrozen));
    return needsPage ? undefined : { hasUnrecordedOffer: state === 'unrecorded', unreadNotes: [] };
  });
  // A replica without a page may be one whose storage the browser has deleted, and the record with it.
  if (hasSucceeded) replica.beforeWrite = needsPage ? undefined : () => (replica.pages.last ? undefined : again());
}

/** False: some page or worker would not learn of the offer, so it must not be made. @throws StorageFullError */
export async function noteUnrecordedOffer(replica: DeviceReplica): Promise<boolean> {
  if (!isWorker(replica)) replica.options.storage.notes.set(keyOf(replica), 'yes');
  const { isStored } = await transact(replica, 'read');
  const isNoted = isStored
    ? await changeUnlessFull(replica, 'durable', () => ({ hasUnrecordedOffer: true }))
    : !isWorker(replica);
  if (isNoted) withUnrecordedOffer.add(replica);
  return isNoted;
}

/** Call it before a replica gets the edits of another one whose state is `unknown`. */
export async function inheritUnreadNotes({ from, to }: Record<'from' | 'to', DeviceReplica>): Promise<void> {
  const inherited = (await transact(from, 'read')).unreadNotes;
  await transact(to, 'durable', ({ unreadNotes }) => ({ unreadNotes: [...new Set([...unreadNotes, ...inherited])] }));
}

/** For a replica without edits. The record stays, because a worker may still have the replica open. */
export async function resetOfferRecord(replica: DeviceReplica): Promise<void> {
  await changeUnlessFull(replica, 'durable', () => ({ hasUnrecordedOffer: false, unreadNotes: [] }));
}

function stateOf(replica: DeviceReplica, { hasUnrecordedOffer, unreadNotes }: OfferRecord): OfferState {
  const { notes } = replica.options.storage;
  const isNoted = [keyOf(replica), ...unreadNotes].some((key) => notes.get(key));
  if (hasUnrecordedOffer || isNoted) withUnrecordedOffer.add(replica);
  if (withUnrecordedOffer.has(replica)) return 'unrecorded';
  return isWorker(replica) && unreadNotes.length > 0 ? 'unknown' : 'recorded';
}

/** False when the storage is full. */
async function changeUnlessFull(...change: Parameters<typeof transact>): Promise<boolean> {
  try {
    await transact(...change);
    return true;
  } catch (error) {
    if (error instanceof StorageFullError) return false;
    throw error;
  }
}

/** Gives the record as it was. Only a storage with `spaces` is shared with workers, so another one keeps no record. */
async function transact(
  replica: DeviceReplica,
  access: DevicePageScanOptions['access'],
  decide?: (record: OfferRecord) => Partial<Omit<OfferRecord, 'isStored'>> | undefined,
): Promise<OfferRecord> {
  const { storage } = replica.options;
  let record: OfferRecord = { isStored: false, hasUnrecordedOffer: false, unreadNotes: [keyOf(replica)] };
  if (!storage.spaces) return record;
  await storage.pages({ space: keyOf(replica), from: 0, limit: 2, access }, (found) => {
    const stored = new Map(found.map(({ number, text }) => [number, text]));
    if (stored.has(0))
      record = { isStored: true, hasUnrecordedOffer: !stored.has(1), unreadNotes: JSON.parse(stored.get(0) || '[]') };
    const change = decide?.(record);
    if (!change) return undefined;
    const { hasUnrecordedOffer, unreadNotes } = { ...record, ...change };
    const list = unreadNotes.length > 0 ? JSON.stringify(unreadNotes) : '';
    const texts = hasUnrecordedOffer ? [list] : [list, ''];
    // A full storage refuses any added page, so the equal ones stay.
    const added = texts
      .map((text, number) => ({ number, epoch: '', facts: { sequence: 0 }, text }))
      .filter(({ number, text }) => stored.get(number) !== text);
    const removed = found.filter(({ number, text }) => texts[number] !== text).map(({ number }) => number);
    return added.length + removed.length > 0 ? { added, removed } : undefined;
  });
  return record;
}
