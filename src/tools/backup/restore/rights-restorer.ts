/**
 * Decides and writes the access rights (`_security`) of one database during `tercet restore`, for database-restorer.ts.
 *
 *     the database                                 has afterwards
 *     is in use, or is replaced                    the rights that it has now
 *     is missing, or empty and closed              those of the backup
 *     is a copy (`--as`) of a shared database      no people, because it would appear in their apps
 *     is a copy of a user's database               no people, because it is another user's, or has neither rule nor quota
 *
 * Users stay out of a database that gets rights, until it has all its documents.
 */

import { isDeepStrictEqual } from 'node:util';
import { isSharedDatabaseSecurity } from '../../../server/sharing/rights.ts';
import { isSystemDatabase } from '../../../storage/database/databases.ts';
import type { SecurityObject } from '../../../storage/database/model.ts';
import { adminsOnlySecurity } from '../../../storage/database/settings.ts';
import { isDbLockedByRestore } from '../../../storage/database/unfinished-restores.ts';
import {
  adminDatabaseUrlPath,
  fetchDatabaseSecurity,
  ignoreNotFound,
  requestJsonWithRetry,
} from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import type { BackupDatabaseHeader } from '../format/lines.ts';
import type { RestoreJournal } from './journal.ts';
import { sharingTemplateNameInBackup } from './templates.ts';

const closedCopy: SecurityObject = { ...adminsOnlySecurity, tercet_managers: { names: [], roles: [] } };

export interface RestoredRightsOutcome {
  readonly kind: 'kept' | 'given' | 'closed';
  readonly database: string;
  readonly now: SecurityObject;
  readonly backedUp: SecurityObject;
}

interface RightsOptions {
  readonly name: string;
  readonly journal: RestoreJournal;
  readonly settings: BackupDatabaseHeader;
  /** Undefined: the whole database is restored. */
  readonly ids: ReadonlySet<string> | undefined;
}

export class DatabaseRightsRestorer {
  readonly #node: RunningNodeClient;
  readonly #name: string;
  readonly #journal: RestoreJournal;
  readonly #isFullRestore: boolean;
  readonly #backedUp: SecurityObject;
  #kind: RestoredRightsOutcome['kind'];
  #security: SecurityObject;
  #isSaved = false;
  #hasRestoringFlag = false;

