/**
 * The cluster's record of its members' releases, for member-releases.ts. It is a local document of `_users`, so the cluster's log
 * and its snapshots bring it to every node, and older releases store it without reading it.
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { releaseRecordDocumentId } from '../../storage/database/settings-document.ts';

/** By the id of a member, which names its disk. So an entry says nothing about the node that replaces the member. */
export type ReleaseRecord = Readonly<Record<string, string>>;

/** Undefined: there is none, or `_users` is being replaced or repaired. */
export function readReleaseRecord(databases: Databases): ReleaseRecord | undefined {
  try {
    const stored = databases.has('_users') ? databases.get('_users').readLocal(releaseRecordDocumentId) : undefined;
    if (stored === undefined) return undefined;
    const entries = Object.entries(JSON.parse(Buffer.from(stored.body).toString()).releases ?? {});
    // An admin can write this document like any other.
    return Object.fromEntries(entries.filter((entry): entry is [string, string] => typeof entry[1] === 'string'));
  } catch (error) {
    if (error instanceof TercetError) return undefined;
    throw error;
  }
}

/** Resolves when this node can read the record. @throws TercetError */
export async function writeReleaseRecord(databases: Databases, releases: ReleaseRecord): Promise<void> {
  const users = databases.get('_users');
  const base = users.readLocal(releaseRecordDocumentId)?.revision;
  await users.writeLocal(releaseRecordDocumentId, base, Buffer.from(JSON.stringify({ releases })));
  await users.readable(releaseRecordDocumentId);
}
