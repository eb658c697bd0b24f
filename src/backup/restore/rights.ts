/**
 * Gives one database of a restore its `_security`.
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
import { call, pathOf, securityOf, unlessMissing } from '../../admin/database-calls.ts';
import type { RunningNode } from '../../admin/running-node.ts';
import { isSystemDatabase } from '../../database/databases.ts';
import type { SecurityObject } from '../../database/model.ts';
import { adminsOnly } from '../../database/settings.ts';
import { isClosedByRestore } from '../../database/unfinished-restores.ts';
import { hasManagers } from '../../sharing/rights.ts';
import type { DatabaseSettings } from '../format/lines.ts';
import type { RestoreNotes } from './journal.ts';
import { templateOf } from './templates.ts';

const closedCopy: SecurityObject = { ...adminsOnly, tercet_managers: { names: [], roles: [] } };

export interface RightsOutcome {
  readonly kind: 'kept' | 'given' | 'closed';
  readonly database: string;
  readonly now: SecurityObject;
  readonly backedUp: SecurityObject;
}

interface RightsOptions {
  readonly name: string;
  readonly restoreNotes: RestoreNotes;
  readonly settings: DatabaseSettings;
  /** Undefined: the whole database is restored. */
  readonly ids: ReadonlySet<string> | undefined;
}

export class RestoredRights {
  readonly #node: RunningNode;
  readonly #name: string;
  readonly #notes: RestoreNotes;
  readonly #isWhole: boolean;
  readonly #backedUp: SecurityObject;
  #kind: RightsOutcome['kind'];
  #security: SecurityObject;
  #isSaved = false;
  #isMarked = false;

  constructor(node: RunningNode, { ids, name, restoreNotes, settings }: RightsOptions) {
    this.#node = node;
    this.#name = name;
    this.#notes = restoreNotes;
    this.#isWhole = ids === undefined;
    this.#backedUp = withoutMark(settings.security ?? adminsOnly);
    const isShared = hasManagers(this.#backedUp);
    const isClosed = name !== settings.database && (isShared || templateOf(settings) !== undefined);
    this.#kind = isClosed ? 'closed' : 'given';
    this.#security = !isClosed ? this.#backedUp : isShared ? closedCopy : adminsOnly;
  }

  get outcome(): RightsOutcome {
    return { kind: this.#kind, database: this.#name, now: this.#security, backedUp: this.#backedUp };
  }

  /** Comes before the creation. A replaced database is deleted, and devices see no removal; see sharing/replacements.ts. */
  async prepare(replaces: boolean): Promise<void> {
    const saved = this.#notes.savedRights(this.#name);
    this.#isSaved = replaces || saved !== undefined;
    if (!this.#isSaved) return;
    const present = await securityOf(this.#node, this.#name);
    // An earlier replacement may have ended after the deletion.
    const kept = present === undefined ? saved : await rightsToKeep(this.#node, this.#name, present, saved);
    if (kept === undefined) return;
    [this.#kind, this.#security] = ['kept', kept];
    if (!replaces) return;
    await this.#notes.saveRights(this.#name, kept);
    if (hasManagers(kept)) await this.#notes.noteReplacement(this.#name, kept);
    await unlessMissing(call(this.#node, 'DELETE', pathOf(this.#name)));
  }

  /** Comes before the first document. @param inUse the present rights; undefined for a database that is as it was created */
  async settle(inUse: SecurityObject | undefined): Promise<void> {
    if (inUse === undefined) await this.#give();
    else this.#keep(inUse);
    // From now on the database has its rights itself, where an admin may change them.
    if (this.#isSaved) await this.#notes.saveRights(this.#name, undefined);
    if (hasManagers(this.#security)) await this.#notes.noteReplacement(this.#name, undefined);
  }

  async #give(): Promise<void> {
    // A system database without rights has to stay in service.
    const isUsual = isDeepStrictEqual(this.#security, adminsOnly);
    this.#isMarked = this.#isWhole && !(isUsual && isSystemDatabase(this.#name));
    if (this.#isMarked) await this.#put({ ...this.#security, tercet_restoring: true });
    else if (!isUsual) await this.#put(this.#security);
  }

  /** Leaves a database in use as it is. One with the mark got its rights from a restore that was interrupted. */
  #keep(present: SecurityObject): void {
    this.#isMarked = this.#isWhole && isClosedByRestore(present);
    const isAsGiven = isDeepStrictEqual(withoutMark(present), this.#security);
    if (!isAsGiven || (this.#kind === 'given' && !this.#isMarked)) this.#kind = 'kept';
    this.#security = withoutMark(present);
  }

  async letUsersIn(): Promise<void> {
    if (!this.#isMarked) return;
    const present = await securityOf(this.#node, this.#name);
    // An admin may have changed the rights meanwhile. A node that lags behind may still show those of the creation.
    if (present !== undefined && !isDeepStrictEqual(present, adminsOnly)) this.#security = withoutMark(present);
    await this.#put(this.#security);
  }

  #put(security: SecurityObject): Promise<unknown> {
    return call(this.#node, 'PUT', `${pathOf(this.#name)}/_security`, security);
  }
}

/** Opens an existing database whose restore is given up. */
export async function reopen(
  node: RunningNode,
  name: string,
  present: SecurityObject,
  notes: RestoreNotes,
): Promise<void> {
  const rights = await rightsToKeep(node, name, present, notes.savedRights(name));
  if (!isDeepStrictEqual(rights, present)) await call(node, 'PUT', `${pathOf(name)}/_security`, rights);
  if (hasManagers(rights)) await notes.noteReplacement(name, undefined);
}

/** The present rights, or the saved ones of a database that an interrupted replacement has left as it was created. */
async function rightsToKeep(
  node: RunningNode,
  name: string,
  present: SecurityObject,
  saved: SecurityObject | undefined,
): Promise<SecurityObject> {
  const isBare = saved !== undefined && !isDeepStrictEqual(saved, present) && (await isAsCreated(node, name, present));
  return isBare ? saved : withoutMark(present);
}

/** Undefined for a database that is as it was created. */
export async function securityInUse(node: RunningNode, name: string): Promise<SecurityObject | undefined> {
  const security = await call<SecurityObject>(node, 'GET', `${pathOf(name)}/_security`);
  return (await isAsCreated(node, name, security)) ? undefined : security;
}

/** Whether the database has no document, and only admins may use it. */
async function isAsCreated(node: RunningNode, name: string, security: SecurityObject): Promise<boolean> {
  if (!isDeepStrictEqual(security, adminsOnly)) return false;
  const { doc_count, doc_del_count } = await call<Readonly<Record<string, unknown>>>(node, 'GET', pathOf(name));
  return doc_count === 0 && doc_del_count === 0;
}

function withoutMark({ tercet_restoring: _, ...security }: SecurityObject): SecurityObject {
  return security;
}
