/** Answers a device's `mayWrite`: asks a node whether it would take a document, and remembers a refusal for the time offline. */

import { hasHttpStatus, isTransientError } from '../../client/client-errors.ts';
import type { Permission } from '../ports/device-types.ts';
import type { DeviceSyncContext } from '../sync/sync-link.ts';

/** A person waits for this answer before typing. */
const permissionMs = 3_000;

export async function fetchWritePermission(
  { nodes, path, replica }: DeviceSyncContext,
  doc: object,
): Promise<Permission> {
  const { storage, user } = replica.options;
  const key = `refusal ${replica.space}`;
  let reason = storage.notes.get(key);
  try {
    const body = { user, doc: { ...doc, _attachments: undefined } };
    ({ reason } = await nodes.json<{ reason?: string }>(`${path}/_may_write`, { body, silenceMs: permissionMs }));
  } catch (error) {
    if (hasHttpStatus(error, 403)) ({ reason } = error);
    // Edits can wait for a network, for a sign-in, for the database, and for a later version of the app.
    else if (!isTransientError(error) && !hasHttpStatus(error, 401, 404, 410)) throw error;
  }
  storage.notes.set(key, reason);
  return reason === undefined ? { allowed: true } : { allowed: false, reason };
}