  constructor(node: RunningNodeClient, { ids, name, journal, settings }: RightsOptions) {
    this.#node = node;
    this.#name = name;
    this.#journal = journal;
    this.#isFullRestore = ids === undefined;
    this.#backedUp = withoutRestoringFlag(settings.security ?? adminsOnlySecurity);
    const isShared = isSharedDatabaseSecurity(this.#backedUp);
    const isClosed = name !== settings.database && (isShared || sharingTemplateNameInBackup(settings) !== undefined);
    this.#kind = isClosed ? 'closed' : 'given';
    this.#security = !isClosed ? this.#backedUp : isShared ? closedCopy : adminsOnlySecurity;
  }

  get outcome(): RestoredRightsOutcome {
    return { kind: this.#kind, database: this.#name, now: this.#security, backedUp: this.#backedUp };
  }

  /** Comes before the creation. A replaced database is deleted, and devices see no removal; see sharing/restore-replacements.ts. */
  async prepare(replaces: boolean): Promise<void> {
    const saved = this.#journal.savedRights(this.#name);
    this.#isSaved = replaces || saved !== undefined;
    if (!this.#isSaved) return;
    const present = await fetchDatabaseSecurity(this.#node, this.#name);
    // An earlier replacement may have ended after the deletion.
    const kept = present === undefined ? saved : await rightsToKeep(this.#node, this.#name, present, saved);
    if (kept === undefined) return;
    [this.#kind, this.#security] = ['kept', kept];
    if (!replaces) return;
    await this.#journal.saveRights(this.#name, kept);
    if (isSharedDatabaseSecurity(kept)) await this.#journal.recordReplacement(this.#name, kept);
    await ignoreNotFound(requestJsonWithRetry(this.#node, 'DELETE', adminDatabaseUrlPath(this.#name)));
  }

  /** Comes before the first document. @param inUse the present rights; undefined for a database that is as it was created */
  async applyRights(inUse: SecurityObject | undefined): Promise<void> {
    if (inUse === undefined) await this.#give();
    else this.#keep(inUse);
    // From now on the database has its rights itself, where an admin may change them.
    if (this.#isSaved) await this.#journal.saveRights(this.#name, undefined);
    if (isSharedDatabaseSecurity(this.#security)) await this.#journal.recordReplacement(this.#name, undefined);
  }

  /** Only decides the {@link outcome}, for a dry run. */
  preview(inUse: SecurityObject | undefined): void {
    const kept = inUse ?? this.#journal.savedRights(this.#name);
    if (kept !== undefined) this.#keep(kept);
  }

  async #give(): Promise<void> {
    // A system database without rights has to stay in service.
    const isUsual = isDeepStrictEqual(this.#security, adminsOnlySecurity);
    this.#hasRestoringFlag = this.#isFullRestore && !(isUsual && isSystemDatabase(this.#name));
    if (this.#hasRestoringFlag) await this.#put({ ...this.#security, tercet_restoring: true });
    else if (!isUsual) await this.#put(this.#security);
  }

  /** Leaves a database in use as it is. One with the flag `tercet_restoring` got its rights from a restore that was interrupted. */
  #keep(present: SecurityObject): void {
    this.#hasRestoringFlag = this.#isFullRestore && isDbLockedByRestore(present);
    const isAsGiven = isDeepStrictEqual(withoutRestoringFlag(present), this.#security);
    if (!isAsGiven || (this.#kind === 'given' && !this.#hasRestoringFlag)) this.#kind = 'kept';
    this.#security = withoutRestoringFlag(present);
  }

  async letUsersIn(): Promise<void> {
    if (!this.#hasRestoringFlag) return;
    const present = await fetchDatabaseSecurity(this.#node, this.#name);
    // An admin may have changed the rights meanwhile. A node that lags behind may still show those of the creation.
    if (present !== undefined && !isDeepStrictEqual(present, adminsOnlySecurity))
      this.#security = withoutRestoringFlag(present);
    await this.#put(this.#security);
  }

  #put(security: SecurityObject): Promise<unknown> {
    return requestJsonWithRetry(this.#node, 'PUT', `${adminDatabaseUrlPath(this.#name)}/_security`, security);
  }
}

/** Opens an existing database whose restore is given up. */
export async function reopenAfterAbandonedRestore(
  node: RunningNodeClient,
  name: string,
  present: SecurityObject,
  journal: RestoreJournal,
): Promise<void> {
  const rights = await rightsToKeep(node, name, present, journal.savedRights(name));
  if (!isDeepStrictEqual(rights, present))
    await requestJsonWithRetry(node, 'PUT', `${adminDatabaseUrlPath(name)}/_security`, rights);
  if (isSharedDatabaseSecurity(rights)) await journal.recordReplacement(name, undefined);
}

/** The present rights, or the saved ones of a database that an interrupted replacement has left as it was created. */
async function rightsToKeep(
  node: RunningNodeClient,
  name: string,
  present: SecurityObject,
  saved: SecurityObject | undefined,
): Promise<SecurityObject> {
  const isBare = saved !== undefined && !isDeepStrictEqual(saved, present) && (await isAsCreated(node, name, present));
  return isBare ? saved : withoutRestoringFlag(present);
}

/** Undefined for a database that is as it was created. */
export async function fetchSecurityIfDatabaseUsed(
  node: RunningNodeClient,
  name: string,
): Promise<SecurityObject | undefined> {
  const security = await requestJsonWithRetry<SecurityObject>(node, 'GET', `${adminDatabaseUrlPath(name)}/_security`);
  return (await isAsCreated(node, name, security)) ? undefined : security;
}

/** Whether the database has no document, and only admins may use it. */
async function isAsCreated(node: RunningNodeClient, name: string, security: SecurityObject): Promise<boolean> {
  if (!isDeepStrictEqual(security, adminsOnlySecurity)) return false;
  type Counts = Readonly<Record<string, unknown>>;
  const { doc_count, doc_del_count } = await requestJsonWithRetry<Counts>(node, 'GET', adminDatabaseUrlPath(name));
  return doc_count === 0 && doc_del_count === 0;
}

function withoutRestoringFlag({ tercet_restoring: _, ...security }: SecurityObject): SecurityObject {
  return security;
}
