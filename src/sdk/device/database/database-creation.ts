/**
 * Brings a shared database that a device has made to the nodes: first the database, then the title that it got meanwhile.
 * The database's sync, the sync of the list and the sharing calls all call this.
 *
 * 1. The initial title changes only while the database is `new`, and is sent only afterwards. So a repeated request has the same title.
 * 2. The nodes take an initial title only for a database that never had one. So it replaces no title of another device.
 */

import { hasHttpStatus } from '../../client/client-errors.ts';
import { catchHandlerForStatus } from '../../client/people/sharing-requests.ts';
import { awaitWithDeadline } from '../../client/requests/waiting.ts';
import type { DeviceReplicaOptions } from '../storage/device-replica.ts';
import { transactOnSharedDatabaseList } from '../storage/shared-listing.ts';
import type { DeviceHttpClient } from '../sync/device-http-client.ts';

type DatabaseCreationOptions = DeviceReplicaOptions & {
  readonly nodes: DeviceHttpClient;
  readonly signal?: AbortSignal | undefined;
};

/** The latest attempt of a device for each database. A second request beside it would be refused, which browsers log. */
const attempts = new WeakMap<DeviceHttpClient, Map<string, Promise<unknown>>>();

/** Gives whether the database was new. */
export async function createPendingDatabaseOnServer(options: DatabaseCreationOptions): Promise<boolean> {
  const { database, nodes, signal } = options;
  if (!(await isDatabaseNew(options))) return false;
  const ofDevice = attempts.get(nodes) ?? attempts.set(nodes, new Map()).get(nodes)!;
  const earlier = Promise.allSettled([ofDevice.get(database)]);
  const attempt = awaitWithDeadline(earlier, { signal, deadlineMs: Infinity }).then(() => create(options));
  ofDevice.set(database, attempt);
  await attempt.finally(() => ofDevice.get(database) === attempt && ofDevice.delete(database));
  return true;
}

async function isDatabaseNew(options: DeviceReplicaOptions): Promise<boolean> {
  return (await transactOnSharedDatabaseList(options)).rights[options.database] === 'new';
}

async function create(options: DatabaseCreationOptions): Promise<void> {
  const { database, nodes, onFault, signal, user } = options;
  if (!(await isDatabaseNew(options))) return;
  // A database that exists already is the person's own, from another device or an earlier attempt.
  await nodes.json(`/${database}`, { method: 'PUT', signal, user }).catch(catchHandlerForStatus(412));
  await transactOnSharedDatabaseList(options, ({ rights }) => rights[database] === 'new' && { [database]: 'manage' });
  // The documents do not wait for a title that fails. The sync of the list sends it again.
  await sendInitialDatabaseTitle(options).catch(onFault);
}

/** Gives false while no node is able to take it. */
export async function sendInitialDatabaseTitle(options: DatabaseCreationOptions): Promise<boolean> {
  const { database, nodes, onFault, signal, user } = options;
  const { initialTitles, rights } = await transactOnSharedDatabaseList(options);
  const title = initialTitles?.[database];
  // Invariant 1. A database that the person has lost keeps its title on the device.
  if (title === undefined || rights[database] === 'new' || rights[database] === 'none') return true;
  let answer: { readonly title?: string } = {};
  try {
    // A person who no longer manages the database has no say in its title.
    if (rights[database] !== 'read' && rights[database] !== 'write')
      answer = await nodes.json(`/${database}/_title`, { method: 'PUT', body: { title, initial: true }, signal, user });
  } catch (error) {
    // A proxy or a node of an earlier release may refuse it too. So only a list tells that the database or the right is gone.
    if (!hasHttpStatus(error, 400, 403, 404)) throw error;
    onFault(error);
    return false;
  }
  await transactOnSharedDatabaseList(
    options,
    (now) => now.initialTitles?.[database] === title && {},
    (now) => ({
      // A title that a list has brought meanwhile is at least as new as the answer.
      titles: { ...now.titles, [database]: now.titles?.[database] ?? answer.title },
      initialTitles: { ...now.initialTitles, [database]: undefined },
    }),
  );
  return true;
}
