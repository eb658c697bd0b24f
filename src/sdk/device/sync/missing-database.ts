/** Creates the database of a browser replica that was opened with `create`, when a pull (pulling.ts) finds none. */

import { hasHttpStatus } from '../../client/client-errors.ts';
import { databaseCreationBody } from '../../client/strategies/database-creation-body.ts';
import type { DeviceSyncContext } from './sync-link.ts';

export async function createMissingDatabase(link: DeviceSyncContext, notFound: unknown): Promise<void> {
  const { create = {}, nodes, path, replica, signal } = link;
  await nodes.json(path, { method: 'PUT', body: databaseCreationBody(create) ?? {}, signal }).catch((cause) => {
    // A person who is signed in and may not create databases learns that this one is missing.
    if (!hasHttpStatus(cause, 412))
      throw replica.options.user !== undefined && hasHttpStatus(cause, 401) ? notFound : cause;
  });
}
