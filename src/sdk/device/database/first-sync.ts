/**
 * Lets a device's calls wait while a first sync can still bring documents, which is while `sync.isLoading`. Afterwards the call
 * goes on as it would offline. Only closing the database fails a wait, because the caller would take "not loaded" for "not there".
 *
 * A wait also ends when the sync has stalled. That is a state of the database and no timeout of the call, so a node that hangs
 * delays many calls in a row only once.
 */

import { invalidCallError } from '../../client/client-errors.ts';
import { abortableSleep } from '../../client/requests/waiting.ts';
import type { Call } from '../../client/types/client-types.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import type { DeviceDatabaseView } from './database-views.ts';
import { deviceIdBytesMax } from './input-checks.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';

export const deviceDeadlineMsDefault = 30_000;

/** @param hasArrived ends the wait early. It is asked after each change. @throws the signal's reason, or RequestError 400 `closed` */
export async function waitForFirstSync<Body>(
  database: OpenedDeviceDatabase<Body>,
  view: DeviceDatabaseView,
  { deadlineMs = deviceDeadlineMsDefault, signal }: Call,
  hasArrived = () => false,
): Promise<void> {
  const wasClosed = database.isClosed;
  await database.loaded();
  // A closed device works as an offline one.
  if (wasClosed) return;
  const isOver = () => !database.isLoading(view) || database.isStalled || hasArrived();
  let stop = () => {};
  const listen = (wake: () => void) => {
    stop = database.subscribe(() => (database.isClosed || isOver()) && wake());
  };
  if (!database.isClosed && !isOver()) await abortableSleep(deadlineMs, signal, listen).finally(() => stop());
  if (database.isClosed && !isOver())
    throw invalidCallError('The database was closed during its first sync.', 'closed');
}

/** Waits until the device has the document or its deletion, or a node has answered that there is none. */
export function waitForDocument<Body>(
  database: OpenedDeviceDatabase<Body>,
  view: DeviceDatabaseView,
  id: string,
  call: Call,
): Promise<void> {
  let askedOf: DeviceReplica | undefined;
  let listedBy: DeviceReplica | undefined;
  return waitForFirstSync(database, view, call, () => {
    const { replica } = database.link;
    const { lookups, refillsFrom } = replica.pages.facts;
    // No document has such an id, and a node might refuse the pull that names it.
    if (replica.pages.entry(id).history || id.length > deviceIdBytesMax) return true;
    if (lookups?.includes(id)) listedBy = replica;
    else if (listedBy === replica) return true;
    // A short first sync is stored in one step, so only a long one is seen in the middle.
    else if (refillsFrom !== undefined && askedOf !== replica && !database.isClosed) {
      askedOf = replica;
      addLookup(replica, id).catch(replica.options.onFault);
    }
    return false;
  });
}

/** The pull takes the id off the list when it stores the node's answer. */
function addLookup(replica: DeviceReplica, id: string): Promise<void> {
  return replica.change(
    ({ facts: { lookups = [], refillsFrom } }) =>
      refillsFrom === undefined || lookups.includes(id) ? undefined : { facts: { lookups: [...lookups, id] } },
    'relaxed',
  );
}
