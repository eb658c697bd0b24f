/**
 * Remembers that a device has sent edits while it was too full to record that in their entries. Such a replica must not make its
 * edits again under new rules, because a node would count them twice (core/unruled-edits.ts).
 *
 * A note says so, but pages and workers have separate notes. So they share a record too, which is written while there is room, and
 * changed by a removal. A full storage takes that, in Firefox only right after it has refused a write:
 *
 *     two pages   all offers are recorded
 *     one page    an offer is not recorded
 *     no page     only the note can tell; a worker, which cannot read it, sends nothing unrecorded, and leaves to a page the
 *                 edits that new rules concern
 */

import { isFrozen } from '../core/push-offers.ts';
import { type DevicePageScanOptions, type DeviceStorage, StorageFullError } from '../ports/storage.ts';
import type { DeviceReplica } from './device-replica.ts';

const wholeRecord = [0, 1];
const removeSecondPage = () => ({ added: [], removed: [1] });
const keyOf = ({ space }: DeviceReplica) => `offered ${space}`;
const isWorker = ({ options }: DeviceReplica) => Boolean(options.storage.notes.load);

/** Call it before the first edit. On a full storage, the replica tries again before each write. */
export async function prepareOfferRecord(replica: DeviceReplica): Promise<void> {
  const { notes, spaces } = replica.options.storage;
  if (!spaces) return;
  const [pageCount, isNoted] = [await countPages(replica), Boolean(notes.get(keyOf(replica)))];
  const added = wholeRecord.map((number) => ({ number, epoch: '', facts: { sequence: 0 }, text: '' }));
  // A page of 0.5.0 sets only the note.
  if (isNoted && pageCount > 1) await writeIfTaken(replica, 'durable', removeSecondPage);
  // A worker cannot read the note, but that matters only while an edit could be made again.
  const isDue = !isNoted && pageCount === 0 && (!isWorker(replica) || replica.pending().every(isFrozen));
  const add = () =>
    writeIfTaken(replica, 'relaxed', (found) => (found.length > 0 ? undefined : { added, removed: [] }));
  replica.beforeWrite = isDue && !(await add()) ? () => prepareOfferRecord(replica) : undefined;
}

/** Whether only a page can tell if the replica's edits may be made again. */
export async function needsPageToRedo(replica: DeviceReplica): Promise<boolean> {
  return isWorker(replica) && (await countPages(replica)) === 0;
}

export async function areAllOffersRecorded(replica: DeviceReplica): Promise<boolean> {
  const { notes, spaces } = replica.options.storage;
  const pageCount = spaces ? await countPages(replica) : wholeRecord.length;
  return !notes.get(keyOf(replica)) && (pageCount === 0 ? !isWorker(replica) : pageCount === wholeRecord.length);
}

/** False: some page or worker would not learn of the offer, so it must not be made. @throws StorageFullError */
export async function noteUnrecordedOffer(replica: DeviceReplica): Promise<boolean> {
  const { notes, spaces } = replica.options.storage;
  if (!isWorker(replica)) notes.set(keyOf(replica), 'yes');
  if (!spaces) return true;
  const pageCount = await countPages(replica);
  if (pageCount === 0) return !isWorker(replica);
  return pageCount === 1 || writeIfTaken(replica, 'durable', removeSecondPage);
}

export async function forgetOfferRecord(replica: DeviceReplica): Promise<void> {
  if (replica.options.storage.spaces) await transact(replica, 'durable', () => ({ added: [], removed: wholeRecord }));
}

async function countPages(replica: DeviceReplica): Promise<number> {
  let count = 0;
  await transact(replica, 'read', ({ length }) => {
    count = length;
    return undefined;
  });
  return count;
}

/** False when the storage is full. */
async function writeIfTaken(...write: Parameters<typeof transact>): Promise<boolean> {
  try {
    await transact(...write);
    return true;
  } catch (error) {
    if (error instanceof StorageFullError) return false;
    throw error;
  }
}

function transact(
  replica: DeviceReplica,
  access: DevicePageScanOptions['access'],
  decide: Parameters<DeviceStorage['pages']>[1],
): Promise<void> {
  return replica.options.storage.pages({ space: keyOf(replica), from: 0, limit: wholeRecord.length, access }, decide);
}
