/**
 * Makes and parses the names of shared databases, `{template}-{creator}-{id}`, for the client and the browser device.
 * The name proves its creator, so a device can choose it offline. Nodes parse it in sharing/shared-database-names.ts.
 */

import { invalidCallError } from '../client-errors.ts';
import { generateAscendingId } from '../ids/random-ids.ts';
import { portableDigest128 } from '../ids/sha256.ts';

/** The creator in a name that a device has chosen while nobody was signed in. No person has the empty name. */
export const anonymousDatabaseCreatorHash = sharedDatabaseCreatorHashOf('');

const sharedName = /^([a-z][a-z\d_-]{0,31})-([\da-f]{32})-[a-z\d_-]{1,64}$/;

/** @throws RequestError 400 */
export function newSharedDatabaseName(template: string, user: string | undefined, id = generateAscendingId()): string {
  const name = `${template}-${sharedDatabaseCreatorHashOf(user)}-${id}`;
  if (typeof id !== 'string' || parseSharedDatabaseName(name)?.template !== template)
    throw invalidCallError('A template has up to 32 and an id up to 64 of a-z, 0-9, _ and -.', 'illegal_database_name');
  return name;
}

export function sharedDatabaseCreatorHashOf(user = ''): string {
  return portableDigest128(new TextEncoder().encode(user));
}

/** Undefined for a name of another form. */
export function parseSharedDatabaseName(
  name: string,
): { readonly template: string; readonly creator: string } | undefined {
  const [, template, creator] = sharedName.exec(name) ?? [];
  return template ? { template, creator: creator! } : undefined;
}
